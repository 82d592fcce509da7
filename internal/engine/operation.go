package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxAttempts limits how often an operation is planned.
const maxAttempts = 12

// maxSerializedAttempts applies to edits of Versioned resources. All of those in
// a VPC conflict, so an edit may have to outlast another server's whole queue.
// It also applies to a withdrawal that has paused its peers, and to an attach that changes the backends of a load balancer.
const maxSerializedAttempts = 72

// maxViolations limits the attempts that the database rejects for a constraint.
const maxViolations = 3

// noRevision is the kind of the operations that change no spec, and so do not enter the history.
const noRevision api.Operation = ""

// buildFunc plans one attempt of an operation. It completes the request and calls the planner.
type buildFunc func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error)

// operation is one call that changes resources, across all its attempts. An attempt reads a snapshot,
// plans, and commits. These nested loops can repeat a part of that:
//
//	loop                        repeats if                                   limit
//	executeEdits (only edits)   a batch is rejected; each edit runs alone    once
//	  execute                   a transaction conflicts, its reply is lost,  maxAttempts or maxSerializedAttempts
//	                            or a peer has paused the change
//	                            the database rejects a row                   maxViolations
//	                            the operation is paused                      the context; see store.PauseLifetime
//	    planOnce                another operation had to roll back first     once for each VPC
//	                            the planner needs a full snapshot            once, and for each outdated VPC
//	      store.Read            the planner has read beyond the snapshot,    the snapshot has everything,
//	                            or the format entry is missing               as that of the cache always has
//	        loadFull            a VPC changed while its rows were read       store.maxReadsByUUID, then a scan
//	        plan.Build
//	          resolveMutations  another VPC holds an allocated value         plan.maxClaimLookups, then all records
//	          classifyAll       a resource needs a repair, or is kept        twice for each resource
//	    commitSteps
//	      commitAfterDeletion   another deletion was committed first         maxDeletionWaits or northdTimeout
//
// Two of them take time between their rounds: execute backs off, and commitAfterDeletion waits for ovn-northd.
type operation struct {
	*Engine

	// Each attempt reads a snapshot of selection, and passes it to build with a copy of request.
	selection store.Selection
	request   plan.Request
	build     buildFunc

	// bump increments nb_cfg in the last transaction, so that the caller can wait until OVN has applied it.
	bump bool
	// ids lists the requested resources, and awaitsChassis requests a WaitScope for them.
	ids           []model.ID
	awaitsChassis bool

	// openings has those of the options, each with its VPC.
	openings []api.Opening

	// editors has the caller of each edit in a batch, for the audit trail. It is empty for other operations.
	editors map[model.ID]auditlog.Author

	// checkExpiry lists the VPCs in which an expired change is rolled back first.
	checkExpiry []string
	// isUrgent is set for an operation with a deadline of its own, which does not wait for a pause.
	isUrgent bool

	// The fields above say what to do. The remaining ones record how the attempts have gone.

	attempt      int
	attemptLimit int
	violations   int              // constraint violations so far
	warnings     diag.Diagnostics // about rollbacks of expired changes, and gaps in the recorded connections
	uncertain    []step           // transactions whose reply was lost
	lostReply    error            // the error of the latest of those, or nil
	budgets      analysisBudgets  // of the current plan

	snapshot    *store.Snapshot           // of the current plan
	pauses      map[store.Pause]time.Time // those that this operation has begun, with their ends
	withdrawing map[string]bool           // the VPCs whose peers to pause before the next attempt

	approved map[model.ID]bool // the deletions of the plan that matched PlanDigest

	connections map[string]*api.ConnectionList // by VPC; nil unless loadConnections has asked the agents

	final     *plan.Plan // the plan that completed the operation
	result    api.Result
	nbCfg     int // of the last transaction, if that incremented it
	committer orderedCommitter
}

// newOperation returns an operation on the scopes of some resources.
func (e *Engine) newOperation(kind api.Operation, ids []model.ID, build buildFunc) *operation {
	op := &operation{
		Engine:        e,
		attemptLimit:  maxAttempts,
		selection:     selectScopes(ids),
		build:         build,
		committer:     orderedCommitter{engine: e, waitBudget: e.northdTimeout},
		pauses:        map[store.Pause]time.Time{},
		withdrawing:   map[string]bool{},
		ids:           ids,
		awaitsChassis: e.AwaitsChassis,
		result:        api.Result{VPCs: []api.VPCResult{}, DryRun: e.DryRun},
	}
	op.checkExpiry = slices.Clone(op.selection.Scopes)

	op.request = plan.Request{
		OperationID:          rand.Text()[:16],
		Operation:            kind,
		Manager:              e.Manager,
		Authorizers:          []plan.Authorizer{e.Authorizer},
		User:                 e.User,
		Message:              e.Message,
		OverrideExpectations: e.OverrideExpectations,
		OverwriteCorrupt:     e.OverwriteCorrupt,
		ApprovePrune:         e.ApprovePrune,
		Gate:                 op.checkTraffic,
		RollbackGate:         op.checkRollbackExposure,
		Report:               op.reportTraffic,
		OnWithdrawal:         op.noteWithdrawal,
		Checks:               plan.Checks{Tables: true},
	}
	if e.DryRun {
		op.request.Mode = plan.ModeDryRun
	}
	return op
}

