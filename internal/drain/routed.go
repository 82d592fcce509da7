package drain

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// checkAgents rejects a change of a routed network's drains if the routes could not follow the gateways. The agent of
// the old chassis must delete them, or else two chassis attract the traffic, and that of the new chassis must add them.
// Only the chassis in maintenance needs no agent: after a reboot without one, a drain is what restores the traffic.
func checkAgents(snap *store.Snapshot, before, after model.NetworkChassis, observed *health.Snapshot) (diags diag.Diagnostics) {
	if !before.IsRouted() {
		return nil
	}
	network := before.Network
	reject := func(problem, fix string) diag.Diagnostic {
		return network.FieldError("spec.chassis", "cannot move gateways, because "+problem, fix).WithCode(diag.CodeInUse)
	}

	var involved []string // the chassis that lose or gain a gateway
	for _, gateway := range before.Gateways(snap.View()) {
		oldOrder := before.OrderFor(gateway)
		newOrder := after.OrderFor(gateway)
		if slices.Equal(oldOrder, newOrder) {
			continue
		}
		if !observed.IsAvailable() {
			return diag.Diagnostics{reject("only the southbound database shows whether the agents of a routed network report",
				"set --sb or $OVN_SB_DB, and check that the database is reachable")}
		}

		// Suppose that the gateway is still active on an unresponsive chassis. If that host were dead, another would
		// have taken over. It may have lost only the database, and then would not learn that it must delete the routes.
		active := observed.Locate(gateway)
		if active != "" && observed.Liveness.Of(active) == api.LivenessUnresponsive && newOrder[0] != active {
			return diag.Diagnostics{reject(fmt.Sprintf("chassis %q is unresponsive but still active, and may not delete their routes", active),
				"repair its ovn-controller or its connection to the southbound database; or shut the host down, so that OVN moves the gateways")}
		}

		// OVN passes over a dead host in both orders, so its drain needs no agent.
		from := observed.ElectChassis(network, oldOrder)
		to := observed.ElectChassis(network, newOrder)
		losesPreference := from == oldOrder[0] && from != newOrder[0] // it moves as soon as a better chassis returns
		if from != to || losesPreference {
			involved = append(involved, from, to)
		}
	}

	// Each chassis that loses or gains a gateway needs its agent.
	for _, uplink := range observed.Uplinks(network) {
		entersMaintenance := after.IsDrained(uplink.Chassis, model.DrainMaintenance) &&
			!before.IsDrained(uplink.Chassis, model.DrainMaintenance)
		if uplink.Cause.LacksAgent() && slices.Contains(involved, uplink.Chassis) && !entersMaintenance {
			diags = append(diags, reject("their routes would not follow: "+uplink.Reason,
				fmt.Sprintf("start ovn-vpc-agent on %s with the services routes and uplinks; if it runs, see ovn-vpc doctor", uplink.Chassis)))
		}
	}
	return diags
}

// warnAboutStaleRoutes warns if a chassis that is drained on a routed network may not learn that its gateways have left.
func warnAboutStaleRoutes(observed *health.Snapshot, network *model.Resource, chassis string) diag.Diagnostics {
	problem := observed.ExplainStaleRoutes(network, chassis)
	if problem == "" {
		return nil
	}
	return diag.Diagnostics{network.FieldWarning("", problem, health.StaleRoutesFix).WithCode(diag.CodeDisruption)}
}
