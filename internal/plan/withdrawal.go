package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A withdrawal ends the link between two VPCs by deleting a Peering. It is the only defense against a
// hostile peer, so that peer must not be able to prevent it, as it could in this way:
//
//  1. Alice plans to delete the Peering of "shop". The rows of bank's gateway change too, so she reads bank's routes.
//  2. Bob changes a route of "bank".
//  3. Alice's transaction fails. She plans again, and Bob repeats step 2.
//
// reportWithdrawals therefore tells the engine about Alice's plan. After a few failed attempts, the engine pauses
// the peers of "shop", and yieldToWithdrawals rejects Bob's plans. See "Ending a link" in docs/design/concurrency.md.

// changesRouting reports whether the change can invalidate the plan of a peer that ends a link.
func (c *change) changesRouting() bool {
	if !c.entersHistory() || !c.id.Kind.AddsRouteEntries() {
		return false
	}
	return c.after == nil || !model.EqualSpecs(c.before, c.after)
}

// invalidatesWithdrawals is like changesRouting, but includes the other resources that the rows of a gateway depend on.
func (c *change) invalidatesWithdrawals() bool {
	if c.changesRouting() {
		return true
	}
	isPublicService := model.IsPublicService(c.before) || model.IsPublicService(c.after)
	return isPublicService && !model.EqualSpecs(c.before, c.after)
}

func (c *change) deletesPeering() bool {
	return model.PeerOf(c.before) != "" && c.after == nil
}

// isWithdrawal reports whether the group deletes a Peering, and changes routing tables only by deletions.
func (g *commitGroup) isWithdrawal() bool {
	affected := g.listAffected()
	writesRouting := func(c *change) bool { return c.after != nil && c.changesRouting() }
	return slices.ContainsFunc(affected, (*change).deletesPeering) && !slices.ContainsFunc(affected, writesRouting)
}

// reportWithdrawals calls Request.OnWithdrawal.
func (p *planner) reportWithdrawals() {
	if p.request.OnWithdrawal == nil {
		return
	}
	for _, sp := range p.sortedScopes() {
		if slices.ContainsFunc(sp.affected, (*change).deletesPeering) && sp.group.isWithdrawal() {
			p.request.OnWithdrawal(sp.scope)
		}
	}
}

// yieldToWithdrawals returns an *nbdb.ConflictError if a peer has paused the group's change in order to
// end a link. It must follow the comparison, which loads the peers that the rows depend on.
//
// A withdrawal never yields, so that no pause can prevent one. That lets a VPC cause only
// a limited number of conflicts, because it cannot create again what it has deleted.
func (g *commitGroup) yieldToWithdrawals() error {
	p := g.planner
	if p.request.Mode != ModeCommit || !slices.ContainsFunc(g.listAffected(), (*change).invalidatesWithdrawals) || g.isWithdrawal() {
		return nil
	}

	for _, sp := range g.scopes {
		for _, peer := range model.ListPeers(sp.scope, p.snap.Graph, p.plan.Desired) {
			if p.snap.IsPaused(store.PauseOfPeers(peer), p.request.Now) && model.FindPeering(p.snap.Graph, peer, sp.scope) != nil {
				return &nbdb.ConflictError{What: "another VPC is ending a peering"}
			}
		}
	}
	return nil
}
