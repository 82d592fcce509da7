package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const fixSilentAgent = "on that host, run systemctl status ovn-vpc-agent; " +
	"if the agent runs and has a certificate, check the firewall, the agent's --api-clients, and the client's --agent-ca-cert"

// checkAgents reports silent agents, agents without a southbound database, and plug errors. An agent that cannot be asked is not a problem.
func (d *doctor) checkAgents(ctx context.Context, c *check.Result) {
	if d.engine.SB == nil {
		c.Skip(noSouthbound)
		return
	}

	asked := len(d.agents.Statuses) + len(d.agents.Silent)
	unknown := len(d.registered) - asked // chassis without an agent that this process can ask
	if asked == 0 && unknown > 0 {
		c.Skip("no agent can be asked; " + d.explainUnknownAgent(ctx))
		return
	}

	for _, chassis := range slices.Sorted(maps.Keys(d.agents.Silent)) {
		c.AddFinding(d.suggestAgentFix(chassis), "the agent on chassis %q does not answer: %s", chassis, d.agents.Silent[chassis])
	}
	for _, chassis := range slices.Sorted(maps.Keys(d.agents.Statuses)) {
		if reason := d.agents.Statuses[chassis].SouthboundError; reason != "" {
			c.AddFinding("give the agent the same southbound database as ovn-controller: correct its --sb, or omit that flag",
				"the agent on chassis %q cannot watch its ports: %s", chassis, reason)
		}
		reportFailedPlugs(c, chassis, d.agents.Statuses[chassis].Plugs)
	}

	c.Summary = fmt.Sprintf("%d answering", len(d.agents.Statuses))
	if unknown > 0 {
		c.Summary += fmt.Sprintf(", %d cannot be asked; %s", unknown, d.explainUnknownAgent(ctx))
	}
}

// reportFailedPlugs reports the attachments that an agent cannot plug. If guests may have caused all of the errors,
// the report is only a warning, because a guest must not be able to fail the check.
func reportFailedPlugs(c *check.Result, chassis string, plugs []api.AgentPlug) {
	var failures []string
	report := c.AddWarning
	for _, plug := range plugs {
		if plug.Error == "" {
			continue
		}
		failures = append(failures, fmt.Sprintf("%s (%s)", plug.Attachment, plug.Error))
		if !plug.GuestControlled {
			report = c.AddFinding
		}
	}

	if len(failures) > 0 {
		report("correct spec.plug or the host; ovn-vpc agent status on that host lists all errors",
			"the agent on chassis %q cannot plug %s", chassis, diag.Abbreviate(failures))
	}
}

// explainUnknownAgent returns the reason for the first agent that cannot be asked.
func (d *doctor) explainUnknownAgent(ctx context.Context) string {
	configs := sbdb.ConfigsOf(d.registered)
	for _, chassis := range slices.Sorted(maps.Keys(configs)) {
		agent, isAnnounced := sbdb.FindAgent(configs[chassis][sbdb.CMSOptions], d.engine.Owner)
		if err := d.engine.Agents.CheckAccess(ctx, chassis, agent.URL); isAnnounced && err != nil {
			return fmt.Sprintf("chassis %q: %s", chassis, err)
		}
	}
	return "start ovn-vpc-agent.service on the hosts that have no agent"
}

// suggestAgentFix returns the fix for a silent agent. Its API usually listens on the tunnel address.
func (d *doctor) suggestAgentFix(chassis string) string {
	if d.agents.IsCutOff(chassis) {
		return "the tunnels to that host are down too, so repair the host or its network first: run ovn-vpc doctor --host there"
	}
	return fixSilentAgent
}
