package health

import (
	"fmt"
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// keyMissedCfg, in the external_ids of NB_Global, is an nb_cfg that a chassis failed to apply in time.
// Without it, each increment would give a failed chassis more time.
const keyMissedCfg = nbdb.KeyPrefix + "missed-nb-cfg"

// Liveness is the state of ovn-northd and the chassis, as their answers to increments of nb_cfg show it.
//
// Suppose that ovn-northd has just answered nb_cfg 8, and the time to apply 7 has run out, so DueCfg is 7.
// A chassis that has applied 8 is then alive, one at 7 is lagging, and one at 6 is unresponsive.
type Liveness struct {
	Global *nbdb.NBGlobal
	Northd Northd

	// Progress has an entry for each chassis whose ovn-controller has reported.
	Progress map[string]sbdb.Progress
	// DueCfg is the nb_cfg that a chassis must have applied, or else it is unresponsive.
	DueCfg int

	// ReadOnly is the error with which the database rejected the probe, or nil.
	ReadOnly error
	// HypervisorsBehind is set if there is no southbound database, and hv_cfg did not follow in time.
	HypervisorsBehind bool

	// unknownReason explains why a chassis that has applied all increments may have failed since.
	// It is empty while their answers are recent enough.
	unknownReason string
}

// NewLiveness returns the state that earlier increments of nb_cfg have revealed. The caller sets Progress.
func NewLiveness(global *nbdb.NBGlobal, limits Limits, now time.Time) *Liveness {
	l := &Liveness{Global: global, DueCfg: readMissedCfg(global)}
	l.SetNorthd(limits.describeNorthd(global, now), now)

	// A chassis sees an increment only after ovn-northd has answered it, so its time limit starts with that answer.
	if now.Sub(time.UnixMilli(int64(global.SbCfgTimestamp))) > limits.Response {
		l.DueCfg = global.SbCfg
	}
	return l
}

// SetNorthd sets the state of ovn-northd, without which the chassis cannot be probed.
func (l *Liveness) SetNorthd(northd Northd, now time.Time) {
	l.Northd = northd
	if northd.State == NorthdFailed || MeasureAnswerAge(l.Global, now) > maxEvidenceAge {
		l.DiscardEarlierAnswers()
	}
}

// DiscardEarlierAnswers makes the liveness of the responsive chassis unknown, for the reason in Northd.
func (l *Liveness) DiscardEarlierAnswers() { l.unknownReason = l.Northd.Reason }

// readMissedCfg returns the value of keyMissedCfg, or 0.
func readMissedCfg(global *nbdb.NBGlobal) int {
	missed, _ := strconv.Atoi(global.ExternalIDs[keyMissedCfg])
	if missed > global.SbCfg { // nb_cfg was reset
		return 0
	}
	return missed
}

// RecordMissedCfg returns a transaction that stores DueCfg for later readers. It is needed if a chassis
// has become unresponsive since the value was last stored.
func (l *Liveness) RecordMissedCfg() (t txn.Transaction, isNeeded bool) {
	recorded := readMissedCfg(l.Global)
	for _, applied := range l.Progress {
		isNewlyUnresponsive := recorded <= applied.NBCfg && applied.NBCfg < l.DueCfg
		if isNewlyUnresponsive {
			isNeeded = l.ReadOnly == nil
		}
	}

	change := txn.EntryChange{
		Table: nbdb.NBGlobalTable,
		Row:   l.Global.UUID,
		Set:   map[string]string{keyMissedCfg: strconv.Itoa(l.DueCfg)},
	}
	return txn.Transaction{Entries: []txn.EntryChange{change}}, isNeeded
}

// Of returns the liveness of a chassis.
func (l *Liveness) Of(chassis string) api.Liveness {
	switch applied, reports := l.Progress[chassis]; {
	case reports && applied.NBCfg < l.DueCfg:
		return api.LivenessUnresponsive
	case !reports || l.unknownReason != "":
		return api.LivenessUnknown
	case applied.NBCfg < l.Global.SbCfg:
		return api.LivenessLagging
	}
	return api.LivenessAlive
}

// Explain returns why a chassis is not known to be alive, or "".
func (l *Liveness) Explain(chassis string) string {
	applied, reports := l.Progress[chassis]
	switch liveness := l.Of(chassis); {
	case !reports:
		return "no ovn-controller reports for this chassis"
	case liveness == api.LivenessUnknown:
		return l.unknownReason
	case liveness != api.LivenessAlive:
		return fmt.Sprintf("ovn-controller has not applied the latest change (it has applied nb_cfg %d, but not %d)",
			applied.NBCfg, l.Global.SbCfg)
	case l.ReadOnly != nil:
		return "this is the last known state: the northbound database is read-only, so the chassis cannot be probed"
	}
	return ""
}

// Describe returns a chassis with its liveness.
func (l *Liveness) Describe(c sbdb.Chassis) api.Chassis {
	applied := l.Progress[c.Name]
	out := api.Chassis{
		Name:           c.Name,
		Hostname:       c.Hostname,
		Encaps:         []api.Encap{},
		BridgeMappings: c.Config.BridgeMappings(),
		Liveness:       l.Of(c.Name),
		Reason:         l.Explain(c.Name),
		NBCfg:          applied.NBCfg,
		LastSeen:       applied.Time,
		Config:         c.Config,
	}
	for _, encap := range c.Encaps {
		out.Encaps = append(out.Encaps, api.Encap(encap))
	}
	return out
}

// explainUnresponsive is the reason in the status of whatever runs on an unresponsive chassis.
func explainUnresponsive(chassis string) string {
	return fmt.Sprintf("chassis %q is unresponsive: check the host and its ovn-controller", chassis)
}

// explainUnverified is the reason in the status of whatever runs on a chassis of unknown liveness.
func (l *Liveness) explainUnverified(chassis string) string {
	return fmt.Sprintf("the liveness of chassis %q is unknown: %s (run ovn-vpc get chassis)", chassis, l.Explain(chassis))
}