// selectScopes selects the scopes of the resources, and the Shared resources that they may refer to.
func selectScopes(ids []model.ID) store.Selection {
	var requested []string
	for _, id := range ids {
		requested = append(requested, id.Scope())
	}
	slices.Sort(requested)
	requested = slices.Compact(requested)
	scopes := slices.Compact(append([]string{model.SharedScope}, requested...))
	return store.Selection{Scopes: scopes, Search: requested}
}

// preview returns the operation's plan. Unlike a dry run, it
// tolerates the errors that a user can override or wait out.
func (op *operation) preview(ctx context.Context) (*api.Plan, error) {
	op.request.Mode = plan.ModePreview
	op.request.Checks.Claims = true
	if err := op.execute(ctx); err != nil {
		return nil, err
	}
	return &op.final.Plan, nil
}

// executeAndWait commits the operation and waits for it to propagate. The result is never nil.
func (op *operation) executeAndWait(ctx context.Context, wait api.Wait) (*api.Result, error) {
	op.prepareWait(wait)
	if err := op.execute(ctx); err != nil {
		return &op.result, err
	}
	return &op.result, op.waitFor(ctx, wait, op.nbCfg, op.result.WaitScope)
}

// execute plans and commits until a plan succeeds or is rejected.
func (op *operation) execute(ctx context.Context) error {
	if err := op.resolveOpenings(); err != nil {
		return err
	}

	op.request.ReadChassis = op.chassisReader(ctx)
	op.request.FindUnmapped = op.mappingChecker(ctx)
	if op.request.Mode == plan.ModeDryRun { // look for everything that would make the commit fail
		op.request.Checks = plan.Checks{Claims: true, Tables: true, Referrers: true}
	}

	delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(20*time.Millisecond), backoff.WithMultiplier(2),
		backoff.WithMaxInterval(320*time.Millisecond), backoff.WithRandomizationFactor(1), backoff.WithMaxElapsedTime(0))
	defer func() { op.endPauses(ctx, slices.Collect(maps.Keys(op.pauses))...) }()

	var awaited *pausedError // the pause of another operation that has stopped the last round, or nil
	err := backoff.Retry(func() error {
		op.pausePeers(ctx)
		var err error
		if awaited != nil {
			err = op.recheckPause(ctx, awaited)
		}
		if err == nil {
			err = op.tryOnce(ctx)
		}

		awaited = nil
		switch {
		case err == nil:
			return nil
		case errors.As(err, &awaited): // this does not count as an attempt
			// Suppose that Alice and Bob both change "bank" and "shop". Alice has paused "bank", and Bob "shop".
			// If they kept their pauses while waiting, each would wait for the other.
			op.endPausesOfVPCs(ctx)
			op.Log.Info("planning again", "attempt", op.attempt, "reason", err)
			return err
		}
		return op.prepareRetry(err)
	}, backoff.WithContext(delays, ctx))
	if awaited != nil {
		err = fmt.Errorf("%v: %w", awaited, err)
	}

	// The error must tell the caller whether the database may have changed.
	var invalid *api.InvalidError
	switch {
	case err == nil:
		return nil
	case op.lostReply != nil && !errors.Is(err, op.lostReply):
		return fmt.Errorf("%w; the retry failed: %v", op.lostReply, err)
	case op.result.Changed():
		return partlyCommitted(err)
	case errors.As(err, &invalid):
		op.clearFailures()
		invalid.Diagnostics = slices.Concat(op.warnings, invalid.Diagnostics)
	case op.request.Mode != plan.ModePreview && op.lostReply == nil && op.request.Operation != noRevision:
		// Nothing was committed. That is not certain with noRevision: a late Confirm may have run a rollback.
		return reportUnchanged(ctx, err)
	}
	return err
}

