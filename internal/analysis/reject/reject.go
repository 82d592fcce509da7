// Package reject builds the *api.InvalidError for an analysis that cannot be done.
package reject

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Query returns the error for a query that cannot be answered.
func Query(problem, fix string) error {
	return api.Invalid(diag.Diagnostics{{Severity: diag.LevelError, Problem: problem, Fix: fix}})
}

// Resource returns the error for a resource that cannot be analyzed.
func Resource(id model.ID, field, problem, fix string) error {
	return api.Invalid(diag.Diagnostics{model.Placeholder(id).FieldError(field, problem, fix)})
}

// Missing returns the error for a dangling reference.
func Missing(referrer, missing model.ID) error {
	return Resource(referrer, "", fmt.Sprintf("references %s, which is missing or unreadable", missing),
		fmt.Sprintf("run ovn-vpc drift, then apply %s again", missing))
}
