package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file has the checks of everything that carries the guests' traffic: "uplinks", "drains", "gateways", "backends"
// and "next-hops". All but "drains" report from one health.Survey, which Run reads before it calls them.

// readSurvey evaluates the uplinks, gateways and backends with the result of the probe. It reports an error in c.
func (d *doctor) readSurvey(ctx context.Context, c *check.Result) {
	if d.liveness == nil || d.specs == nil || d.engine.SB == nil {
		return
	}

	progress.Report(ctx, "reading the state of gateways and backends")
	snapshot, err := d.engine.Prober().ReadHealth(ctx, d.specs.inventory.Query)
	if err != nil {
		c.AddFinding("check the logs of the databases, or increase --timeout", "cannot read the state of gateways and backends: %s", err)
		return
	}

	snapshot.Liveness = d.liveness
	snapshot.Agents = d.agents
	d.survey = snapshot.Survey(d.specs.inventory)
}

// withSurvey returns a check that is skipped if there is no survey.
func (d *doctor) withSurvey(run func(*health.Survey, *check.Result)) func(context.Context, *check.Result) {
	return func(_ context.Context, c *check.Result) {
		switch {
		case d.specs == nil:
			c.Skip(noResources)
		case d.specs.inventory.IsEmpty():
			run(&health.Survey{}, c)
		case d.survey == nil:
			c.Skip(noSouthbound)
		default:
			run(d.survey, c)
		}
	}
}

// checkUplinks reports the failures that agents have found. It leaves a missing bridge mapping to checkBridgeMappings,
// unless distributed floating IPs depend on the mapping, because only the survey can name those.
func checkUplinks(survey *health.Survey, c *check.Result) {
	counts := map[model.PathState]int{}
	unmapped := 0
	for _, network := range survey.Networks {
		for _, uplink := range network.Uplinks {
			counts[uplink.State]++
			if uplink.Cause == model.UplinkNoMapping {
				unmapped++
				reportUnmappedIPs(c, network, uplink)
			} else if uplink.State == model.PathDown {
				reportFailedUplink(c, network, uplink)
			}
		}
	}

	c.Summary = summarizeStates(counts)
	if unmapped > 0 {
		c.Summary += fmt.Sprintf("; %d without a bridge mapping (see the bridge-mappings check)", unmapped)
	}
}

func reportUnmappedIPs(c *check.Result, network *health.NetworkSurvey, uplink *health.UplinkSurvey) {
	if len(uplink.DistributedIPs) > 0 {
		c.AddFinding(model.BridgeMappingFix(network.Network.Spec.(*model.ExternalNetworkSpec).PhysicalNetwork),
			"%s: %s; floating IPs that need this uplink: %s", network.Network.ID(), uplink.Reason, abbreviateIDs(uplink.DistributedIPs))
	}
}

func reportFailedUplink(c *check.Result, network *health.NetworkSurvey, uplink *health.UplinkSurvey) {
	problem := fmt.Sprintf("%s: %s", network.Network.ID(), uplink.Reason)
	fix := suggestUplinkFix(network.Network.Spec.(*model.ExternalNetworkSpec), uplink.Cause)
	if len(uplink.Gateways) == 0 {
		problem += "; no gateway is active there"
	} else {
		problem += "; still active there: " + abbreviateIDs(uplink.Gateways)
	}
	if len(uplink.DistributedIPs) > 0 {
		problem += "; floating IPs that need this uplink: " + abbreviateIDs(uplink.DistributedIPs)
	}

	canMove := func(g health.GatewaySurvey) bool { return g.ActiveChassis == uplink.Chassis && *g.HasStandby }
	if slices.ContainsFunc(network.Gateways, canMove) {
		fix = fmt.Sprintf("move the gateways with ovn-vpc drain %s, or run ovn-vpc serve with --sb, which moves them automatically; then %s",
			uplink.Chassis, fix)
	}
	c.AddFinding(fix, "%s", problem)
}

