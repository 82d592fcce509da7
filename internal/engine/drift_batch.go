package engine

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file checks and repairs the drift of many VPCs, a few at a time, for Drift, InspectDrift and the server.
// A scope is the name of a VPC, or model.SharedScope for the resources that belong to no VPC.

// maxUnbatchedScopes is the number of scopes that always form a single batch: the Shared resources and a VPC
// with all its peers. Splitting reads the whole cloud, which a question about one VPC must not do.
const maxUnbatchedScopes = model.MaxPeerings + 2

// DriftBatch lists the scopes whose drift is checked with one snapshot. The rows of a whole cloud
// would take gigabytes, and a snapshot for each VPC would repeat the reads that they share.
type DriftBatch struct {
	Scopes []string // sorted, if the batch is one of several
	// Inventory lists the UUIDs of each scope's rows, from one scan of the database that all batches share.
	// It is nil if only a few scopes are checked, because a scan for each of them is then cheaper.
	Inventory *store.Inventory
}

// listDriftBatches returns the batches for some scopes, or for all if there are none.
func (e *Engine) listDriftBatches(ctx context.Context, scopes []string) (batches []DriftBatch, err error) {
	if len(scopes) > 0 && len(scopes) <= maxUnbatchedScopes {
		return []DriftBatch{{Scopes: scopes}}, nil
	}

	progress.Report(ctx, "listing the VPCs")
	inventory, err := e.takeInventory(ctx)
	if err != nil {
		return nil, err
	}
	if len(scopes) == 0 {
		scopes = inventory.Scopes()
	}

	progress.Report(ctx, "reading the resources")
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		for _, part := range splitScopes(findReadSets(snap, scopes)) {
			batches = append(batches, DriftBatch{Scopes: part, Inventory: inventory})
		}
		return nil
	})
	return batches, err
}

// takeInventory lists the rows of each scope, from one scan of the database.
func (e *Engine) takeInventory(ctx context.Context) (*store.Inventory, error) {
	if err := e.CheckWritable(ctx); err != nil {
		return nil, err
	}
	return e.store().TakeInventory(ctx)
}

// forEachBatch calls fn until it fails, and reports the progress.
func forEachBatch(ctx context.Context, activity string, batches []DriftBatch, fn func(DriftBatch) error) error {
	total := 0
	for _, batch := range batches {
		total += batch.countVPCs()
	}

	done := 0
	for _, batch := range batches {
		progress.ReportVPCs(ctx, activity, done, total)
		if err := fn(batch); err != nil {
			return err
		}
		done += batch.countVPCs()
	}
	return nil
}

func (b DriftBatch) countVPCs() int {
	if slices.Contains(b.Scopes, model.SharedScope) {
		return len(b.Scopes) - 1
	}
	return len(b.Scopes)
}

// newDriftFunc returns the operation that checks a batch.
type newDriftFunc func(DriftBatch) *driftOperation

// newBatchOperation returns the repair of a batch.
func (e *Engine) newBatchOperation(batch DriftBatch) *driftOperation {
	op := e.newDriftOperation(batch.Scopes, drift.Detect)
	op.selection.Inventory = batch.Inventory
	return op
}

// driftCheck is the combined drift of some batches. Unlike drift.Result, it keeps no plan.
type driftCheck struct {
	report  api.DriftReport
	traffic map[string][]api.DriftFinding // by scope, the findings that can change which packets pass
	drifted []DriftBatch                  // the batches that need a repair
}

// checkBatches finds the drift of the batches. It writes nothing.
func checkBatches(ctx context.Context, batches []DriftBatch, newOperation newDriftFunc) (*driftCheck, error) {
	check := &driftCheck{traffic: map[string][]api.DriftFinding{}}
	results := map[string]drift.ScopeResult{}
	err := forEachBatch(ctx, "checking for drift", batches, func(batch DriftBatch) error {
		found, err := newOperation(batch).check(ctx)
		if err != nil {
			return err
		}

		maps.Copy(results, found.Scopes)
		maps.Copy(check.traffic, found.Traffic)
		if len(found.Report.Findings) > 0 || len(found.Repair.VPCs) > 0 || found.Blocked != nil {
			check.drifted = append(check.drifted, batch)
		}
		return nil
	})

	check.report.Findings, check.report.Notes = listInScopeOrder(results)
	return check, err
}

