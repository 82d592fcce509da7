package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

// agentCollector reports which agents answer, and the faults that they have found. It omits the chassis
// about which nothing is known. Like healthCollector, it reports nothing while the northbound database is not monitored.
type agentCollector struct {
	Options
	answering, failing *prometheus.Desc
	// liveness is the result of the last probe, or nil. If it shows that hv1 is unresponsive, the tunnels
	// to hv1 are expected to be down, and the metric counts them at neither end.
	liveness atomic.Pointer[health.Liveness]
}

func newAgentCollector(o Options) *agentCollector {
	return &agentCollector{
		Options: o,
		answering: prometheus.NewDesc(namespace+"_chassis_agent_answering",
			"Whether the agent of a chassis answers on the API that it announces (1) or not (0).", []string{"chassis"}, nil),
		failing: prometheus.NewDesc(namespace+"_chassis_condition_down",
			"Whether the agents report that a part of a chassis is down (1) or not (0).", []string{"chassis", "type"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *agentCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.answering
	ch <- c.failing
}

// Collect implements prometheus.Collector.
func (c *agentCollector) Collect(ch chan<- prometheus.Metric) {
	if c.Hub.Ready() != nil || c.Engine.LatestAgents == nil {
		return
	}

	snapshot := &health.Snapshot{Liveness: c.liveness.Load(), Agents: c.Engine.LatestAgents.Load()}
	for chassis := range snapshot.Agents.Statuses {
		ch <- prometheus.MustNewConstMetric(c.answering, prometheus.GaugeValue, 1, chassis)
	}
	for chassis := range snapshot.Agents.Silent {
		ch <- prometheus.MustNewConstMetric(c.answering, prometheus.GaugeValue, 0, chassis)
	}

	for _, chassis := range snapshot.Agents.ListChassis() {
		for conditionType, isDown := range snapshot.SummarizeConditions(chassis) {
			ch <- prometheus.MustNewConstMetric(c.failing, prometheus.GaugeValue, float64(oneIf(isDown)), chassis, string(conditionType))
		}
	}
}
