package engine

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// keyMissedCfg, in the external_ids of NB_Global, is an nb_cfg that a chassis failed to apply in time.
// Without it, each increment would give a failed chassis more time.
const keyMissedCfg = nbdb.KeyPrefix + "missed-nb-cfg"

var errNoSouthbound = &api.InvalidError{Diagnostics: diag.Diagnostics{{
	Severity: diag.LevelError,
	Problem:  "no southbound database is configured",
	Fix:      "specify it with --sb or $OVN_SB_DB; with --server, on the server",
}}}

// Health is the state of ovn-northd and the chassis.
type Health struct {
	Global *nbdb.NBGlobal
	Northd Northd
	// ReadOnly is the error with which the database rejected the probe, or nil.
	ReadOnly error
	// HypervisorsBehind is set if there is no southbound database, and hv_cfg did not follow in time.
	HypervisorsBehind bool

	progress map[string]ovs.Progress
	dueCfg   int // a chassis that has not applied this nb_cfg is unresponsive
	// unknownReason explains why a chassis that has applied all increments may have failed since.
	// It is empty while their answers are recent enough.
	unknownReason string
}

// readHealth returns the state that earlier increments of nb_cfg have revealed. It covers the named
// chassis, or all if none is named.
func (e *Engine) readHealth(ctx context.Context, chassis ...string) (h *Health, err error) {
	h = &Health{}
	now := e.Now() // taken first, so that slow reads do not count against a chassis
	if h.Global, err = e.readGlobal(ctx); err != nil {
		return nil, err
	}
	h.setNorthd(e.describeNorthd(h.Global, now), now)
	h.dueCfg = readMissedCfg(h.Global)
	// The time of the chassis starts with the answer of ovn-northd, however late that was.
	if now.Sub(time.UnixMilli(int64(h.Global.SbCfgTimestamp))) > e.probeLimits.response {
		h.dueCfg = h.Global.SbCfg
	}
	if e.SB != nil {
		h.progress, err = e.SB.ReadProgress(ctx, chassis...)
	}
	return h, err
}

// setNorthd sets the state of ovn-northd, without which the chassis cannot be probed.
func (h *Health) setNorthd(northd Northd, now time.Time) {
	h.Northd = northd
	if northd.State == NorthdFailed || measureAnswerAge(h.Global, now) > maxEvidenceAge {
		h.unknownReason = northd.Reason
	}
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
	switch applied, reports := h.progress[chassis]; {
	case reports && applied.NBCfg < h.dueCfg:
		return api.LivenessUnresponsive
	case !reports || h.unknownReason != "":
		return api.LivenessUnknown
	case applied.NBCfg < h.Global.SbCfg:
		return api.LivenessLagging
	}
	return api.LivenessAlive
}

