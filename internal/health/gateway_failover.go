package health

import (
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// GatewayFailover decides which chassis the gateways of an external network avoid. See docs/design/failover.md.
//
// On each network, a chassis is in one of three states. model.AutomaticDrains lists those that are not in service:
//
//	                its uplink fails, or it is unresponsive and leaves a gateway unclaimed
//	+------------+ ---------------------------------------------> +----------------------------+
//	| in service |                                                | failed: in UplinkDown,     |
//	+------------+ <--------------------------------------------- | in Unresponsive or in both |
//	      ^         it recovers from its first recent failure     +----------------------------+
//	      |                                                          |                  ^
//	      |                                  it recovers from a      |                  | it fails
//	      |                                  repeated failure        v                  | again
//	      |         it has worked for the hold-down time,         +----------------------------+
//	      +------------------------------------------------------ | in HoldDown                |
//	                or no other chassis is usable                 +----------------------------+
//
// An unresponsive chassis may still forward, so the gateways that it has claimed stay on it. Those are Kept.
//
// A routed network also needs the agent of a chassis, for the routes. That adds the two steps of Decide that say so,
// and one more way into Unresponsive: a chassis fails, and stays there until its agent answers. See chooseUnresponsive.
type GatewayFailover struct {
	// The caller may leave out the expensive inputs while they cannot matter:
	//
	//	input                         needed if
	//	Gateways and their Bindings   a chassis has missed a probe or is in Unresponsive, or MissesAnyAgent
	//	Liveness                      the same, or an uplink is down, or a chassis is not in service
	*Snapshot

	Network model.NetworkChassis
	// Gateways are those of the network.
	Gateways []*model.Resource

	// Unanswered has the chassis whose agent the caller can ask, but has no answer from. Only missesAgent uses it.
	// Snapshot.Agents must be empty, because a firewall in front of the agents must not turn off the failover.
	Unanswered []string
	Now        time.Time
}

// Decide returns the automatic drains that the network should have. Each step uses only the results of the earlier ones.
func (f GatewayFailover) Decide() model.AutomaticDrains {
	present := f.Network.AutomaticDrains()
	next := present

	// 1. Find the chassis that have failed. Without ovn-northd, none can be probed, and no gateway would move.
	next.UplinkDown = f.ChooseFailedUplinks(f.Network.Network, present.UplinkDown)
	if f.Liveness.Northd.State == NorthdResponsive {
		next.Unresponsive = f.chooseUnresponsive(present.Unresponsive)
		next.Kept = f.chooseKept(present, next.Unresponsive)
	}

	// 2. On a routed network, keep the gateways of a newly failed chassis away from the chassis without an agent.
	next.UplinkDown = sortNames(slices.Concat(next.UplinkDown, f.chooseBypassed(present, next)))

	// 3. Hold down the chassis that have recovered from a repeated failure.
	next.HoldDown = f.chooseHeldDown(present, next)

	// 4. On a routed network, gateways do not return from a chassis whose stopped agent would keep their routes.
	if !f.hasNewFailure(present, next) && f.leavesStaleRoutes(next) {
		return present
	}
	return next
}

// MissesAnyAgent reports whether the network is routed, and no agent is known to keep the routes on one of its chassis.
func (f GatewayFailover) MissesAnyAgent() bool {
	return slices.ContainsFunc(f.Network.Chassis, f.missesAgent)
}

// missesAgent reports whether a routed network has no agent on a chassis.
// It does not rely on the agent's report alone, because that survives a loss of power, and the routes do not.
func (f GatewayFailover) missesAgent(chassis string) bool {
	result := sbdb.ParseUplinkReport(f.Configs[chassis][sbdb.CMSOptions])[f.Network.Name()]
	reports := result != sbdb.UplinkUnchecked && f.HasService(chassis, sbdb.ServiceRoutes)
	return f.Network.IsRouted() && (!reports || slices.Contains(f.Unanswered, chassis))
}

// isPassedOver reports whether OVN has made a gateway active on a chassis in service, although the gateway prefers this one.
func (f GatewayFailover) isPassedOver(chassis string) bool {
	return slices.ContainsFunc(f.Gateways, func(gateway *model.Resource) bool {
		order := f.Network.OrderFor(gateway)
		active := f.Locate(gateway)

		// A gateway on a drained chassis is about to move.
		isInService := active != "" && f.Network.IsAvailable(active)
		return isInService && slices.Contains(order, chassis) && slices.Index(order, chassis) < slices.Index(order, active)
	})
}

func (f GatewayFailover) hasNewFailure(present, next model.AutomaticDrains) bool {
	return slices.ContainsFunc(f.Network.Chassis, func(chassis string) bool {
		return next.HasFailed(chassis) && !present.HasFailed(chassis)
	})
}

// chooseBypassed returns the chassis that the gateways of a newly failed chassis should pass over, because no agent would add their
// routes there. It omits a chassis with a stopped agent and active gateways, whose routes would stay behind.
func (f GatewayFailover) chooseBypassed(present, next model.AutomaticDrains) (bypassed []string) {
	uplinks := f.Uplinks(f.Network.Network)
	isAlternative := func(uplink model.UplinkStatus) bool { return IsUsable(uplink) && !next.HasFailed(uplink.Chassis) }
	if !f.hasNewFailure(present, next) || !slices.ContainsFunc(uplinks, isAlternative) {
		return nil
	}

	for _, uplink := range uplinks {
		isActiveThere := func(gateway *model.Resource) bool { return f.Locate(gateway) == uplink.Chassis }
		hasRoutes := uplink.Cause == model.UplinkNoReport && slices.ContainsFunc(f.Gateways, isActiveThere)
		if uplink.Cause.LacksAgent() && !hasRoutes {
			bypassed = append(bypassed, uplink.Chassis)
		}
	}
	return bypassed
}

// leavesStaleRoutes reports whether a decision moves a gateway away from a chassis whose agent has stopped, and so keeps the routes.
func (f GatewayFailover) leavesStaleRoutes(next model.AutomaticDrains) bool {
	after := f.Network.WithAutomaticDrains(next, f.Now)
	return slices.ContainsFunc(f.Gateways, func(gateway *model.Resource) bool {
		active := f.Locate(gateway)
		hasStopped := f.Uplink(f.Network.Network, active).Cause == model.UplinkNoReport
		return hasStopped && f.ElectChassis(f.Network.Network, after.OrderFor(gateway)) != active
	})
}

// ElectChassis returns the chassis of a gateway's order on which OVN is expected to make it active: the first that
// is not known to be out of service. It returns "" if there is none.
func (s *Snapshot) ElectChassis(network *model.Resource, order []string) string {
	for _, chassis := range order {
		cause := s.Uplink(network, chassis).Cause
		if cause != model.UplinkUnregistered && cause != model.UplinkHostFault && s.Liveness.Of(chassis) != api.LivenessUnresponsive {
			return chassis
		}
	}
	return ""
}

// chooseUnresponsive returns the sorted chassis to drain as unresponsive. present has those that are drained now.
func (f GatewayFailover) chooseUnresponsive(present []string) []string {
	// A drained chassis stays drained until it is alive. Lagging is not enough, because an increment of nb_cfg
	// can make a dead chassis look so.
	drained := slices.DeleteFunc(slices.Clone(present), func(chassis string) bool { return f.Liveness.Of(chassis) == api.LivenessAlive })

	// On a routed network, drain a failed chassis until its agent is back. Otherwise OVN would return the gateways
	// after a reboot, although their routes are gone.
	for _, chassis := range f.Network.Chassis {
		hasFailed := slices.Contains(present, chassis) || f.Liveness.Of(chassis) == api.LivenessUnresponsive || f.isPassedOver(chassis)
		if hasFailed && f.missesAgent(chassis) {
			drained = append(drained, chassis)
		}
	}

	// Drain the chassis that keep a gateway unclaimed, unless no other chassis could claim it either.
	if !slices.ContainsFunc(f.Network.Chassis, f.IsResponsive) {
		return sortNames(drained)
	}
	for _, gateway := range f.Gateways {
		if binding, hasBinding := f.Bindings[translate.BindingName(gateway)]; hasBinding && binding.Chassis == "" {
			drained = append(drained, f.listBlockers(f.Network.OrderFor(gateway))...)
		}
	}
	return sortNames(drained)
}

// listBlockers returns the unresponsive chassis at the start of a gateway's order. While Open vSwitch runs
// on such a chassis, it answers BFD, and the later chassis leave the gateway to it.
func (s *Snapshot) listBlockers(order []string) (blockers []string) {
	for _, chassis := range order {
		if _, isRegistered := s.Configs[chassis]; !isRegistered {
			continue // OVN passes over it
		}
		if s.Liveness.Of(chassis) != api.LivenessUnresponsive {
			break
		}
		blockers = append(blockers, chassis)
	}
	return blockers
}

// IsResponsive reports whether a chassis is registered, and is alive or lagging.
func (s *Snapshot) IsResponsive(chassis string) bool {
	if _, isRegistered := s.Configs[chassis]; !isRegistered {
		return false
	}
	liveness := s.Liveness.Of(chassis)
	return liveness == api.LivenessAlive || liveness == api.LivenessLagging
}

// chooseKept returns the gateways that stay on an unresponsive chassis, as a map from the gateway's ID to the chassis.
//
// Such a chassis may only have lost the southbound database. It then still forwards for the gateways that it has
// claimed, and would not learn that it should stop.
func (f GatewayFailover) chooseKept(present model.AutomaticDrains, unresponsive []string) map[string]string {
	kept := map[string]string{}
	for _, gateway := range f.Gateways {
		id := gateway.ID().String()
		chassis := f.Bindings[translate.BindingName(gateway)].Chassis

		// An earlier decision drained the chassis without keeping this gateway. Do not bring the gateway back.
		hasLeft := slices.Contains(present.Unresponsive, chassis) && present.Kept[id] != chassis
		if slices.Contains(unresponsive, chassis) && !hasLeft {
			kept[id] = chassis
		}
	}
	return kept
}

// chooseHeldDown returns the sorted chassis whose gateways wait, although their failure has ended.
func (f GatewayFailover) chooseHeldDown(present, next model.AutomaticDrains) (held []string) {
	isUsable := func(chassis string) bool { return IsUsable(f.Uplink(f.Network.Network, chassis)) }
	hasAlternative := slices.ContainsFunc(f.Network.Chassis, func(chassis string) bool {
		isDrained := present.Has(chassis) || next.Has(chassis) || f.Network.IsDrained(chassis, model.DrainMaintenance)
		return !isDrained && isUsable(chassis)
	})

	for _, chassis := range f.Network.Chassis {
		failures := f.Network.Network.State.Failures[chassis]
		isHeld := false
		switch {
		case next.HasFailed(chassis):
			// The failure goes on.
		case present.HasFailed(chassis):
			// The chassis has just recovered. If gateways have stayed on it, a hold-down would move them.
			hasGateways := slices.Contains(slices.Collect(maps.Values(present.Kept)), chassis)
			isHeld = failures.HoldDown() > 0 && hasAlternative && !hasGateways
		case slices.Contains(present.HoldDown, chassis):
			mayEnd := failures.HasWorkedFor(failures.HoldDown(), f.Now) || !hasAlternative
			isHeld = !mayEnd || !isUsable(chassis) || f.missesAgent(chassis)
		}
		if isHeld {
			held = append(held, chassis)
		}
	}

	slices.Sort(held)
	return held
}
