package plan

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// A Peering is consent to one VPC and to some of its addresses. Package model has both rules, in peering_consent.go
// and peering_accept.go. This file adds the parts that depend on the request: its operation, and its permissions.

// resolveConsent decides for each written Peering whether it has the mark of a deleted peer.
func (p *planner) resolveConsent() {
	for _, m := range p.request.Mutations {
		c := p.changes[m.ID]
		if model.PeerOf(c.after) == "" {
			continue
		}

		peering, wasExportedWithMark := model.ImportDeletedPeer(c.after)
		isMarked := model.HasDeletedPeer(peering) // as it is stored
		switch {
		case wasExportedWithMark:
			isMarked = true
		case p.request.RollbackTo != nil:
			isMarked = model.HasDeletedPeerInRollback(p.scopes[m.ID.Scope()].before, m.Resource)
		case isMarked && p.appliesOtherSide(peering):
			isMarked = false
		}

		peering = model.WithDeletedPeer(peering, isMarked)
		p.setDesired(m.ID, peering)
	}

	// The warning about one side depends on the mark of the other, so all marks must be final.
	for _, m := range p.request.Mutations {
		if peering := p.changes[m.ID].after; model.PeerOf(peering) != "" {
			p.warnAboutMissingConsent(m, peering)
		}
	}
}

// warnAboutMissingConsent warns if a written Peering stays pending because one of the two VPCs has been deleted.
func (p *planner) warnAboutMissingConsent(m Mutation, peering *model.Resource) {
	sp := p.scopes[peering.Scope()]
	peer := model.PeerOf(peering)
	other := model.FindPeering(model.WithoutPreconditions(sp.after), peer, sp.scope)
	_, wasExportedWithMark := model.ImportDeletedPeer(m.Resource)
	isExported := m.Resource.Ownership != nil

	// A caller who may not view the peer must not learn whether it has a Peering, so both cases get the same advice.
	isUnanswered := other == nil || model.HasDeletedPeer(other)
	mayNeedConsent := isUnanswered && p.changes[m.ID].before == nil && !p.request.CanView(peer)
	consentFix := fmt.Sprintf("if the expectation needs the pending %s, apply both Peerings together", peering.ID())

	problem, fix := model.ExplainPending(peering)
	switch {
	case wasExportedWithMark:
		fix = fmt.Sprintf("remove the annotation %s, and apply both Peerings together", model.DeletedPeerAnnotation)
	case model.HasDeletedPeer(peering):
		// ExplainPending has the cause.
	case model.HasDeletedPeer(other) && p.request.CanView(peer):
		problem = fmt.Sprintf("%s has agreed to an earlier VPC %s, which was deleted", other.ID(), sp.scope)
		fix = fmt.Sprintf(`if this is the same VPC, apply both Peerings together: "ovn-vpc get peering %s/%s -o yaml" prints the other one`,
			peer, other.Metadata.Name)
	case mayNeedConsent && isExported:
		// ExplainPending covers both cases.
	case mayNeedConsent: // usually a first request, which needs no warning
		sp.consentFix = consentFix
		return
	default:
		return
	}

	p.report(peering.FieldWarning("spec.peer", "the peering stays pending, because "+problem, fix))
	sp.consentFix = consentFix
}

// appliesOtherSide reports whether the request is an apply whose input has the peer's answer to a Peering.
func (p *planner) appliesOtherSide(peering *model.Resource) bool {
	other := model.FindPeering(p.plan.Desired, model.PeerOf(peering), peering.Scope())
	return p.request.Operation == api.OperationApply && other != nil && p.mutations[other.ID()] != nil
}

// markDeletedPeers marks the Peerings that name the VPCs which a finished transaction deletes.
func (p *planner) markDeletedPeers(ctx context.Context, t *txn.Transaction, changes []*change) error {
	for _, c := range changes {
		if c.id.Kind == model.KindVPC && c.after == nil {
			if err := p.snap.MarkDeletedPeer(ctx, t, c.id.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAcceptance rejects the prefixes that the changes of this scope add to a link without the consent of the other end.
func (sp *scopePlanner) checkAcceptance() {
	// The check needs valid specs.
	if !slices.ContainsFunc(sp.affected, (*change).entersHistory) || sp.planner.plan.Diagnostics.HasErrors() {
		return
	}

	// An automatic rollback may remove an entry of acceptCIDRs that the link uses. Only a writer of both VPCs can
	// have added that prefix (see checkRollbackWithOffer), and such a writer needs no entry.
	transition := model.LinkTransition{Before: sp.before, After: sp.after, KeepsCarried: sp.request.Operation == api.OperationExpiry}
	for _, link := range model.PeerLinks(sp.after, sp.scope) {
		if !sp.planner.mayEditBothSides(link) {
			sp.report(transition.CheckAcceptance(link)...)
		}
	}
}

// mayEditBothSides reports whether the caller may edit both VPCs of a link, and so can consent for both.
func (p *planner) mayEditBothSides(link model.PeerLink) bool {
	// An automatic rollback has no authorizer. But it acts for the author of the change, who may have no rights in the peer.
	if p.request.Operation == api.OperationExpiry {
		return false
	}

	for _, peering := range []*model.Resource{link.Local.Peering, link.Remote.Peering} {
		forbids := func(a Authorizer) bool { return a != nil && a.Authorize(peering, peering).HasErrors() }
		if !p.request.CanView(peering.Scope()) || slices.ContainsFunc(p.request.Authorizers, forbids) {
			return false
		}
	}
	return true
}

// checkAcceptanceInRollback returns the errors that checkAcceptance would give to the automatic rollback of this plan.
func (sp *scopePlanner) checkAcceptanceInRollback(restored *model.Graph) (found diag.Diagnostics) {
	reads := sp.snap.NewReadSet() // not preconditions; see checkRestorable
	transition := model.LinkTransition{Before: reads.View(sp.planner.plan.Desired), After: reads.View(restored), KeepsCarried: true}
	for _, link := range model.PeerLinks(transition.After, sp.scope) {
		found = append(found, transition.CheckAcceptance(link)...)
	}
	return found
}
