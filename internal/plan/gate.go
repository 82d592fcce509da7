package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// runChecks calls the two checks of this file for each scope. runGate asks the caller's Gate whether the effect
// on traffic is acceptable, for example whether the VPC's expectations still hold. checkPending protects
// the rollback of a provisional change, which is undone unless the user confirms it in time.

// runGate calls the Gate so that it sees each VPC once, with all changes that affect it. If a request changes both
// "shop" and its external network, the scope of "shop" checks both changes. The other VPCs on that network
// have no changes of their own, so the Shared scope checks them.
func (sp *scopePlanner) runGate(ctx context.Context) {
	changed := sp.listModified()
	for _, peer := range sp.changedPeers {
		changed = append(changed, peer.listModified()...)
	}
	if sp.request.Gate == nil || len(changed) == 0 {
		return
	}

	if sp.scope != model.SharedScope {
		if shared := sp.planner.scopes[model.SharedScope]; shared != nil && shared.findDependentScopes()[sp.scope] {
			changed = append(changed, shared.listModified()...)
		}
		sp.overridden = sp.callGate(ctx, &sp.result, changed)
		return
	}

	// A Shared resource, such as an external network, is checked once for each VPC that depends on it.
	for _, vpc := range slices.Sorted(maps.Keys(sp.findDependentScopes())) {
		if ctx.Err() != nil {
			return
		}
		if own := sp.planner.scopes[vpc]; own != nil && len(own.listModified())+len(own.changedPeers) > 0 {
			continue // the VPC's own scope runs the gate
		}
		part := api.VPCPlan{VPC: vpc}
		sp.callGate(ctx, &part, changed)
		addImpact(&sp.result, part)
	}
}

// addImpact adds another VPC's effect on traffic to a plan, if there is any.
func addImpact(to *api.VPCPlan, other api.VPCPlan) {
	changesTraffic := other.Reach != nil && !other.Reach.Empty()
	if changesTraffic || other.ReachSkipped != "" || other.Connections != nil {
		to.Affected = append(to.Affected, other.Impacts()...)
	}
}

func (sp *scopePlanner) listModified() (ids []model.ID) {
	for _, c := range sp.affected {
		if c.modified && !c.followsMembers {
			ids = append(ids, c.id)
		}
	}
	return ids
}

func (sp *scopePlanner) findDependentScopes() map[string]bool {
	scopes := map[string]bool{}
	for _, r := range sp.dependents {
		scopes[r.Scope()] = true
	}
	return scopes
}

// callGate reports the gate's findings for one VPC, and returns the names of overridden expectations.
func (sp *scopePlanner) callGate(ctx context.Context, part *api.VPCPlan, changed []model.ID) (overridden []string) {
	for _, d := range sp.request.Gate(ctx, part, sp.before, sp.after, changed) {
		if d.Code == diag.CodeExpectation && sp.toleratesViolations() {
			id, _ := model.ParseID(d.Resource)
			d.Severity = diag.LevelWarning
			overridden = append(overridden, id.Name)
		}
		if d.Severity == diag.LevelError {
			sp.planner.isRejectedByGate = true
		}
		if d.Code == diag.CodeExpectation && sp.consentFix != "" {
			d.Fix = sp.consentFix + "; otherwise " + d.Fix
		}
		sp.report(d)
	}

	if sp.request.Report != nil {
		sp.request.Report(ctx, part, model.WithoutPreconditions(sp.before), model.WithoutPreconditions(sp.after), changed)
	}
	return overridden
}

// toleratesViolations reports whether a violated expectation of the scope is only a warning.
func (sp *scopePlanner) toleratesViolations() bool {
	if sp.request.Mode == ModePreview {
		return true
	}
	return sp.request.OverrideExpectations && sp.mayOverride()
}

// mayOverride reports whether the caller may override the scope's expectations.
func (sp *scopePlanner) mayOverride() bool {
	if sp.isRequested() {
		return true
	}

	// An automatic rollback has no authorizer, so it would pass the test below. But it acts for the author
	// of the change, who may have no rights in this peer.
	if sp.request.Operation == api.OperationExpiry {
		return false
	}

	// In a peer, the caller needs the permission to write that VPC.
	vpc := sp.after.Get(model.VPCID(sp.scope))
	forbids := func(a Authorizer) bool { return a != nil && a.Authorize(vpc, vpc).HasErrors() }
	return vpc != nil && !slices.ContainsFunc(sp.request.Authorizers, forbids)
}

