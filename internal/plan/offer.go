package plan

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A VPC offers prefixes to a peer through its Peering, and the peer routes them to the VPC. In the examples
// here, "shop" offers 10.0.2.0/24 to "bank", and peer.go has added both VPCs to the plan.
//
// buildTransactions uses this file to answer two questions: can "bank" accept the offer now, and which
// concurrent plans must fail when an offer changes?

// checkNewOffers rejects the additional prefixes that peers offer to this scope, if the scope cannot safely
// accept them now. Offering less is not checked, so that no VPC can keep its peer from withdrawing.
func (sp *scopePlanner) checkNewOffers(ctx context.Context) error {
	isUnreadable := func(id model.ID) bool {
		return id.Scope() == sp.scope && id.Kind.Lifecycle() == model.Versioned && sp.planner.changes[id] == nil
	}

	for _, from := range sp.changedPeers {
		if !sp.getsNewOfferFrom(from) {
			continue
		}
		cause := from.findCause(sp.scope)

		// The unreadable resource could conflict with the new prefix, for example if it is a Route.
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

// getsNewOfferFrom reports whether the changes of a peer offer additional prefixes to this scope.
func (sp *scopePlanner) getsNewOfferFrom(peer *scopePlanner) bool {
	return peer.changesStructure() && model.OffersMore(sp.before, sp.after, peer.scope, sp.scope)
}

// checkRollbackWithOffer validates a peer's change against the structure that a rollback of this scope would restore.
//
// Suppose that "bank" has deleted its Route to 10.0.2.0/24, and has not yet confirmed that. If "shop" now
// offered the same prefix, the Route could not be restored.
func (sp *scopePlanner) checkRollbackWithOffer(ctx context.Context, cause *model.Resource) error {
	if pending := history.Pending(sp.reads, sp.scope); pending == nil || pending.ID == sp.request.OperationID {
		return nil
	}

	target, err := sp.loadRollbackTarget(ctx)
	if err != nil || target == nil {
		return err
	}
	previous := target.state

	offering := sp.planner.scopes[cause.Scope()]
	withoutOffer := sp.reads.View(previous.Clone())
	written := offering.applyTo(previous)
	validator := model.NewValidator(written, sp.snap.Graph.Get)
	found, err := validator.Validate(ctx, sp.reads.View(previous), model.ListLinkEnds(previous, cause.Scope()))
	if err != nil {
		return err
	}

	// "bank" may also have accepted the prefix only in its unconfirmed change.
	transition := model.LinkTransition{Before: withoutOffer, After: sp.reads.View(previous)}
	link, isActive := model.LinkOf(transition.After, model.FindPeering(transition.After, cause.Scope(), sp.scope))
	if isActive && !sp.planner.mayEditBothSides(link) {
		found = append(found, transition.CheckAcceptance(link)...)
	}

	if found.HasErrors() {
		sp.report(cause.FieldError("", "it would prevent the rollback of an unconfirmed change in the peer VPC "+sp.scope,
			"apply it after that change is confirmed"))
	}
	return nil
}

// warnAboutWithdrawals warns if a provisional change stops offering prefixes. Its rollback must offer them
// again, which fails if the peer has begun to use them for something else.
func (sp *scopePlanner) warnAboutWithdrawals() {
	for _, peer := range sp.group.scopes {
		if !slices.Contains(peer.changedPeers, sp) {
			continue
		}

		rollbackOffersMore := model.OffersMore(sp.after, sp.before, sp.scope, peer.scope)
		if rollbackOffersMore {
			sp.report(sp.findCause(peer.scope).FieldWarning("",
				fmt.Sprintf("a rollback fails if VPC %s no longer accepts the withdrawn prefixes", peer.scope),
				"withdraw them after the change is confirmed"))
		}
	}
}

// forgetUnusedOffers drops the preconditions on offers, unless the group's changes depend on them.
// It must follow all checks, because each of them may read an offer again.
//
// A VPC's structure is validated and translated as a whole, so even a plan that edits an ACL of "bank" has read
// the offer of "shop". With a precondition on that offer, "shop" could make the edit fail again and again, by changing its offer.
// The gate has read the offer too; invalidateGates covers the one case in which that matters.
func (g *commitGroup) forgetUnusedOffers() {
	usesLinks := func(c *change) bool {
		// A new expectation about an address needs the precondition. A peer that starts to offer the address
		// at the same time cannot see the expectation yet, so its invalidateGates would do nothing.
		namesAddresses := len(model.ListExpectedAddresses(c.after)) > 0
		dependsOnOffers := c.id.Kind.MustAgreeWithLinks() || namesAddresses || model.JoinsLinks(c.before, c.after)
		return c.action != actionNone && dependsOnOffers && !c.changesOnlyMetadata()
	}

	if slices.ContainsFunc(g.listAffected(), usesLinks) {
		return
	}
	for _, sp := range g.scopes {
		sp.reads.ForgetOffers()
	}
}

// invalidateGates makes concurrent plans for this scope fail, if a peer starts to offer an address that
// one of the scope's expectations names. Suppose that "bank" expects that it cannot reach 10.0.2.5:
//
//  1. Alice plans to open an ACL of "bank". The expectation holds, because no route leads to that address.
//  2. Bob makes "shop" offer 10.0.2.0/24, and commits. The expectation holds, because the ACL is still closed.
//  3. Alice commits, without a precondition on the offer. Together, the two changes would break the expectation.
//
// So Bob's transaction replaces the token of bank's expectations, which Alice's gate has read, and she plans again.
// No other new prefix can change a verdict, and no expectation prevents the withdrawal of a prefix.
func (sp *scopePlanner) invalidateGates() {
	for _, from := range sp.changedPeers {
		if model.OffersExpectedAddress(sp.before, sp.after, from.scope, sp.scope) {
			sp.invalidated = append(sp.invalidated, model.ExpectationsRef(sp.scope))
		}
	}
}
