// Package reconcile checks the database for drift at an interval, a few VPCs at a time. It logs the
// findings, exports them as metrics and optionally repairs them.
//
// Drift is a difference between the rows in OVN and those that the stored specs call for.
// A scope is a VPC, or the shared resources. A pass checks each scope once, in a batch with others.
// It repairs one scope at a time.
//
// Servers need no coordination. A repair commits only if its inputs have not changed, so only one of several
// concurrent repairs commits, and the others find nothing to do when they plan again.
package reconcile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

const (
	// checkTimeout limits the listing of the VPCs, the check of a batch, and the repair of a VPC.
	checkTimeout = 2 * time.Minute
	// Each check keeps the single-threaded ovsdb-server busy. A pause of pauseFactor times
	// its duration, but at most maxPause, leaves most of the database's time to other clients.
	pauseFactor = 4
	maxPause    = 10 * time.Second
	// readyInterval is how often Run looks for a database connection while there is none.
	readyInterval = 200 * time.Millisecond
	// maxLogged limits the findings of one VPC that are logged individually.
	maxLogged = 10
)

// Engine is the part of engine.Engine that a Loop uses.
type Engine interface {
	CheckWritable(ctx context.Context) error
	ListDriftBatches(ctx context.Context) ([]engine.DriftBatch, error)
	CheckDriftBatch(ctx context.Context, batch engine.DriftBatch) (map[string]*engine.ScopeDrift, error)
	ReconcileScope(ctx context.Context, inventory *store.Inventory, scope string, repair bool) (*engine.ScopeDrift, error)
}

// Options configures a Loop. All fields are required.
type Options struct {
	Mode api.DriftMode
	// Interval is the pause between two passes over all VPCs.
	Interval time.Duration
	Engine   Engine
	// Ready returns an error while the database is not connected.
	Ready  func() error
	Panics *panics.Recoverer
	Log    *slog.Logger
	Now    func() time.Time
}

// Loop runs the checks and holds their latest results. It is a prometheus.Collector, and is safe
// for concurrent use with one call of Run.
type Loop struct {
	opts Options

	mu          sync.Mutex
	scopes      map[string]scopeState // by VPC; "" is for the Shared resources
	sharedDrift map[string]bool       // the Shared resources whose drift can change which packets pass, as findings name them
	passErr     error                 // why the last pass ended early, or nil
	completedAt time.Time
	duration    time.Duration // of the last completed pass
	failures    int           // failed passes, checks and repairs since the start
}

// scopeState is the latest result for one scope. Of the findings that remained after any repair, it keeps only the
// number and a hash, so that its size is constant. The hash keeps each pass from logging the same findings again.
type scopeState struct {
	findings  int
	digest    [sha256.Size]byte
	checkedAt time.Time
	err       error
	repairs   int

	affectsTraffic bool       // the remaining drift can change which packets pass
	sharedRefs     []model.ID // the Shared resources that the VPC uses
}

// New returns a loop that has no results yet.
func New(o Options) *Loop { return &Loop{opts: o, scopes: map[string]scopeState{}} }

// Run checks all VPCs as soon as the database is ready, and again after each interval, until the
// context ends. It returns at once if the mode is api.DriftModeOff.
func (l *Loop) Run(ctx context.Context) {
	for l.opts.Mode != api.DriftModeOff && ctx.Err() == nil {
		if l.opts.Ready() != nil {
			sleep.For(ctx, readyInterval)
			continue
		}
		l.runPass(ctx)
		sleep.For(ctx, l.opts.Interval)
	}
}

// runPass checks all VPCs once, and records the outcome.
func (l *Loop) runPass(ctx context.Context) {
	start := l.opts.Now()
	err := l.checkAll(ctx)
	if ctx.Err() != nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordError(l.opts.Log, l.passErr, err)
	l.passErr = err
	if err == nil {
		l.completedAt = l.opts.Now()
		l.duration = l.completedAt.Sub(start)
	}
}

