package doctor

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// routeSettleTime is the time that a change in flight gets to reach the agents, before their routes are compared again.
const routeSettleTime = time.Second

// checkRoutes checks the routed networks: that guests cannot reach the tunnels, and that the agents keep the right routes.
func (d *doctor) checkRoutes(ctx context.Context, c *check.Result) {
	isRouted := func(network *model.Resource) bool { return model.NetworkChassisOf(network).IsRouted() }
	switch {
	case d.specs == nil:
		c.Skip(noResources)
		return
	case !slices.ContainsFunc(d.specs.networks, isRouted):
		c.Summary = "no external network is routed"
		return
	case d.survey == nil:
		c.Skip(noSouthbound)
		return
	}

	hosts := &health.Snapshot{Owner: d.engine.Owner, Liveness: d.liveness, Configs: sbdb.ConfigsOf(d.registered), Agents: d.agents}
	for _, network := range d.survey.Networks {
		if isRouted(network.Network) {
			d.checkTunnelsAreBlocked(c, network.Network)
			d.checkRouteKeepers(c, hosts, network)
			d.checkFormerChassis(c, hosts, network)
		}
	}
	d.checkAgentRoutes(ctx, c, hosts)
}

// checkTunnelsAreBlocked reports the tunnel addresses to which a host would forward the packets of guests.
func (d *doctor) checkTunnelsAreBlocked(c *check.Result, network *model.Resource) {
	spec := network.Spec.(*model.ExternalNetworkSpec)
	var exposed []string
	for _, chassis := range d.registered {
		for _, encap := range chassis.Encaps {
			address, err := netip.ParseAddr(encap.IP)
			if err != nil || !address.IsGlobalUnicast() { // a single host may use a loopback address
				continue
			}
			hasFamily := slices.ContainsFunc(spec.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() == address.Is4() })
			if hasFamily && !iputil.ContainsAddr(spec.BlockedPrefixes, address) {
				exposed = append(exposed, fmt.Sprintf("%s (%s)", address, chassis.Name))
			}
		}
	}

	if len(exposed) > 0 {
		c.AddFinding("add the tunnel network to spec.blockedPrefixes",
			"%s: guests can send packets to tunnel addresses that are outside blockedPrefixes: %s",
			network.ID(), diag.Abbreviate(slices.Compact(exposed)))
	}
}

// checkRouteKeepers reports the chassis of a network on which no agent is known to add and delete routes.
func (d *doctor) checkRouteKeepers(c *check.Result, hosts *health.Snapshot, network *health.NetworkSurvey) {
	for _, uplink := range network.Uplinks {
		if !uplink.Cause.LacksAgent() {
			// The chassis has an agent, which may still have missed that a drain has moved the gateways away.
			if problem := hosts.ExplainStaleRoutes(network.Network, uplink.Chassis); problem != "" && len(uplink.Drained) > 0 {
				c.AddWarning(health.StaleRoutesFix, "%s: %s", network.Network.ID(), problem)
			}
			continue
		}

		problem := fmt.Sprintf("%s: %s, so its routes may be missing or stale", network.Network.ID(), uplink.Reason)
		if carried := slices.Concat(uplink.Gateways, uplink.DistributedIPs); len(carried) > 0 {
			problem += "; active there: " + abbreviateIDs(carried)
		}
		fix := "on that host, run systemctl enable --now ovn-vpc-agent, and check that its --services include routes and uplinks"
		if _, isSilent := d.agents.Silent[uplink.Chassis]; isSilent {
			fix = d.suggestAgentFix(uplink.Chassis)
		}
		c.AddFinding(fix, "%s", problem)
	}
}

// checkFormerChassis warns about the silent agents of hosts that map a network, but no longer serve it. Their routes cannot be compared.
func (d *doctor) checkFormerChassis(c *check.Result, hosts *health.Snapshot, network *health.NetworkSurvey) {
	physicalNetwork := network.Network.Spec.(*model.ExternalNetworkSpec).PhysicalNetwork
	for _, chassis := range slices.Sorted(maps.Keys(d.agents.Silent)) {
		isServing := slices.ContainsFunc(network.Uplinks, func(uplink *health.UplinkSurvey) bool { return uplink.Chassis == chassis })
		if !isServing && hosts.HasService(chassis, sbdb.ServiceRoutes) && health.HasBridgeMapping(hosts.Configs[chassis], physicalNetwork) {
			c.AddWarning(health.StaleRoutesFix, "%s: the agent on chassis %q does not answer, so the host may still have stale routes",
				network.Network.ID(), chassis)
		}
	}
}

