package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// settleTime is the time for which a decision about uplinks must hold before it is stored. If the
// upstream router fails, the chassis report it one after another, and no gateway should move.
const settleTime = 2 * time.Second

// retryDelay separates the attempts to store a decision, for example during a leader election.
const retryDelay = time.Second

// pendingUplinks holds the decisions that differ from the stored ones, by external network.
type pendingUplinks map[string]uplinkDecision

type uplinkDecision struct {
	drains model.AutomaticDrains // the chassis that the network's gateways should avoid
	due    time.Time             // when to store them
}

// schedule returns a decision with its due time, which only a different decision postpones.
func (p pendingUplinks) schedule(network string, drains model.AutomaticDrains, now time.Time) uplinkDecision {
	if earlier, ok := p[network]; ok && earlier.drains.Equal(drains) {
		return earlier
	}
	return uplinkDecision{drains: drains, due: now.Add(settleTime)}
}

// limitPause shortens a pause so that it ends when the next decision is due.
func (p pendingUplinks) limitPause(pause time.Duration, now time.Time) time.Duration {
	for _, decision := range p {
		pause = min(pause, decision.due.Sub(now))
	}
	return pause
}

// reactToUplinks is the step of a round that drains the chassis that cannot carry gateways, and undrains those
// that work again. For each external network, package health decides which chassis the gateways should avoid.
// A new decision waits in l.pending, and is stored if the rounds still come to it after settleTime.
func (l *Loop) reactToUplinks(ctx context.Context, state *sbdb.MirrorState) error {
	if len(state.Configs) == 0 { // no chassis is registered
		l.pending = nil
		return nil
	}

	now := time.Now()
	networks, err := l.opts.Engine.ListNetworkChassis(ctx)
	if err != nil {
		return err
	}

	readLiveness := sync.OnceValues(func() (*health.Liveness, error) { return l.opts.Engine.Prober().ReadLiveness(ctx) })
	stillPending := pendingUplinks{} // replaces l.pending, and so drops the decisions that no longer hold
	var errs []error
	for _, network := range networks {
		decider, err := l.readNetwork(ctx, state, network, readLiveness)
		if err != nil {
			errs = append(errs, fmt.Errorf("external network %q: %w", network.Name(), err))
			continue
		}
		drains := decider.Decide()
		if drains.Equal(network.AutomaticDrains()) {
			continue
		}

		decision := l.pending.schedule(network.Name(), drains, now)
		if now.Before(decision.due) {
			stillPending[network.Name()] = decision
		} else if err := l.storeDrains(ctx, decider.Snapshot, network, drains); err != nil {
			stillPending[network.Name()] = uplinkDecision{drains: drains, due: time.Now().Add(retryDelay)}
			errs = append(errs, fmt.Errorf("external network %q: %w", network.Name(), err))
		}
	}

	l.pending = stillPending
	return errors.Join(errs...)
}

// readNetwork returns the inputs of the decision about a network. While nothing has failed, it reads nothing.
func (l *Loop) readNetwork(ctx context.Context, state *sbdb.MirrorState, network model.NetworkChassis,
	readLiveness func() (*health.Liveness, error)) (f health.GatewayFailover, err error) {
	f = health.GatewayFailover{
		Snapshot:   &health.Snapshot{Owner: l.opts.Engine.Owner, Configs: state.Configs, Liveness: &health.Liveness{}},
		Network:    network,
		Unanswered: l.listUnanswered(ctx, state, network),
		Now:        l.opts.Engine.Now(),
	}

	// If a chassis or its agent may be dead, the decision depends on which chassis has claimed each gateway,
	// that is, has bound its port in the southbound database.
	present := network.AutomaticDrains()
	needsClaims := len(present.Unresponsive) > 0 || slices.ContainsFunc(network.Chassis, l.hasMissedProbe) || f.MissesAnyAgent()
	needsLiveness := needsClaims || slices.ContainsFunc(network.Chassis, present.Has) || f.HasFailedUplink(network.Network)
	if needsLiveness {
		if f.Liveness, err = readLiveness(); err != nil {
			return f, err
		}
	}

	if !needsClaims {
		return f, nil
	}
	if f.Gateways, err = l.opts.Engine.ListGateways(ctx, network); err != nil {
		return f, err
	}
	f.Bindings, err = l.opts.Engine.SB.ReadGatewayBindings(ctx)
	return f, err
}

// listUnanswered returns the chassis of a routed network whose agent was silent, or has not been asked since the chassis registered.
func (l *Loop) listUnanswered(ctx context.Context, state *sbdb.MirrorState, network model.NetworkChassis) (unanswered []string) {
	if !network.IsRouted() {
		return nil
	}

	e := l.opts.Engine
	urls := health.FindAgentURLs(state.Configs, e.Owner)
	answers := e.LatestAgents.Load().Statuses
	for _, chassis := range network.Chassis {
		url, hasAPI := urls[chassis]
		_, hasAnswered := answers[chassis]
		// Silence means nothing if this server is not able to ask the agent.
		if hasAPI && !hasAnswered && e.Agents.CheckAccess(ctx, chassis, url) == nil {
			unanswered = append(unanswered, chassis)
		}
	}
	return unanswered
}

func (l *Loop) hasMissedProbe(chassis string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, hasMissed := l.missed[chassis]
	return hasMissed
}

// storeDrains commits a decision. It then logs and counts each chassis whose drain has started or ended.
func (l *Loop) storeDrains(ctx context.Context, snapshot *health.Snapshot, network model.NetworkChassis, next model.AutomaticDrains) error {
	present := network.AutomaticDrains()
	result, err := l.opts.Engine.SetAutomaticDrains(ctx, drain.Decision{Network: network.Name(), Present: present, Next: next})
	if err != nil {
		return err
	}
	if !result.Changed() {
		return nil // another server was faster
	}

	log := l.opts.Log.With("network", network.Name())
	for _, warning := range result.Diagnostics {
		if warning.Code != diag.CodeDisruption { // the audit trail has the gateways that move
			log.Warn("failover needs attention", "problem", warning.String())
		}
	}

	for _, chassis := range network.Chassis {
		isAdded := func(before, after []string) bool {
			return slices.Contains(after, chassis) && !slices.Contains(before, chassis)
		}
		if isAdded(present.UplinkDown, next.UplinkDown) {
			l.metrics.uplinkActions.WithLabelValues(actionDrain).Inc()
			log.Warn("gateways leave a chassis", "chassis", chassis, "reason", snapshot.Uplink(network.Network, chassis).Reason)
		}
		if isAdded(present.Unresponsive, next.Unresponsive) {
			l.metrics.uplinkActions.WithLabelValues(actionDrainUnresponsive).Inc()
			log.Warn("gateways avoid a chassis that has failed or has not claimed them", "chassis", chassis,
				"reason", snapshot.ExplainFailure(chassis))
		}
		if isAdded(present.HoldDown, next.HoldDown) {
			l.metrics.uplinkActions.WithLabelValues(actionHoldDown).Inc()
			log.Warn("a chassis that has failed repeatedly is held down", "chassis", chassis,
				"duration", network.Network.State.Failures[chassis].HoldDown())
		}
		if present.Has(chassis) && !next.Has(chassis) {
			l.metrics.uplinkActions.WithLabelValues(actionUndrain).Inc()
			log.Info("gateways no longer avoid a chassis", "chassis", chassis)
		}
	}
	return nil
}
