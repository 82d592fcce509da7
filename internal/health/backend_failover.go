package health

import (
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// overwriteBackoff is the time before a status is set to offline again after ovn-controller has overwritten it.
// On OVN 23.03 it does so at once if ovs-vswitchd has failed, and each attempt costs ovn-northd two recomputes.
const overwriteBackoff = 5 * time.Minute

// BackendAction is the reason for an update of a health check's status.
type BackendAction string

// The values of BackendAction.
const (
	ExcludeUnbound      BackendAction = "exclude-unbound"      // offline, because no chassis has bound the port
	ExcludeUnresponsive BackendAction = "exclude-unresponsive" // offline, on the suspicion that the chassis has failed
	RestoreSuspected    BackendAction = "restore"              // cleared, because the other backends cannot replace it
	ReleaseSuspected    BackendAction = "release"              // unchanged, but no longer due to a suspicion
)

// BackendActions returns all values of BackendAction.
func BackendActions() []BackendAction {
	return []BackendAction{ExcludeUnbound, ExcludeUnresponsive, RestoreSuspected, ReleaseSuspected}
}

// BackendUpdate is one decision of a BackendFailover.
type BackendUpdate struct {
	sbdb.MonitorUpdate
	Action BackendAction
}

// BackendFailover decides the status of the health checks that OVN does not run. Only the chassis of
// a backend probes it, so the status is missing if there is no chassis, and stale if the chassis has failed.
//
// For example, hv1 loses power while its backend is online. The Service_Monitor row (the "monitor") stays online,
// and the backend keeps getting connections. After hv1 has missed two increments of nb_cfg, Decide sets the monitor
// to offline if another backend can take over. It also marks the monitor as suspected, so that every server can
// tell this status from a real result, and can undo it.
//
// See docs/design/failover.md.
type BackendFailover struct {
	// Services are the load balancers of the installation. The monitors of others are left alone.
	Services []*model.Service
	Monitors []sbdb.ServiceMonitor

	// Liveness must cover all chassis.
	Liveness *Liveness
	Missed   MissedProbes
	Agents   Agents
	Now      time.Time
}

// MayNeedUpdate reports whether a BackendFailover could update any of the monitors. If not, its
// other inputs need not be read.
func MayNeedUpdate(monitors []sbdb.ServiceMonitor, missed MissedProbes) bool {
	return slices.ContainsFunc(monitors, func(m sbdb.ServiceMonitor) bool {
		lacksProber := m.Chassis == sbdb.NoChassis || missed[m.Chassis].isRepeated
		mayLoseConnections := lacksProber && m.Status.GetsConnections()
		return m.IsSuspected() || mayLoseConnections
	})
}

// Decide returns the updates, in the order of the monitors. It never sets a status to online.
func (f BackendFailover) Decide() (updates []BackendUpdate) {
	replaceable := f.findReplaceable()

	// If most chassis are unresponsive, suspect none of them. The cause is more likely the control plane,
	// and the remaining backends could not carry the load.
	isWidespread := f.areMostUnresponsive()

	for _, m := range f.Monitors {
		others, isOurs := replaceable[m.Probe]
		if !isOurs {
			continue
		}
		if isWidespread {
			others = noReplacement
		}
		if update, isNeeded := f.decideMonitor(m, others); isNeeded {
			update.Monitor = m
			updates = append(updates, update)
		}
	}
	return updates
}

// decideMonitor returns the update of one monitor. others says whether another backend could take its connections.
func (f BackendFailover) decideMonitor(m sbdb.ServiceMonitor, others replacement) (_ BackendUpdate, isNeeded bool) {
	set := func(action BackendAction, status sbdb.MonitorStatus) (BackendUpdate, bool) {
		return BackendUpdate{Action: action, MonitorUpdate: sbdb.MonitorUpdate{Status: status}}, true
	}

	liveness := f.Liveness.Of(m.Chassis)
	switch {
	case m.Chassis == sbdb.NoChassis && m.Status.GetsConnections():
		// This is no suspicion: packets cannot reach the port. It thus applies to the last backend too.
		return set(ExcludeUnbound, sbdb.MonitorOffline)
	case m.Chassis == sbdb.NoChassis && m.IsSuspected():
		return set(ReleaseSuspected, m.Status)
	case f.Liveness.Northd.State != NorthdResponsive:
		// The chassis cannot be probed, and a change would have no effect.
	case liveness == api.LivenessAlive && m.IsSuspected():
		// ovn-controller corrects the status as soon as it has a result.
		return set(ReleaseSuspected, m.Status)
	case liveness != api.LivenessUnresponsive:
		// Nothing to do. The remaining cases are about an unresponsive chassis.
	case others == noReplacement && m.IsSuspected() && m.Status == sbdb.MonitorOffline:
		// The chassis may still forward, so trying its backend is better than having none.
		return set(RestoreSuspected, sbdb.MonitorUnprobed)
	case others == aliveReplacement && f.mayExclude(m):
		update := sbdb.MonitorUpdate{Status: sbdb.MonitorOffline, SuspectedAt: f.Now}
		return BackendUpdate{Action: ExcludeUnresponsive, MonitorUpdate: update}, true
	}
	return BackendUpdate{}, false
}

// mayExclude reports whether a monitor on an unresponsive chassis may be set to offline now.
func (f BackendFailover) mayExclude(m sbdb.ServiceMonitor) bool {
	// A time in the future counts like one in the past, so that a wrong clock does not prolong the wait.
	isBackingOff := m.IsSuspected() && f.Now.Sub(m.SuspectedAt).Abs() < overwriteBackoff
	return m.Status.GetsConnections() && f.Missed.confirm(f.Liveness, m.Chassis) && !isBackingOff
}

func (f BackendFailover) areMostUnresponsive() bool {
	unresponsive := 0
	for chassis := range f.Liveness.Progress {
		if f.Liveness.Of(chassis) == api.LivenessUnresponsive {
			unresponsive++
		}
	}
	return 2*unresponsive > len(f.Liveness.Progress)
}

// replacement describes the best online backend of a listener. A higher value is better.
type replacement int

const (
	noReplacement replacement = iota
	// laggingReplacement neither causes nor undoes an exclusion, because its chassis has yet to apply the
	// latest increment of nb_cfg. That is briefly true of all chassis after each increment.
	laggingReplacement
	// aliveReplacement is on a chassis that has applied the latest increment.
	aliveReplacement
)

// findReplaceable returns, for each probe of the services, the best online backend of the probe's listener.
// Listeners can share a probe, and then the worst of them counts.
func (f BackendFailover) findReplaceable() map[model.Probe]replacement {
	// Rate each online backend by the state of its chassis.
	online := map[model.Probe]replacement{}
	observed := &Snapshot{Liveness: f.Liveness, Agents: f.Agents}
	for _, m := range f.Monitors {
		if m.Status != sbdb.MonitorOnline || observed.isCauseOfCutOff(m.Chassis) {
			continue
		}
		switch f.Liveness.Of(m.Chassis) {
		case api.LivenessAlive:
			online[m.Probe] = aliveReplacement
		case api.LivenessLagging:
			online[m.Probe] = laggingReplacement
		}
	}

	replaceable := map[model.Probe]replacement{}
	for _, probes := range listProbesByListener(f.Services) {
		best := noReplacement
		for _, probe := range probes.active {
			best = max(best, online[probe])
		}

		for _, probe := range slices.Concat(probes.active, probes.drained) {
			if previous, isShared := replaceable[probe]; !isShared || best < previous {
				replaceable[probe] = best
			}
		}
	}
	return replaceable
}

// listenerProbes has the probes of one listener. A drained backend replaces no other, but needs a correct status for its return.
type listenerProbes struct{ active, drained []model.Probe }

// listProbesByListener returns the probes of each listener that has a health check.
func listProbesByListener(services []*model.Service) (listeners []listenerProbes) {
	for _, service := range services {
		if service.HealthCheck == nil {
			continue
		}
		active := service.ActiveBackends()
		drained := service.DrainedBackends()
		for _, listener := range service.Listeners {
			listeners = append(listeners, listenerProbes{active: listProbes(active, listener), drained: listProbes(drained, listener)})
		}
	}
	return listeners
}

func listProbes(backends []model.Backend, listener model.Listener) (probes []model.Probe) {
	for _, backend := range backends {
		probes = append(probes, model.ProbeOf(backend, listener))
	}
	return probes
}

// MissedProbes has an entry for each chassis that the latest round of probes found unresponsive.
// Here a probe is an increment of nb_cfg, and not the health check of a backend.
// One missed probe means little: ovn-controller may be restarting or reconnecting.
type MissedProbes map[string]missedProbe

type missedProbe struct {
	appliedCfg int  // the nb_cfg at which the chassis has stopped
	firstCfg   int  // the nb_cfg of the round that noticed it
	isRepeated bool // a round with a later nb_cfg has found no progress
}

// After returns the entries that follow a round of probes with the given result.
func (m MissedProbes) After(round *Liveness) MissedProbes {
	next := MissedProbes{}
	for chassis, applied := range round.Progress {
		if round.Of(chassis) != api.LivenessUnresponsive {
			continue
		}

		// A chassis that has made any progress starts again with its first miss.
		missed, isKnown := m[chassis]
		if !isKnown || missed.appliedCfg != applied.NBCfg {
			missed = missedProbe{appliedCfg: applied.NBCfg, firstCfg: round.Global.SbCfg}
		}
		missed.isRepeated = round.Global.SbCfg > missed.firstCfg
		next[chassis] = missed
	}
	return next
}

// confirm reports whether a chassis has missed two probes, and has made no progress since.
func (m MissedProbes) confirm(present *Liveness, chassis string) bool {
	return m[chassis].isRepeated && m[chassis].appliedCfg == present.Progress[chassis].NBCfg
}
