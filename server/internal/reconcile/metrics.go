package reconcile

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

var (
	findingsDesc = newDesc("findings", "Number of drift findings after the last check and any repair. "+
		"The VPC is empty for shared resources.", "vpc")
	repairsDesc   = newDesc("repairs_total", "Number of automatic repairs that this server committed.", "vpc")
	failingDesc   = newDesc("check_failing", "Whether the last check or repair of a VPC failed (1) or not (0).", "vpc")
	errorsDesc    = newDesc("check_errors_total", "Number of failed checks and repairs.")
	timestampDesc = newDesc("last_check_timestamp_seconds", "Unix time at which the last pass over all VPCs ended, or 0 before the first.")
	durationDesc  = newDesc("last_check_duration_seconds", "Duration of the last pass over all VPCs, including its pauses.")
	intervalDesc  = newDesc("check_interval_seconds", "Configured pause between two passes.")
)

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("ovn_vpc_drift_"+name, help, labels, nil)
}

// Describe implements prometheus.Collector.
func (l *Loop) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{findingsDesc, repairsDesc, failingDesc, errorsDesc, timestampDesc, durationDesc, intervalDesc} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. There are no metrics if the mode is api.DriftModeOff.
func (l *Loop) Collect(ch chan<- prometheus.Metric) {
	if l.opts.Mode == api.DriftModeOff {
		return
	}
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	gauge(timestampDesc, float64(max(l.completedAt.Unix(), 0))) // the zero time is negative
	gauge(durationDesc, l.duration.Seconds())
	gauge(intervalDesc, l.opts.Interval.Seconds())
	ch <- prometheus.MustNewConstMetric(errorsDesc, prometheus.CounterValue, float64(l.failures))

	for scope, state := range l.scopes {
		failing := 0.0
		if state.err != nil {
			failing = 1
		}
		gauge(failingDesc, failing, scope)
		ch <- prometheus.MustNewConstMetric(repairsDesc, prometheus.CounterValue, float64(state.repairs), scope)
		if !state.checkedAt.IsZero() {
			gauge(findingsDesc, float64(state.findings), scope)
		}
	}
}
