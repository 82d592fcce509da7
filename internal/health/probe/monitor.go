package probe

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// livenessRoundTimeout limits one round of MonitorLiveness.
const livenessRoundTimeout = 30 * time.Second

// LivenessReport is the result of one round of MonitorLiveness.
type LivenessReport struct {
	Northd health.Northd
	// Chassis counts the chassis for which an ovn-controller has reported. It is empty after an error.
	Chassis map[api.Liveness]int
	// Interval is the present time between probes. It is 0 if there is no chassis to probe.
	Interval time.Duration
	// Liveness has the details. It is nil after an error, and must not be modified.
	Liveness *health.Liveness
}

// MonitorLiveness probes ovn-northd and the chassis until the context ends, so that the status of
// resources reflects a failed chassis. It passes the result of each round to report, and logs failures
// and recoveries. p.SB must not be nil.
//
// All processes together send one probe per interval, and fewer while ovn-northd is slow.
func (p *Prober) MonitorLiveness(ctx context.Context, interval time.Duration, report func(LivenessReport)) {
	m := &livenessMonitor{prober: p, interval: interval, failedChassis: map[string]bool{}}
	for pause := interval; sleep.For(ctx, pause); {
		var result LivenessReport
		result, pause = m.runRound(ctx)
		report(result)
	}
}

// livenessMonitor remembers the failures that it has logged. All other state is in the databases.
type livenessMonitor struct {
	prober        *Prober
	interval      time.Duration
	northdFailed  bool
	failedChassis map[string]bool
}

// runRound returns its result, and the time until the next round.
func (m *livenessMonitor) runRound(ctx context.Context) (_ LivenessReport, pause time.Duration) {
	h, err := m.probeIfDue(ctx)
	if err != nil {
		if ctx.Err() == nil {
			m.prober.Log.Warn("cannot probe the chassis", "error", err)
		}
		return LivenessReport{Northd: health.Northd{State: health.NorthdUnknown, Reason: err.Error()}, Interval: m.interval}, m.interval
	}
	m.logChanges(h)

	report := LivenessReport{Northd: h.Northd, Chassis: map[api.Liveness]int{}, Liveness: h}
	if len(h.Progress) == 0 { // there is no chassis to probe
		return report, m.interval
	}
	for name := range h.Progress {
		report.Chassis[h.Of(name)]++
	}

	report.Interval = health.BackOff(h.Global, m.interval)
	if untilDue := report.Interval - health.MeasureAnswerAge(h.Global, m.prober.Now()); untilDue > 0 {
		// Rounds without a probe go on meanwhile. They see the increments of other clients.
		return report, min(untilDue, m.interval)
	}
	return report, m.interval
}

func (m *livenessMonitor) probeIfDue(ctx context.Context) (*health.Liveness, error) {
	ctx, cancel := context.WithTimeout(ctx, livenessRoundTimeout)
	defer cancel()

	p := m.prober
	h, err := p.ReadLiveness(ctx)
	if err != nil || len(h.Progress) == 0 {
		return h, err
	}

	// Do not wait long for a busy ovn-northd: a later round will see its answer.
	northdDeadline := time.Now().Add(p.Limits.Response)
	return p.probeAll(ctx, h, health.BackOff(h.Global, m.interval), northdDeadline)
}

func (m *livenessMonitor) logChanges(h *health.Liveness) {
	log := m.prober.Log
	if h.Northd.State == health.NorthdFailed && !m.northdFailed {
		m.northdFailed = true
		log.Warn("ovn-northd has failed", "reason", h.Northd.Reason)
	} else if h.Northd.State == health.NorthdResponsive && m.northdFailed {
		m.northdFailed = false
		log.Info("ovn-northd is responsive again")
	}

	for name := range h.Progress {
		liveness := h.Of(name)
		if liveness == api.LivenessUnresponsive && !m.failedChassis[name] {
			m.failedChassis[name] = true
			log.Warn("a chassis is unresponsive", "chassis", name, "reason", h.Explain(name))
		} else if liveness == api.LivenessAlive && m.failedChassis[name] {
			delete(m.failedChassis, name)
			log.Info("a chassis is responsive again", "chassis", name)
		}
	}
}
