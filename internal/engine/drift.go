package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Drift is a difference between the OVN rows and the records, such as a row that was changed with ovn-nbctl.
// Package drift finds it and plans the repair. This file runs that for the drift command, in the batches
// of drift_batch.go. It also recovers a database whose rows got new UUIDs when a backup was restored.

const restoredProblem = "the northbound database was restored with new row UUIDs"

// Drift compares the rows of a VPC, or of model.AllVPCs, with their records. With
// repair it corrects them, VPC by VPC. The report lists the findings before the
// repair, and may accompany an error. Only a repair of all VPCs recovers from store.ErrRestored.
// All VPCs are read in batches, so the report does not describe a single moment.
func (e *Engine) Drift(ctx context.Context, vpc string, repair bool, wait api.Wait) (*api.DriftReport, error) {
	run := e.checkDrift
	if repair {
		run = e.repairDrift
	}
	report, err := run(ctx, vpc, wait)
	if !errors.Is(err, store.ErrRestored) {
		return report, err
	}

	// The rows have the wrong UUIDs, so they cannot be compared with the records.
	restored := store.ErrRestored
	if vpc != model.AllVPCs {
		restored = fmt.Errorf("%w without --vpc", restored)
	}
	switch {
	case !repair:
		return newRestoredReport(restored.Error()), nil
	case vpc != model.AllVPCs: // the caller may have no permission for the other VPCs
		return newRestoredReport(restored.Error()), &api.FormatError{Err: restored}
	default:
		return e.repairRestored(ctx, wait)
	}
}

func newRestoredReport(problem string) *api.DriftReport {
	return &api.DriftReport{Findings: []api.DriftFinding{{Kind: api.DriftChanged, Problem: problem}}}
}

// repairRestored moves all rows to their correct UUIDs, and then repairs the remaining drift.
func (e *Engine) repairRestored(ctx context.Context, wait api.Wait) (*api.DriftReport, error) {
	report := newRestoredReport(restoredProblem)
	if e.DryRun {
		report.Repaired = true
		report.DryRun = true
		return report, nil
	}

	committed, err := e.recoverUUIDs(ctx)
	report.Result.VPCs = []api.VPCResult{{Committed: committed}}
	if err != nil {
		report.Findings[0].Problem = store.ErrRestored.Error()
		return report, err
	}

	rest, err := e.repairDrift(ctx, model.AllVPCs, wait)
	if rest != nil {
		report.Findings = append(report.Findings, rest.Findings...)
		report.Notes = rest.Notes
		report.Result.VPCs = append(report.Result.VPCs, rest.Result.VPCs...)
	}
	if err != nil {
		return report, err
	}

	report.Repaired = rest.Repaired || len(rest.Findings) == 0
	return report, nil
}

// recoverUUIDs commits the steps of drift.PlanRecovery. It returns the number of committed transactions, also with an error.
func (e *Engine) recoverUUIDs(ctx context.Context) (committed int, _ error) {
	// Attempts are counted for each step, which its first row identifies. If another process has
	// taken a step first, the recovery has advanced, and the next step starts with a new count.
	attempts := map[string]int{}
	for {
		step, err := drift.PlanRecovery(ctx, e.store())
		if err != nil || len(step) == 0 {
			return committed, err
		}

		if len(attempts) == 0 { // a recovery changes no resource, so one line announces all of its transactions
			e.Log.InfoContext(ctx, auditlog.IntentMessage, auditlog.Intent{Author: e.author()}.Attrs()...)
		}

		err = e.waitBeforeRecoveryStep(ctx, step[0])
		for i := 0; i < len(step) && err == nil; i++ {
			_, err = e.commit(ctx, step[i], false)
			if err == nil {
				committed++
				progress.Report(ctx, "recovering the restored database: %d transactions", committed)
			}
		}

		// Plan again, unless the step keeps returning or has failed for good.
		first := step[0].Rows[0].UUID
		attempts[first]++
		if err == nil && attempts[first] < maxAttempts {
			continue
		}
		if err == nil {
			err = errors.New("a step keeps recurring")
		}
		if commitResult(err) == CommitFailed || attempts[first] >= maxAttempts {
			return committed, fmt.Errorf("the recovery is incomplete: %w (run ovn-vpc drift --repair again)", err)
		}
	}
}

// waitBeforeRecoveryStep lets ovn-northd process the earlier steps, also those of other processes.
func (e *Engine) waitBeforeRecoveryStep(ctx context.Context, t txn.Transaction) error {
	global, err := store.ReadGlobal(ctx, e.NB)
	if err != nil || !hasNorthdRun(global) {
		return err
	}

	nbCfg, err := e.Bump(ctx)
	if err != nil {
		return err
	}
	if err := e.NB.WaitCfg(ctx, "sb_cfg", nbCfg); err != nil {
		return fmt.Errorf("%w: check that ovn-northd is running", err)
	}

	if plan.CountDatapaths(t, txn.Insert) > 0 {
		// The new datapaths may get the tunnel keys of deleted ones, which hypervisors
		// should no longer use. A hypervisor that is down must not block the recovery.
		limited, cancel := context.WithTimeout(ctx, e.northdTimeout)
		defer cancel()
		if err := e.NB.WaitCfg(limited, "hv_cfg", nbCfg); err != nil {
			e.Log.Warn("a hypervisor is not responding; continuing", "error", err)
		}
	}
	return nil
}

