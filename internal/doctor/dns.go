package doctor

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// checkDNS reports the chassis whose guests get no answers, because no agent runs their resolver or no upstream server answers.
func (d *doctor) checkDNS(ctx context.Context, c *check.Result) {
	switch {
	case d.specs == nil:
		c.Skip(noResources)
		return
	case len(d.specs.resolvers) == 0:
		c.Summary = "no VPC has DNS enabled"
		return
	case d.engine.SB == nil:
		c.Skip(noSouthbound)
		return
	}

	snapshot, err := d.engine.Prober().ReadHealth(ctx, d.specs.resolverQuery)
	if err != nil {
		c.AddFinding("check the logs of the databases, or increase --timeout", "cannot read where the guests run: %s", err)
		return
	}
	snapshot.Agents = d.agents

	// Each map has the affected VPCs, by chassis.
	withoutAgent := map[string][]string{}
	unanswered := map[string][]string{}
	withoutUpstream := map[string][]string{}
	for _, resolver := range d.specs.resolvers {
		for _, chassis := range snapshot.ListChassisWithoutUpstream(resolver) {
			withoutUpstream[chassis] = append(withoutUpstream[chassis], resolver.VPC.Name)
		}
		for _, chassis := range snapshot.ListChassisWithoutAgent(resolver) {
			withoutAgent[chassis] = append(withoutAgent[chassis], resolver.VPC.String())
		}
		for _, chassis := range snapshot.ListChassisWithSilentAgent(resolver) {
			unanswered[chassis] = append(unanswered[chassis], resolver.VPC.String())
		}
	}

	for _, chassis := range slices.Sorted(maps.Keys(withoutAgent)) {
		c.AddFinding("on that host, run systemctl enable --now ovn-vpc-agent, and check that its --services include dns",
			"chassis %q has no agent that answers the DNS queries of %s", chassis, diag.Abbreviate(withoutAgent[chassis]))
	}
	for _, chassis := range slices.Sorted(maps.Keys(unanswered)) {
		c.AddFinding(d.suggestAgentFix(chassis), "the agent on chassis %q does not answer, so the DNS queries of %s may get no answer",
			chassis, diag.Abbreviate(unanswered[chassis]))
	}
	for _, chassis := range slices.Sorted(maps.Keys(withoutUpstream)) {
		names := withoutUpstream[chassis]
		detail := d.agents.Find(chassis, api.ConditionDNSUpstream, names[0]).Message
		// This is only a warning. If hypervisors cannot reach the network's servers, any tenant could cause it by enabling DNS.
		c.AddWarning(api.ConditionDNSUpstream.Fix(), "%s, so its guests in VPC %s cannot resolve public names (%s)",
			snapshot.ExplainUpstreamFailure(chassis, names[0]), diag.Abbreviate(names), detail)
	}

	if len(c.Findings) == 0 {
		c.Summary = "an agent is registered on each chassis that needs DNS (the resolvers were not tested)"
	}
}