func suggestUplinkFix(network *model.ExternalNetworkSpec, cause model.UplinkCause) string {
	const recovery = "; after a repair, the agent waits for --uplink-recovery-time, by default 60 seconds"
	switch {
	case !network.IsRouted():
		return "check the host's NIC and cable, the switch port and its VLAN, and the upstream router"
	case cause == model.UplinkNoRoute:
		return "check the host's default routes with ip route and ip -6 route, and its BGP sessions if it has any" + recovery
	case cause == model.UplinkNoForwarding:
		return "on that host, set the sysctl net.ipv4.ip_forward=1, and for IPv6 net.ipv6.conf.all.forwarding=1" + recovery
	}
	return "run ovn-vpc doctor --host on that host, and read journalctl -u ovn-vpc-agent" + recovery
}

// checkDrains warns about drained chassis, because a forgotten drain leaves fewer chassis to carry the gateways.
func (d *doctor) checkDrains(_ context.Context, c *check.Result) {
	if d.specs == nil {
		c.Skip(noResources)
		return
	}

	// Report a drain that several networks have only once.
	var drains []model.Drain
	networks := map[model.Drain][]model.ID{}
	for _, network := range d.specs.networks {
		for _, drain := range network.State.Drains {
			if networks[drain] == nil {
				drains = append(drains, drain)
			}
			networks[drain] = append(networks[drain], network.ID())
		}
	}

	for _, drain := range drains {
		problem := fmt.Sprintf("chassis %q is drained (%s) on %s", drain.Chassis, drain.Reason, abbreviateIDs(networks[drain]))
		var fix string
		switch drain.Reason {
		case model.DrainMaintenance:
			fix = "when the maintenance is over, run ovn-vpc undrain " + drain.Chassis
		case model.DrainUplinkDown:
			fix = "repair the uplink; ovn-vpc serve with --sb ends the drain once the uplink is stable"
		case model.DrainUnresponsive:
			problem += ", because it has failed or did not claim its gateways"
			fix = "check the host and its ovn-controller; ovn-vpc serve with --sb ends the drain once the chassis is alive " +
				"and, on a routed network, its agent answers"
		case model.DrainHoldDown:
			problem += fmt.Sprintf(" until %s, because it has failed repeatedly", drain.Until.Format(time.RFC3339))
			fix = "ovn-vpc serve with --sb ends the drain at that time; " +
				"if the cause is repaired, you can end it now with ovn-vpc undrain " + drain.Chassis
		}
		c.AddWarning(fix, "%s", problem)
	}

	if len(drains) == 0 {
		c.Summary = "no chassis is drained"
	}
}

// checkGateways reports the gateways that pass no traffic. Those with the same problem share a finding.
func (d *doctor) checkGateways(survey *health.Survey, c *check.Result) {
	counts := map[model.PathState]int{}
	var unrouted []model.ID
	for _, network := range survey.Networks {
		byReason := map[string][]health.GatewaySurvey{}
		for _, g := range network.Gateways {
			if g.State == model.PathDown && !g.HasRefusedRoute {
				byReason[g.Reason] = append(byReason[g.Reason], g)
			} else if g.HasRefusedRoute || slices.Contains(d.unrouted, g.ID) {
				unrouted = append(unrouted, g.ID)
				g.State = model.PathDown
			}
			counts[g.State]++
		}

		for _, reason := range slices.Sorted(maps.Keys(byReason)) {
			reportFailedGateways(c, byReason[reason])
		}
	}

	if len(unrouted) > 0 {
		// The routes check knows the cause, and fails if the host is at fault.
		c.AddWarning("see the routes check", "no route leads to some or all addresses of %s", abbreviateIDs(unrouted))
	}
	c.Summary = summarizeStates(counts)
}

// reportFailedGateways reports gateways that have the same reason, and so the same active chassis.
func reportFailedGateways(c *check.Result, gateways []health.GatewaySurvey) {
	var ids []model.ID
	hasStandby := false
	for _, g := range gateways {
		ids = append(ids, g.ID)
		hasStandby = hasStandby || *g.HasStandby
	}

	fix := "no standby can take over, so repair a chassis of the external network, or add a working chassis"
	switch chassis := gateways[0].ActiveChassis; {
	case gateways[0].BlockedBy != "" && hasStandby:
		fix = fmt.Sprintf("repair that chassis, or move the gateways to a standby with ovn-vpc drain %s; "+
			"ovn-vpc serve with --sb moves them automatically", gateways[0].BlockedBy)
	case chassis == "":
		fix = "list the gateway's chassis with ovn-vpc get gateways -o wide, and run ovn-vpc doctor --host on each"
	case hasStandby:
		fix = "repair that chassis, or move the gateways to a standby with ovn-vpc drain " + chassis
	}
	c.AddFinding(fix, "no working path for %s: %s", abbreviateIDs(ids), gateways[0].Reason)
}

