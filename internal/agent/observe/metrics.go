package observe

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the Prometheus collectors of a Service.
type metrics struct {
	listening prometheus.Gauge
	denied    prometheus.Counter
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	m := &metrics{
		listening: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Name: "drops_listening",
			Help: "Whether the agent receives denied packets from the integration bridge (1) or not (0)."}),
		denied: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "drops_total",
			Help: "Total number of denied packets that the agent has recorded."}),
	}
	return m, errors.Join(r.Register(m.listening), r.Register(m.denied))
}
