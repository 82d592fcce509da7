package engine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// OVN has no heartbeat. A probe increments nb_cfg, which ovn-northd copies to sb_cfg and each
// ovn-controller to its Chassis_Private row (ovn-nb(5), NB_Global).
const (
	// responseTimeout is the time that ovn-northd, and then each chassis, has to apply an increment.
	responseTimeout = 5 * time.Second
	// minProbeInterval is the time that a probe lets pass after the previous increment.
	minProbeInterval = time.Second
	// probeInterval is the time between the probes of MonitorChassis.
	probeInterval = 20 * time.Second
	// keyMissedCfg, in the external_ids of NB_Global, is an nb_cfg that a chassis failed to apply in time.
	// Without it, each increment would give a failed chassis another responseTimeout.
	keyMissedCfg = nbdb.KeyPrefix + "missed-nb-cfg"
)

var errNoSouthbound = &api.InvalidError{Diagnostics: diag.Diagnostics{{
	Severity: diag.LevelError,
	Problem:  "no southbound database is configured",
	Fix:      "specify it with --sb or $OVN_SB_DB; with --server, on the server",
}}}

// Health is the state of ovn-northd and the chassis.
type Health struct {
	Global *nbdb.NBGlobal
	// NorthdUnresponsive is set if ovn-northd did not apply an increment of nb_cfg in time.
	NorthdUnresponsive bool
	// ReadOnly is the error with which the database rejected the probe, or nil.
	ReadOnly error
	// HypervisorsBehind is set if there is no southbound database, and hv_cfg did not follow in time.
	HypervisorsBehind bool

	progress map[string]ovs.Progress
	dueCfg   int // a chassis that has not applied this nb_cfg is unresponsive
}

// readHealth returns the state that earlier increments of nb_cfg have revealed.
func (e *Engine) readHealth(ctx context.Context) (h *Health, err error) {
	h = &Health{}
	now := e.Now() // taken first, so that slow reads do not count against a chassis
	if h.Global, err = e.readGlobal(ctx); err != nil {
		return nil, err
	}
	if h.dueCfg = readMissedCfg(h.Global); now.Sub(time.UnixMilli(int64(h.Global.SbCfgTimestamp))) > responseTimeout {
		h.dueCfg = h.Global.SbCfg
	}
	if e.SB != nil {
		h.progress, err = e.SB.ReadProgress(ctx)
	}
	return h, err
}

// readMissedCfg returns the value of keyMissedCfg, or 0.
func readMissedCfg(global *nbdb.NBGlobal) int {
	missed, _ := strconv.Atoi(global.ExternalIDs[keyMissedCfg])
	if missed > global.SbCfg { // nb_cfg was reset
		return 0
	}
	return missed
}

func (h *Health) livenessOf(chassis string) api.Liveness {
	switch progress, reports := h.progress[chassis]; {
	case reports && progress.NBCfg < h.dueCfg:
		return api.LivenessUnresponsive
	case !reports || h.NorthdUnresponsive:
		return api.LivenessUnknown
	case progress.NBCfg < h.Global.SbCfg:
		return api.LivenessLagging
	}
	return api.LivenessAlive
}

// Describe returns a chassis with its liveness.
func (h *Health) Describe(c ovs.Chassis) api.Chassis {
	progress, reports := h.progress[c.Name]
	out := api.Chassis{
		Name:           c.Name,
		Hostname:       c.Hostname,
		Encaps:         []api.Encap{},
		BridgeMappings: map[string]string{},
		Liveness:       h.livenessOf(c.Name),
		NBCfg:          progress.NBCfg,
		LastSeen:       progress.Time,
		Config:         c.Config,
	}
	for _, encap := range c.Encaps {
		out.Encaps = append(out.Encaps, api.Encap(encap))
	}
	for mapping := range strings.SplitSeq(c.Config["ovn-bridge-mappings"], ",") {
		if network, bridge, ok := strings.Cut(mapping, ":"); ok {
			out.BridgeMappings[network] = bridge
		}
	}
	switch {
	case !reports:
		out.Reason = "no ovn-controller reports for this chassis"
	case out.Liveness == api.LivenessUnknown:
		out.Reason = "ovn-northd is not responding, so the chassis cannot be probed"
	case out.Liveness != api.LivenessAlive:
		out.Reason = fmt.Sprintf("ovn-controller has applied nb_cfg %d, but not %d", progress.NBCfg, h.Global.SbCfg)
	case h.ReadOnly != nil:
		out.Reason = "as of lastSeen: the northbound database is read-only, so the chassis cannot be probed"
	}
	return out
}

// Chassis probes the chassis and returns them, sorted by name.
func (e *Engine) Chassis(ctx context.Context) ([]api.Chassis, error) { return e.probeChassis(ctx, 0) }

func (e *Engine) probeChassis(ctx context.Context, maxAge time.Duration) ([]api.Chassis, error) {
	if e.SB == nil {
		return nil, errNoSouthbound
	}
	described := []api.Chassis{}
	all, err := e.SB.ReadChassis(ctx)
	if err != nil || len(all) == 0 {
		return described, err
	}
	health, err := e.probe(ctx, maxAge)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		described = append(described, health.Describe(c))
	}
	return described, nil
}

// MonitorChassis probes the chassis at an interval until the context ends, so that the status of
// resources reflects a failed chassis. It logs when a chassis fails or recovers.
func (e *Engine) MonitorChassis(ctx context.Context) {
	failed := map[string]bool{}
	for e.SB != nil && sleep(ctx, probeInterval) == nil {
		limited, cancel := context.WithTimeout(ctx, probeInterval)
		all, err := e.probeChassis(limited, probeInterval/2) // several servers share their increments
		cancel()
		if err != nil && ctx.Err() == nil {
			e.Log.Warn("cannot probe the chassis", "error", err)
		}
		for _, c := range all {
			if c.Liveness == api.LivenessUnresponsive && !failed[c.Name] {
				failed[c.Name] = true
				e.Log.Warn("a chassis is unresponsive", "chassis", c.Name, "reason", c.Reason)
			} else if c.Liveness == api.LivenessAlive && failed[c.Name] {
				delete(failed, c.Name)
				e.Log.Info("a chassis is responsive again", "chassis", c.Name)
			}
		}
	}
}

