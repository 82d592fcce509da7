package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// livenessGauges hold the last result of the periodic probe, so a scrape neither probes nor reads.
type livenessGauges struct {
	northdState   *prometheus.GaugeVec
	northdBehind  prometheus.Gauge
	chassis       *prometheus.GaugeVec
	probeInterval prometheus.Gauge
}

func newLivenessGauges() livenessGauges {
	return livenessGauges{
		northdState: prometheus.NewGaugeVec(gaugeOpts("northd_state",
			"1 for the state of ovn-northd that the periodic probe has found, and 0 for the other states."), []string{"state"}),
		northdBehind: prometheus.NewGauge(gaugeOpts("northd_behind_seconds",
			"Time for which a busy or failed ovn-northd has not answered a probe.")),
		chassis: prometheus.NewGaugeVec(gaugeOpts("chassis_liveness",
			"Number of chassis, by the liveness that the periodic probe has found."), []string{"liveness"}),
		probeInterval: prometheus.NewGauge(gaugeOpts("probe_interval_seconds",
			"Time between periodic probes, including the backoff. 0 if the server does not probe.")),
	}
}

// Probed records the result of the periodic probe.
func (r *Recorder) Probed(report probe.LivenessReport) {
	r.agents.liveness.Store(report.Liveness)

	gauges := r.liveness
	for _, state := range []health.NorthdState{health.NorthdResponsive, health.NorthdBusy, health.NorthdFailed, health.NorthdUnknown} {
		gauges.northdState.WithLabelValues(string(state)).Set(float64(oneIf(state == report.Northd.State)))
	}
	gauges.northdBehind.Set(report.Northd.Behind.Seconds())

	for _, liveness := range []api.Liveness{api.LivenessAlive, api.LivenessLagging, api.LivenessUnresponsive, api.LivenessUnknown} {
		gauges.chassis.WithLabelValues(string(liveness)).Set(float64(report.Chassis[liveness]))
	}
	gauges.probeInterval.Set(report.Interval.Seconds())
}
