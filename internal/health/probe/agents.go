package probe

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// LatestAgents holds the answers that a server has last got from all agents. The zero value has none. It is safe for concurrent use.
type LatestAgents struct {
	answers atomic.Pointer[health.Agents]
}

// Load returns the answers, which must not be modified.
func (l *LatestAgents) Load() health.Agents {
	if answers := l.answers.Load(); answers != nil {
		return *answers
	}
	return health.Agents{}
}

// Store replaces the answers.
func (l *LatestAgents) Store(answers health.Agents) { l.answers.Store(&answers) }

// AskAgents reads the status of the agents that announce an API on the given chassis.
func (p *Prober) AskAgents(ctx context.Context, configs map[string]sbdb.ChassisConfig) health.Agents {
	answers := p.Agents.ReadStatus(ctx, health.FindAgentURLs(configs, p.Owner))
	return health.NewAgents(answers.Values, answers.Failures)
}

// AddConditions completes a snapshot with the answers of the agents on which its query depends.
// Without p.Latest it asks them, and so waits briefly for a silent one. It logs errors.
func (p *Prober) AddConditions(ctx context.Context, s *health.Snapshot, q *health.Query) {
	if !s.IsAvailable() {
		return
	}
	if p.Latest != nil {
		s.Agents = p.Latest.Load()
		return
	}

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout+p.Agents.Timeout)
	defer cancel()
	configs, err := p.readAgentConfigs(ctx, s, q)
	if err != nil {
		p.Log.Warn("cannot find the agents", "error", err)
		return
	}
	s.Agents = p.AskAgents(ctx, configs)
}

// readAgentConfigs returns the chassis of a query, and the gateway chassis, which know the state of the tunnels.
// It omits those that are unresponsive, because waiting for their agents would add nothing.
// If there are agents, it also replaces s.Liveness with one that covers the gateway chassis too.
func (p *Prober) readAgentConfigs(ctx context.Context, s *health.Snapshot, q *health.Query) (map[string]sbdb.ChassisConfig, error) {
	names := q.ListChassis(s.Bindings)
	if len(names) == 0 {
		return nil, nil
	}

	err := p.Store.Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		for _, network := range model.ListNetworkChassis(snap.Graph) {
			names = append(names, network.Chassis...)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	names = slices.Compact(slices.Sorted(slices.Values(names)))
	configs, err := p.SB.ReadChassisConfigs(ctx, names)
	if err != nil || len(health.FindAgentURLs(configs, p.Owner)) == 0 {
		return nil, err
	}

	liveness, err := p.ReadLiveness(ctx, names...)
	if err != nil {
		return nil, err
	}
	s.Liveness = liveness
	maps.DeleteFunc(configs, func(name string, _ sbdb.ChassisConfig) bool { return liveness.Of(name) == api.LivenessUnresponsive })
	return configs, nil
}

// ReadPlugError asks the agent that must plug a resource, unless that agent is among the silent ones of known.
// It returns "" if no problem is known.
func (p *Prober) ReadPlugError(ctx context.Context, r *model.Resource, state model.OVNState, known health.Agents) string {
	chassis, ok := health.FindPlugChassis(r, state)
	if !ok {
		return ""
	}
	if _, isSilent := known.Silent[chassis]; isSilent {
		return known.ExplainPlug(chassis, r.ID())
	}

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout+p.Agents.Timeout)
	defer cancel()
	configs, err := p.SB.ReadChassisConfigs(ctx, []string{chassis})
	if err != nil {
		p.logSouthboundError(err)
		return ""
	}
	return p.AskAgents(ctx, configs).ExplainPlug(chassis, r.ID())
}
