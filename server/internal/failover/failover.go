// Package failover is the loop in which the server reacts to failures that OVN does not handle. It moves
// gateways away from failed uplinks and from chassis that do not claim them, and keeps connections away
// from backends that no chassis probes or no gateway reaches.
// Package health makes the decisions; see docs/design/failover.md.
//
// Servers need no coordination. A write commits only if the values that it replaces have not changed since they
// were read. If two servers react to the same failure, one commits, and the other then finds nothing to do.
//
// The loop works in rounds, on the mirror: a copy of some southbound tables that a monitor keeps current.
// A change of the mirror, the result of a liveness probe, new answers of the agents or a timer starts a round,
// which has up to three steps:
//
//  1. uplinks.go drains the chassis that cannot carry gateways. Gateways avoid a drained chassis.
//  2. backends.go sets the status of the health checks that no chassis runs.
//  3. tunnels.go drains the backends that their gateway cannot reach. A drained backend gets no new connections.
//
// Two goroutines run beside the rounds and supply their input. One keeps the mirror connected. The other asks
// the agent on each chassis for its status, because only the agents know which tunnels are down.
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
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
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
	// Engine must have LatestAgents. The loop stores the agents' answers there, for the whole server.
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
	wake    chan struct{} // has an element if another round is due
	metrics metrics

	// pending has, by the name of an external network, a decision about which chassis to drain that is not stored
	// yet. Step 1 stores it only when it has stayed the same for settleTime (2 seconds), so that no gateway moves
	// while the chassis report a common failure one after another. Only the rounds use it, so it needs no lock.
	pending pendingUplinks

	// evidence is the input of step 3: the load balancers with a health check, and the agents' reports about
	// the tunnels. askAgents puts it here, and the next round takes it out. A round that finds nil skips step 3.
	evidence atomic.Pointer[tunnelEvidence]

	mu     sync.Mutex
	missed health.MissedProbes // the chassis that did not answer the latest liveness probe
	logged map[step]string     // the last error of each failing step
}

// New registers the metrics and returns a loop. It does not access the databases.
func New(o Options) (*Loop, error) {
	l := &Loop{opts: o, wake: make(chan struct{}, 1), logged: map[step]string{}}
	l.mirror = sbdb.NewMirror(l.requestRound)
	var err error
	l.metrics, err = registerMetrics(o.Metrics, l.mirror)
	return l, err
}

// Probed takes the result of a liveness probe, which tests whether each chassis responds. Without these calls, the loop
// moves no gateway and takes no backend out because its chassis is unresponsive.
func (l *Loop) Probed(report probe.LivenessReport) {
	if report.Liveness == nil { // the probe itself has failed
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
	defer cancel() // if runRounds panics, this ends the two goroutines, so that Wait returns

	monitoring.Go(func() { l.maintainMirror(ctx) })
	monitoring.Go(func() { l.pollAgents(ctx) })
	l.runRounds(ctx)
}

// maintainMirror keeps the mirror current until the context ends, and connects again after each failure.
func (l *Loop) maintainMirror(ctx context.Context) {
	for ctx.Err() == nil {
		err := l.catchPanic(func() error { return l.opts.Engine.SB.RunMirror(ctx, l.mirror) })
		l.recordResult(ctx, stepMonitor, err)
		sleep.For(ctx, reconnectDelay)
	}
}

// pollAgents asks the agents for their status every few seconds, until the context ends. It is not a step of
// the rounds, because an agent that does not answer would then delay the other steps.
func (l *Loop) pollAgents(ctx context.Context) {
	for pause := minPause; ctx.Err() == nil; {
		sleep.For(ctx, pause)
		_ = l.opts.Engine.Panics.Do(l.opts.Log, panics.Failover, func() { pause = l.askAgents(ctx) }) // Do logs a panic
	}
}

// runRounds runs a round when one is requested, a pending decision is due, or maxPause has passed.
// It returns when the context ends.
func (l *Loop) runRounds(ctx context.Context) {
	for sleep.For(ctx, minPause) {
		if l.opts.Ready() != nil || !l.mirror.IsReady() {
			// Without both databases, the loop cannot see whether the pending decisions stay the same.
			// Drop them, so that their wait starts again when the databases are back.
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

// runRound runs the three steps. They do not wait until ovn-northd has processed their writes.
func (l *Loop) runRound(ctx context.Context) {
	l.runStep(ctx, stepUplinks, l.reactToUplinks)
	l.runStep(ctx, stepBackends, l.reactToBackends)
	if evidence := l.evidence.Swap(nil); evidence != nil {
		l.runStep(ctx, stepTunnels, func(ctx context.Context, state *sbdb.MirrorState) error {
			return l.reactToTunnels(ctx, state, evidence)
		})
	}
}

// runStep calls react with a deadline. A panic fails only this step. The mirror is read again for each step,
// because the previous one may have taken long.
func (l *Loop) runStep(ctx context.Context, s step, react func(context.Context, *sbdb.MirrorState) error) {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	state, err := l.mirror.Read(limited)
	if errors.Is(err, sbdb.ErrMirrorNotReady) {
		return // maintainMirror reports the cause
	}
	l.recordResult(ctx, stepMonitor, err)
	if err == nil {
		l.recordResult(ctx, s, l.catchPanic(func() error { return react(limited, state) }))
	}
}

// catchPanic calls work, and turns a panic into an error.
func (l *Loop) catchPanic(work func() error) error {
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
