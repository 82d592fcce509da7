package engine

import (
	"cmp"
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The server's reconcile loop uses this file to find and repair drift in the background. In each round it calls
// ListDriftScopes once, and then ReconcileScope for each scope.

// ScopeDrift is the result of ReconcileScope.
type ScopeDrift struct {
	// Found lists the findings before the repair, and Remaining those after it.
	Found, Remaining []api.DriftFinding
	// Repaired is set if this call committed a repair. It is not set if another process was first.
	Repaired bool
	// AffectsTraffic is set if a remaining finding or note can change which packets pass.
	AffectsTraffic bool
}

// CheckWritable returns the error with which every change would fail, if any.
func (e *Engine) CheckWritable(ctx context.Context) error {
	return e.store().Read(ctx, store.Selection{}, (*store.Snapshot).CheckWritable)
}

// ListDriftScopes returns the arguments for ReconcileScope. The sorted scopes are model.SharedScope and every VPC
// that has records or rows. The inventory lists the rows of each scope, from one scan of the database,
// so that ReconcileScope need not scan.
func (e *Engine) ListDriftScopes(ctx context.Context) ([]string, *store.Inventory, error) {
	if err := e.CheckWritable(ctx); err != nil {
		return nil, nil, err
	}
	inventory, err := e.store().TakeInventory(ctx)
	if err != nil {
		return nil, nil, err
	}
	return inventory.Scopes(), inventory, nil
}

// ReconcileScope is Drift for unattended use. It covers one VPC, or model.SharedScope. Without an inventory it scans all tables.
// It never recovers a database that was restored from a backup (store.ErrRestored), and writes only if a finding can be repaired.
// The result is nil if the check failed. Otherwise an error concerns the repair.
func (e *Engine) ReconcileScope(ctx context.Context, inventory *store.Inventory, scope string, repair bool) (*ScopeDrift, error) {
	batch := driftBatch{scopes: []string{scope}, inventory: inventory}
	before, err := e.newBatchOperation(batch).check(ctx)
	if err != nil {
		return nil, err
	}

	result := &ScopeDrift{Found: before.Report.Findings, Remaining: before.Report.Findings, AffectsTraffic: len(before.Traffic) > 0}
	if !repair || len(result.Found) == 0 {
		return result, nil
	}
	if len(before.Repair.VPCs) == 0 { // nothing can be repaired
		return result, before.Blocked
	}

	committed, repairErr := e.newBatchOperation(batch).executeAndWait(ctx, api.WaitNone)
	e.logAutomaticWrite("drift", scope, committed, repairErr)
	result.Repaired = committed.Changed()

	// A failed repair may have committed in part, so the second check runs in any case.
	after, err := e.newBatchOperation(batch).check(ctx)
	if err != nil {
		return result, cmp.Or(repairErr, err)
	}
	result.Remaining = after.Report.Findings
	result.AffectsTraffic = len(after.Traffic) > 0
	return result, cmp.Or(repairErr, after.Blocked)
}
