package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A backend can pass its health check, which its own chassis runs, while the tunnel from its gateway's chassis
// is down. Only the agents know the state of the tunnels. pollAgents therefore calls askAgents at intervals, and
// the next round passes the answers to reactToTunnels, which takes such backends out of their load balancers.

// The time between two requests to an agent is agentInterval, plus agentIntervalPerChassis for each chassis.
const (
	agentInterval           = 3 * time.Second
	agentIntervalPerChassis = 10 * time.Millisecond
)

// maxDrainWrites limits the load balancers that one round changes, so that it does not delay the next.
// The others follow with the next answers.
const maxDrainWrites = 100

// tunnelEvidence has the load balancers with a health check, and the agents' answers, which say which
// tunnels are down. askAgents collects it for one call of reactToTunnels.
type tunnelEvidence struct {
	// services must be read before the agents are asked, so that old answers cannot undo a newer decision:
	//
	//  1. Server A reads a load balancer, and then hears that the tunnel is up.
	//  2. The tunnel fails. Server B hears that, and drains the backend.
	//  3. A decides. Any write of A is dropped, because the load balancer has changed since step 1.
	services []*model.Service
	agents   health.Agents
}

// askAgents asks all agents for their status once. It stores the answers in the engine's LatestAgents, for
// the whole server, and in l.evidence, for the next round. It returns the time until its next call.
func (l *Loop) askAgents(ctx context.Context) (pause time.Duration) {
	var evidence tunnelEvidence
	defer func() {
		previous := l.opts.Engine.LatestAgents.Load()
		// After an error or a panic, this stores no answers. The previous ones may no longer be true.
		l.opts.Engine.LatestAgents.Store(evidence.agents)

		// On a routed network, a failed chassis stays drained until its agent answers again. An agent that
		// starts or stops answering can thus change the decision of reactToUplinks.
		haveSameChassis := maps.EqualFunc(previous.Statuses, evidence.agents.Statuses, func(_, _ api.AgentStatus) bool { return true })
		if !haveSameChassis {
			l.requestRound()
		}
	}()

	l.evidence.Store(nil) // drop older answers that no round has taken
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	state, err := l.mirror.Read(limited)
	if err != nil {
		return minPause // the rounds report the error
	}

	if l.opts.Ready() == nil {
		evidence.services, err = l.opts.Engine.ListCheckedServices(limited)
	}
	evidence.agents = l.opts.Engine.Prober().AskAgents(limited, state.Configs)

	if err != nil || len(evidence.services) == 0 {
		l.recordResult(ctx, stepTunnels, err) // no round will run the step, so record its result here
	} else {
		l.evidence.Store(&evidence)
		l.requestRound()
	}
	return agentInterval + time.Duration(len(state.Configs))*agentIntervalPerChassis
}

// reactToTunnels drains the backends that their gateway cannot reach, and ends such drains.
func (l *Loop) reactToTunnels(ctx context.Context, state *sbdb.MirrorState, evidence *tunnelEvidence) error {
	services := health.SelectDrainCandidates(evidence.services, state.Monitors, evidence.agents)
	if len(services) == 0 {
		return nil
	}

	snapshot, err := l.opts.Engine.Prober().ReadHealth(ctx, health.NewServiceQuery(services))
	if err != nil {
		return err
	}
	snapshot.Agents = evidence.agents

	var errs []error
	writes := 0
	for _, service := range services {
		drained := snapshot.ChooseDrainedBackends(service)
		if slices.Equal(drained, service.Resource.State.DrainedBackends) || writes == maxDrainWrites {
			continue
		}

		writes++
		if err := l.storeDrainedBackends(ctx, service, drained); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", service.Resource.ID(), err))
		}
	}
	return errors.Join(errs...)
}

func (l *Loop) storeDrainedBackends(ctx context.Context, service *model.Service, drained []string) error {
	result, err := l.opts.Engine.SetDrainedBackends(ctx, drain.BackendDecision{LoadBalancer: service.Resource, Drained: drained})
	if err != nil || !result.Changed() { // another server may have been faster
		return err
	}

	for _, backend := range service.Backends {
		log := l.opts.Log.With("loadBalancer", service.Resource.ID().String(), "backend", backend.Name)
		isDrained := slices.Contains(drained, backend.Name)
		if isDrained && !backend.IsDrained {
			l.metrics.backendActions.WithLabelValues(actionDrain).Inc()
			log.Warn("a backend is drained, because the tunnel from its gateway is down")
		} else if backend.IsDrained && !isDrained {
			l.metrics.backendActions.WithLabelValues(actionUndrain).Inc()
			log.Info("a backend is no longer drained")
		}
	}
	return nil
}
