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
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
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
	failed []string // sorted chassis
	due    time.Time
}

// schedule returns a decision with its due time, which only a different decision postpones.
func (p pendingUplinks) schedule(network string, failed []string, now time.Time) uplinkDecision {
	if earlier, ok := p[network]; ok && slices.Equal(earlier.failed, failed) {
		return earlier
	}
	return uplinkDecision{failed: failed, due: now.Add(settleTime)}
}

// limitPause shortens a pause so that it ends when the next decision is due.
func (p pendingUplinks) limitPause(pause time.Duration, now time.Time) time.Duration {
	for _, decision := range p {
		pause = min(pause, decision.due.Sub(now))
	}
	return pause
}

// reactToUplinks drains the chassis whose uplinks have failed, and undrains those that work again.
func (l *Loop) reactToUplinks(ctx context.Context, state *ovs.MirrorState) error {
	if len(state.Configs) == 0 {
		l.pending = nil
		return nil
	}
	now := time.Now()
	networks, err := l.opts.Engine.ListNetworkChassis(ctx)
	if err != nil {
		return err
	}
	readLiveness := sync.OnceValues(func() (*health.Liveness, error) { return l.opts.Engine.Prober().ReadLiveness(ctx) })
	pending := pendingUplinks{}
	var errs []error
	for _, network := range networks {
		snapshot := &health.Snapshot{Configs: state.Configs, Liveness: &health.Liveness{}}
		if snapshot.HasFailedUplink(network.Network) {
			if snapshot.Liveness, err = readLiveness(); err != nil {
				return err
			}
		}
		stored := network.Drained(model.DrainUplinkDown)
		failed := snapshot.ChooseFailedUplinks(network.Network, stored)
		if slices.Equal(failed, stored) {
			continue
		}
		decision := l.pending.schedule(network.Name(), failed, now)
		if now.Before(decision.due) {
			pending[network.Name()] = decision
		} else if err := l.storeFailedUplinks(ctx, snapshot, network, failed); err != nil {
			pending[network.Name()] = uplinkDecision{failed: failed, due: time.Now().Add(retryDelay)}
			errs = append(errs, fmt.Errorf("external network %q: %w", network.Name(), err))
		}
	}
	l.pending = pending
	return errors.Join(errs...)
}

func (l *Loop) storeFailedUplinks(ctx context.Context, snapshot *health.Snapshot, network model.NetworkChassis, failed []string) error {
	decision := drain.UplinkDecision{Network: network.Name(), Present: network.Drained(model.DrainUplinkDown), Failed: failed}
	result, err := l.opts.Engine.SetFailedUplinks(ctx, decision)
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
		wasFailed := network.IsDrained(chassis, model.DrainUplinkDown)
		isFailed := slices.Contains(failed, chassis)
		if isFailed && !wasFailed {
			l.metrics.uplinkActions.WithLabelValues(actionDrain).Inc()
			log.Warn("gateways leave a chassis", "chassis", chassis, "reason", snapshot.Uplink(network.Network, chassis).Reason)
		} else if wasFailed && !isFailed {
			l.metrics.uplinkActions.WithLabelValues(actionUndrain).Inc()
			log.Info("gateways no longer avoid the uplink of a chassis", "chassis", chassis)
		}
	}
	return nil
}
