package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Two kinds of changes read so much of other tenants that those could invalidate every attempt.
// Such a change therefore pauses them (see docs/design/concurrency.md):
//
//	change                             scope of the pause   effect
//	of a Shared resource               model.SharedScope    all writers wait; see checkPause
//	a withdrawal, which ends a link    the VPC              its peers' routing changes conflict; see package plan

const (
	// withdrawalAttempts is the number of failed attempts after which a withdrawal pauses the peers.
	// The change of a Shared resource pauses the others after its first conflict.
	withdrawalAttempts = 3
	// resumeTimeout limits the end of a pause, which outlives a canceled operation.
	resumeTimeout = 5 * time.Second
)

// errPaused is the reason for planning again while another operation has paused all writes.
var errPaused = errors.New("writes are paused while an external network or an offering is changed")

// changesShared reports whether a transaction updates or deletes a Shared resource. Its plan may have read
// every VPC, so that any write of any tenant invalidates it.
func (s step) changesShared() bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.Kind.Lifecycle() == model.Shared && (c.Action == api.ActionUpdate || c.Action == api.ActionDelete)
	})
}

// noteWithdrawal is the plan.Request.OnWithdrawal. It asks for a pause, in case this attempt fails too.
func (op *operation) noteWithdrawal(vpc string) {
	if op.attempt+1 >= withdrawalAttempts && op.request.Mode == plan.ModeCommit {
		op.needsPause[vpc] = true
		// The peers can still commit the plans that they have already made, and their own withdrawals.
		op.attemptLimit = maxSerializedAttempts
	}
}

// pauseOthers begins the pauses that the last attempt has asked for. It renews that of a VPC, which a hostile
// peer could otherwise outlast. It does not renew that of all writers, so that a slow change cannot keep them waiting.
func (op *operation) pauseOthers(ctx context.Context) {
	var t txn.Transaction
	for scope := range op.needsPause {
		if scope != model.SharedScope || !op.hasPaused[scope] {
			op.hasPaused[scope] = true
			t.Entries = append(t.Entries, op.store().PauseWrites(scope, op.Now().Add(store.PauseLifetime)))
		}
	}
	clear(op.needsPause)
	op.commitPauses(ctx, t)
}

// resumeOthers ends the operation's pauses of some scopes.
func (op *operation) resumeOthers(ctx context.Context, scopes ...string) {
	var t txn.Transaction
	for _, scope := range scopes {
		if op.hasPaused[scope] {
			delete(op.hasPaused, scope)
			t.Entries = append(t.Entries, op.store().ResumeWrites(scope))
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
	defer cancel()
	op.commitPauses(ctx, t)
}

// commitPauses only logs a failure, because the guards keep the database consistent, and a pause expires.
func (op *operation) commitPauses(ctx context.Context, t txn.Transaction) {
	if t.Empty() {
		return
	}
	if _, err := op.commit(ctx, t, false); err != nil {
		op.Log.Warn("cannot pause or resume other writers", "error", err)
	}
}

// checkPause returns errPaused if the operation must wait for the change of a Shared resource.
func (op *operation) checkPause(snap *store.Snapshot) error {
	isExempt := op.hasPaused[model.SharedScope] || op.isUrgent || op.request.Mode != plan.ModeCommit
	if !isExempt && snap.IsPaused(model.SharedScope, op.Now()) {
		return errPaused
	}
	return nil
}
