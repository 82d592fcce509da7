package uplink

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// metrics holds the Prometheus collectors of a Checker.
type metrics struct {
	up           *prometheus.GaugeVec
	failedChecks *prometheus.CounterVec
	errors       prometheus.Counter
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	m := &metrics{
		up: prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: namespace, Name: "uplink_up",
			Help: "Whether the uplink to an external network is reported as up (1) or down (0)."}, []string{"network"}),
		failedChecks: prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: namespace, Name: "uplink_failed_checks_total",
			Help: "Total number of checks that found the uplink down."}, []string{"network", "reason"}),
		errors: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "uplink_errors_total",
			Help: "Total number of times that the agent could not check or report its uplinks."}),
	}
	return m, errors.Join(r.Register(m.up), r.Register(m.failedChecks), r.Register(m.errors))
}

// recordCheck takes the result of a single check and the result that is reported after it.
func (m *metrics) recordCheck(network string, check, reported sbdb.UplinkResult) {
	if check.IsFailure() {
		m.failedChecks.WithLabelValues(network, describeFailure(check)).Inc()
	}

	switch reported {
	case sbdb.UplinkUnchecked:
		m.up.DeleteLabelValues(network)
	case sbdb.UplinkUp:
		m.up.WithLabelValues(network).Set(1)
	default:
		m.up.WithLabelValues(network).Set(0)
	}
}

func (m *metrics) removeNetwork(network string) {
	m.up.DeleteLabelValues(network)
	m.failedChecks.DeletePartialMatch(prometheus.Labels{"network": network})
}
