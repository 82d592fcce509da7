package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// A request for one VPC can change the rows of another. This file adds such VPCs to the plan.
//
// Suppose that "shop" and "bank" each have a Peering that names the other, so that they have a link. Each Peering
// offers some prefixes of its own VPC. Now a request makes "shop" offer 10.0.2.0/24 too. No record of "bank"
// changes, but its router needs a route to that prefix, in the same transaction. The plan then has two scopes:
//
//	scope  isRequested  cause           changedPeers  affected resources
//	shop   true         nil             none          its structure
//	bank   false        shop's Peering  shop          its Peering, gateways and tier routes
//
// "bank" is foreign: the request does not name it, and it may belong to another tenant. Its cause is the user's
// own resource, on which a problem in "bank" can be reported.
//
// offer.go checks that "bank" can accept the prefix, and redact.go hides "bank" from a user who may not view it.

// linkPeers adds the VPCs whose rows follow the changes of this scope, and makes them commit together with it.
// addAffected calls it for each scope of the request.
func (sp *scopePlanner) linkPeers() {
	if !slices.ContainsFunc(sp.affected, (*change).entersHistory) {
		return // only the structure of a VPC matters to its peers
	}

	affected := model.AffectedVPCs(sp.before, sp.after, sp.scope)
	if sp.planner.hasUnreadableLinks(sp.scope) {
		// This VPC's records no longer tell who its peers are. Search all VPCs for Peerings that name it.
		sp.snap.RequireAll()
		for _, r := range sp.snap.Graph.All() {
			if model.PeerOf(r) == sp.scope && !slices.Contains(affected, r.Scope()) {
				affected = append(affected, r.Scope())
			}
		}
	}
	for _, vpc := range affected {
		sp.includePeer(vpc)
	}

	// Peers that both change must commit together, even if their link stays the same. Suppose that a file
	// lets "shop" send SSH, and makes "bank" stop accepting it. If "shop" were committed first, it could
	// log in to "bank" for a moment, which neither the old nor the new rules allow.
	for _, vpc := range model.ListPeers(sp.scope, sp.before, sp.after) {
		peer := sp.planner.scopes[vpc]
		if peer == nil || len(peer.listModified()) == 0 {
			continue
		}

		isMutual := slices.Contains(model.ListPeers(vpc, sp.before, sp.after), sp.scope)
		if isMutual {
			sp.joinGroups(peer)
		}
	}
}

// includePeer adds the resources of another VPC whose rows depend on its link to this scope.
func (sp *scopePlanner) includePeer(vpc string) {
	if sp.planner.scopes[vpc] == nil {
		sp.planner.scopeFor(vpc).cause = sp.findCause(vpc)
	}

	peer := sp.planner.scopes[vpc]
	peer.changedPeers = append(peer.changedPeers, sp)
	for _, r := range model.ListLinkDependents(peer.after, vpc, sp.scope) {
		peer.includeResource(r.ID())
	}

	sp.joinGroups(peer)
}

// findCause returns the resource on which to report the problems that this scope causes in a peer.
func (sp *scopePlanner) findCause(peer string) *model.Resource {
	for _, c := range sp.affected {
		linksToPeer := model.PeerOf(c.before) == peer || model.PeerOf(c.after) == peer
		if c.modified && linksToPeer {
			return c.subject()
		}
	}

	// No Peering with that peer changes. The link also depends on the VPC's own spec, such as its MTU.
	if c := sp.planner.changes[model.VPCID(sp.scope)]; c != nil {
		return c.subject()
	}
	return model.Placeholder(model.VPCID(sp.scope))
}

// isRequested reports whether the request names the scope. Otherwise includePeer has added it, and only its rows
// change. That needs no permission, because the peer has agreed by creating its own Peering. The request's
// options, such as a confirmation deadline, do not apply to such a scope.
func (sp *scopePlanner) isRequested() bool { return sp.cause == nil }

// isForeign reports whether a scope is a VPC that the request does not name.
func (p *planner) isForeign(scope string) bool {
	sp := p.scopes[scope]
	isRequested := sp != nil && sp.isRequested()
	return scope != model.SharedScope && !isRequested
}

// hasUnreadableLinks reports whether the record of a VPC, or of one of its Peerings, is lost or corrupt.
func (p *planner) hasUnreadableLinks(vpc string) bool {
	return slices.ContainsFunc(p.snap.CorruptIDs(), func(id model.ID) bool { return id.Scope() == vpc && id.Kind.DefinesLinks() })
}

// mayHaveStaleLinks reports whether the scope may have rows that its translation does not show. If the
// Peering of "bank" is unreadable, that of "shop" seems to have no partner, and translates to nothing.
// But its port and routes still exist, and only a full snapshot finds them.
func (sp *scopePlanner) mayHaveStaleLinks() bool {
	return len(sp.snap.Corrupt) > 0 && slices.ContainsFunc(model.ListPeers(sp.scope, sp.before), sp.planner.hasUnreadableLinks)
}
