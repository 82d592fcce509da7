package engine

import (
	"cmp"
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The server's reconcile loop uses this file to find and repair drift in the background. In each round it calls
// ListDriftBatches once, and CheckDriftBatch for each batch. It calls ReconcileScope only for a scope that needs
// a repair, or whose batch has failed.

// ScopeDrift is the result of CheckDriftBatch or ReconcileScope for one scope.
type ScopeDrift struct {
	// Found lists the findings before the repair, and Remaining those after it.
	Found, Remaining []api.DriftFinding
	// Repaired is set if this call committed a repair. It is not set if another process was first.
	Repaired bool
	// Traffic lists the remaining findings and notes that can change which packets pass.
	Traffic []api.DriftFinding
	// SharedRefs lists the resources of model.SharedScope to which the scope refers.
	SharedRefs []model.ID
	// NeedsRepair is set by CheckDriftBatch if ReconcileScope would try a repair, or report why it cannot.
	NeedsRepair bool
}

// CheckWritable returns the error with which every change would fail, if any.
func (e *Engine) CheckWritable(ctx context.Context) error {
	return e.store().Read(ctx, store.Selection{}, (*store.Snapshot).CheckWritable)
}

// ListDriftBatches divides all scopes into batches. The scopes are every VPC that has records or rows, and
// model.SharedScope, which is the first scope of the first batch. The batches share one scan of the database.
func (e *Engine) ListDriftBatches(ctx context.Context) ([]DriftBatch, error) {
	return e.listDriftBatches(ctx, nil)
}

// CheckDriftBatch returns the drift of each scope of a batch. It writes nothing.
func (e *Engine) CheckDriftBatch(ctx context.Context, batch DriftBatch) (map[string]*ScopeDrift, error) {
	found, err := e.newBatchOperation(batch).check(ctx)
	if err != nil {
		return nil, err
	}

	results := map[string]*ScopeDrift{}
	for _, scope := range batch.Scopes {
		own := found.Scopes[scope]
		results[scope] = &ScopeDrift{
			Found:       own.Findings,
			Remaining:   own.Findings,
			Traffic:     found.Traffic[scope],
			SharedRefs:  own.SharedRefs,
			NeedsRepair: own.NeedsRepair,
		}
	}
	return results, nil
}

// ReconcileScope is Drift for unattended use. It covers one VPC, or model.SharedScope. Without an inventory it scans all tables.
// It never recovers a database that was restored from a backup (store.ErrRestored), and writes only if a finding can be repaired.
// The result is nil if the check failed. Otherwise an error concerns the repair.
func (e *Engine) ReconcileScope(ctx context.Context, inventory *store.Inventory, scope string, repair bool) (*ScopeDrift, error) {
	batch := DriftBatch{Scopes: []string{scope}, Inventory: inventory}
	before, err := e.newBatchOperation(batch).check(ctx)
	if err != nil {
		return nil, err
	}

	result := &ScopeDrift{
		Found:      before.Report.Findings,
		Remaining:  before.Report.Findings,
		Traffic:    before.Traffic[scope],
		SharedRefs: before.Scopes[scope].SharedRefs,
	}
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
	result.Traffic = after.Traffic[scope]
	return result, cmp.Or(repairErr, after.Blocked)
}
