package connections

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the Prometheus collectors of a Recorder.
type metrics struct {
	failures, saveFailures prometheus.Counter
}

func newMetrics(r prometheus.Registerer, countRecords func() int) (*metrics, error) {
	const namespace = "ovn_vpc_agent"
	m := &metrics{
		failures: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "connection_read_failures_total",
			Help: "Total number of reads of the connection tracking table that failed or lost entries."}),
		saveFailures: prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: "connection_save_failures_total",
			Help: "Total number of failures to write the file of recorded connections."}),
	}
	records := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: namespace, Name: "connection_records",
		Help: "Number of recorded combinations of port, client, server and service."}, func() float64 { return float64(countRecords()) })
	return m, errors.Join(r.Register(m.failures), r.Register(m.saveFailures), r.Register(records))
}
