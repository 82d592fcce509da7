package failover

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// The values of the label "action" of the metric for uplinks. The metric for backends also uses actionDrain and actionUndrain.
const (
	actionDrain             = "drain"
	actionDrainUnresponsive = "drain-unresponsive"
	actionHoldDown          = "hold-down"
	actionUndrain           = "undrain"
)

type metrics struct {
	uplinkActions  *prometheus.CounterVec
	backendActions *prometheus.CounterVec
	errors         *prometheus.CounterVec
	failing        *prometheus.GaugeVec
}

func registerMetrics(registry prometheus.Registerer, mirror *sbdb.Mirror) (metrics, error) {
	const prefix = "ovn_vpc_failover_"
	newCounter := func(name, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, []string{label})
	}
	newGaugeOpts := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Name: prefix + name, Help: help}
	}

	m := metrics{
		uplinkActions:  newCounter("uplink_actions_total", "Number of chassis that this server has drained or undrained.", "action"),
		backendActions: newCounter("backend_actions_total", "Number of backends and health checks that this server has updated.", "action"),
		errors:         newCounter("errors_total", "Number of failed attempts to monitor the southbound database or to react.", "step"),
		failing:        prometheus.NewGaugeVec(newGaugeOpts("failing", "Whether the last attempt failed (1) or not (0)."), []string{"step"}),
	}
	connected := prometheus.NewGaugeFunc(newGaugeOpts("connected", "Whether the southbound database is monitored (1) or not (0)."),
		func() float64 {
			if mirror.IsReady() {
				return 1
			}
			return 0
		})

	// Export zeros, so that the first increase is visible.
	for _, action := range []string{actionDrain, actionDrainUnresponsive, actionHoldDown, actionUndrain} {
		m.uplinkActions.WithLabelValues(action)
	}
	m.backendActions.WithLabelValues(actionDrain)
	m.backendActions.WithLabelValues(actionUndrain)
	for _, action := range health.BackendActions() {
		m.backendActions.WithLabelValues(string(action))
	}
	for _, s := range []step{stepMonitor, stepUplinks, stepBackends, stepTunnels} {
		m.errors.WithLabelValues(string(s))
		m.failing.WithLabelValues(string(s))
	}

	var errs []error
	for _, c := range []prometheus.Collector{m.uplinkActions, m.backendActions, m.errors, m.failing, connected} {
		errs = append(errs, registry.Register(c))
	}
	return m, errors.Join(errs...)
}

func (m metrics) recordResult(s step, err error) {
	if err == nil {
		m.failing.WithLabelValues(string(s)).Set(0)
		return
	}
	m.failing.WithLabelValues(string(s)).Set(1)
	m.errors.WithLabelValues(string(s)).Inc()
}
