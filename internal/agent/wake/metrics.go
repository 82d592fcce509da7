package wake

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// metrics holds the Prometheus collectors of a Service.
type metrics struct {
	gateways prometheus.Gauge
	packets  prometheus.Counter
	failures prometheus.Counter
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	m := &metrics{
		gateways: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "wake_gateways",
			Help: "Number of watched gateways whose VPC has a guest on this hypervisor."}),
		packets: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "wake_packets_total",
			Help: "Total number of packets that the agent has sent to guests after a gateway has moved."}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "wake_failures_total",
			Help: "Total number of failed attempts to wake the connections of guests."}),
	}
	return m, errors.Join(r.Register(m.gateways), r.Register(m.packets), r.Register(m.failures))
}

func (m *metrics) setGateways(state sbdb.GatewayState) {
	count := 0
	for _, gateway := range state.Gateways {
		if len(state.VPCs[gateway.ID.VPC].Guests) > 0 {
			count++
		}
	}
	m.gateways.Set(float64(count))
}