// Probe increments nb_cfg and waits briefly for ovn-northd and the chassis. If the database is
// read-only, it returns the result of earlier increments.
func (e *Engine) Probe(ctx context.Context) (*Health, error) { return e.probe(ctx, 0) }

// probe reuses an increment that is younger than maxAge.
func (e *Engine) probe(ctx context.Context, maxAge time.Duration) (*Health, error) {
	before, err := e.readHealth(ctx)
	if err != nil {
		return nil, err
	}
	result, err := e.sendProbe(ctx, before, maxAge)
	if err != nil {
		return nil, fmt.Errorf("probing ovn-northd and the chassis: %w", err)
	}
	h, err := e.readHealth(ctx)
	if err != nil {
		return nil, err
	}
	h.NorthdUnresponsive = result.northdFailed
	h.ReadOnly = result.readOnly
	h.HypervisorsBehind = result.chassisFailed && e.SB == nil
	h.dueCfg = max(h.dueCfg, before.dueCfg)
	if result.chassisFailed {
		h.dueCfg = max(h.dueCfg, result.nbCfg)
	}
	e.recordMissedCfg(ctx, h)
	return h, nil
}

// probeResult records who did not apply nbCfg within responseTimeout.
type probeResult struct {
	nbCfg                       int
	northdFailed, chassisFailed bool
	readOnly                    error // why the database rejected the increment
}

// sendProbe increments nb_cfg, and waits for ovn-northd and then for the chassis that were responsive before.
func (e *Engine) sendProbe(ctx context.Context, before *Health, maxAge time.Duration) (r probeResult, err error) {
	seen := before.Global.NbCfg
	r, err = e.probeNorthd(ctx, seen, func() (int, error) { return e.incrementForProbe(ctx, seen, maxAge) })
	if err != nil || r.northdFailed {
		return r, err
	}
	r.chassisFailed, err = exceedsResponseTimeout(ctx, func(ctx context.Context) error {
		if e.SB == nil {
			return e.NB.WaitCfg(ctx, "hv_cfg", r.nbCfg)
		}
		return e.pollChassis(ctx, r.nbCfg, func(name string) bool { return before.livenessOf(name) != api.LivenessUnresponsive })
	})
	return r, err
}

// probeNorthd calls increment, and waits until ovn-northd has applied the nb_cfg that it returns.
// seen is the current nb_cfg.
func (e *Engine) probeNorthd(ctx context.Context, seen int, increment func() (int, error)) (r probeResult, err error) {
	r.nbCfg = seen
	waitForNorthd := func(ctx context.Context) error { return e.NB.WaitCfg(ctx, "sb_cfg", r.nbCfg) }
	// Wait for the previous increment first, so that increments do not pile up while ovn-northd is stopped.
	r.northdFailed, err = exceedsResponseTimeout(ctx, waitForNorthd)
	if err != nil || r.northdFailed {
		return r, err
	}
	next, err := increment()
	if hasErrorType[*nbdb.RejectedError](err) {
		r.readOnly = err
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.nbCfg = next
	r.northdFailed, err = exceedsResponseTimeout(ctx, waitForNorthd)
	return r, err
}

// exceedsResponseTimeout reports whether wait is still waiting after responseTimeout.
func exceedsResponseTimeout(ctx context.Context, wait func(context.Context) error) (bool, error) {
	limited, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	err := wait(limited)
	if err != nil && ctx.Err() == nil && errors.Is(limited.Err(), context.DeadlineExceeded) {
		return true, nil
	}
	return false, err
}

// incrementForProbe returns a value of nb_cfg that is newer than seen, or younger than maxAge.
// Concurrent probes share one increment.
func (e *Engine) incrementForProbe(ctx context.Context, seen int, maxAge time.Duration) (int, error) {
	e.probing.Lock()
	defer e.probing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, minProbeInterval+responseTimeout)
	defer cancel()
	for waited := false; ; waited = true {
		global, err := e.readGlobal(ctx)
		if err != nil {
			return 0, err
		}
		age := max(e.Now().Sub(time.UnixMilli(int64(global.NbCfgTimestamp))), 0)
		switch {
		case global.NbCfg > seen || age < maxAge:
			return global.NbCfg, nil
		case waited || age >= minProbeInterval:
			return e.Bump(ctx)
		}
		if err := sleep(ctx, minProbeInterval-age); err != nil {
			return 0, err
		}
	}
}

// recordMissedCfg updates keyMissedCfg if a chassis has become unresponsive since the last update.
func (e *Engine) recordMissedCfg(ctx context.Context, h *Health) {
	isNew := func(name string) bool { return h.progress[name].NBCfg >= readMissedCfg(h.Global) }
	if h.ReadOnly != nil || len(listLagging(h.progress, h.dueCfg, isNew)) == 0 {
		return
	}
	change := txn.EntryChange{
		Table: nbdb.NBGlobalTable,
		Row:   h.Global.UUID,
		Set:   map[string]string{keyMissedCfg: strconv.Itoa(h.dueCfg)},
	}
	if _, err := e.NB.Commit(ctx, txn.Transaction{Entries: []txn.EntryChange{change}}, false); err != nil {
		e.Log.Warn("cannot record the result of the probe", "error", err)
	}
}