// driftRepair is the combined outcome of repairing some batches.
type driftRepair struct {
	// report has the findings that each batch had before its own repair.
	report     api.DriftReport
	found      map[string]drift.ScopeResult // the findings of report, by scope
	compared   bool                         // at least one batch got as far as the comparison
	retried    bool                         // an attempt has lost to another writer
	repairable int                          // the number of findings that a repair removes, unless it is blocked
	blocked    error                        // why some VPCs cannot be repaired, or nil
	nbCfg      int                          // for Await
}

// repairBatches repairs the batches in order. It continues after a VPC whose repair is blocked,
// but not after any other error. The result is never nil.
func (e *Engine) repairBatches(ctx context.Context, vpc string, batches []DriftBatch, wait api.Wait) (*driftRepair, error) {
	repair := &driftRepair{found: map[string]drift.ScopeResult{}}
	repair.report.Result = api.Result{VPCs: []api.VPCResult{}, DryRun: e.DryRun}

	err := forEachBatch(ctx, "repairing", batches, func(batch DriftBatch) error {
		op := e.newBatchOperation(batch)
		if vpc == model.AllVPCs {
			op.ids = nil // only the changed VPCs decide which chassis to wait for
		}
		op.request.Checks.Tables = false // the database rejects a duplicate, and the next attempt then names it
		op.prepareWait(wait)

		err := op.execute(ctx)
		mayNeedShared := e.DryRun && slices.ContainsFunc(repair.report.Result.VPCs, isShared)
		if err == nil && op.latest.Blocked != nil && mayNeedShared {
			err = e.planWithShared(ctx, batch, op)
		}

		// The operation knows only its own batch, so its error does not say that earlier batches have committed.
		if err != nil && repair.report.Result.Changed() && !op.result.Changed() {
			err = partlyCommitted(err)
		}
		repair.add(op)
		return err
	})

	repair.report.Findings, repair.report.Notes = listInScopeOrder(repair.found)
	return repair, err
}

func isShared(result api.VPCResult) bool { return result.VPC == model.SharedScope }

// planWithShared corrects the dry run of a blocked batch. The batch may only need rows of the Shared
// resources, which a real repair would have restored by now.
func (e *Engine) planWithShared(ctx context.Context, batch DriftBatch, blocked *driftOperation) error {
	batch.Scopes = append([]string{model.SharedScope}, batch.Scopes...)
	op := e.newBatchOperation(batch)
	if err := op.execute(ctx); err != nil {
		return err
	}
	blocked.latest.Blocked = op.latest.Blocked
	blocked.result.VPCs = slices.DeleteFunc(op.result.VPCs, isShared)
	return nil
}

// add adds the outcome of an operation that has ended.
func (r *driftRepair) add(op *driftOperation) {
	if op.found == nil { // it has failed before comparing any rows
		return
	}

	maps.Copy(r.found, op.found)
	r.compared = true
	r.retried = r.retried || op.attempt > 0
	r.repairable += op.latest.Repairable
	r.blocked = errors.Join(r.blocked, op.latest.Blocked)
	r.nbCfg = op.nbCfg

	result := &r.report.Result
	result.VPCs = append(result.VPCs, op.result.VPCs...)
	result.Diagnostics = append(result.Diagnostics, op.result.Diagnostics...)
	result.WaitScope.All = result.WaitScope.All || op.result.WaitScope.All
	result.WaitScope.Resources = append(result.WaitScope.Resources, op.result.WaitScope.Resources...)
	result.WaitScope.Chassis = append(result.WaitScope.Chassis, op.result.WaitScope.Chassis...)
}

// listInScopeOrder returns the findings and notes of all scopes, in an order that does not depend on the batches.
func listInScopeOrder(results map[string]drift.ScopeResult) (findings, notes []api.DriftFinding) {
	findings = []api.DriftFinding{} // never nil, so that JSON has a list
	for _, scope := range slices.Sorted(maps.Keys(results)) {
		findings = append(findings, results[scope].Findings...)
		notes = append(notes, results[scope].Notes...)
	}
	return findings, notes
}