// pendingError returns the *api.ConflictError for a structural change while u awaits confirmation.
func pendingError(u *api.Unconfirmed) error {
	return &api.ConflictError{
		Reason: api.ConflictUnconfirmed,
		Err:    fmt.Errorf("VPC %s: %s: confirm it or roll it back before changing the VPC's structure", u.VPC, u),
	}
}

// checkPending ensures that a change which awaits confirmation can still be rolled back.
func (sp *scopePlanner) checkPending(ctx context.Context) error {
	if !sp.isRequested() {
		return nil
	}
	pending := history.Pending(sp.reads, sp.scope)

	// This request may be a rollback, or provisional itself.
	for _, dropped := range sp.request.Dropped {
		problem := fmt.Sprintf("the rollback drops it, because %s has been deleted", dropped.Missing)
		sp.report(model.Placeholder(dropped.ID).FieldWarning("", problem, "if you still need it, apply it again"))
	}
	if sp.request.ConfirmWithin > 0 {
		if err := sp.checkProvisional(ctx); err != nil {
			return err
		}
		sp.warnAboutWithdrawals()
	}

	// The rest concerns an earlier change that is still pending.
	if pending == nil || sp.request.EndPending {
		return nil
	}
	if pending.ID == sp.request.OperationID && !sp.changesStructure() {
		return nil // a retry creates the remaining attachments of an oversized change
	}

	vpc := model.Placeholder(model.VPCID(sp.scope))
	expired := pending.Expired(sp.request.Now)
	switch {
	case sp.request.Mode != ModeCommit && expired: // only an operation that commits rolls it back
		problem := pending.String() + " and has expired: it will be rolled back first, so the result may differ from this plan"
		sp.report(vpc.FieldWarning("", problem, "roll it back, and plan again"))
		return nil
	case sp.changesStructure() && sp.request.Mode != ModePreview:
		return pendingError(pending)
	case sp.changesStructure():
		sp.report(vpc.FieldWarning("", pending.String()+": the VPC's structure cannot change until then", "confirm it, or roll it back"))
	}

	target, err := sp.loadRollbackTarget(ctx)
	if err != nil || target == nil {
		return err
	}

	// The gate also runs if the rollback has already failed, because a server keeps trying.
	sp.runRollbackGate(ctx, *target, pending)
	if expired {
		return nil
	}
	return sp.checkRollbackPossible(ctx, *target, pending)
}

