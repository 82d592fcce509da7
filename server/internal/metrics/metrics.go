// Package metrics defines the Prometheus metrics of the REST server.
//
// A [Recorder] counts events as they happen (metrics.go, liveness.go). Each other file has a collector, which
// computes its metrics during a scrape. [Register] adds all of them to the server's registry.
package metrics

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

const namespace = "ovn_vpc"

// Options holds the dependencies of the metrics that are computed during a scrape.
type Options struct {
	Hub    *watch.Hub
	Engine *engine.Engine
	Panics *panics.Recoverer
	Log    *slog.Logger
	Now    func() time.Time
}

// Recorder records HTTP and engine activity. It implements engine.Observer and is safe for
// concurrent use.
type Recorder struct {
	requests        *prometheus.CounterVec
	requestDuration *prometheus.HistogramVec
	inFlight        prometheus.Gauge

	batchSize     prometheus.Histogram
	batchDuration prometheus.Histogram

	plans     prometheus.Counter
	replans   prometheus.Counter
	conflicts prometheus.Counter

	transactions   *prometheus.CounterVec
	commitSize     prometheus.Histogram
	commitDuration prometheus.Histogram
	propagation    *prometheus.HistogramVec

	liveness livenessGauges
	agents   *agentCollector
}

// Register adds the server, Go runtime and process metrics to a registry. It fails if they are
// already registered.
func Register(registry prometheus.Registerer, o Options) (*Recorder, error) {
	r := newRecorder()
	r.agents = newAgentCollector(o)
	for _, result := range []engine.CommitResult{engine.CommitSucceeded, engine.CommitConflict, engine.CommitUnknown, engine.CommitFailed} {
		r.transactions.WithLabelValues(string(result)) // export zero before the first transaction
	}
	r.Probed(probe.LivenessReport{Northd: health.Northd{State: health.NorthdUnknown}})

	connected := prometheus.NewGaugeFunc(gaugeOpts("nb_connected", "Whether the northbound database is monitored (1) or not (0)."),
		func() float64 { return float64(oneIf(o.Hub.Connected())) })
	subscribers := prometheus.NewGaugeFunc(gaugeOpts("watch_subscribers", "Number of open watches."),
		func() float64 { return float64(o.Hub.Subscribers()) })
	backup := prometheus.NewGaugeFunc(gaugeOpts("backup_timestamp_seconds", "Time of the last good backup on this host, or 0 if it has none."),
		func() float64 {
			last, isKnown := doctor.ReadBackupTime(doctor.LatestBackup)
			if !isKnown {
				return 0
			}
			return float64(last.Unix())
		})

	var errs []error
	for _, c := range []prometheus.Collector{
		r.requests, r.requestDuration, r.inFlight, r.batchSize, r.batchDuration, r.plans, r.replans, r.conflicts,
		r.transactions, r.commitSize, r.commitDuration, r.propagation, connected, subscribers, backup,
		recoveringCollector{newCapacityCollector(o), o}, recoveringCollector{newHealthCollector(o), o}, recoveringCollector{r.agents, o},
		recoveringCollector{newLeaderCollector(o), o}, recoveringCollector{newMemberCollector(o), o},
		r.liveness.northdState, r.liveness.northdBehind, r.liveness.chassis, r.liveness.probeInterval,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		errs = append(errs, registry.Register(c))
	}

	for _, task := range panics.ListServerTasks() {
		opts := counterOpts("panics_total", "Number of panics that the server has recovered from, by task.")
		opts.ConstLabels = prometheus.Labels{"task": string(task)}
		errs = append(errs, registry.Register(prometheus.NewCounterFunc(opts, func() float64 { return float64(o.Panics.Count(task)) })))
	}
	return r, errors.Join(errs...)
}

// recoveringCollector omits the metrics of a collector that panics. The registry would fail the whole scrape.
type recoveringCollector struct {
	prometheus.Collector
	opts Options
}

// Collect implements prometheus.Collector.
func (c recoveringCollector) Collect(ch chan<- prometheus.Metric) {
	_ = c.opts.Panics.Do(c.opts.Log, panics.Metrics, func() { c.Collector.Collect(ch) })
}