// checkBackends reports the backends that lose connections or are drained. It only warns, because a stopped guest
// does not make the installation unhealthy.
func checkBackends(survey *health.Survey, c *check.Result) {
	total := 0
	losing := 0
	for _, balancer := range survey.LoadBalancers {
		var problems, drained []string
		fix := "start or disable the backends, or run ovn-vpc serve with --sb, which takes failed backends out of service"
		for _, backend := range balancer.Backends {
			if backend.LosesConnections {
				problems = append(problems, fmt.Sprintf("%s (%s)", backend.Attachment, backend.Reason))
			} else if backend.Drained {
				drained = append(drained, fmt.Sprintf("%s (%s)", backend.Attachment, backend.Reason))
			}
			if backend.Health == model.HealthUnchecked {
				fix = "start or disable the backends, or add spec.healthCheck and run ovn-vpc serve with --sb"
			}
		}

		total += len(balancer.Backends)
		losing += len(problems)
		if len(problems) > 0 {
			c.AddWarning(fix, "%s sends connections to backends that cannot serve: %s", balancer.ID, diag.Abbreviate(problems))
		}
		if len(drained) > 0 {
			c.AddWarning("repair the hosts or tunnels of these backends; ovn-vpc serve ends the drain when the agents report that the tunnels work",
				"%s has drained backends: %s", balancer.ID, diag.Abbreviate(drained))
		}
	}

	c.Summary = fmt.Sprintf("%d of %d get connections that they cannot serve", losing, total)
	if total == 0 {
		c.Summary = nothingToCheck
	}
}

// checkNextHops reports the Routes whose next hops are all down, or that use a virtual IP that is down.
// Like checkBackends, it only warns.
func checkNextHops(survey *health.Survey, c *check.Result) {
	failed := 0
	for _, route := range survey.Routes {
		var problems []string
		fix := "start the guests, or give the Route other next hops"
		hasFailedVirtualIP := false
		for _, hop := range route.NextHops {
			if hop.Failure == "" {
				continue
			}
			problems = append(problems, hop.ID.String()+" "+hop.Failure)
			if hop.ID.Kind == model.KindVirtualIP {
				hasFailedVirtualIP = true
				fix = suggestVirtualIPFix(hop)
			}
		}

		if len(problems) == len(route.NextHops) {
			failed++
			c.AddWarning(fix, "%s loses its traffic: %s", route.ID, diag.Abbreviate(problems))
		} else if hasFailedVirtualIP {
			c.AddWarning(fix, "%s loses some of its traffic: %s", route.ID, diag.Abbreviate(problems))
		}
	}

	c.Summary = fmt.Sprintf("%d of %d Routes have a working next hop", len(survey.Routes)-failed, len(survey.Routes))
	if len(survey.Routes) == 0 {
		c.Summary = nothingToCheck
	}
}

func suggestVirtualIPFix(hop health.NextHopSurvey) string {
	if hop.IsCutOff {
		// Removing the holder from the virtual IP is not enough. The allowedAddresses of a firewall
		// still let its announcements pass, and the router learns its MAC from them.
		return fmt.Sprintf("repair that chassis; until then, remove the holder from spec.attachments of the virtual IP, "+
			"and then stop its announcements with ovn-vpc patch attachment %s/HOLDER --set enabled=false", hop.ID.VPC)
	}
	return "start a guest of the virtual IP, and let it announce the address; keepalived repeats that only with garp_master_refresh"
}

const nothingToCheck = "there are none"

func summarizeStates(counts map[model.PathState]int) string {
	if len(counts) == 0 {
		return nothingToCheck
	}
	return fmt.Sprintf("%d up, %d down, %d unknown", counts[model.PathUp], counts[model.PathDown], counts[model.PathUnknown])
}

func abbreviateIDs(ids []model.ID) string {
	var names []string
	for _, id := range ids {
		names = append(names, id.String())
	}
	return diag.Abbreviate(names)
}
