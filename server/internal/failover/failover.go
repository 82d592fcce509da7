// Package failover is the loop in which the server reacts to failures that OVN does not handle. It moves
// gateways away from failed uplinks and from chassis that do not claim them, and keeps connections away
// from backends that no chassis probes or no gateway reaches.
// Package health makes the decisions; see docs/design/failover.md.
//
// Servers need no coordination. Each decision is based on a fresh read and each write is guarded, so
// only one of several concurrent reactions commits, and the others then find nothing to do.
//
// The loop works in rounds, on the mirror: a copy of some southbound tables that a monitor keeps current.
// A change of the mirror, a probe or a timer starts a round, which has up to three steps:
//
//  1. uplinks.go drains the chassis that cannot carry gateways. Gateways avoid a drained chassis.
//  2. backends.go sets the status of the health checks that no chassis runs.
//  3. tunnels.go drains the backends that their gateway cannot reach. A drained backend gets no new connections.
package failover

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

const (
	// minPause separates two rounds, so that a burst of changes leads to few transactions.
	minPause = 200 * time.Millisecond
	// maxPause ends the wait for a southbound change. The next round retries after an error, and sees changed specs.
	maxPause = 5 * time.Second
	// reconnectDelay separates the attempts to monitor the southbound database.
	reconnectDelay = time.Second
	// stepTimeout limits each step of a round.
	stepTimeout = 30 * time.Second
)

// step names a part of the loop in logs and metrics.
type step string

const (
	stepMonitor  step = "monitor" // reading the southbound database
	stepUplinks  step = "uplinks"
	stepBackends step = "backends"
	stepTunnels  step = "tunnels"
)

// Options configures a Loop. All fields are required.
type Options struct {
	// Engine must have LatestAgents, which the loop keeps current.
	Engine *engine.Engine
	// Ready returns an error while the engine's cache is not loaded.
	Ready   func() error
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Loop reacts to failures. Probed may be called concurrently with one call of Run.
type Loop struct {
	opts    Options
	mirror  *sbdb.Mirror
	wake    chan struct{}
	metrics metrics

	pending pendingUplinks // used only by the goroutine that runs the rounds
	// evidence is nil unless the agents have been asked since the last round.
	evidence atomic.Pointer[tunnelEvidence]

	mu     sync.Mutex
	missed health.MissedProbes
	logged map[step]string // the last error of each failing step
}

// New registers the metrics and returns a loop. It does not access the databases.
func New(o Options) (*Loop, error) {
	l := &Loop{opts: o, wake: make(chan struct{}, 1), logged: map[step]string{}}
	l.mirror = sbdb.NewMirror(l.requestRound)
	var err error
	l.metrics, err = registerMetrics(o.Metrics, l.mirror)
	return l, err
}

// Probed takes the result of a round of liveness probes. Without these calls, the loop
// moves no gateway and takes no backend out because its chassis is unresponsive.
func (l *Loop) Probed(report probe.LivenessReport) {
	if report.Liveness == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed = l.missed.After(report.Liveness)
	l.requestRound()
}

func (l *Loop) requestRound() {
	select {
	case l.wake <- struct{}{}:
	default: // a round is already due
	}
}

// Run reacts to failures until the context ends. The engine must have a southbound database.
func (l *Loop) Run(ctx context.Context) {
	var monitoring sync.WaitGroup
	defer monitoring.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // also ends the monitor after a panic

	monitoring.Go(func() {
		for ctx.Err() == nil {
			err := l.runGuarded(func() error { return l.opts.Engine.SB.RunMirror(ctx, l.mirror) })
			l.recordResult(ctx, stepMonitor, err)
			sleep(ctx, reconnectDelay)
		}
	})

	monitoring.Go(func() {
		for pause := minPause; ctx.Err() == nil; {
			sleep(ctx, pause)
			_ = l.opts.Engine.Panics.Do(l.opts.Log, panics.Failover, func() { pause = l.askAgents(ctx) }) // Do logs a panic
		}
	})

	for sleep(ctx, minPause); ctx.Err() == nil; sleep(ctx, minPause) {
		if l.opts.Ready() != nil || !l.mirror.IsReady() {
			// A decision must hold for settleTime, and the loop cannot see whether it does meanwhile.
			l.pending = nil
			continue
		}

		l.runRound(ctx)
		select {
		case <-ctx.Done():
		case <-l.wake:
		case <-time.After(l.pending.limitPause(maxPause, time.Now())):
		}
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// runRound never waits for ovn-northd. Each reaction reads the mirror itself, because the previous one may have taken long.
func (l *Loop) runRound(ctx context.Context) {
	l.runStep(ctx, stepUplinks, l.reactToUplinks)
	l.runStep(ctx, stepBackends, l.reactToBackends)
	if evidence := l.evidence.Swap(nil); evidence != nil {
		l.runStep(ctx, stepTunnels, func(ctx context.Context, state *sbdb.MirrorState) error {
			return l.reactToTunnels(ctx, state, evidence)
		})
	}
}

// runStep calls react with a deadline. A panic fails only this step.
func (l *Loop) runStep(ctx context.Context, s step, react func(context.Context, *sbdb.MirrorState) error) {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	state, err := l.mirror.Read(limited)
	if errors.Is(err, sbdb.ErrMirrorNotReady) {
		return // RunMirror has returned the cause
	}
	l.recordResult(ctx, stepMonitor, err)
	if err == nil {
		l.recordResult(ctx, s, l.runGuarded(func() error { return react(limited, state) }))
	}
}

func (l *Loop) runGuarded(work func() error) error {
	return l.opts.Engine.Panics.Run(l.opts.Log, panics.Failover, work)
}

// recordResult counts err, which may be nil, and logs it if it differs from the step's previous one.
func (l *Loop) recordResult(ctx context.Context, s step, err error) {
	if ctx.Err() != nil {
		return // the server is stopping
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.metrics.recordResult(s, err)

	previous, wasFailing := l.logged[s]
	switch {
	case err == nil && wasFailing:
		delete(l.logged, s)
		l.opts.Log.Info("failover recovered", "step", s)
	case err != nil && err.Error() != previous:
		l.logged[s] = err.Error()
		l.opts.Log.Warn("failover failed", "step", s, "error", err)
	}
}