func newRecorder() *Recorder {
	seconds := prometheus.ExponentialBuckets(0.001, 2, 16) // 1 ms to 33 s
	return &Recorder{
		requests: prometheus.NewCounterVec(counterOpts("http_requests_total",
			"Number of HTTP requests, by route pattern, method and status code."), []string{"route", "method", "code"}),
		requestDuration: prometheus.NewHistogramVec(histogramOpts("http_request_duration_seconds",
			"Duration of HTTP requests, excluding watches.", seconds), []string{"route", "method"}),
		inFlight: prometheus.NewGauge(gaugeOpts("http_requests_in_flight",
			"Number of HTTP requests in progress, excluding watches.")),
		batchSize: prometheus.NewHistogram(histogramOpts("group_commit_calls",
			"Number of attachment requests committed in one batch.", prometheus.ExponentialBuckets(1, 2, 7))),
		batchDuration: prometheus.NewHistogram(histogramOpts("group_commit_duration_seconds",
			"Time to plan and commit a batch of attachment requests, including retries.", seconds)),
		plans: prometheus.NewCounter(counterOpts("plans_total",
			"Number of plans computed for a commit.")),
		replans: prometheus.NewCounter(counterOpts("replans_total",
			"Number of plans recomputed because the database changed.")),
		conflicts: prometheus.NewCounter(counterOpts("conflicts_total",
			"Number of transactions rejected because the database changed after planning.")),
		transactions: prometheus.NewCounterVec(counterOpts("transactions_total",
			"Number of transactions sent to the northbound database, by result."), []string{"result"}),
		commitSize: prometheus.NewHistogram(histogramOpts("transaction_operations",
			"Number of rows, references and map entries changed by a transaction.", prometheus.ExponentialBuckets(1, 4, 8))),
		commitDuration: prometheus.NewHistogram(histogramOpts("transaction_duration_seconds",
			"Duration of northbound database transactions.", seconds)),
		propagation: prometheus.NewHistogramVec(histogramOpts("propagation_duration_seconds",
			"Time for a commit to reach the southbound database (sb) or all hypervisors (hv). Only measured for requests that wait.",
			prometheus.ExponentialBuckets(0.01, 2, 14)), []string{"stage"}),
		liveness: newLivenessGauges(),
	}
}

func counterOpts(name, help string) prometheus.CounterOpts {
	return prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}
}

func gaugeOpts(name, help string) prometheus.GaugeOpts {
	return prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help}
}

func histogramOpts(name, help string, buckets []float64) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Namespace: namespace, Name: name, Help: help, Buckets: buckets}
}

// StartRequest records the start of an HTTP request. Call finish with the matched route pattern,
// if any, and the response status. Watches are counted but not timed, because the client decides
// how long they last.
func (r *Recorder) StartRequest(method string, isWatch bool) (finish func(route string, status int)) {
	start := time.Now()
	method = methodLabel(method)
	if !isWatch {
		r.inFlight.Inc()
	}
	return func(route string, status int) {
		route = cmp.Or(route, "none")
		r.requests.WithLabelValues(route, method, strconv.Itoa(status)).Inc()
		if !isWatch {
			r.inFlight.Dec()
			r.requestDuration.WithLabelValues(route, method).Observe(time.Since(start).Seconds())
		}
	}
}

// methodLabel maps unknown methods to "other", so that clients cannot create new time series.
func methodLabel(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return method
	}
	return "other"
}

// Batched records a batch of requests that were committed together.
func (r *Recorder) Batched(requests int, elapsed time.Duration) {
	r.batchSize.Observe(float64(requests))
	r.batchDuration.Observe(elapsed.Seconds())
}

// Planned records a plan. The first attempt is 0.
func (r *Recorder) Planned(attempt int) {
	r.plans.Inc()
	if attempt > 0 {
		r.replans.Inc()
	}
}

// Committed records the outcome of a transaction.
func (r *Recorder) Committed(result engine.CommitResult, size int, elapsed time.Duration) {
	r.transactions.WithLabelValues(string(result)).Inc()
	r.commitSize.Observe(float64(size))
	r.commitDuration.Observe(elapsed.Seconds())
	if result == engine.CommitConflict {
		r.conflicts.Inc()
	}
}

// Propagated records how long a commit took to reach a stage.
func (r *Recorder) Propagated(stage api.Wait, elapsed time.Duration) {
	r.propagation.WithLabelValues(string(stage)).Observe(elapsed.Seconds())
}