// reportUnchanged returns the error of a change that has committed nothing. If the change ran out of
// time, the error says so, because a caller must otherwise assume that the outcome is unknown.
func reportUnchanged(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && errors.Is(err, context.DeadlineExceeded) {
		return &api.TimeoutError{Err: err}
	}
	return err
}

func partlyCommitted(err error) error {
	return fmt.Errorf("the change was only partly committed: %w", err)
}

// prepareRetry returns err if another attempt may succeed, and otherwise a permanent error.
func (op *operation) prepareRetry(err error) error {
	if hasErrorType[*nbdb.ConstraintError](err) {
		// The database does not say which row is in the way, so the next plan looks for it.
		op.request.Checks.Tables = true
		op.request.Checks.Referrers = true
		op.violations++
	}
	if slices.ContainsFunc(op.result.VPCs, updatedShared) {
		// Suppose that a network's new MTU has committed, but not yet the rows of all its gateways. The next plan
		// finds the network's record unchanged, so it must compare the rows to find the remaining work.
		op.selection.Tables = translate.Tables()
	}

	op.attempt++
	switch {
	case commitResult(err) == CommitFailed || hasErrorType[*api.ConflictError](err):
		return backoff.Permanent(err)
	case op.attempt == op.attemptLimit || op.violations == maxViolations:
		return backoff.Permanent(&api.ConflictError{
			Reason: api.ConflictContention,
			Err:    fmt.Errorf("transaction conflict: gave up after %d attempts: %w", op.attempt, err),
		})
	}

	// Another writer may have taken an address that this plan had allocated. So the next plan looks up
	// the claims, and gets a new salt, so that both writers do not choose the same address again.
	op.Log.Info("planning again", "attempt", op.attempt, "reason", err)
	op.request.Checks.Claims = true
	op.request.Salt = op.Rand()
	return err
}

// updatedShared reports whether the update of a Shared resource has committed.
func updatedShared(v api.VPCResult) bool {
	isUpdate := func(c api.ResourceChange) bool { return c.Action == api.ActionUpdate }
	return v.VPC == model.SharedScope && v.Committed > 0 && slices.ContainsFunc(v.Changes, isUpdate)
}

// tryOnce makes one attempt: it plans from a new snapshot, and commits the plan.
func (op *operation) tryOnce(ctx context.Context) error {
	p, planErr := op.planOnce(ctx)

	// If the reply to an earlier transaction was lost, that transaction may have committed, even just now.
	// The earlier plan then continues, and the new plan is dropped. So is planErr, which may only say that
	// our own resource exists. This check follows planning, so it sees every commit that the new plan has seen.
	for _, s := range op.uncertain {
		committed, err := op.store().Committed(ctx, s.transaction())
		if err != nil {
			return err
		}
		if committed {
			op.uncertain = nil // the others wrote the same records, so they cannot commit
			op.lostReply = nil
			op.clearFailures()
			op.recordCommit(ctx, s)
			return op.commitSteps(ctx, s.plan, s.number+1)
		}
	}

	if planErr != nil {
		op.endPausesOfVPCs(ctx) // a retry would wait for others, such as a peer that ends its link
		return planErr
	}
	if err := op.checkDigest(p); err != nil {
		return err
	}
	if err := op.checkStillProvisional(p); err != nil {
		return err
	}

	if op.request.Mode != plan.ModeCommit {
		op.recordDryRun(p)
		return nil
	}

	if op.Observer != nil {
		op.Observer.Planned(op.attempt)
	}
	op.clearFailures()
	return op.commitSteps(ctx, p, 0)
}

// planOnce plans from a new snapshot, after rolling back expired changes.
func (op *operation) planOnce(ctx context.Context) (p *plan.Plan, err error) {
	for {
		var expired *api.Unconfirmed
		err := op.store().Read(ctx, op.selection, func(snap *store.Snapshot) (err error) {
			if err := op.checkPauseOfAll(snap); err != nil {
				return err
			}

			op.snapshot = snap
			op.request.Now = op.Now()
			op.budgets = newAnalysisBudgets(ctx)
			expired = op.findExpired(snap)
			if expired == nil {
				p, err = op.build(ctx, snap, op.request)
			}
			return err
		})

		switch {
		case expired != nil:
			op.rollBackFirst(ctx, expired)
		case errors.Is(err, plan.ErrNeedFull):
			op.selection.Tables = translate.Tables()
			if outdated, ok := errors.AsType[*plan.OutdatedError](err); ok {
				op.request.Scopes = slices.Concat(op.request.Scopes, outdated.Scopes)
				op.selection.Scopes = slices.Concat(op.selection.Scopes, outdated.Scopes)
			}
		default:
			return p, err
		}
	}
}
