package server

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/urfave/negroni/v3"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/console"
	"github.com/ovn-vpc/ovn-vpc/server/internal/failover"
	"github.com/ovn-vpc/ovn-vpc/server/internal/metrics"
	"github.com/ovn-vpc/ovn-vpc/server/internal/reconcile"
	"github.com/ovn-vpc/ovn-vpc/server/internal/throttle"
	"github.com/ovn-vpc/ovn-vpc/server/internal/watch"
)

// restartDelay is the pause before a loop that has panicked starts again.
const restartDelay = time.Second

// Options configures a Server. Engine, Metrics, Log, Now and Rand are required, as is either
// TokenFile or Insecure.
type Options struct {
	Engine *engine.Engine
	// TokenFile is the path of a file with one auth.Grant per line.
	TokenFile string
	// Insecure makes every caller an admin of all VPCs. It is ignored if TokenFile is set.
	Insecure bool
	// LoopbackOnly rejects requests whose Host header is not localhost or a loopback address.
	// This protects an insecure local server from DNS rebinding.
	LoopbackOnly bool
	// TenantLimits applies to each viewer and editor. OperatorLimits applies to each operator and
	// admin, and to all callers together if authentication is disabled.
	TenantLimits, OperatorLimits Limits
	// RequestTimeout limits a request, excluding the time it asks to wait for propagation. The default is 30 seconds.
	RequestTimeout time.Duration
	// Drift selects the periodic drift check; the zero value disables it. DriftInterval is the pause
	// between two passes over all VPCs, and must be positive if the check is enabled.
	Drift         api.DriftMode
	DriftInterval time.Duration
	// ProbeInterval is the shortest time between two periodic probes of ovn-northd and the chassis.
	// The zero value disables them. They need the engine's southbound database.
	ProbeInterval time.Duration
	// Metrics receives the server's metrics and is served at /metrics.
	Metrics *prometheus.Registry
	// Version is served as JSON at /version.
	Version api.BuildInfo
	Log     *slog.Logger
	Now     func() time.Time
	Rand    func() uint64
}

// Server is the http.Handler of the REST API. Create it with New and start it with Run.
type Server struct {
	http.Handler
	engine        *engine.Engine
	hub           *watch.Hub
	authenticator *auth.Authenticator

	driftLoop       *reconcile.Loop
	failoverLoop    *failover.Loop
	probeInterval   time.Duration
	hasNorthdFailed atomic.Bool // in the last probe

	recorder *metrics.Recorder
	registry *prometheus.Registry
	version  api.BuildInfo

	log  *slog.Logger
	now  func() time.Time
	rand func() uint64
}

