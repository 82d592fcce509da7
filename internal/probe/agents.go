package probe

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// AskAgents reads the status of the agents that announce an API on the given chassis.
func (p *Prober) AskAgents(ctx context.Context, chassis []ovs.Chassis) health.Agents {
	configs := map[string]ovs.ChassisConfig{}
	for _, c := range chassis {
		configs[c.Name] = c.Config
	}
	return p.askAgents(ctx, configs)
}

func (p *Prober) askAgents(ctx context.Context, configs map[string]ovs.ChassisConfig) health.Agents {
	answers := p.Agents.ReadStatus(ctx, health.FindAgentURLs(configs, p.Owner))
	return health.Agents{Statuses: answers.Values, Silent: answers.Failures}
}

// ReadPlugError asks the agent that must plug a resource. It returns "" if no problem is known.
func (p *Prober) ReadPlugError(ctx context.Context, r *model.Resource, state model.OVNState) string {
	chassis, ok := health.FindPlugChassis(r, state)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	configs, err := p.SB.ReadChassisConfigs(ctx, []string{chassis})
	if err != nil {
		p.logSouthboundError(err)
		return ""
	}
	return p.askAgents(ctx, configs).ExplainPlug(chassis, r.ID())
}
