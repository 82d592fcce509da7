package engine

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// northdTimeout limits the wait for ovn-northd after deleting switches or routers.
const northdTimeout = 15 * time.Second

// step is one transaction of a plan.
type step struct {
	plan        *plan.Plan
	number      int // in the plan
	part, index int // in plan.VPCs, and in that part's transactions
}

func (s step) transaction() txn.Transaction { return s.plan.VPCs[s.part].Transactions[s.index] }

func stepsOf(p *plan.Plan) (steps []step) {
	for i, part := range p.VPCs {
		for k := range part.Transactions {
			steps = append(steps, step{p, len(steps), i, k})
		}
	}
	return steps
}

// commitSteps commits a plan's transactions in order, starting with the one numbered first.
func (op *operation) commitSteps(ctx context.Context, p *plan.Plan, first int) error {
	steps := stepsOf(p)
	op.result.Diagnostics = slices.Concat(op.warnings, p.Diagnostics)
	op.nbCfg = 0
	op.extendWaitScope(ctx, p)
	// If ovn-northd is behind, another process may just have deleted a datapath.
	op.deletedDatapaths = op.deletedDatapaths || p.Global.NbCfg > p.Global.SbCfg
	for _, s := range steps[first:] {
		if err := op.commitStep(ctx, s, s.number == len(steps)-1); err != nil {
			if hasErrorType[*nbdb.UnknownOutcomeError](err) {
				op.uncertain = append(op.uncertain, s)
				op.lostReply = err
			}
			op.recordFailure(steps[s.number:], err)
			return err
		}
		op.recordCommit(s)
		if op.Progress != nil {
			op.Progress(s.number+1, len(steps))
		}
	}
	op.final = p
	return nil
}

// commitStep lets ovn-northd process deleted datapaths before any are inserted,
// because version 26.03 aborts if it sees both at once.
func (op *operation) commitStep(ctx context.Context, s step, last bool) error {
	t := s.transaction()
	hasNorthd := hasNorthdRun(s.plan.Global)
	if hasNorthd && op.deletedDatapaths && plan.CountDatapaths(t, txn.Insert) > 0 {
		op.waitForNorthd(ctx, op.nbCfg)
	}
	deletes := hasNorthd && plan.CountDatapaths(t, txn.Delete) > 0
	op.deletedDatapaths = op.deletedDatapaths || deletes
	callerWaits := last && op.bump
	nbCfg, err := op.commit(ctx, t, deletes || callerWaits)
	if err != nil {
		return err
	}
	op.nbCfg = nbCfg
	if deletes && last { // the caller's next operation may insert a datapath
		op.waitForNorthd(ctx, nbCfg)
	}
	return nil
}

// hasNorthdRun reports whether ovn-northd has ever connected to the database.
func hasNorthdRun(global *nbdb.NBGlobal) bool { return global.Options["northd_internal_version"] != "" }

// waitForNorthd gives up after a while, so that a stopped ovn-northd does not block changes.
func (op *operation) waitForNorthd(ctx context.Context, nbCfg int) {
	limited, cancel := context.WithTimeout(ctx, northdTimeout)
	defer cancel()
	if err := op.waitFor(limited, api.WaitSB, nbCfg, api.WaitScope{}); err != nil && ctx.Err() == nil {
		op.Log.Warn("ovn-northd is not responding; continuing", "error", err)
	}
	op.deletedDatapaths = false
}

// clearFailures reduces the result to what earlier attempts have committed.
func (op *operation) clearFailures() {
	op.result.VPCs = slices.DeleteFunc(op.result.VPCs, func(v api.VPCResult) bool { return v.Committed == 0 })
	for i := range op.result.VPCs {
		v := &op.result.VPCs[i]
		v.Planned = v.Committed
		v.Done = true
		v.Error = ""
	}
}

// addToResult counts a transaction as planned, and returns the result of its VPC.
func (op *operation) addToResult(s step) *api.VPCResult {
	part := s.plan.VPCs[s.part]
	i := slices.IndexFunc(op.result.VPCs, func(v api.VPCResult) bool { return v.VPC == part.VPC })
	if i < 0 { // a later attempt plans only the remainder of these changes
		i = len(op.result.VPCs)
		op.result.VPCs = append(op.result.VPCs, api.VPCResult{
			VPC:          part.VPC,
			Changes:      part.Changes,
			Done:         true,
			Reach:        part.Reach,
			ReachSkipped: part.ReachSkipped,
			Affected:     part.Affected,
		})
	}
	op.result.VPCs[i].Planned++
	return &op.result.VPCs[i]
}

func (op *operation) recordCommit(s step) {
	result := op.addToResult(s)
	result.Committed++
	for _, u := range s.plan.Unconfirmed {
		inVPC := func(c api.ResourceChange) bool { return c.ID().Scope() == u.VPC }
		if s.index == 0 && slices.ContainsFunc(s.plan.VPCs[s.part].Changes, inVPC) {
			op.result.Unconfirmed = slices.DeleteFunc(op.result.Unconfirmed, func(earlier api.Unconfirmed) bool { return earlier.VPC == u.VPC })
			op.result.Unconfirmed = append(op.result.Unconfirmed, u)
		}
	}
}

// recordFailure records a failed transaction and those that would have followed it.
func (op *operation) recordFailure(steps []step, err error) {
	for _, s := range steps {
		result := op.addToResult(s)
		result.Done = false
		result.Error = "not tried"
		if s.part == steps[0].part {
			result.Error = err.Error()
		}
	}
}
