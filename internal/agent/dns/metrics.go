package dns

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns/resolver"
)

// metrics holds the Prometheus collectors of a Service.
type metrics struct {
	served  prometheus.Gauge
	failing prometheus.Gauge
	queries *resolver.Metrics
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	queries, err := resolver.NewMetrics(r)
	if err != nil {
		return nil, err
	}
	m := &metrics{
		served: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "dns_vpcs",
			Help: "Number of VPCs whose resolver runs on this hypervisor."}),
		failing: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "dns_failing_vpcs",
			Help: "Number of VPCs whose resolver has an error and is being retried."}),
		queries: queries,
	}
	return m, errors.Join(r.Register(m.served), r.Register(m.failing))
}

// setVPCs takes the number of VPCs that need a resolver, and how many of those fail.
func (m *metrics) setVPCs(needed, failing int) {
	m.served.Set(float64(needed - failing))
	m.failing.Set(float64(failing))
}
