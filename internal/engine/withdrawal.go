package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

const (
	// announceAfter is the number of failed attempts after which a withdrawal makes the peers wait.
	announceAfter = 3
	// announcementLifetime limits that wait if the process dies. Each attempt renews the announcement.
	announcementLifetime = 30 * time.Second
	// clearTimeout limits the removal of announcements and pauses, which outlives a canceled operation.
	clearTimeout = 5 * time.Second
)

// announceWithdrawals asks the peers of the VPCs that are ending a link to hold back the changes that
// conflict with that. A hostile peer could otherwise keep the link by invalidating every attempt.
func (op *operation) announceWithdrawals(ctx context.Context) {
	if op.attempt < announceAfter || len(op.withdrawing) == 0 || op.request.DryRun {
		return
	}
	// The peers can still commit the plans that they have already made, and their own withdrawals.
	op.attemptLimit = maxSerializedAttempts
	var t txn.Transaction
	for vpc := range op.withdrawing {
		t.Entries = append(t.Entries, op.store().AnnounceWithdrawal(vpc, op.Now().Add(announcementLifetime)))
		op.announced[vpc] = true
	}
	clear(op.withdrawing) // the next plan shows which withdrawals remain
	if _, err := op.commit(ctx, t, false); err != nil {
		op.Log.Warn("cannot announce the end of a peering", "error", err)
	}
}

// clearAnnouncements lets the peers continue.
func (op *operation) clearAnnouncements(ctx context.Context) {
	if len(op.announced) == 0 {
		return
	}
	var t txn.Transaction
	for vpc := range op.announced {
		t.Entries = append(t.Entries, op.store().ClearWithdrawal(vpc))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), clearTimeout)
	defer cancel()
	if _, err := op.commit(ctx, t, false); err != nil {
		op.Log.Warn("cannot clear the announced end of a peering; it will expire", "error", err)
	}
}
