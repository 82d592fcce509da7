package plan

import (
	"cmp"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file keeps track of the managers whose files list a resource or set its fields. See model.Ownership.
//
// A change of nothing but the ownership is an update of the record, with the usual precondition on its version.
// So a prune cannot delete a resource that another manager adopts at the same moment. The resource itself does not
// count as modified: no gate checks the change, the history omits it, and a rollback does not undo it.

// mergeOwnership returns the resource of a mutation with its creator and ownership, and with the
// stored values that an apply keeps. old is nil for a new resource.
func (p *planner) mergeOwnership(m Mutation, r, old *model.Resource) *model.Resource {
	switch {
	case p.request.RollbackTo != nil:
		r = r.Restore(old)
	case p.request.Operation != api.OperationApply:
		r = r.Overwrite(old)
		r.Manager = p.request.Manager
	case p.request.IsManagerUnknown:
		r = r.KeepAlways(old).Overwrite(old)
	default:
		r = p.mergeApplied(m, r, old)
	}

	r.Manager = cmp.Or(r.Manager, p.request.Manager)
	p.report(r.CheckManagerLimit()...)
	return r
}

// mergeApplied is model.Resource.Apply, except that it does not reset a field that the caller may not change.
//
// Suppose that an operator applies a bandwidth limit, and a tenant then applies its unchanged file. If both use
// the default manager, the tenant's file seems to have dropped the field, and its apply would be forbidden.
func (p *planner) mergeApplied(m Mutation, r, old *model.Resource) *model.Resource {
	applied := r.Apply(old, p.request.Manager, m.Adopt)
	if m.Authorizer == nil || !m.Authorizer.Authorize(old, applied).HasErrors() {
		return applied
	}
	return r.KeepOmitted(old).Apply(old, p.request.Manager, m.Adopt)
}

// applyUnlisted removes the request's manager from the resources in Request.Unlisted. It must follow
// the deletions, which may remove references from those resources.
func (p *planner) applyUnlisted() {
	for _, id := range p.request.Unlisted {
		if r := p.plan.Desired.Get(id); r != nil {
			p.setDesired(id, r.WithoutManager(p.request.Manager))
		}
	}
}

// changesOwnership reports whether a resource stays, but with another model.Ownership.
func (c *change) changesOwnership() bool {
	return c.before != nil && c.after != nil && !c.before.Ownership.Equal(c.after.Ownership)
}

// changesOnlyTentative reports whether the record changes in nothing but model.Ownership.IsTentative.
func (c *change) changesOnlyTentative() bool {
	if c.modified || !c.changesOwnership() {
		return false
	}
	before := *c.before.Ownership
	before.IsTentative = !before.IsTentative
	return before.Equal(c.after.Ownership)
}