// checkDrift is Drift without repair, for a database whose rows have the correct UUIDs.
func (e *Engine) checkDrift(ctx context.Context, vpc string, wait api.Wait) (*api.DriftReport, error) {
	batches, err := e.listDriftBatches(ctx, scopesOf(vpc))
	if err != nil {
		return nil, err
	}

	check, err := checkBatches(ctx, batches, e.newBatchOperation)
	if err != nil {
		return nil, err
	}

	if err := e.awaitOrFail(ctx, wait, 0, ScopeOfDrift(vpc, &check.report)); err != nil {
		return &check.report, fmt.Errorf("waiting for %s failed: %w", wait, err)
	}
	return &check.report, nil
}

// repairDrift is Drift with repair, for a database whose rows have the correct UUIDs.
func (e *Engine) repairDrift(ctx context.Context, vpc string, wait api.Wait) (*api.DriftReport, error) {
	batches, err := e.listDriftBatches(ctx, scopesOf(vpc))
	if err != nil {
		return nil, err
	}

	// A batch without an inventory (a list of its rows) is the only batch. Scan for its rows here,
	// so that the repair and the check after it do not both scan.
	if only := &batches[0]; only.Inventory == nil {
		only.Inventory, err = e.store().SearchScopes(ctx, only.Scopes)
		if err != nil {
			return nil, err
		}
	}

	// The repair of one batch can change the findings of the next, so all are checked first.
	var before *driftCheck
	if len(batches) > 1 && !e.DryRun {
		before, err = checkBatches(ctx, batches, e.newBatchOperation)
		if err != nil {
			return nil, err
		}
		batches = before.drifted
	}

	repair, err := e.repairBatches(ctx, vpc, batches, wait)
	report := &repair.report
	if before != nil {
		report.Findings = before.report.Findings
		report.Notes = before.report.Notes
	} else if !repair.compared {
		return nil, err
	}

	findings := len(report.Findings)
	if e.DryRun {
		report.DryRun = true
		wouldRepairAll := findings > 0 && findings == repair.repairable && repair.blocked == nil
		report.Repaired = err == nil && wouldRepairAll
	}
	if err != nil {
		return report, err
	}

	if err := cmp.Or(e.waitFor(ctx, wait, repair.nbCfg, report.Result.WaitScope), repair.blocked); err != nil {
		return report, err
	}

	// Check again to learn whether the drift is gone. That is possible even if this call has written nothing:
	// after a conflict, or since the first check, another process may have made the repair.
	mayBeRepaired := report.Result.Changed() || repair.retried || before != nil
	if e.DryRun || findings == 0 || !mayBeRepaired {
		return report, nil
	}
	after, err := checkBatches(ctx, batches, e.newBatchOperation)
	if err != nil {
		return report, err
	}
	report.Repaired = len(after.report.Findings) == 0
	return report, nil
}

// scopesOf converts a VPC, or model.AllVPCs, to the argument of listDriftBatches.
func scopesOf(vpc string) []string {
	if vpc == model.AllVPCs {
		return nil
	}
	return []string{vpc}
}

// driftOperation is an operation that plans a repair. Its preview is a check for drift.
// Its own fields are nil until an attempt has compared the rows.
type driftOperation struct {
	*operation
	found  map[string]drift.ScopeResult // by the first attempt, so it precedes all repairs
	latest *drift.Result                // of the latest attempt
}

// check returns the drift without repairing it.
func (op *driftOperation) check(ctx context.Context) (*drift.Result, error) {
	_, err := op.preview(ctx)
	return op.latest, err
}

// detectFunc is drift.Detect or drift.DetectWithAllGroups.
type detectFunc func(context.Context, nbdb.Database, *store.Snapshot, plan.Request) (*drift.Result, error)

// newDriftOperation returns the repair of the scopes. There must be at least one.
func (e *Engine) newDriftOperation(scopes []string, detect detectFunc) *driftOperation {
	op := &driftOperation{}
	build := func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		found, err := detect(ctx, e.NB, snap, r)
		if err != nil {
			return nil, err
		}
		if op.found == nil {
			op.found = found.Scopes
		}
		op.latest = found
		return found.Repair, nil
	}

	var ids []model.ID
	for _, scope := range scopes {
		ids = append(ids, model.VPCID(scope))
	}
	options := Options{
		Manager:       e.Manager,
		User:          e.User,
		Request:       e.Request,
		ChangeOptions: api.ChangeOptions{DryRun: e.DryRun},
	}

	op.operation = e.With(options).newOperation(noRevision, ids, build)
	op.selection.Tables = translate.Tables() // read the OVN rows too, not only the records
	op.checkExpiry = nil                     // a repair does not roll back expired changes
	op.request.Scopes = scopes
	op.request.Checks.Referrers = true // name the rows that would prevent a deletion
	return op
}
