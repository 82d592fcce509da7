package plan

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// linkPeers adds the VPCs whose rows follow the changes of this scope, and joins their commit groups.
func (p *scopePlanner) linkPeers() {
	if !slices.ContainsFunc(p.affected, (*change).entersHistory) {
		return
	}
	affected := model.AffectedVPCs(p.before, p.after, p.scope)
	if p.hasUnreadableLinks(p.scope) { // only the other side still shows which links exist
		p.snap.RequireAll()
		for _, r := range p.snap.Graph.All() {
			if model.PeerOf(r) == p.scope && !slices.Contains(affected, r.Scope()) {
				affected = append(affected, r.Scope())
			}
		}
	}
	for _, vpc := range affected {
		p.includePeer(vpc)
	}
	// A state between the commits of two peers could allow traffic that neither the old nor the new one does.
	for _, vpc := range model.ListPeers(p.scope, p.before, p.after) {
		peer := p.scopes[vpc]
		if peer != nil && len(peer.listModified()) > 0 && slices.Contains(model.ListPeers(vpc, p.before, p.after), p.scope) {
			p.joinGroups(peer)
		}
	}
}

func (p *scopePlanner) includePeer(vpc string) {
	if p.scopes[vpc] == nil {
		p.scopeFor(vpc).cause = p.findCause(vpc)
	}
	peer := p.scopes[vpc]
	peer.changedPeers = append(peer.changedPeers, p)
	for _, r := range model.Structure(peer.after, vpc) {
		peer.includeResource(r.ID())
	}
	p.joinGroups(peer)
}

// findCause returns the resource on which to report the problems that this scope causes in a peer.
func (p *scopePlanner) findCause(peer string) *model.Resource {
	for _, c := range p.affected {
		linksToPeer := model.PeerOf(c.before) == peer || model.PeerOf(c.after) == peer
		if c.modified && linksToPeer {
			return c.subject()
		}
	}
	if c := p.changes[model.VPCID(p.scope)]; c != nil {
		return c.subject()
	}
	return model.Placeholder(model.VPCID(p.scope))
}

// isRequested reports whether the request names the scope. Otherwise the scope is a peer that has only
// dependent updates. Its consent authorizes those, and the request's options do not apply to it.
func (p *scopePlanner) isRequested() bool { return p.cause == nil }

func (p *planner) hasUnreadableLinks(vpc string) bool {
	return slices.ContainsFunc(p.snap.CorruptIDs(), func(id model.ID) bool { return id.Scope() == vpc && id.Kind.DefinesLinks() })
}

// mayHaveStaleLinks reports whether the scope may have rows that the records do not show. A link
// counts as inactive while the other side is unreadable, but its rows remain until a repair.
func (p *scopePlanner) mayHaveStaleLinks() bool {
	return len(p.snap.Corrupt) > 0 && slices.ContainsFunc(model.ListPeers(p.scope, p.before), p.hasUnreadableLinks)
}

// checkNewOffers rejects additional prefixes that a peer cannot safely accept now. Nothing in the
// peer's records blocks a withdrawal.
func (p *scopePlanner) checkNewOffers(ctx context.Context) error {
	isUnreadable := func(id model.ID) bool {
		return id.Scope() == p.scope && id.Kind.Lifecycle() == model.Versioned && p.changes[id] == nil
	}
	for _, from := range p.changedPeers {
		if !from.changesStructure() || !model.OffersMore(p.before, p.after, from.scope, p.scope) {
			continue
		}
		cause := from.findCause(p.scope)
		if slices.ContainsFunc(p.snap.CorruptIDs(), isUnreadable) {
			err := fmt.Errorf("cannot check %s: the peer VPC %s has a missing or corrupt record", cause.ID(), p.scope)
			return &api.CorruptError{VPC: from.scope, Err: err}
		}
		if err := p.checkRollbackWithOffer(ctx, cause); err != nil {
			return err
		}
	}
	return nil
}

// checkRollbackWithOffer validates a peer's change against the structure that a rollback of this scope would restore.
func (p *scopePlanner) checkRollbackWithOffer(ctx context.Context, cause *model.Resource) error {
	if pending := history.Pending(p.reads, p.scope); pending == nil || pending.ID == p.OperationID {
		return nil
	}
	previous, err := p.loadRollbackState(ctx)
	if err != nil || previous == nil {
		return err
	}
	validator := model.NewValidator(p.scopes[cause.Scope()].applyTo(previous), p.snap.Graph.Get)
	if validator.Validate(p.reads.View(previous), model.ListLinkEnds(previous, cause.Scope())).HasErrors() {
		p.report(cause.FieldError("", "it would prevent the rollback of an unconfirmed change in the peer VPC "+p.scope,
			"apply it after that change is confirmed"))
	}
	return nil
}

// warnAboutWithdrawals warns that the rollback of a provisional change depends on the peers.
func (p *scopePlanner) warnAboutWithdrawals() {
	for _, peer := range p.group.scopes {
		if slices.Contains(peer.changedPeers, p) && model.OffersMore(p.after, p.before, p.scope, peer.scope) {
			p.report(p.findCause(peer.scope).FieldWarning("",
				fmt.Sprintf("a rollback fails if VPC %s no longer accepts the withdrawn prefixes", peer.scope),
				"withdraw them after the change is confirmed"))
		}
	}
}

// mayOverride reports whether the caller may override the scope's expectations.
func (p *scopePlanner) mayOverride() bool {
	if p.isRequested() {
		return true
	}
	if p.Operation == api.OperationExpiry { // it has no authorizer, but acts for the author of the change
		return false
	}
	vpc := p.after.Get(model.VPCID(p.scope))
	forbids := func(a Authorizer) bool { return a != nil && a.Authorize(vpc, vpc).HasErrors() }
	return vpc != nil && !slices.ContainsFunc(p.Authorizers, forbids)
}
