package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// memberTimeout keeps a scrape within Prometheus's default timeout of 10 seconds while a member hangs.
const memberTimeout = 3 * time.Second

// memberCollector asks each address of the databases for its state.
type memberCollector struct {
	Options
	connected *prometheus.Desc
	expiry    *prometheus.Desc
}

func newMemberCollector(o Options) memberCollector {
	labels := []string{"database", "member"}
	return memberCollector{
		Options: o,
		connected: prometheus.NewDesc(namespace+"_database_member_connected",
			"Whether a database server answers and is in contact with its cluster (1) or not (0).", labels, nil),
		expiry: prometheus.NewDesc(namespace+"_database_certificate_expiry_timestamp_seconds",
			"Time at which the certificate of a database server expires, or 0 if it has shown none.", labels, nil),
	}
}

// Describe implements prometheus.Collector.
func (c memberCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.connected
	ch <- c.expiry
}

// Collect implements prometheus.Collector.
func (c memberCollector) Collect(ch chan<- prometheus.Metric) {
	clusters := map[string]nbdb.Cluster{"northbound": c.Engine.NB}
	if c.Engine.SB != nil {
		clusters["southbound"] = c.Engine.SB
	}

	var group sync.WaitGroup
	for database, cluster := range clusters {
		group.Go(func() {
			_ = c.Panics.Do(c.Log, panics.Metrics, func() { c.collectMembers(ch, database, cluster) })
		})
	}
	group.Wait()
}

func (c memberCollector) collectMembers(ch chan<- prometheus.Metric, database string, cluster nbdb.Cluster) {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout) // Collect has no context
	defer cancel()

	seen := map[string]bool{} // An address that is listed twice would fail the whole scrape.
	for _, m := range cluster.ReadMembers(ctx) {
		if seen[m.Remote] {
			continue
		}
		seen[m.Remote] = true

		expiry := max(m.CertificateExpiry.Unix(), 0) // the zero time is negative
		ch <- prometheus.MustNewConstMetric(c.connected, prometheus.GaugeValue, float64(oneIf(m.Connected)), database, m.Remote)
		ch <- prometheus.MustNewConstMetric(c.expiry, prometheus.GaugeValue, float64(expiry), database, m.Remote)
	}
}
