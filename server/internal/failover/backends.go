package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// maxUpdates limits a transaction to a size that a cluster handles well. Its commit starts the next round.
	maxUpdates = 1000
	// maxLogged limits the updates of a transaction that the log names.
	maxLogged = 100
)

// reactToBackends is the step of a round that sets the status of the health checks that no chassis runs.
//
// Only a backend's own chassis probes it. If that chassis dies, the backend's Service_Monitor row stays
// "online", and the load balancer keeps sending it connections. The updates share one transaction, because
// each transaction makes ovn-northd recompute everything.
func (l *Loop) reactToBackends(ctx context.Context, state *sbdb.MirrorState) error {
	updates, err := l.decideBackends(ctx, state.Monitors)
	if err != nil || len(updates) == 0 {
		return err
	}

	updates = updates[:min(len(updates), maxUpdates)]
	var writes []sbdb.MonitorUpdate
	for _, u := range updates {
		writes = append(writes, u.MonitorUpdate)
	}

	err = l.opts.Engine.SB.UpdateServiceMonitors(ctx, writes)
	if errors.As(err, new(*nbdb.ConflictError)) {
		return nil // the concurrent change starts the next round
	}
	if rejected, ok := errors.AsType[*nbdb.RejectedError](err); ok {
		// The details name a row, so they would change from round to round and fill the log.
		return fmt.Errorf("the southbound database rejects writes to Service_Monitor (%s), so backends that cannot serve still get connections: "+
			"give --sb a connection that is not read-only and has no RBAC role", rejected.Kind)
	}
	if err != nil {
		return err
	}

	l.recordBackendUpdates(updates)
	return nil
}

func (l *Loop) decideBackends(ctx context.Context, monitors []sbdb.ServiceMonitor) ([]health.BackendUpdate, error) {
	l.mu.Lock()
	f := health.BackendFailover{Monitors: monitors, Missed: l.missed, Agents: l.opts.Engine.LatestAgents.Load(), Now: time.Now()}
	l.mu.Unlock()
	if !health.MayNeedUpdate(f.Monitors, f.Missed) {
		return nil, nil
	}

	var err error
	if f.Services, err = l.opts.Engine.ListCheckedServices(ctx); err != nil {
		return nil, err
	}

	// Read the liveness again instead of using this server's last probe. Otherwise server A, which has seen hv1
	// fail, would mark its backends offline, and server B, whose last probe is older, would undo that.
	if f.Liveness, err = l.opts.Engine.Prober().ReadLiveness(ctx); err != nil {
		return nil, err
	}
	return f.Decide(), nil
}

// recordBackendUpdates counts committed updates, and adds them to the audit trail.
func (l *Loop) recordBackendUpdates(updates []health.BackendUpdate) {
	for _, u := range updates {
		l.metrics.backendActions.WithLabelValues(string(u.Action)).Inc()
	}

	var changes auditlog.ChangeList
	for _, u := range updates[:min(len(updates), maxLogged)] {
		probe := u.Monitor.Probe
		changes = append(changes, fmt.Sprintf("%s %s %s %s/%d", u.Action, probe.InterfaceID, probe.Address, probe.Protocol, probe.Port))
	}

	attrs := []any{"reason", "backend", "outcome", string(auditlog.Committed), "changes", changes}
	if omitted := len(updates) - len(changes); omitted > 0 {
		attrs = append(attrs, "omitted", omitted)
	}
	l.opts.Log.Info("automatic write", attrs...)
}
