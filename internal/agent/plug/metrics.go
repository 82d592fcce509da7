package plug

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

const namespace = "ovn_vpc_agent"

// metrics holds the agent's Prometheus collectors.
type metrics struct {
	plugged      prometheus.Gauge
	failing      prometheus.Gauge
	plugs        prometheus.Counter
	unplugs      prometheus.Counter
	failures     prometheus.Counter
	plugDuration prometheus.Histogram
	hookDuration *prometheus.HistogramVec
	connected    prometheus.Gauge
}

func newMetrics() *metrics {
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	}

	return &metrics{
		plugged:   gauge("interfaces", "Number of plugged interfaces."),
		failing:   gauge("failing", "Number of attachments that failed to reconcile and are being retried."),
		connected: gauge("connected", "Whether the agent is monitoring the southbound database (1) or not (0)."),
		plugs:     counter("plugs_total", "Total number of interfaces created."),
		unplugs:   counter("unplugs_total", "Total number of interfaces removed."),
		failures:  counter("failures_total", "Total number of failed attempts to create, repair or remove an interface."),
		plugDuration: prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: "plug_seconds",
			Help:    "Time in seconds to plug an interface, including queuing and retries.",
			Buckets: prometheus.ExponentialBuckets(0.01, 2, 14)}),
		hookDuration: prometheus.NewHistogramVec(prometheus.HistogramOpts{Namespace: namespace, Name: "hook_seconds",
			Help:    "Hook duration in seconds, by hook and final state.",
			Buckets: prometheus.ExponentialBuckets(0.01, 2, 14)}, []string{"hook", "state"}),
	}
}

func (m *metrics) register(r prometheus.Registerer) error {
	var errs []error
	for _, c := range []prometheus.Collector{
		m.plugged, m.failing, m.connected, m.plugs, m.unplugs, m.failures, m.plugDuration, m.hookDuration,
	} {
		errs = append(errs, r.Register(c))
	}
	return errors.Join(errs...)
}
