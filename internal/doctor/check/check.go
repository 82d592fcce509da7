// Package check collects the result of one check, for "ovn-vpc doctor" with and without --host.
package check

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Result is the result of a check while the check runs.
type Result struct{ api.DoctorCheck }

// New returns the result of a check that has found nothing yet.
func New(name string) *Result { return &Result{api.DoctorCheck{Name: name, Status: api.CheckOK}} }

// AddFinding adds a problem that fails the check. A failed check stops the playbook,
// so use AddWarning for a problem that a tenant or a guest can cause.
func (r *Result) AddFinding(fix, format string, args ...any) {
	r.AddWarning(fix, format, args...)
	r.Status = api.CheckFailed
}

// AddWarning adds a problem that does not fail the check.
func (r *Result) AddWarning(fix, format string, args ...any) {
	if r.Status != api.CheckFailed {
		r.Status = api.CheckWarning
	}
	r.Findings = append(r.Findings, api.DoctorFinding{Problem: fmt.Sprintf(format, args...), Fix: fix})
}

// Skip marks the check as incomplete, unless it has already found a problem.
func (r *Result) Skip(reason string) {
	r.Summary = reason
	if r.Status == api.CheckOK {
		r.Status = api.CheckSkipped
	}
}
