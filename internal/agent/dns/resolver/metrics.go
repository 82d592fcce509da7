package resolver

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// result says in the metrics what became of a query.
type result string

const (
	resultLocal     result = "local"     // answered from the VPC's names, also with NXDOMAIN
	resultForwarded result = "forwarded" // answered by an upstream server
	resultRefused   result = "refused"
	resultFailed    result = "failed" // no upstream server answered, too many queries were waiting, or it caused a panic
	resultInvalid   result = "invalid"
)

// Metrics holds the Prometheus collectors that all Servers share.
type Metrics struct {
	queries          *prometheus.CounterVec
	limited          *prometheus.CounterVec
	upstreamFailures *prometheus.CounterVec
}

// NewMetrics creates the collectors and registers them.
func NewMetrics(r prometheus.Registerer) (*Metrics, error) {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "ovn_vpc_agent", Name: name, Help: help}, labels)
	}
	m := &Metrics{
		queries: counter("dns_queries_total",
			"Total number of DNS queries, by VPC and result: local, forwarded, refused, failed or invalid.", "vpc", "result"),
		limited: counter("dns_limited_total",
			"Total number of DNS queries and connections that exceeded a limit: rate, size, connections or forwards.", "vpc", "limit"),
		upstreamFailures: counter("dns_upstream_failures_total",
			"Total number of forwarded DNS queries that an upstream server failed or did not answer.", "server"),
	}
	if err := errors.Join(r.Register(m.queries), r.Register(m.limited), r.Register(m.upstreamFailures)); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Metrics) forgetVPC(vpc string) {
	m.queries.DeletePartialMatch(prometheus.Labels{"vpc": vpc})
	m.limited.DeletePartialMatch(prometheus.Labels{"vpc": vpc})
}