// Describe returns a chassis with its liveness.
func (h *Health) Describe(c ovs.Chassis) api.Chassis {
	applied := h.progress[c.Name]
	out := api.Chassis{
		Name:           c.Name,
		Hostname:       c.Hostname,
		Encaps:         []api.Encap{},
		BridgeMappings: map[string]string{},
		Liveness:       h.livenessOf(c.Name),
		Reason:         h.explainLiveness(c.Name),
		NBCfg:          applied.NBCfg,
		LastSeen:       applied.Time,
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
	return out
}

// explainLiveness returns why a chassis is not known to be alive, or "".
func (h *Health) explainLiveness(chassis string) string {
	applied, reports := h.progress[chassis]
	switch liveness := h.livenessOf(chassis); {
	case !reports:
		return "no ovn-controller reports for this chassis"
	case liveness == api.LivenessUnknown:
		return h.unknownReason
	case liveness != api.LivenessAlive:
		return fmt.Sprintf("ovn-controller has applied nb_cfg %d, but not %d", applied.NBCfg, h.Global.SbCfg)
	case h.ReadOnly != nil:
		return "as of lastSeen: the northbound database is read-only, so the chassis cannot be probed"
	}
	return ""
}

// Chassis probes the chassis and returns them, sorted by name.
func (e *Engine) Chassis(ctx context.Context) ([]api.Chassis, error) {
	return e.listChassis(ctx, e.Probe)
}

// ReadChassis is like Chassis, but relies on earlier probes. It neither writes nor waits.
func (e *Engine) ReadChassis(ctx context.Context) ([]api.Chassis, error) {
	return e.listChassis(ctx, func(ctx context.Context) (*Health, error) { return e.readHealth(ctx) })
}

func (e *Engine) listChassis(ctx context.Context, getHealth func(context.Context) (*Health, error)) ([]api.Chassis, error) {
	if e.SB == nil {
		return nil, errNoSouthbound
	}
	described := []api.Chassis{}
	all, err := e.SB.ReadChassis(ctx)
	if err != nil || len(all) == 0 {
		return described, err
	}
	health, err := getHealth(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		described = append(described, health.Describe(c))
	}
	return described, nil
}

// Probe increments nb_cfg, and waits for ovn-northd and then briefly for the chassis. A busy ovn-northd
// gets up to two thirds of the context's time. If the database is read-only, Probe returns the result
// of earlier increments.
func (e *Engine) Probe(ctx context.Context) (*Health, error) {
	before, err := e.readHealth(ctx)
	if err != nil {
		return nil, err
	}
	progress.Report(ctx, "waiting for ovn-northd and the chassis")
	h, err := e.probe(ctx, before, probeOptions{northdDeadline: e.chooseNorthdDeadline(ctx)})
	if err != nil {
		return nil, err
	}
	if h.Northd.IsBehind() { // the caller asks about the present, so earlier answers do not count
		h.unknownReason = h.Northd.Reason
	}
	return h, nil
}

type probeOptions struct {
	// maxAge is the age up to which the probe reuses an answered increment.
	maxAge time.Duration
	// northdDeadline ends the wait for a busy ovn-northd.
	northdDeadline time.Time
}

func (e *Engine) probe(ctx context.Context, before *Health, o probeOptions) (*Health, error) {
	result, err := e.sendProbe(ctx, before, o)
	if err != nil {
		return nil, fmt.Errorf("probing ovn-northd and the chassis: %w", err)
	}
	h, err := e.readHealth(ctx)
	if err != nil {
		return nil, err
	}
	if result.northd.IsBehind() {
		h.setNorthd(result.northd, e.Now())
	}
	h.ReadOnly = result.readOnly
	h.HypervisorsBehind = result.chassisFailed && e.SB == nil
	h.dueCfg = max(h.dueCfg, before.dueCfg)
	if result.chassisFailed {
		h.dueCfg = max(h.dueCfg, result.nbCfg)
	}
	e.recordMissedCfg(ctx, h)
	return h, nil
}

// probeResult records who did not apply nbCfg in time.
type probeResult struct {
	nbCfg         int
	northd        Northd
	chassisFailed bool
	readOnly      error // why the database rejected the increment
}

// sendProbe increments nb_cfg, and waits for ovn-northd and then for the chassis that were responsive before.
func (e *Engine) sendProbe(ctx context.Context, before *Health, o probeOptions) (r probeResult, err error) {
	r.nbCfg = before.Global.NbCfg
	// An unanswered increment serves as the probe, so that increments do not pile up.
	isAnswered := before.Global.SbCfg >= r.nbCfg
	if isAnswered && measureAnswerAge(before.Global, e.Now()) >= o.maxAge {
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
	r.chassisFailed, err = exceedsTimeout(ctx, e.probeLimits.response, func(ctx context.Context) error {
		if e.SB == nil {
			return e.NB.WaitCfg(ctx, "hv_cfg", r.nbCfg)
		}
		return e.pollChassis(ctx, r.nbCfg, func(name string) bool { return before.livenessOf(name) != api.LivenessUnresponsive })
	})
	return r, err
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