// checkAgentRoutes compares the routes of the agents that have answered before. That includes the
// chassis that no network names, because they may have kept routes.
func (d *doctor) checkAgentRoutes(ctx context.Context, c *check.Result, hosts *health.Snapshot) {
	urls := health.FindAgentURLs(hosts.Configs, hosts.Owner)
	announced := 0
	for chassis := range hosts.Configs {
		hasService := hosts.HasService(chassis, sbdb.ServiceRoutes)
		if hasService {
			announced++
		}
		if _, hasAnswered := d.agents.Statuses[chassis]; !hasAnswered || !hasService {
			delete(urls, chassis)
		}
	}

	leaveUncompared := func(reason string) { c.Skip("the routes are not compared, because " + reason) }
	if len(urls) == 0 {
		leaveUncompared("no agent with the routes service can be asked")
		return
	}
	if d.liveness.Northd.IsBehind() {
		leaveUncompared("ovn-northd has not processed all changes")
		return
	}

	faults, answers, err := d.findLastingFaults(ctx, urls)
	if err != nil {
		c.AddFinding("check the logs of the databases, or increase --timeout", "cannot compare the routes: %s", err)
		return
	}

	for _, chassis := range slices.Sorted(maps.Keys(answers.Failures)) {
		c.AddFinding(fixAgentView, "the agent on chassis %q does not list its routes: %s", chassis, answers.Failures[chassis])
	}
	d.reportRouteFaults(c, faults)
	c.Summary = fmt.Sprintf("compared on %d of %d chassis with the routes service", len(answers.Values), announced)
}

// findLastingFaults returns the faults that two comparisons have in common, and the latest answers of the agents.
func (d *doctor) findLastingFaults(ctx context.Context, urls map[string]string) (
	faults []health.RouteFault, answers agentclient.Answers[api.AgentRoutes], err error,
) {
	compare := func(inventory *health.Inventory) ([]health.RouteFault, error) {
		snapshot, err := d.engine.Prober().ReadHealth(ctx, inventory.Query)
		if err != nil {
			return nil, err
		}
		answers = d.engine.Agents.ReadRoutes(ctx, urls)
		return snapshot.CompareRoutes(inventory, answers.Values), ctx.Err()
	}

	first, err := compare(d.specs.inventory)
	if err != nil || len(first)+len(answers.Failures) == 0 {
		return nil, answers, err
	}

	// The difference may be due to a change that has not reached the agents yet. Wait, and compare again with fresh specs.
	sleep.For(ctx, routeSettleTime) // if ctx ends, the next read fails
	var inventory *health.Inventory
	if err := d.engine.ReadAll(ctx, func(graph *model.Graph) { inventory = health.NewInventory(graph) }); err != nil {
		return nil, answers, err
	}
	second, err := compare(inventory)
	if err != nil {
		return nil, answers, err
	}

	wasFound := map[health.RouteFault]bool{}
	for _, fault := range first {
		wasFound[fault] = true
	}
	return slices.DeleteFunc(second, func(fault health.RouteFault) bool { return !wasFound[fault] }), answers, nil
}

const fixAgentView = "on that host, run ovn-vpc agent status, and check that the agent reaches the southbound database"

// reportRouteFaults adds one finding for each chassis and kind of fault. An overlap with a network of the host
// is only a warning, because a tenant can choose any address in the pools and any part of routablePrefixes.
func (d *doctor) reportRouteFaults(c *check.Result, faults []health.RouteFault) {
	texts := map[string]map[health.RouteFaultKind][]string{} // by chassis
	hasHostError := map[string]bool{}                        // by chassis
	for _, fault := range faults {
		text := fault.Prefix.String()
		if fault.Kind != health.RouteStale {
			text += " of " + fault.Carrier.String()
			d.unrouted = append(d.unrouted, fault.Carrier)
		}
		if fault.Kind == health.RouteRefused {
			text += " (" + fault.Detail + ")"
			if !fault.OverlapsHost {
				hasHostError[fault.Chassis] = true
			}
		}

		if texts[fault.Chassis] == nil {
			texts[fault.Chassis] = map[health.RouteFaultKind][]string{}
		}
		texts[fault.Chassis][fault.Kind] = append(texts[fault.Chassis][fault.Kind], text)
	}

	for _, chassis := range slices.Sorted(maps.Keys(texts)) {
		if refused := texts[chassis][health.RouteRefused]; len(refused) > 0 {
			report := c.AddWarning
			if hasHostError[chassis] {
				report = c.AddFinding
			}
			report("correct the host or the specs; ovn-vpc agent status on that host lists all errors",
				"the agent on chassis %q cannot route %s", chassis, diag.Abbreviate(refused))
		}
		if missing := texts[chassis][health.RouteMissing]; len(missing) > 0 {
			c.AddFinding(fixAgentView+"; see also the drift check", "chassis %q has no route for %s", chassis, diag.Abbreviate(missing))
		}
		if stale := texts[chassis][health.RouteStale]; len(stale) > 0 {
			c.AddFinding(fixAgentView+"; see also the drift check", "chassis %q has stale routes for %s", chassis, diag.Abbreviate(stale))
		}
	}
}
