package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// This file is the second half of an attempt (see operation.tryOnce): it sends the transactions of a plan,
// and records in the operation's result which of them have committed.

// step is one transaction of a plan. If a plan has two transactions for "bank" and then one
// for "shop", the last step has number 2, part 1 and index 0.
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

	for _, s := range steps[first:] {
		if err := op.checkPausesOfVPCs(s); err != nil {
			op.recordFailure(steps[s.number:], err)
			return err
		}

		// Some changes must make ovn-northd recompute everything (northd_bugs.go). If the caller waits for OVN,
		// the last transaction increments nb_cfg, the counter by which OVN reports its progress (wait.go).
		t := s.transaction()
		t.Recompute = op.needsRecompute(s)
		callerWaits := op.bump && s.number == len(steps)-1

		op.logIntent(ctx, s)
		nbCfg, err := op.committer.commit(ctx, p.Global, t, callerWaits)
		if err != nil {
			// A transaction whose reply was lost may have committed. The next attempt finds out.
			if hasErrorType[*nbdb.UnknownOutcomeError](err) {
				op.uncertain = append(op.uncertain, s)
				op.lostReply = err
			} else {
				op.logRejection(ctx, s)
			}
			if conflict, ok := errors.AsType[*nbdb.ConflictError](err); ok {
				op.pauseAfterConflict(ctx, s, conflict)
			}
			op.recordFailure(steps[s.number:], err)
			return err
		}

		op.nbCfg = nbCfg
		op.recordCommit(ctx, s)
		op.endPausesAfter(ctx, s)
		progress.Report(ctx, "committed %d of %d transactions", s.number+1, len(steps))
	}

	op.final = p
	return nil
}

// isCertainConflict reports whether a precondition has failed, and the transaction cannot have committed (see nbdb.Client.Commit).
func isCertainConflict(err error) bool {
	return hasErrorType[*nbdb.ConflictError](err) && !hasErrorType[*nbdb.UnknownOutcomeError](err)
}

// clearFailures reduces the result to what earlier attempts have committed.
func (op *operation) clearFailures() {
	op.result.VPCs = slices.DeleteFunc(op.result.VPCs, func(v api.VPCResult) bool { return v.Committed == 0 })
	for i := range op.result.VPCs {
		v := &op.result.VPCs[i]
		v.Changes = v.CommittedChanges()
		v.Planned = v.Committed
		v.Done = true
		v.Error = ""
	}
}

// addToResult adds a planned transaction and its changes, and returns the result of its VPC.
func (op *operation) addToResult(s step) *api.VPCResult {
	part := s.plan.VPCs[s.part]
	i := slices.IndexFunc(op.result.VPCs, func(v api.VPCResult) bool { return v.VPC == part.VPC })
	if i < 0 { // the first plan has the whole effect on traffic; a later attempt plans only the remainder
		i = len(op.result.VPCs)
		op.result.VPCs = append(op.result.VPCs, api.VPCResult{
			VPC:          part.VPC,
			Changes:      []api.ResourceChange{},
			Done:         true,
			Reach:        part.Reach,
			ReachSkipped: part.ReachSkipped,
			Affected:     part.Affected,
		})
	}

	result := &op.result.VPCs[i]
	for _, c := range part.Changes {
		if c.Transaction == s.index {
			c.Transaction = result.Planned // the result also counts the transactions of earlier attempts
			result.Changes = append(result.Changes, c)
		}
	}

	result.Planned++
	return result
}

func (op *operation) recordCommit(ctx context.Context, s step) {
	op.logAddressChanges(ctx, s, auditlog.AddressMessage, auditlog.Committed)
	result := op.addToResult(s)
	result.Committed++

	// A change that needs confirmation awaits it from the first transaction of its part.
	for _, u := range s.plan.Unconfirmed {
		inVPC := func(c api.ResourceChange) bool { return c.ID().Scope() == u.VPC }
		if s.index == 0 && slices.ContainsFunc(s.plan.VPCs[s.part].Changes, inVPC) {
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