// checkAll continues after a VPC has failed, unless the cause affects the whole database.
func (l *Loop) checkAll(ctx context.Context) error {
	var batches []engine.DriftBatch
	err := l.runStep(ctx, func(ctx context.Context) (err error) {
		batches, err = l.opts.Engine.ListDriftBatches(ctx)
		return err
	})
	if err != nil {
		return err
	}
	l.forgetOthers(batches)

	for _, batch := range batches { // VPCs may need the rows of the Shared resources, which are first
		if err := l.checkBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// checkBatch checks the scopes of a batch together, and repairs them one by one. Its error ends the pass.
func (l *Loop) checkBatch(ctx context.Context, batch engine.DriftBatch) error {
	var results map[string]*engine.ScopeDrift
	batchErr := l.runStep(ctx, func(ctx context.Context) (err error) {
		results, err = l.opts.Engine.CheckDriftBatch(ctx, batch)
		return err
	})

	// One VPC can make its whole batch fail. Checking each scope alone gives the error only to that VPC.
	checksAlone := batchErr != nil
	for _, scope := range batch.Scopes {
		needsRepair := !checksAlone && results[scope].NeedsRepair && l.opts.Mode == api.DriftModeRepair
		if !checksAlone && !needsRepair {
			l.recordResult(scope, results[scope])
			l.recordScopeError(scope, nil)
			continue
		}

		if err := l.reconcileScope(ctx, batch.Inventory, scope); err != nil {
			return err
		}
		if scope == model.SharedScope { // its repair can change the findings of the VPCs
			checksAlone = true
		}
	}
	return nil
}

// reconcileScope checks one scope, and repairs it if the mode says so. Its error ends the pass.
func (l *Loop) reconcileScope(ctx context.Context, inventory *store.Inventory, scope string) error {
	var result *engine.ScopeDrift
	err := l.runStep(ctx, func(ctx context.Context) (err error) {
		repair := l.opts.Mode == api.DriftModeRepair
		result, err = l.opts.Engine.ReconcileScope(ctx, inventory, scope, repair)
		if result != nil {
			l.recordResult(scope, result)
		}
		return err
	})

	// The check itself has failed. If the whole database is the cause, the other scopes would fail too.
	if result == nil && ctx.Err() == nil {
		if err := l.runStep(ctx, l.opts.Engine.CheckWritable); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	l.recordScopeError(scope, err)
	return nil
}

// runStep calls fn with a deadline, and then pauses. A panic fails only this step.
func (l *Loop) runStep(ctx context.Context, fn func(context.Context) error) error {
	start := l.opts.Now()
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := l.opts.Panics.Run(l.opts.Log, panics.Drift, func() error { return fn(limited) })

	elapsed := l.opts.Now().Sub(start)
	sleep.For(ctx, min(pauseFactor*elapsed, maxPause))
	return err
}

// forgetOthers drops the results of deleted VPCs.
func (l *Loop) forgetOthers(batches []engine.DriftBatch) {
	var scopes []string
	for _, batch := range batches {
		scopes = append(scopes, batch.Scopes...)
	}
	slices.Sort(scopes)

	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.scopes, func(scope string, state scopeState) bool {
		_, exists := slices.BinarySearch(scopes, scope)
		if !exists && state.findings > 0 {
			l.opts.Log.Info("drift cleared", "vpc", scope)
		}
		return !exists
	})
}

// recordResult stores the result of a check, and logs how it differs from the previous one.
func (l *Loop) recordResult(scope string, result *engine.ScopeDrift) {
	l.mu.Lock()
	defer l.mu.Unlock()
	log := l.opts.Log.With("vpc", scope)
	state := l.scopes[scope]

	if len(result.Found) > 0 && digestOf(result.Found) != state.digest {
		log.Warn("drift detected", "findings", len(result.Found))
		for _, f := range result.Found[:min(len(result.Found), maxLogged)] {
			log.Warn("drift finding", "kind", f.Kind, "resource", f.Resource, "table", f.Table, "row", cmp.Or(f.Key, f.Name, f.Row),
				"problem", f.Problem)
		}
	}

	hadFindings := state.findings+len(result.Found) > 0
	if result.Repaired {
		state.repairs++
		log.Info("drift repaired", "findings", len(result.Found), "remaining", len(result.Remaining))
	} else if len(result.Remaining) == 0 && hadFindings {
		log.Info("drift cleared")
	}

	state.findings = len(result.Remaining)
	state.digest = digestOf(result.Remaining)
	state.checkedAt = l.opts.Now()
	state.affectsTraffic = len(result.Traffic) > 0
	state.sharedRefs = result.SharedRefs
	l.scopes[scope] = state

	if scope == model.SharedScope {
		l.sharedDrift = map[string]bool{}
		for _, f := range result.Traffic {
			l.sharedDrift[f.Resource] = true
		}
	}
}

// digestOf does not depend on the order of the findings.
func digestOf(findings []api.DriftFinding) [sha256.Size]byte {
	lines := make([]string, len(findings))
	for i, f := range findings {
		lines[i] = fmt.Sprint(f)
	}
	slices.Sort(lines)
	return sha256.Sum256(fmt.Append(nil, lines))
}

func (l *Loop) recordScopeError(scope string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	state := l.scopes[scope]
	l.recordError(l.opts.Log.With("vpc", scope), state.err, err)
	state.err = err
	l.scopes[scope] = state
}

// recordError counts err, which may be nil, and logs it if it differs from the previous one. The caller must hold l.mu.
func (l *Loop) recordError(log *slog.Logger, previous, err error) {
	if err == nil {
		if previous != nil {
			log.Info("drift check recovered")
		}
		return
	}

	l.failures++
	if previous == nil || previous.Error() != err.Error() {
		log.Warn("drift check failed", "error", err)
	}
}

// Summary returns the latest results that a caller may view. It does not access the database.
func (l *Loop) Summary(caller auth.Principal) api.DriftSummary {
	l.mu.Lock()
	defer l.mu.Unlock()

	summary := api.DriftSummary{Mode: l.opts.Mode, CheckedAt: l.completedAt.UTC(), Error: describeError(l.passErr, caller),
		VPCs: []api.DriftStatus{}}
	for _, scope := range slices.Sorted(maps.Keys(l.scopes)) {
		state := l.scopes[scope]
		status := api.DriftStatus{
			VPC:            scope,
			Findings:       state.findings,
			CheckedAt:      state.checkedAt.UTC(),
			Error:          describeError(state.err, caller),
			AffectsTraffic: state.affectsTraffic,
			SharedDrift:    l.listSharedDrift(state),
		}
		if scope == model.SharedScope && caller.HasGlobalRole(auth.Viewer) {
			summary.Shared = &status
		} else if scope != model.SharedScope && caller.CanView(scope) {
			summary.VPCs = append(summary.VPCs, status)
		}
	}
	return summary
}

// listSharedDrift returns the drifted Shared resources that a VPC uses. A tenant may learn these names, because the VPC's
// specs have them, but not the findings, which can name other VPCs. The caller must hold l.mu.
func (l *Loop) listSharedDrift(state scopeState) (names []string) {
	for _, id := range state.sharedRefs {
		if l.sharedDrift[id.String()] {
			names = append(names, id.String())
		}
	}
	return names
}

// LastPass returns the latest results of all VPCs, for doctor. It does not access the database.
func (l *Loop) LastPass() *doctor.DriftPass {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.opts.Mode == api.DriftModeOff:
		return &doctor.DriftPass{Unusable: "the server runs with --drift=off"}
	case l.passErr != nil:
		return &doctor.DriftPass{Unusable: "the server's last pass failed (see its log)"}
	case l.completedAt.IsZero():
		return &doctor.DriftPass{Unusable: "the server has not completed its first pass"}
	}

	pass := &doctor.DriftPass{Age: l.opts.Now().Sub(l.completedAt)}
	for _, scope := range slices.Sorted(maps.Keys(l.scopes)) {
		if state := l.scopes[scope]; state.findings > 0 || state.affectsTraffic || state.err != nil {
			pass.Suspects = append(pass.Suspects, scope)
		}
	}
	return pass
}

// describeError reveals no more than the response to the caller's own request would.
func describeError(err error, caller auth.Principal) string {
	if err == nil {
		return ""
	}

	p := problem.FromError(err)
	if p.Type == api.ProblemInternal {
		return "internal error: see the server log"
	}
	problem.Redact(p, caller.CanView)
	return p.Detail
}
