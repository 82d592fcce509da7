package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// The time between two requests to an agent is agentInterval, plus agentIntervalPerChassis for each chassis.
const (
	agentInterval           = 3 * time.Second
	agentIntervalPerChassis = 10 * time.Millisecond
)

// askAgents replaces the engine's LatestAgents, and returns the time until that is due again. It runs
// beside the rounds, so that a silent agent delays no reaction.
func (l *Loop) askAgents(ctx context.Context) (pause time.Duration) {
	var agents health.Agents // old answers are no evidence, even after a panic
	defer func() { l.opts.Engine.LatestAgents.Store(agents) }()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	state, err := l.mirror.Read(ctx)
	if err != nil {
		return minPause // the rounds report the error
	}
	agents = l.opts.Engine.Prober().AskAgents(ctx, state.Configs)
	l.unusedAgents.Store(&agents)
	if len(agents.Statuses) > 0 {
		l.requestRound()
	}
	return agentInterval + time.Duration(len(state.Configs))*agentIntervalPerChassis
}

// reactToTunnels drains the backends that their gateway cannot reach, and ends such drains. It uses the answers
// of the agents only once. With older answers, it could undo the write of a better informed server.
func (l *Loop) reactToTunnels(ctx context.Context, state *ovs.MirrorState, agents health.Agents) error {
	services, err := l.opts.Engine.ListCheckedServices(ctx)
	if err != nil {
		return err
	}
	services = health.SelectDrainCandidates(services, state.Monitors, agents)
	if len(services) == 0 {
		return nil
	}
	snapshot, err := l.opts.Engine.Prober().ReadHealth(ctx, health.NewServiceQuery(services))
	if err != nil {
		return err
	}
	snapshot.Agents = agents
	var errs []error
	for _, service := range services {
		if err := l.storeDrainedBackends(ctx, service, snapshot.ChooseDrainedBackends(service)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", service.Resource.ID(), err))
		}
	}
	return errors.Join(errs...)
}

func (l *Loop) storeDrainedBackends(ctx context.Context, service *model.Service, drained []string) error {
	present := service.Resource.State.DrainedBackends
	if slices.Equal(drained, present) {
		return nil
	}
	result, err := l.opts.Engine.SetDrainedBackends(ctx, drain.BackendDecision{LoadBalancer: service.Resource, Drained: drained})
	if err != nil || !result.Changed() { // another server may have been faster
		return err
	}
	for _, backend := range service.Backends {
		log := l.opts.Log.With("loadBalancer", service.Resource.ID().String(), "backend", backend.Name)
		if isDrained := slices.Contains(drained, backend.Name); isDrained && !backend.IsDrained {
			l.metrics.backendActions.WithLabelValues(actionDrain).Inc()
			log.Warn("a backend is drained, because the tunnel from its gateway is down")
		} else if backend.IsDrained && !isDrained {
			l.metrics.backendActions.WithLabelValues(actionUndrain).Inc()
			log.Info("a backend is no longer drained")
		}
	}
	return nil
}
