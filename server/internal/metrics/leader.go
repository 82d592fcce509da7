package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
)

// leaderCollector exports the changes of the leader that the connections to the databases have followed.
type leaderCollector struct {
	engine  *engine.Engine
	changes *prometheus.Desc
}

func newLeaderCollector(o Options) leaderCollector {
	return leaderCollector{engine: o.Engine, changes: prometheus.NewDesc(namespace+"_leader_changes_total",
		"Number of times that the server has found another member of a database cluster to be the leader.", []string{"database"}, nil)}
}

// Describe implements prometheus.Collector.
func (c leaderCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.changes }

// Collect implements prometheus.Collector.
func (c leaderCollector) Collect(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(c.changes, prometheus.CounterValue, float64(c.engine.NB.LeaderChanges()), "northbound")
	if c.engine.SB != nil {
		ch <- prometheus.MustNewConstMetric(c.changes, prometheus.CounterValue, float64(c.engine.SB.LeaderChanges()), "southbound")
	}
}
