package engine

import (
	"context"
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

// Suppose that Alice changes an ACL, and that her gate reads all members of the VPC's security groups. While
// she plans, Bob attaches another member, so her transaction conflicts. In a busy VPC, that happens every time.
//
// Three kinds of changes read so much that other writers could invalidate every attempt.
// Such a change therefore pauses them (see docs/design/concurrency.md):
//
//	change                            pause                effect
//	of a Shared resource              store.PauseOfAll     all writers wait; see checkPauseOfAll
//	of the structure of a VPC         store.PauseOfVPC     the writers of that VPC wait; see checkPausesOfVPCs
//	a withdrawal, which ends a link   store.PauseOfPeers   the peers' routing changes conflict; see package plan

const (
	// attemptsBeforePause is the number of failed attempts after which a withdrawal pauses the peers, and any
	// change pauses its VPC. A change that is known to read much pauses after its first conflict.
	attemptsBeforePause = 3
	// resumeTimeout limits the end of a pause, which outlives a canceled operation.
	resumeTimeout = 5 * time.Second
)

// pausedError is the reason for planning again while another operation has paused this one.
type pausedError struct {
	vpc string // empty for the pause of all writers
}

func (e *pausedError) Error() string {
	if e.vpc == "" {
		return "writes are paused while an external network or an offering is changed"
	}
	return fmt.Sprintf("writes are paused while another change of VPC %s is checked", e.vpc)
}

// changesShared reports whether a transaction updates or deletes a Shared resource. Its plan may have read
// every VPC, so that any write of any tenant invalidates it.
func (s step) changesShared() bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		altersExisting := c.Action == api.ActionUpdate || c.Action == api.ActionDelete
		return c.Kind.Lifecycle() == model.Shared && altersExisting
	})
}

// changesStructure reports whether a transaction changes the structure of a VPC. Any other such change
// invalidates it, even a new backend of a load balancer. So does any attach or detach, if its gates have read
// every member of a security group.
func (s step) changesStructure(vpc string) bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.ID().Scope() == vpc && c.Kind.Lifecycle() == model.Versioned && c.Action != api.ActionDependent
	})
}

