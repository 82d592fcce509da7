package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

var errNoSouthbound = &api.InvalidError{Diagnostics: diag.Diagnostics{{
	Severity: diag.LevelError,
	Problem:  "no southbound database is configured",
	Fix:      "specify it with --sb or $OVN_SB_DB; with --server, on the server",
}}}

// readLiveness returns the state that earlier increments of nb_cfg have revealed. It covers the named
// chassis, or all if none is named.
func (e *Engine) readLiveness(ctx context.Context, chassis ...string) (*health.Liveness, error) {
	now := e.Now() // taken first, so that slow reads do not count against a chassis
	global, err := e.readGlobal(ctx)
	if err != nil {
		return nil, err
	}
	h := health.NewLiveness(global, e.probeLimits, now)
	if e.SB != nil {
		h.Progress, err = e.SB.ReadProgress(ctx, chassis...)
	}
	return h, err
}

// Chassis probes the chassis and returns them, sorted by name.
func (e *Engine) Chassis(ctx context.Context) ([]api.Chassis, error) {
	return e.listChassis(ctx, e.Probe)
}

// ReadChassis is like Chassis, but relies on earlier probes. It neither writes nor waits.
func (e *Engine) ReadChassis(ctx context.Context) ([]api.Chassis, error) {
	return e.listChassis(ctx, func(ctx context.Context) (*health.Liveness, error) { return e.readLiveness(ctx) })
}

func (e *Engine) listChassis(ctx context.Context,
	getLiveness func(context.Context) (*health.Liveness, error)) ([]api.Chassis, error) {
	if e.SB == nil {
		return nil, errNoSouthbound
	}
	described := []api.Chassis{}
	all, err := e.SB.ReadChassis(ctx)
	if err != nil || len(all) == 0 {
		return described, err
	}
	liveness, err := getLiveness(ctx)
	if err != nil {
		return nil, err
	}
	err = e.store().Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		described = health.DescribeChassis(snap.Graph, all, liveness)
		return nil
	})
	return described, err
}

// Probe increments nb_cfg, and waits for ovn-northd and then briefly for the chassis. A busy ovn-northd
// gets up to two thirds of the context's time. If the database is read-only, Probe returns the result
// of earlier increments.
func (e *Engine) Probe(ctx context.Context) (*health.Liveness, error) {
	before, err := e.readLiveness(ctx)
	if err != nil {
		return nil, err
	}
	progress.Report(ctx, "waiting for ovn-northd and the chassis")
	h, err := e.probe(ctx, before, probeOptions{northdDeadline: e.chooseNorthdDeadline(ctx)})
	if err != nil {
		return nil, err
	}
	if h.Northd.IsBehind() { // the caller asks about the present
		h.DiscardEarlierAnswers()
	}
	return h, nil
}

type probeOptions struct {
	// maxAge is the age up to which the probe reuses an answered increment.
	maxAge time.Duration
	// northdDeadline ends the wait for a busy ovn-northd.
	northdDeadline time.Time
}

func (e *Engine) probe(ctx context.Context, before *health.Liveness, o probeOptions) (*health.Liveness, error) {
	result, err := e.sendProbe(ctx, before, o)
	if err != nil {
		return nil, fmt.Errorf("probing ovn-northd and the chassis: %w", err)
	}
	h, err := e.readLiveness(ctx)
	if err != nil {
		return nil, err
	}
	if result.northd.IsBehind() {
		h.SetNorthd(result.northd, e.Now())
	}
	h.ReadOnly = result.readOnly
	h.HypervisorsBehind = result.chassisFailed && e.SB == nil
	h.DueCfg = max(h.DueCfg, before.DueCfg)
	if result.chassisFailed {
		h.DueCfg = max(h.DueCfg, result.nbCfg)
	}
	e.recordMissedCfg(ctx, h)
	return h, nil
}

// probeResult records who did not apply nbCfg in time.
type probeResult struct {
	nbCfg         int
	northd        health.Northd
	chassisFailed bool
	readOnly      error // why the database rejected the increment
}

// sendProbe increments nb_cfg, and waits for ovn-northd and then for the chassis that were responsive before.
func (e *Engine) sendProbe(ctx context.Context, before *health.Liveness, o probeOptions) (r probeResult, err error) {
	r.nbCfg = before.Global.NbCfg
	// An unanswered increment serves as the probe, so that increments do not pile up.
	isAnswered := before.Global.SbCfg >= r.nbCfg
	if isAnswered && health.MeasureAnswerAge(before.Global, e.Now()) >= o.maxAge {
		next, err := e.incrementForProbe(ctx, r.nbCfg)
		switch {
		case hasErrorType[*nbdb.RejectedError](err):
			r.readOnly = err
		case err != nil:
			return r, err
		default:
			r.nbCfg = next
		}
	}
	r.northd, err = e.waitForNorthd(ctx, r.nbCfg, o.northdDeadline)
	if err != nil || r.northd.IsBehind() {
		return r, err
	}
	r.chassisFailed, err = exceedsTimeout(ctx, e.probeLimits.Response, func(ctx context.Context) error {
		if e.SB == nil {
			return e.NB.WaitCfg(ctx, "hv_cfg", r.nbCfg)
		}
		return e.pollChassis(ctx, r.nbCfg, func(name string) bool { return before.Of(name) != api.LivenessUnresponsive })
	})
	return r, err
}

// recordMissedCfg stores the result of a probe if a chassis has become unresponsive since the last one.
func (e *Engine) recordMissedCfg(ctx context.Context, h *health.Liveness) {
	record, isNeeded := h.RecordMissedCfg()
	if !isNeeded {
		return
	}
	if _, err := e.NB.Commit(ctx, record, false); err != nil {
		e.Log.Warn("cannot record the result of the probe", "error", err)
	}
}
