package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// pauseLifetime limits a pause, also if the process that began it dies. It is shorter than the
// default time limit of a request, so that waiting requests still succeed.
const pauseLifetime = 20 * time.Second

// errPaused is the reason for planning again while another operation has paused all writes.
var errPaused = errors.New("writes are paused while an external network or an offering is changed")

// changesShared reports whether a transaction updates or deletes a Shared resource. Its plan may have read
// every VPC, so that any write of any tenant invalidates it.
func (s step) changesShared() bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.Kind.Lifecycle() == model.Shared && (c.Action == api.ActionUpdate || c.Action == api.ActionDelete)
	})
}

// pauseOthers makes the other writers wait, if the change of a Shared resource has met a conflict.
// An operation does that only once, so that a change that is too slow for the pause cannot keep them waiting.
func (op *operation) pauseOthers(ctx context.Context) {
	if !op.needsPause || op.hasPaused {
		return
	}
	op.hasPaused = true
	pause := op.store().PauseWrites(op.Now().Add(pauseLifetime))
	if _, err := op.commit(ctx, txn.Transaction{Entries: []txn.EntryChange{pause}}, false); err != nil {
		op.Log.Warn("cannot pause other writers", "error", err)
	}
}

// resumeOthers ends the operation's pause, if there is one.
func (op *operation) resumeOthers(ctx context.Context) {
	op.needsPause = false
	if !op.hasPaused {
		return
	}
	op.hasPaused = false
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clearTimeout)
	defer cancel()
	if _, err := op.commit(ctx, txn.Transaction{Entries: []txn.EntryChange{op.store().ResumeWrites()}}, false); err != nil {
		op.Log.Warn("cannot end the pause of other writers; it will expire", "error", err)
	}
}

// checkPause returns errPaused if the operation must wait for another.
func (op *operation) checkPause(snap *store.Snapshot) error {
	if op.hasPaused || op.isUrgent || op.request.DryRun {
		return nil
	}
	remaining := snap.PausedUntil().Sub(op.Now())
	isPlausible := remaining <= 2*pauseLifetime // a wrong clock must not stop all writes for long
	if remaining > 0 && isPlausible {
		return errPaused
	}
	return nil
}