// New loads the token file, registers the metrics and returns a server. It does not access the
// database.
func New(o Options) (*Server, error) {
	authenticator, err := auth.NewAuthenticator(auth.Options{TokenFile: o.TokenFile, Insecure: o.Insecure, Log: o.Log, Now: o.Now})
	if err != nil {
		return nil, err
	}
	consoleFiles, err := console.Handlers()
	if err != nil {
		return nil, err
	}

	e := *o.Engine // a copy, so that the caller's engine does not get the cache, the observer and the recoverer
	e.Panics = &panics.Recoverer{}
	e.LatestAgents = &probe.LatestAgents{}

	hub := watch.NewHub(o.Now)
	recorder, err := metrics.Register(o.Metrics, metrics.Options{Hub: hub, Engine: &e, Panics: e.Panics, Log: o.Log, Now: o.Now})
	if err != nil {
		return nil, err
	}
	if err := metrics.RegisterTokenFile(o.Metrics, authenticator.IsFaulty); err != nil {
		return nil, err
	}
	e.Observer = recorder
	e.Cache = &store.Cache{}

	s := &Server{
		engine:        &e,
		hub:           hub,
		authenticator: authenticator,
		probeInterval: o.ProbeInterval,
		recorder:      recorder,
		registry:      o.Metrics,
		version:       o.Version,
		log:           o.Log,
		now:           o.Now,
		rand:          o.Rand,
	}

	s.driftLoop = reconcile.New(reconcile.Options{Mode: cmp.Or(o.Drift, api.DriftModeOff), Interval: o.DriftInterval,
		Engine: &e, Ready: hub.Ready, Panics: e.Panics, Log: o.Log, Now: o.Now})
	if err := o.Metrics.Register(s.driftLoop); err != nil {
		return nil, err
	}
	s.failoverLoop, err = failover.New(failover.Options{Engine: &e, Ready: hub.Ready, Metrics: o.Metrics, Log: o.Log})
	if err != nil {
		return nil, err
	}

	limiter, err := throttle.New(throttle.Options{Tenants: o.TenantLimits, Operators: o.OperatorLimits}, o.Metrics)
	if err != nil {
		return nil, err
	}

	// A request passes the middleware from top to bottom.
	routes := s.newRouter()
	s.Handler = negroni.New(
		negroni.HandlerFunc(offerProgressStream),
		&requestLogger{log: o.Log, now: o.Now, rand: o.Rand, isWrite: routes.isWrite},
		negroni.HandlerFunc(s.recoverRequest),
		recordMetrics(recorder),
		&requestFilter{timeout: o.RequestTimeout, loopbackOnly: o.LoopbackOnly, origin: http.NewCrossOriginProtection()},
		serveConsole(consoleFiles),
		requireAuthentication(authenticator),
		limitRequests(limiter, func(ctx context.Context) { _ = s.pingDatabase(ctx) }), // only the delay matters
		negroni.Wrap(recordRoute(routes)),
	)
	return s, nil
}

// Run monitors the database, reloads the token file, checks for drift, probes the chassis, reacts to failures and rolls back
// changes that are not confirmed in time. It blocks until ctx is done and closes all watches before it returns.
func (s *Server) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { s.keepRunning(ctx, panics.Tokens, s.authenticator.Run) })
	loops.Go(func() { s.keepRunning(ctx, panics.Expiry, s.engine.RollBackExpired) })
	loops.Go(func() { s.keepRunning(ctx, panics.Drift, s.driftLoop.Run) })
	if s.engine.SB != nil {
		loops.Go(func() { s.keepRunning(ctx, panics.Failover, s.failoverLoop.Run) })
	}
	if s.probeInterval > 0 && s.engine.SB != nil {
		loops.Go(func() { s.keepRunning(ctx, panics.Probe, s.monitorLiveness) })
	}

	defer loops.Wait()
	defer s.hub.Close()
	return s.engine.Watch(ctx, newMonitorLogger(s.hub, s.log))
}

// keepRunning calls loop, and calls it again after each panic. A loop that works on several VPCs or
// steps also recovers from a panic in each of those, so that the others get their turn.
func (s *Server) keepRunning(ctx context.Context, task panics.Task, loop func(context.Context)) {
	for s.engine.Panics.Do(s.log, task, func() { loop(ctx) }) != nil {
		if !sleep.For(ctx, restartDelay) {
			return
		}
	}
}

func (s *Server) monitorLiveness(ctx context.Context) {
	// After a panic, the metrics must not keep the result of the last probe.
	defer s.recorder.Probed(probe.LivenessReport{Northd: health.Northd{State: health.NorthdUnknown}, Interval: s.probeInterval})
	s.engine.Prober().MonitorLiveness(ctx, s.probeInterval, s.recordProbe)
}

func (s *Server) recordProbe(report probe.LivenessReport) {
	s.hasNorthdFailed.Store(report.Northd.State == health.NorthdFailed)
	s.recorder.Probed(report)
	s.failoverLoop.Probed(report)
}

// ProbeHandler returns a handler that serves health checks, the version and metrics without
// authentication. Use it only on a listener that tenants cannot reach.
func (s *Server) ProbeHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", serveHealthz)
	mux.HandleFunc("GET /readyz", s.serveReadyz)
	mux.HandleFunc("GET /version", s.serveVersion)
	mux.Handle("GET /metrics", s.metricsHandler())
	return negroni.New(negroni.HandlerFunc(s.recoverRequest), &requestFilter{origin: http.NewCrossOriginProtection()}, negroni.Wrap(mux))
}
