package routes

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// metrics holds the Prometheus collectors of a Service.
type metrics struct {
	installed prometheus.Gauge
	missing   prometheus.Gauge
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	m := &metrics{
		installed: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "routes",
			Help: "Number of kernel routes to public addresses and routed tiers."}),
		missing: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "routes_missing",
			Help: "Number of prefixes that OVN serves on this hypervisor, but that have no kernel route."}),
	}
	return m, errors.Join(r.Register(m.installed), r.Register(m.missing))
}

func (m *metrics) setRoutes(routes []api.AgentRoute) {
	missing := 0
	for _, r := range routes {
		if r.Error != "" {
			missing++
		}
	}
	m.installed.Set(float64(len(routes) - missing))
	m.missing.Set(float64(missing))
}
