package probe

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// ReadLiveness returns the state that earlier increments of nb_cfg have revealed. It covers the named
// chassis, or all if none is named. It neither writes nor waits.
func (p *Prober) ReadLiveness(ctx context.Context, chassis ...string) (*health.Liveness, error) {
	now := p.Now() // taken first, so that slow reads do not count against a chassis
	global, err := store.ReadGlobal(ctx, p.NB)
	if err != nil {
		return nil, err
	}

	h := health.NewLiveness(global, p.Limits, now)
	if p.SB != nil {
		h.Progress, err = p.SB.ReadProgress(ctx, chassis...)
	}
	return h, err
}

// ProbeChassis probes the chassis and returns them, sorted by name.
func (p *Prober) ProbeChassis(ctx context.Context) ([]api.Chassis, error) {
	return p.listChassis(ctx, p.Probe)
}

// ReadChassis is like ProbeChassis, but relies on earlier probes. It neither writes nor waits.
func (p *Prober) ReadChassis(ctx context.Context) ([]api.Chassis, error) {
	return p.listChassis(ctx, func(ctx context.Context) (*health.Liveness, error) { return p.ReadLiveness(ctx) })
}

func (p *Prober) listChassis(ctx context.Context,
	getLiveness func(context.Context) (*health.Liveness, error)) ([]api.Chassis, error) {
	if p.SB == nil {
		return nil, ErrNoSouthbound
	}

	described := []api.Chassis{}
	all, err := p.SB.ReadChassis(ctx)
	if err != nil || len(all) == 0 {
		return described, err
	}
	liveness, err := getLiveness(ctx)
	if err != nil {
		return nil, err
	}

	var agents health.Agents
	if p.Latest != nil {
		agents = p.Latest.Load()
	} else {
		agents = p.AskAgents(ctx, sbdb.ConfigsOf(all))
	}

	err = p.Store.Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		described = health.DescribeChassis(snap.Graph, all, p.Owner, liveness, agents)
		return nil
	})
	return described, err
}

// Probe increments nb_cfg, and waits for ovn-northd and then briefly for the chassis. A busy ovn-northd
// gets up to two thirds of the context's time. If the database is read-only, Probe returns the result
// of earlier increments.
func (p *Prober) Probe(ctx context.Context) (*health.Liveness, error) {
	before, err := p.ReadLiveness(ctx)
	if err != nil {
		return nil, err
	}

	progress.Report(ctx, "waiting for ovn-northd and the chassis")
	h, err := p.probeAll(ctx, before, reuseNoAnswer, p.chooseNorthdDeadline(ctx))
	if err != nil {
		return nil, err
	}

	// The caller asks about the present, but this probe has not reached the chassis.
	if h.Northd.IsBehind() {
		h.DiscardEarlierAnswers()
	}
	return h, nil
}

// reuseNoAnswer is the maxAge for a caller that asks about the present.
const reuseNoAnswer time.Duration = 0

// probeAll probes ovn-northd until northdDeadline, and then waits for the chassis that were responsive
// before. The latest increment serves as the probe if it is unanswered, or its answer is younger than maxAge.
func (p *Prober) probeAll(ctx context.Context, before *health.Liveness, maxAge time.Duration,
	northdDeadline time.Time) (*health.Liveness, error) {
	isAnswered := before.Global.SbCfg >= before.Global.NbCfg
	answer, err := p.probeNorthd(ctx, request{
		seen:      before.Global.NbCfg,
		increment: isAnswered && health.MeasureAnswerAge(before.Global, p.Now()) >= maxAge,
		deadline:  northdDeadline,
	})
	if err != nil {
		return nil, fmt.Errorf("probing ovn-northd: %w", err)
	}

	// The chassis see the increment only if ovn-northd has passed it on.
	isChassisLate := false
	if !answer.northd.IsBehind() {
		isChassisLate, err = exceedsTimeout(ctx, p.Limits.Response, func(ctx context.Context) error {
			if p.SB == nil {
				return p.NB.WaitCfg(ctx, "hv_cfg", answer.nbCfg)
			}
			return p.WaitForChassis(ctx, answer.nbCfg, func(name string) bool { return before.Of(name) != api.LivenessUnresponsive })
		})
		if err != nil {
			return nil, fmt.Errorf("probing the chassis: %w", err)
		}
	}

	// Read the answers, and add the facts that only this probe knows.
	h, err := p.ReadLiveness(ctx)
	if err != nil {
		return nil, err
	}
	if answer.northd.IsBehind() {
		h.SetNorthd(answer.northd, p.Now())
	}
	h.ReadOnly = answer.readOnly
	h.HypervisorsBehind = isChassisLate && p.SB == nil

	// The new increment must not give more time to a chassis that was late already.
	h.DueCfg = max(h.DueCfg, before.DueCfg)
	if isChassisLate {
		h.DueCfg = max(h.DueCfg, answer.nbCfg)
	}
	p.recordMissedCfg(ctx, h)
	return h, nil
}

// recordMissedCfg stores the result of a probe if a chassis has become unresponsive since the last one.
func (p *Prober) recordMissedCfg(ctx context.Context, h *health.Liveness) {
	record, isNeeded := h.RecordMissedCfg()
	if !isNeeded {
		return
	}
	if _, err := p.NB.Commit(ctx, record, false); err != nil {
		p.Log.Warn("cannot record the result of the probe", "error", err)
	}
}

// WaitForChassis waits until the selected chassis have applied nbCfg. p.SB must not be nil.
func (p *Prober) WaitForChassis(ctx context.Context, nbCfg int, isSelected func(string) bool) error {
	delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(5*time.Millisecond), backoff.WithMaxInterval(250*time.Millisecond),
		backoff.WithRandomizationFactor(0), backoff.WithMaxElapsedTime(0))

	for {
		limited, cancel := context.WithTimeout(ctx, southboundTimeout)
		applied, err := p.SB.ReadProgress(limited)
		cancel()
		if err != nil || len(ListLagging(applied, nbCfg, isSelected)) == 0 {
			return err
		}
		if !sleep.For(ctx, delays.NextBackOff()) {
			return ctx.Err()
		}
	}
}

// ListLagging returns the sorted names of the selected chassis that have not applied nbCfg.
func ListLagging(applied map[string]sbdb.Progress, nbCfg int, isSelected func(string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(applied)),
		func(name string) bool { return applied[name].NBCfg >= nbCfg || !isSelected(name) })
}
