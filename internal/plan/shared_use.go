package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// All tenants use the Shared resources. This file asks the caller's Authorizer whether a mutation may refer
// to such a resource, and whether it may take a value there that another VPC has released; see model.Release.

// authorizeSharedUse checks the references and the values that the mutation of a change names.
func (p *planner) authorizeSharedUse(c *change) {
	m := p.mutations[c.id]
	if m == nil || m.Authorizer == nil || c.after == nil || p.undoesPending(c.id.Scope()) {
		return
	}

	if denied := m.Authorizer.AuthorizeRefs(p.scopes[c.id.Scope()].before, m.Resource); denied.HasErrors() {
		p.report(denied...)
		return
	}

	// An allocated value may be in quarantine if no other value is free. Otherwise, a tenant could
	// block a pool for everyone by taking and releasing all its values.
	named := m.Resource.Claims()
	for _, claim := range c.after.Claims() {
		if slices.ContainsFunc(named, func(other model.Claim) bool { return other.Value == claim.Value }) {
			p.report(p.authorizeReuse(c.after, claim)...)
		}
	}
}

// undoesPending reports whether the request rolls back the provisional change of a VPC. That needs no permission
// to use Shared resources, because the same rollback would happen by itself at the deadline.
func (p *planner) undoesPending(vpc string) bool {
	if p.request.RollbackTo == nil {
		return false
	}
	pending := history.Pending(p.snap, vpc)
	return pending != nil && *p.request.RollbackTo == pending.Number-1
}

// authorizeReuse returns an error if the value of a claim is in a quarantine that applies to the caller who writes r.
func (p *planner) authorizeReuse(r *model.Resource, c model.Claim) diag.Diagnostics {
	authorizer := p.mutations[r.ID()].Authorizer
	if authorizer == nil || !c.HasQuarantine() {
		return nil
	}

	release, isReleased := p.findRelease(r.Scope(), c)
	if !isReleased || !p.request.Now.Before(release.QuarantineEnd()) {
		return nil
	}
	return authorizer.AuthorizeReuse(p.snap.NewReadSet().View(p.plan.Desired), r, c, release)
}

// findRelease returns the last release of a value that a VPC wants. It returns false if there is none, or the value is in use.
func (p *planner) findRelease(vpc string, c model.Claim) (model.Release, bool) {
	stored := p.snap.Graph.Holders(c)
	if len(stored) == 0 {
		return p.snap.LastRelease(c)
	}

	// This plan may move the value from one VPC to another. All stored holders are in one VPC.
	holder := stored[0].Scope()
	isInHolder := func(id model.ID) bool { return id.Scope() == holder }
	if holder == vpc || slices.ContainsFunc(p.plan.Desired.Holders(c), isInHolder) {
		return model.Release{}, false
	}
	return model.Release{Time: p.request.Now, VPC: holder, Offering: model.OfferingNameOf(p.snap.Graph, holder)}, true
}
