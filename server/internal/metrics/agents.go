package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

// agentsTTL is the time for which the answers of the agents are cached.
const agentsTTL = 15 * time.Second

// agentCollector reports which agents answer. It omits those whose state is unknown.
// Like healthCollector, it reports nothing while the northbound database is not monitored.
type agentCollector struct {
	Options
	answering *prometheus.Desc

	mu      sync.Mutex
	cached  health.Agents
	expires time.Time
}

func newAgentCollector(o Options) *agentCollector {
	return &agentCollector{
		Options: o,
		answering: prometheus.NewDesc(namespace+"_chassis_agent_answering",
			"Whether the agent of a chassis answers on the API that it announces (1) or not (0).", []string{"chassis"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *agentCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.answering }

// Collect implements prometheus.Collector.
func (c *agentCollector) Collect(ch chan<- prometheus.Metric) {
	if c.Hub.Ready() != nil || c.Engine.SB == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.Now(); !now.Before(c.expires) {
		c.cached = c.askAgents()
		c.expires = now.Add(agentsTTL)
	}
	for chassis := range c.cached.Statuses {
		ch <- prometheus.MustNewConstMetric(c.answering, prometheus.GaugeValue, 1, chassis)
	}
	for chassis := range c.cached.Silent {
		ch <- prometheus.MustNewConstMetric(c.answering, prometheus.GaugeValue, 0, chassis)
	}
}

func (c *agentCollector) askAgents() health.Agents {
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout) // Collect has no context
	defer cancel()
	chassis, err := c.Engine.SB.ReadChassis(ctx)
	if err != nil {
		c.Log.Warn("failed to collect agent metrics", "error", err)
		return health.Agents{}
	}
	return c.Engine.Prober().AskAgents(ctx, chassis)
}
