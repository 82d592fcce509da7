package analysis

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// excuseSuspensions turns the results of findNewFailures into warnings if only a suspension causes them.
//
// Suppose that an expectation needs the suspended guest web-1. Without this step, it would reject a file that
// suspends web-1 among other changes, and the restore of an export that has both the guest and the expectation.
func (c Change) excuseSuspensions(ctx context.Context, found diag.Diagnostics) {
	c.After = unsuspendedView{model.WithoutPreconditions(c.After)}
	c.Before = model.WithoutPreconditions(c.Before)
	remaining, err := c.findNewFailures(ctx)
	if err != nil {
		return // the failures stay errors
	}

	for i, d := range found {
		if !slices.ContainsFunc(remaining, func(other diag.Diagnostic) bool { return other.Resource == d.Resource }) {
			found[i] = excuseFailure(d)
		}
	}
}

// unsuspendedView shows the resources of a view as if no attachment were suspended.
type unsuspendedView struct{ model.View }

// Get implements model.View.
func (v unsuspendedView) Get(id model.ID) *model.Resource {
	return model.WithoutSuspension(v.View.Get(id))
}

// Referrers implements model.View.
func (v unsuspendedView) Referrers(to model.ID, index model.Index) (referrers []*model.Resource) {
	for _, r := range v.View.Referrers(to, index) {
		referrers = append(referrers, model.WithoutSuspension(r))
	}
	return referrers
}
