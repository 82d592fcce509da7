package engine

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file connects the planner to package analysis. The planner calls a gate, which can reject a change
// for its effect on traffic, and the report, which only describes that effect.

// reportNotRequested is the reason for a missing report of traffic if the caller has not set api.ChangeOptions.Report.
const reportNotRequested = "no report was requested (set report=true)"

// checkTraffic is the plan.Gate for expectations, openings and recorded connections.
func (op *operation) checkTraffic(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) diag.Diagnostics {
	change := op.describeChange(part, before, after, changed)
	if onlyPeerChanges(part, changed) {
		return analysis.CheckExpectations(ctx, change)
	}

	if change.IsShared() {
		var done func()
		ctx, done = op.budgets.sharedChecks.spend(ctx)
		defer done()
	}

	if op.gateComparesReach() {
		part.Reach, part.ReachSkipped = analysis.DiffReach(ctx, change)
	}

	found := analysis.CheckExpectations(ctx, change)
	if op.Openings != nil {
		found = append(found, analysis.CheckOpenings(ctx, *part, change, op.openings)...)
	}
	found = append(found, op.checkConnections(ctx, part, change)...)

	// The remaining checks only warn. The lint can be slow, so it gets the time limit of a report.
	limited, done := new(newReportBudget(ctx)).spend(ctx)
	defer done()
	return slices.Concat(found, analysis.LintChange(limited, change), analysis.WarnAboutDNSForwarding(change),
		analysis.WarnAboutUnfilteredGuests(change))
}

// checkRollbackExposure is the plan.RollbackGate. It keeps a rollback from publishing a guest.
func (op *operation) checkRollbackExposure(ctx context.Context, vpc string, without, with, during model.View,
	written []model.ID) diag.Diagnostics {
	return analysis.CheckRollbackExposure(ctx, op.describeChange(&api.VPCPlan{VPC: vpc}, without, with, written), during)
}

// reportTraffic is the plan.Request.Report that adds the opened and closed traffic to a result.
func (op *operation) reportTraffic(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) {
	if op.gateComparesReach() || onlyPeerChanges(part, changed) {
		return
	}

	change := op.describeChange(part, before, after, changed)
	if !change.AffectsReach() {
		return
	}
	if !op.Report && !op.DryRun {
		part.ReachSkipped = reportNotRequested
		return
	}

	budget := &op.budgets.sharedReports
	if !change.IsShared() {
		budget = new(newReportBudget(ctx))
	}
	ctx, done := budget.spend(ctx)
	defer done()
	part.Reach, part.ReachSkipped = analysis.DiffReach(ctx, change)
}

func (op *operation) describeChange(part *api.VPCPlan, before, after model.View, changed []model.ID) analysis.Change {
	return analysis.Change{
		VPC:     part.VPC,
		Before:  before,
		After:   after,
		Changed: changed,
		CanView: op.request.CanView,
	}
}

// gateComparesReach reports whether the gate computes the opened traffic, instead of the report. A check of
// openings needs the gate's preconditions, and a preview must not be cut short by the time limit of a report.
func (op *operation) gateComparesReach() bool {
	return op.request.Mode == plan.ModePreview || op.Openings != nil
}

// onlyPeerChanges reports whether all changes are in a peer, whose own plan shows the openings.
func onlyPeerChanges(part *api.VPCPlan, changed []model.ID) bool {
	return !slices.ContainsFunc(changed, func(id model.ID) bool { return id.Scope() == part.VPC || id.Scope() == model.SharedScope })
}