// loadRollbackTarget returns the state before the scope's unconfirmed change, or nil if a rollback is impossible anyway.
func (sp *scopePlanner) loadRollbackTarget(ctx context.Context) (*rollbackTarget, error) {
	log, err := history.Load(ctx, sp.snap, sp.scope)
	if err != nil {
		return nil, err
	}

	// A new guest can have the name of a deleted one. The rollback then restores the references to that name.
	var created []*model.Resource
	for _, c := range sp.affected {
		if c.before == nil && c.after != nil && c.id.Kind.Lifecycle() == model.Runtime {
			created = append(created, c.after)
		}
	}
	log.AddRuntime(created)

	previous, _, err := log.BeforePending()
	if errors.As(err, new(*api.InvalidError)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &rollbackTarget{state: previous, moves: log.PendingMoves()}, nil
}

// checkProvisional rejects a change that needs confirmation, if its rollback would fail or be incomplete.
func (sp *scopePlanner) checkProvisional(ctx context.Context) error {
	for _, c := range sp.affected {
		// The history keeps only moves, and the previous versions of readable, Versioned resources.
		isOnlyMoved := c.move != nil && model.Equal(c.before, c.move.Undo(c.after))
		overwritesUnversioned := c.before != nil && !c.isVersioned() && !isOnlyMoved
		losesPrevious := overwritesUnversioned || sp.snap.Corrupt[c.id] != nil
		if c.modified && losesPrevious {
			sp.report(c.subject().FieldError("", "this change cannot be rolled back", "apply it separately, without a confirmation deadline"))
		}

		if c.before == nil && isProtected(c.after) {
			sp.report(c.after.FieldError(protectionField, "would prevent the rollback, which deletes the new VPC",
				"set it after the change is confirmed"))
		}

		for _, claim := range sp.snap.Graph.StoredClaims(c.before) {
			if sp.releasesShared(claim) {
				sp.report(c.subject().FieldWarning("", fmt.Sprintf("a rollback fails if another VPC takes the released %s", claim.Value),
					"release it after the change is confirmed"))
			}
		}
	}

	if err := sp.checkRestorable(ctx); err != nil {
		return err
	}
	target := rollbackTarget{state: sp.snap.Graph.Clone(), moves: sp.listRecordedMoves()}
	if sp.changesStructure() {
		sp.runRollbackGate(ctx, target, nil)
	}
	return sp.checkRollbackPossible(ctx, target, nil)
}

// checkRestorable validates the structure that the rollback of this provisional change would restore.
//
// Each VPC is confirmed or rolled back by itself, so the changes of the request's other VPCs may stay. Suppose that
// a file moves a public address from "shop" to "bank". "shop" could not get it back while "bank" has it.
func (sp *scopePlanner) checkRestorable(ctx context.Context) error {
	if sp.scope == model.SharedScope || !sp.changesStructure() {
		return nil
	}

	state := sp.snap.Graph.Clone()
	for _, other := range sp.planner.sortedScopes() {
		if other != sp {
			other.applyTo(state)
		}
	}
	var restored []*model.Resource
	for _, c := range sp.affected {
		if c.entersHistory() && c.before != nil {
			r := c.before.AsInput()
			state.Put(r)
			restored = append(restored, r)
		}
	}

	// These reads are not preconditions. Another writer can take what the rollback needs after the commit too.
	view := sp.snap.NewReadSet().View(state)
	validator := model.NewValidator(restored, sp.planner.plan.Desired.Get)
	validator.Stored = sp.planner.plan.Desired
	found, err := validator.Validate(ctx, view, model.Structure(state, sp.scope))
	if err != nil {
		return err
	}

	reject := func(problem string) {
		sp.report(model.Placeholder(model.VPCID(sp.scope)).FieldError("", "the change cannot be rolled back: "+problem,
			"apply it in parts, or without a confirmation deadline"))
	}
	for _, d := range found.Errors() {
		reject(d.Resource + ": " + d.Problem)
	}

	// The other VPCs of the request may keep their changes, or be rolled back too.
	for _, restoredState := range []*model.Graph{state, sp.snap.Graph} {
		if unaccepted := sp.checkAcceptanceInRollback(restoredState); len(unaccepted) > 0 {
			sp.report(model.Placeholder(model.VPCID(sp.scope)).FieldError("", "the change cannot be rolled back: "+unaccepted[0].Problem,
				"first list the prefix in spec.acceptCIDRs, or apply the change without a confirmation deadline"))
			break
		}
	}

	// A rollback ignores the expectations of its own VPC, but not those of a peer.
	for _, peer := range sp.group.scopes {
		if sp.request.Gate == nil || !slices.Contains(peer.changedPeers, sp) {
			continue
		}
		if sp.request.Gate(ctx, &api.VPCPlan{VPC: peer.scope}, model.WithoutPreconditions(peer.after), view, sp.listModified()).HasErrors() {
			reject("the rollback would break an expectation of the peer VPC " + peer.scope)
		}
	}
	return nil
}

// checkRollbackPossible validates the written Runtime resources against the structure
// that a rollback would restore. pending is nil if this plan is the provisional change.
//
// Suppose that a pending change has created the tier "db". A later attachment to "db" is rejected,
// because the rollback would have to delete it together with the tier.
func (sp *scopePlanner) checkRollbackPossible(ctx context.Context, target rollbackTarget, pending *api.Unconfirmed) error {
	previous := target.state

	// The validator must see the structure that the rollback replaces, for example to notice that a tier shrinks.
	getReplaced := func(id model.ID) *model.Resource {
		if id.Kind.Lifecycle() == model.Versioned {
			return cmp.Or(sp.planner.plan.Desired.Get(id), sp.snap.Graph.Get(id))
		}
		return sp.snap.Graph.Get(id)
	}

	var survivors []*change
	for _, c := range sp.affected {
		if !c.modified || c.after == nil || c.id.Kind.Lifecycle() != model.Runtime {
			continue
		}

		reject := func(problem string) { sp.rejectUntilConfirmed(c.after.FieldError("", problem, ""), pending) }
		host, ok := c.after.Spec.(model.HostConfigurer)
		reconfiguresHost := ok && host.ConfiguresHost() && !model.OnlySuspends(c.before, c.after)
		if reconfiguresHost && pending != nil {
			reject("a rollback could change the host routes that it configures")
		}

		// A rollback moves a guest back only if it is as the change has left it. It would delete any other guest of a new tier.
		move := target.moves[c.id]
		if move.Undo(c.before) != c.before && move.Undo(c.after) == c.after {
			reject("the unconfirmed change has moved it, and after this edit a rollback would not move it back")
			continue
		}

		survivor := sp.predictRollback(target, c.after) // as the cascading deletions of a rollback would leave it
		for survivor != nil {
			id, missing := survivor.MissingRef(previous)
			if !missing {
				break
			}
			isNewReference := c.before == nil || !refersTo(c.before, id)
			if pending != nil && isNewReference { // only the provisional change may use what it creates
				reject(fmt.Sprintf("a rollback would delete %s", id))
			}
			survivor = survivor.Detach(id)
		}
		if survivor == nil {
			sp.checkSuspensionInRollback(c, pending)
			continue
		}

		// What survives the rollback must be valid in the old structure.
		previous.Put(survivor)
		survivors = append(survivors, c)
		validator := model.NewValidator([]*model.Resource{survivor}, getReplaced)
		resources := append(model.ListTrafficUsers(previous, survivor), survivor)
		found, err := validator.Validate(ctx, sp.reads.View(previous), resources)
		if err != nil {
			return err
		}
		for _, d := range found.Errors() {
			reject("it would prevent a rollback: " + d.Problem)
		}
	}

	sp.checkAllocationInRollback(previous, survivors, pending)
	return nil
}

// checkAllocationInRollback rejects written Runtime resources that leave too few addresses for the old structure.
// previous is the state after the rollback, with these resources.
//
// Suppose that a pending change has removed a health check, and that a backend then joins in another tier. The
// rollback must allocate a source for the probes in that tier, so no guest may take the tier's last address.
func (sp *scopePlanner) checkAllocationInRollback(previous *model.Graph, written []*change, pending *api.Unconfirmed) {
	written = slices.DeleteFunc(written, func(c *change) bool { return model.OnlySuspends(c.before, c.after) })
	if len(written) == 0 {
		return
	}
	last := written[len(written)-1].after

	allocator := sp.planner.newAllocator(nil)
	allocator.View = sp.reads.View(previous)
	for _, r := range model.Structure(previous, sp.scope) {
		allocated, found := allocator.FollowMembers(r)
		for _, d := range found.Errors() {
			problem := fmt.Sprintf("it would prevent a rollback: %s needs an address, but %s", r.ID(), d.Problem)
			sp.rejectUntilConfirmed(last.FieldError("", problem, ""), pending)
		}
		if allocated != r {
			previous.Put(allocated) // the next load balancer shares its sources
		}
	}
}

// checkSuspensionInRollback is for a written resource that a rollback would delete. If that resource is
// suspended, the rollback will fail; see checkSuspension. But a pending change must not prevent a suspension.
func (sp *scopePlanner) checkSuspensionInRollback(c *change, pending *api.Unconfirmed) {
	if !model.IsSuspended(c.after) {
		return
	}

	const problem = "prevents the rollback, which would delete the attachment"
	if pending == nil {
		sp.rejectUntilConfirmed(c.after.FieldError(model.SuspendedField, problem, ""), nil)
		return
	}
	sp.report(c.after.FieldWarning(model.SuspendedField, problem+" ("+pending.String()+")", "confirm the change, or delete the attachment"))
}
