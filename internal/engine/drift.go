package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const restoredProblem = "the northbound database was restored with new row UUIDs"

// Drift compares the rows of a VPC, or of all for "", with their records. With
// repair it corrects them, VPC by VPC. The report lists the findings before the
// repair, and may accompany an error. Only a repair of all VPCs recovers from store.ErrRestored.
func (e *Engine) Drift(ctx context.Context, vpc string, repair bool, wait api.Wait) (*api.DriftReport, error) {
	report, err := e.checkOrRepair(ctx, vpc, repair, wait)
	if !errors.Is(err, store.ErrRestored) {
		return report, err
	}
	if err = store.ErrRestored; vpc != "" {
		err = fmt.Errorf("%w without --vpc", err)
	}
	report = &api.DriftReport{Findings: []api.DriftFinding{{Kind: api.DriftChanged, Problem: err.Error()}}}
	if !repair {
		return report, nil
	}
	if vpc != "" { // the caller may have no permission for the other VPCs
		return report, &api.FormatError{Err: err}
	}
	if e.DryRun {
		report.Findings[0].Problem, report.Repaired, report.DryRun = restoredProblem, true, true
		return report, nil
	}
	if err := e.recoverUUIDs(ctx); err != nil {
		return report, err
	}
	report.Findings[0].Problem = restoredProblem
	rest, err := e.checkOrRepair(ctx, "", true, wait)
	if rest != nil {
		report.Repaired = err == nil && (rest.Repaired || len(rest.Findings) == 0)
		report.Findings, report.Notes = append(report.Findings, rest.Findings...), rest.Notes
	}
	return report, err
}

// recoverUUIDs commits the steps of drift.PlanRecovery.
func (e *Engine) recoverUUIDs(ctx context.Context) error {
	attempts := map[string]int{} // by first row, because losing to another recovery is progress
	for {
		step, err := drift.PlanRecovery(ctx, e.store())
		if err != nil || len(step) == 0 {
			return err
		}
		err = e.waitBeforeRecoveryStep(ctx, step[0])
		for i := 0; i < len(step) && err == nil; i++ {
			_, err = e.commit(ctx, step[i], false)
		}
		first := step[0].Rows[0].UUID
		attempts[first]++
		if err != nil && (commitResult(err) == CommitFailed || attempts[first] >= maxAttempts) {
			return fmt.Errorf("the recovery is incomplete: %w (run ovn-vpc drift --repair again)", err)
		}
	}
}

// waitBeforeRecoveryStep lets ovn-northd process the earlier steps, also those of other processes.
func (e *Engine) waitBeforeRecoveryStep(ctx context.Context, t txn.Transaction) error {
	global, err := e.readGlobal(ctx)
	if err != nil || global.Options["northd_internal_version"] == "" {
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
		limited, cancel := context.WithTimeout(ctx, northdTimeout)
		defer cancel()
		if err := e.NB.WaitCfg(limited, "hv_cfg", nbCfg); err != nil {
			e.Log.Warn("a hypervisor is not responding; continuing", "error", err)
		}
	}
	return nil
}

// checkOrRepair is Drift for a database whose rows have the correct UUIDs.
func (e *Engine) checkOrRepair(ctx context.Context, vpc string, repair bool, wait api.Wait) (*api.DriftReport, error) {
	var report *api.DriftReport
	var blocked error
	var scopes []string
	if vpc != "" {
		scopes = []string{vpc}
	}
	op := e.newDriftOperation(scopes, drift.Detect, func(found *drift.Result) {
		report, blocked = cmp.Or(report, &found.Report), found.Blocked
		if n := len(report.Findings); repair && e.DryRun {
			report.DryRun, report.Repaired = true, n > 0 && n == found.Repairable && blocked == nil
		}
	})
	if !repair {
		if _, err := op.preview(ctx); err != nil {
			return report, err
		}
		return report, e.waitFor(ctx, wait, 0, ScopeOfDrift(vpc, report))
	}
	result, err := op.executeAndWait(ctx, wait)
	if err != nil || blocked != nil || e.DryRun || len(report.Findings) == 0 || !result.Changed() && op.attempt == 0 {
		return report, cmp.Or(err, blocked)
	}
	after, err := e.Drift(ctx, vpc, false, api.WaitNone)
	report.Repaired = err == nil && len(after.Findings) == 0
	return report, err
}

// detectFunc is drift.Detect or drift.DetectWithAllGroups.
type detectFunc func(context.Context, nbdb.Database, *store.Snapshot, plan.Request) (*drift.Result, error)

// newDriftOperation returns the repair of the scopes, or of all if there are none. Each attempt calls observe.
func (e *Engine) newDriftOperation(scopes []string, detect detectFunc, observe func(*drift.Result)) *operation {
	var ids []model.ID
	for _, scope := range scopes {
		ids = append(ids, model.VPCID(scope))
	}
	options := Options{Manager: e.Manager, Progress: e.Progress, ChangeOptions: api.ChangeOptions{DryRun: e.DryRun}}
	op := e.With(options).newOperation("", ids, func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		found, err := detect(ctx, e.NB, snap, r)
		if err != nil {
			return nil, err
		}
		observe(found)
		return found.Repair, nil
	})
	op.selection.All, op.selection.Tables, op.checkExpiry = len(scopes) == 0, translate.Tables(), nil
	op.request.Scopes, op.request.Checks.Referrers = scopes, true
	return op
}