// rewritesStructure reports whether a transaction writes rows of a VPC's structure, even if only because they follow
// another resource. For example, an attach to a backend group writes the rows of the load balancer.
func (s step) rewritesStructure(vpc string) bool {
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

	// Suppose that a peer causes a conflict in every attempt. If that began or prolonged a
	// pause, the peer could delay this VPC's guests.
	vpc, _ := store.FindPreconditionScope(conflict.Row)
	if !op.isRequestedVPC(vpc) || op.servesAllVPCs() {
		op.endPausesOfVPCs(ctx)
		return
	}

	// The attaches to one load balancer commit one after the other, so one of them may have to outlast many.
	// They pause late, because a pause would delay all other guests of the VPC each time a few backends start together.
	patience := attemptsBeforePause
	if s.rewritesStructure(vpc) && !s.changesStructure(vpc) {
		op.attemptLimit = maxSerializedAttempts
		patience = maxAttempts
	}

	// A change that is known to conflict with many writers pauses at once. An attach normally succeeds on a retry, so it
	// pauses only after several. It can need that: the first guest with some combination of tier and groups may read all members.
	//
	// An edit that has lost to another change of the structure also tries again first. The edits of two servers
	// collide often, and a pause for each collision would double their transactions and delay the attaches.
	isCollidingEdit := op.request.Operation == api.OperationEdit && conflict.Row == store.HeadKey(vpc)
	changesStructure := s.changesStructure(vpc) && !isCollidingEdit
	conflictsWithMany := changesStructure || op.Openings != nil
	if !conflictsWithMany && op.attempt+1 < patience {
		return
	}

	// A VPC is paused only after a whole attempt during which it was not. Suppose that the changes A and B
	// both lose to an attach, and that A pauses first. If B then paused too, and C after B, the attaches
	// could wait until they fail. So B waits like them, and must lose once more.
	pause := store.PauseOfVPC(vpc)
	if !op.snapshot.IsPaused(pause, op.request.Now) {
		op.beginPause(ctx, pause, op.snapshot.BuildPausePrecondition(vpc))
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

// beginPause only logs a failure, because the preconditions of each transaction keep the database consistent anyway.
func (op *operation) beginPause(ctx context.Context, p store.Pause, preconditions ...txn.Precondition) {
	until := op.Now().Add(store.PauseLifetime)
	_, err := op.commit(ctx, txn.Transaction{Preconditions: preconditions, Entries: []txn.EntryChange{op.store().BeginPause(p, until)}}, false)
	if isCertainConflict(err) {
		return // another change was first
	}
	if err != nil {
		op.Log.Warn("cannot pause other writers", "error", err)
	}
	op.pauses[p] = until // also after an error, which may only be a lost reply
}

// endPausesAfter ends the pauses that were for a committed transaction. The other VPCs of a large apply must not prolong them.
func (op *operation) endPausesAfter(ctx context.Context, s step) {
	if s.changesShared() {
		op.endPauses(ctx, store.PauseOfAll())
	}
	if s.index == len(s.plan.VPCs[s.part].Transactions)-1 {
		op.endPausesOfVPCs(ctx)
	}
}

func (op *operation) endPausesOfVPCs(ctx context.Context) {
	for _, vpc := range op.selection.Search { // the scopes that the request names
		op.endPauses(ctx, store.PauseOfVPC(vpc))
	}
}

// endPauses ends those of the pauses that the operation has begun.
func (op *operation) endPauses(ctx context.Context, pauses ...store.Pause) {
	for _, p := range pauses {
		until, hasBegun := op.pauses[p]
		if !hasBegun {
			continue
		}
		delete(op.pauses, p)

		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
		_, err := op.commit(ctx, op.store().EndPause(p, until), false)
		cancel()
		if err != nil && !hasErrorType[*nbdb.ConflictError](err) { // after a conflict, the pause is another change's
			op.Log.Warn("cannot resume other writers; the pause will expire", "error", err)
		}
	}
}

// servesAllVPCs reports whether the operation changes no spec, as a drain or a repair does. One loop runs those for all VPCs.
func (op *operation) servesAllVPCs() bool { return op.request.Operation == noRevision }

// mustWait reports whether another operation has begun a pause that this one must respect.
func (op *operation) mustWait(snap *store.Snapshot, p store.Pause) bool {
	if op.isUrgent || op.request.Mode != plan.ModeCommit {
		return false
	}
	isOwn := snap.PausedUntil(p).Equal(op.pauses[p])
	return snap.IsPaused(p, op.Now()) && !isOwn
}

// checkPauseOfAll returns a *pausedError if a change of a Shared resource must go first.
func (op *operation) checkPauseOfAll(snap *store.Snapshot) error {
	if op.mustWait(snap, store.PauseOfAll()) {
		return &pausedError{}
	}
	return nil
}

// checkPausesOfVPCs returns a *pausedError if a transaction has a requested change in a paused VPC.
//
// A tenant can pause its VPC. So nothing waits that other VPCs depend on: neither an
// operation that servesAllVPCs, nor the rows that follow a change in another scope.
func (op *operation) checkPausesOfVPCs(s step) error {
	if op.servesAllVPCs() {
		return nil
	}

	for _, c := range s.plan.VPCs[s.part].Changes {
		vpc := c.ID().Scope()
		changesSpec := c.Action != api.ActionDependent && c.Action != api.ActionRepair
		if changesSpec && op.isRequestedVPC(vpc) && op.mustWait(op.snapshot, store.PauseOfVPC(vpc)) {
			return &pausedError{vpc: vpc}
		}
	}
	return nil
}

func (op *operation) isRequestedVPC(scope string) bool {
	return scope != model.SharedScope && slices.Contains(op.selection.Search, scope)
}

// recheckPause returns the awaited error again if its pause has not ended. It reads little,
// to leave the database's time to the change that is awaited.
func (op *operation) recheckPause(ctx context.Context, awaited *pausedError) error {
	if awaited.vpc == "" {
		return op.store().Read(ctx, store.Selection{}, op.checkPauseOfAll)
	}

	selection := store.Selection{IDs: []model.ID{model.VPCID(awaited.vpc)}}
	return op.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		if op.mustWait(snap, store.PauseOfVPC(awaited.vpc)) {
			return awaited
		}
		return nil
	})
}
