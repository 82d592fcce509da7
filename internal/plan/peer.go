package plan

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// linkPeers adds the VPCs whose rows follow the changes of this scope, and joins their commit groups.
func (sp *scopePlanner) linkPeers() {
	if !slices.ContainsFunc(sp.affected, (*change).entersHistory) {
		return
	}
	affected := model.AffectedVPCs(sp.before, sp.after, sp.scope)
	if sp.planner.hasUnreadableLinks(sp.scope) { // only the other side still shows which links exist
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
	// A state between the commits of two peers could allow traffic that neither the old nor the new one does.
	for _, vpc := range model.ListPeers(sp.scope, sp.before, sp.after) {
		peer := sp.planner.scopes[vpc]
		if peer != nil && len(peer.listModified()) > 0 && slices.Contains(model.ListPeers(vpc, sp.before, sp.after), sp.scope) {
			sp.joinGroups(peer)
		}
	}
}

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
	if c := sp.planner.changes[model.VPCID(sp.scope)]; c != nil {
		return c.subject()
	}
	return model.Placeholder(model.VPCID(sp.scope))
}

// isRequested reports whether the request names the scope. Otherwise the scope is a peer that has only
// dependent updates. Its consent authorizes those, and the request's options do not apply to it.
func (sp *scopePlanner) isRequested() bool { return sp.cause == nil }

// isForeign reports whether a scope is a VPC that the request does not name.
func (p *planner) isForeign(scope string) bool {
	sp := p.scopes[scope]
	isRequested := sp != nil && sp.isRequested()
	return scope != model.SharedScope && !isRequested
}

// forgetUnusedOffers drops the preconditions on links if the group's changes do not depend on them.
// A VPC's structure is validated and translated as a whole, so even a change to an ACL has read its links.
// So has the gate, but invalidateGates closes that race from the other side. It must follow all checks.
func (g *commitGroup) forgetUnusedOffers() {
	usesLinks := func(c *change) bool {
		// A concurrent offer cannot know the addresses of an expectation that is not stored yet.
		namesAddresses := len(model.ListExpectedAddresses(c.after)) > 0
		dependsOnOffers := c.id.Kind.MustAgreeWithLinks() || namesAddresses
		return c.action != actionNone && dependsOnOffers && !c.changesOnlyMetadata()
	}
	if slices.ContainsFunc(g.listAffected(), usesLinks) {
		return
	}
	for _, sp := range g.scopes {
		sp.reads.ForgetOffers()
	}
}

// invalidateGates makes the scope's concurrent plans check its expectations again, if a peer starts to
// offer an address that one of them names. No other new prefix can change a verdict, and no expectation
// prevents the withdrawal of a prefix.
func (sp *scopePlanner) invalidateGates() {
	for _, from := range sp.changedPeers {
		if model.OffersExpectedAddress(sp.before, sp.after, from.scope, sp.scope) {
			sp.invalidated = append(sp.invalidated, model.ExpectationsRef(sp.scope))
		}
	}
}

func (p *planner) hasUnreadableLinks(vpc string) bool {
	return slices.ContainsFunc(p.snap.CorruptIDs(), func(id model.ID) bool { return id.Scope() == vpc && id.Kind.DefinesLinks() })
}

// mayHaveStaleLinks reports whether the scope may have rows that the records do not show. A link
// counts as inactive while the other side is unreadable, but its rows remain.
func (sp *scopePlanner) mayHaveStaleLinks() bool {
	return len(sp.snap.Corrupt) > 0 && slices.ContainsFunc(model.ListPeers(sp.scope, sp.before), sp.planner.hasUnreadableLinks)
}

// getsNewOfferFrom reports whether the changes of a peer offer additional prefixes to this scope.
func (sp *scopePlanner) getsNewOfferFrom(peer *scopePlanner) bool {
	return peer.changesStructure() && model.OffersMore(sp.before, sp.after, peer.scope, sp.scope)
}

// checkNewOffers rejects additional prefixes that a peer cannot safely accept now. Nothing in the
// peer's records blocks a withdrawal.
func (sp *scopePlanner) checkNewOffers(ctx context.Context) error {
	isUnreadable := func(id model.ID) bool {
		return id.Scope() == sp.scope && id.Kind.Lifecycle() == model.Versioned && sp.planner.changes[id] == nil
	}
	for _, from := range sp.changedPeers {
		if !sp.getsNewOfferFrom(from) {
			continue
		}
		cause := from.findCause(sp.scope)
		if slices.ContainsFunc(sp.snap.CorruptIDs(), isUnreadable) {
			err := fmt.Errorf("cannot check %s: the peer VPC %s has a missing or corrupt record", cause.ID(), sp.scope)
			return &api.CorruptError{VPC: from.scope, Err: err}
		}
		if err := sp.checkRollbackWithOffer(ctx, cause); err != nil {
			return err
		}
	}
	return nil
}

// checkRollbackWithOffer validates a peer's change against the structure that a rollback of this scope would restore.
func (sp *scopePlanner) checkRollbackWithOffer(ctx context.Context, cause *model.Resource) error {
	if pending := history.Pending(sp.reads, sp.scope); pending == nil || pending.ID == sp.request.OperationID {
		return nil
	}
	previous, err := sp.loadRollbackState(ctx)
	if err != nil || previous == nil {
		return err
	}
	validator := model.NewValidator(sp.planner.scopes[cause.Scope()].applyTo(previous), sp.snap.Graph.Get)
	found, err := validator.Validate(ctx, sp.reads.View(previous), model.ListLinkEnds(previous, cause.Scope()))
	if err != nil {
		return err
	}
	if found.HasErrors() {
		sp.report(cause.FieldError("", "it would prevent the rollback of an unconfirmed change in the peer VPC "+sp.scope,
			"apply it after that change is confirmed"))
	}
	return nil
}

// warnAboutWithdrawals warns that the rollback of a provisional change depends on the peers.
func (sp *scopePlanner) warnAboutWithdrawals() {
	for _, peer := range sp.group.scopes {
		if slices.Contains(peer.changedPeers, sp) && model.OffersMore(sp.after, sp.before, sp.scope, peer.scope) {
			sp.report(sp.findCause(peer.scope).FieldWarning("",
				fmt.Sprintf("a rollback fails if VPC %s no longer accepts the withdrawn prefixes", peer.scope),
				"withdraw them after the change is confirmed"))
		}
	}
}

// mayOverride reports whether the caller may override the scope's expectations.
func (sp *scopePlanner) mayOverride() bool {
	if sp.isRequested() {
		return true
	}
	if sp.request.Operation == api.OperationExpiry { // it has no authorizer, but acts for the author of the change
		return false
	}
	vpc := sp.after.Get(model.VPCID(sp.scope))
	forbids := func(a Authorizer) bool { return a != nil && a.Authorize(vpc, vpc).HasErrors() }
	return vpc != nil && !slices.ContainsFunc(sp.request.Authorizers, forbids)
}
