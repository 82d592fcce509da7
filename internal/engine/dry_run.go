package engine

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A user approves the result of a dry run, but the real request plans again. A digest ties the two together:
//
//  1. Alice's dry run of a cascading deletion lists two attachments, and returns a digest.
//  2. Bob adds a third attachment.
//  3. Alice sends the real request with the digest. Its plan would delete three, so checkDigest rejects it.

// recordDryRun completes the operation with a plan that is not committed.
func (op *operation) recordDryRun(p *plan.Plan) {
	for _, s := range stepsOf(p) {
		op.addToResult(s)
	}
	op.final = p
	op.result.Diagnostics = slices.Concat(op.warnings, p.Diagnostics)
	op.result.PlanDigest = op.digestPlan(p)
}

// digestPlan identifies the resources that a plan deletes. Unless the new values come from the caller's
// own documents, it also covers the values that the plan overwrites. Allocated values are
// left out, because they vary between attempts.
func (op *operation) digestPlan(p *plan.Plan) string {
	affected := map[string][]any{}
	for _, part := range p.VPCs {
		for _, c := range part.Changes {
			overwrites := c.Action == api.ActionUpdate && op.request.Operation != api.OperationApply
			if c.Action != api.ActionDelete && !overwrites {
				continue
			}

			var values []any
			if stored := p.Stored.Get(c.ID()); stored != nil {
				values = append(values, stored.CreationTime) // a later resource with that name was not approved
			}
			if overwrites {
				for _, f := range c.Fields {
					values = append(values, f.Field, f.Old)
				}
			}
			affected[c.String()] = values
		}
	}

	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode([]any{op.result.RollbackTo, affected}) // the values were decoded from JSON
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// checkDigest rejects a plan that differs from the one that the caller has approved.
func (op *operation) checkDigest(p *plan.Plan) error {
	if op.PlanDigest == "" {
		return nil
	}

	deleted := map[model.ID]bool{}
	for _, part := range p.VPCs {
		for _, c := range part.Changes {
			if c.Action == api.ActionDelete {
				deleted[c.ID()] = true
			}
		}
	}

	if op.digestPlan(p) == op.PlanDigest {
		op.approved = deleted
		return nil
	}

	// After a partial commit, the next attempt plans only the remainder, so its digest differs.
	// Accept that plan if all of its deletions were approved.
	isNew := func(id model.ID) bool { return !op.approved[id] }
	if op.result.Changed() && !slices.ContainsFunc(slices.Collect(maps.Keys(deleted)), isNew) {
		return nil
	}

	return &api.ConflictError{
		Reason: api.ConflictStalePlan,
		Err:    errors.New("the resources have changed since the plan was shown (run the command again)"),
	}
}
