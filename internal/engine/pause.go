package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Three kinds of changes read so much that other writers could invalidate every attempt.
// Such a change therefore pauses them (see docs/design/concurrency.md):
//
//	change                            pause                effect
//	of a Shared resource              store.PauseOfAll     all writers wait; see checkPause
//	of the structure of a VPC         store.PauseOfVPC     the writers of only that VPC wait
//	a withdrawal, which ends a link   store.PauseOfPeers   the peers' routing changes conflict; see package plan

const (
	// attemptsBeforePause is the number of failed attempts after which a withdrawal pauses the peers, and any
	// change pauses its VPC. A change that is known to read much pauses after its first conflict.
	attemptsBeforePause = 3
	// resumeTimeout limits the end of a pause, which outlives a canceled operation.
	resumeTimeout = 5 * time.Second
)

// errPaused is the reason for planning again while another operation has paused this one.
var errPaused = errors.New("writes are paused")

// changesShared reports whether a transaction updates or deletes a Shared resource. Its plan may have read
// every VPC, so that any write of any tenant invalidates it.
func (s step) changesShared() bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.Kind.Lifecycle() == model.Shared && (c.Action == api.ActionUpdate || c.Action == api.ActionDelete)
	})
}

// changesStructure reports whether a transaction changes the structure of a VPC. Its gates may have read
// every member of a security group, so that any attach or detach invalidates it.
func (s step) changesStructure(vpc string) bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.ID().Scope() == vpc && c.Kind.Lifecycle() == model.Versioned
	})
}

// pauseAfterConflict begins the pause that protects the next attempt, if the transaction needs one.
//
// The pause of all writers begins only once, so that a slow change cannot keep them waiting.
func (op *operation) pauseAfterConflict(ctx context.Context, s step, conflict *nbdb.ConflictError) {
	if s.changesShared() {
		if _, hasPaused := op.pauses[store.PauseOfAll()]; !hasPaused {
			op.beginPause(ctx, store.PauseOfAll())
		}
		return
	}

	// A conflict in another VPC is no reason to pause this one. Otherwise a peer could delay its guests.
	vpc, _ := store.FindGuardedScope(conflict.Row)
	isOwnVPC := vpc != model.SharedScope && slices.Contains(op.selection.Search, vpc)
	if !isOwnVPC || op.request.Operation == noRevision {
		return
	}

	// Most conflicts of an attach are bad luck. But the first guest of its kind can depend on all members too.
	readsAllMembers := s.changesStructure(vpc) || op.Openings != nil
	if !readsAllMembers && op.attempt+1 < attemptsBeforePause {
		return
	}

	// A VPC is paused only after a whole attempt during which it was not. Suppose that the changes A and B
	// both lose to an attach, and that A pauses first. If B then paused too, and C after B, the attaches
	// could wait until they fail. So B waits like them, and must lose once more.
	pause := store.PauseOfVPC(vpc)
	if !op.snapshot.IsPaused(pause, op.request.Now) {
		op.beginPause(ctx, pause, op.snapshot.GuardNoNewPause(pause))
	}
}

// noteWithdrawal is the plan.Request.OnWithdrawal. It asks for a pause, in case this attempt fails too.
func (op *operation) noteWithdrawal(vpc string) {
	if op.attempt+1 >= attemptsBeforePause && op.request.Mode == plan.ModeCommit {
		op.withdrawing[vpc] = true
		// The peers can still commit the plans that they have already made, and their own withdrawals.
		op.attemptLimit = maxSerializedAttempts
	}
}

// pausePeers begins the pauses that the last attempt has asked for. It also renews them, because a hostile
// peer could otherwise outlast them.
func (op *operation) pausePeers(ctx context.Context) {
	for vpc := range op.withdrawing {
		op.beginPause(ctx, store.PauseOfPeers(vpc))
	}
	clear(op.withdrawing)
}

// beginPause only logs a failure, because the guards of each transaction keep the database consistent anyway.
func (op *operation) beginPause(ctx context.Context, p store.Pause, guards ...txn.Guard) {
	until := op.Now().Add(store.PauseLifetime)
	_, err := op.commit(ctx, txn.Transaction{Guards: guards, Entries: []txn.EntryChange{op.store().BeginPause(p, until)}}, false)
	if hasErrorType[*nbdb.ConflictError](err) {
		return // another change was first
	}
	if err != nil {
		op.Log.Warn("cannot pause other writers", "error", err)
	}
	op.pauses[p] = until // also after an error, which may only be a lost reply
}

// holdsPause reports whether the operation has begun a pause that has not expired.
func (op *operation) holdsPause(p store.Pause) bool { return op.Now().Before(op.pauses[p]) }

// endPausesAfter ends the pauses that were for a committed transaction. The other VPCs of a large apply must not prolong them.
func (op *operation) endPausesAfter(ctx context.Context, s step) {
	part := s.plan.VPCs[s.part]
	if s.changesShared() {
		op.endPauses(ctx, store.PauseOfAll())
	}
	if s.index == len(part.Transactions)-1 {
		op.endPauses(ctx, store.PauseOfVPC(part.VPC))
	}
}

// endPauses ends those of the pauses that the operation holds. One that has expired may belong to another change by now.
func (op *operation) endPauses(ctx context.Context, pauses ...store.Pause) {
	var t txn.Transaction
	for _, p := range pauses {
		if op.holdsPause(p) {
			t.Entries = append(t.Entries, op.store().EndPause(p))
		}
		delete(op.pauses, p)
	}
	if t.Empty() {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
	defer cancel()
	if _, err := op.commit(ctx, t, false); err != nil {
		op.Log.Warn("cannot resume other writers; the pause will expire", "error", err)
	}
}

// findPausableVPC returns the VPC for whose pause the operation waits, if there is one.
//
// A tenant can pause its VPC. So nothing waits that another VPC depends on: neither a change of
// several scopes, nor a drain or a repair, which one loop makes for all VPCs.
func (op *operation) findPausableVPC() (vpc string, found bool) {
	scopes := op.selection.Search
	if len(scopes) != 1 || scopes[0] == model.SharedScope || op.request.Operation == noRevision {
		return "", false
	}
	return scopes[0], true
}

// checkPause returns errPaused if the operation must let another change go first.
func (op *operation) checkPause(snap *store.Snapshot) error {
	if op.isUrgent || op.request.Mode != plan.ModeCommit {
		return nil
	}
	mustWait := func(p store.Pause) bool { return snap.IsPaused(p, op.Now()) && !op.holdsPause(p) }

	if mustWait(store.PauseOfAll()) {
		return fmt.Errorf("%w while an external network or an offering is changed", errPaused)
	}
	if vpc, found := op.findPausableVPC(); found && mustWait(store.PauseOfVPC(vpc)) {
		return fmt.Errorf("%w while another change of VPC %s is checked", errPaused, vpc)
	}
	return nil
}

// recheckPause is checkPause for an operation that is waiting. It reads little, to leave the
// database's time to the change that is awaited.
func (op *operation) recheckPause(ctx context.Context) error {
	var selection store.Selection
	if vpc, found := op.findPausableVPC(); found {
		selection.IDs = []model.ID{model.VPCID(vpc)}
	}
	return op.store().Read(ctx, selection, op.checkPause)
}
