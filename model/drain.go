package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A gateway is active on one chassis of its external network. Draining a chassis moves it to the end of each
// gateway's order of preference, so that the gateways leave it (see NetworkChassis.OrderFor). An operator drains
// a chassis for maintenance, and the server does so after a failure (see automatic_drain.go).
//
// Drains are in the network's State, not in its spec, so applying a file does not undo them.

// DrainReason tells why a chassis is drained.
type DrainReason string

// The reasons for a drain. A chassis can have several, and each is set and cleared by itself.
const (
	DrainMaintenance  DrainReason = "maintenance"  // set by ovn-vpc drain; the server sets all others
	DrainUplinkDown   DrainReason = "uplink-down"  // another chassis has a better uplink
	DrainUnresponsive DrainReason = "unresponsive" // the chassis has left gateways unclaimed, or has failed and awaits its agent
	DrainHoldDown     DrainReason = "hold-down"    // the chassis works again, but has failed repeatedly
)

// DrainReasons returns all values of DrainReason.
func DrainReasons() []DrainReason {
	return []DrainReason{DrainMaintenance, DrainUplinkDown, DrainUnresponsive, DrainHoldDown}
}

// Drain states that the gateways of an external network avoid a chassis.
type Drain struct {
	Chassis string      `json:"chassis" doc:"Name of the chassis."`
	Reason  DrainReason `json:"reason" doc:"maintenance after ovn-vpc drain. A server sets uplink-down for a failed uplink, unresponsive for a chassis that does not claim its gateways or whose agent has not returned after a failure, and hold-down after repeated failures."`
	Until   time.Time   `json:"until,omitzero" doc:"End of a hold-down."`
}

// String returns a text such as "hv1 (maintenance)".
func (d Drain) String() string { return fmt.Sprintf("%s (%s)", d.Chassis, d.Reason) }

// NetworkChassis is an external network with its chassis and drains.
type NetworkChassis struct {
	Network *Resource
	// Chassis is the network's spec.chassis, and Drains its State.Drains. Neither may be modified.
	Chassis []string
	Drains  []Drain
}

// NetworkChassisOf returns the chassis and drains of an external network.
func NetworkChassisOf(network *Resource) NetworkChassis {
	return NetworkChassis{Network: network, Chassis: network.Spec.(*ExternalNetworkSpec).Chassis, Drains: network.State.Drains}
}

// ListNetworkChassis returns all external networks, sorted by name. It reads no VPC.
func ListNetworkChassis(v View) (networks []NetworkChassis) {
	for _, network := range List(v, SharedScope, KindExternalNetwork) {
		networks = append(networks, NetworkChassisOf(network))
	}
	return networks
}

// Name returns the name of the network.
func (n NetworkChassis) Name() string { return n.Network.Metadata.Name }

// IsRouted reports whether each chassis is the network's upstream router.
func (n NetworkChassis) IsRouted() bool { return n.Network.Spec.(*ExternalNetworkSpec).IsRouted() }

// Has reports whether the network names a chassis.
func (n NetworkChassis) Has(chassis string) bool { return slices.Contains(n.Chassis, chassis) }

// IsDrained reports whether a chassis is drained for a reason.
func (n NetworkChassis) IsDrained(chassis string, reason DrainReason) bool {
	return slices.ContainsFunc(n.Drains, func(d Drain) bool { return d.Chassis == chassis && d.Reason == reason })
}

// Drained returns the sorted chassis that are drained for a reason.
func (n NetworkChassis) Drained(reason DrainReason) (chassis []string) {
	for _, d := range n.Drains {
		if d.Reason == reason {
			chassis = append(chassis, d.Chassis)
		}
	}
	return chassis
}

// IsAvailable reports whether a chassis is not drained, or is only held down. A hold-down ends when the chassis is needed.
func (n NetworkChassis) IsAvailable(chassis string) bool { return n.rank(chassis) <= rankHoldDown }

// HasUsableChassis reports whether any chassis IsAvailable.
func (n NetworkChassis) HasUsableChassis() bool { return slices.ContainsFunc(n.Chassis, n.IsAvailable) }

// WithDrained returns a copy in which exactly these chassis are drained for a reason. It ignores and
// forgets the chassis that the network does not name.
func (n NetworkChassis) WithDrained(reason DrainReason, chassis []string) NetworkChassis {
	state := n.Network.State

	// Keep the drains with other reasons, and replace those with this reason.
	var drains []Drain
	for _, d := range n.Drains {
		if d.Reason != reason && n.Has(d.Chassis) {
			drains = append(drains, d)
		}
	}
	for _, name := range chassis {
		drain := Drain{Chassis: name, Reason: reason}
		if reason == DrainHoldDown {
			failures := state.Failures[name]
			drain.Until = failures.Recovered.Add(failures.HoldDown())
		}
		if n.Has(name) {
			drains = append(drains, drain)
		}
	}

	slices.SortFunc(drains, func(a, b Drain) int {
		return cmp.Or(cmp.Compare(a.Chassis, b.Chassis), cmp.Compare(a.Reason, b.Reason))
	})
	state.Drains = slices.Compact(drains)

	// Forget the failures of chassis that have left. Kept maps a gateway to the unresponsive chassis on which it
	// stays despite the drain, so an entry ends with that drain.
	state.Failures = keepEntries(state.Failures, func(name string, _ Failures) bool { return n.Has(name) })
	state.Kept = keepEntries(state.Kept, func(_, name string) bool {
		return slices.Contains(state.Drains, Drain{Chassis: name, Reason: DrainUnresponsive})
	})
	return NetworkChassisOf(n.Network.WithState(state))
}

// WithoutDrain returns a copy in which a chassis is not drained for a reason.
func (n NetworkChassis) WithoutDrain(chassis string, reason DrainReason) NetworkChassis {
	return n.WithDrained(reason, slices.DeleteFunc(n.Drained(reason), func(name string) bool { return name == chassis }))
}

// DescribeDrains returns a text such as "hv1 (maintenance), hv2 (uplink-down)".
func DescribeDrains(drains []Drain) string {
	var parts []string
	for _, d := range drains {
		parts = append(parts, d.String())
	}
	return strings.Join(parts, ", ")
}

// The ranks of chassis, best first. A chassis that is held down or in maintenance can carry traffic. An uplink
// that is down may only have a router that ignores probes, but an unresponsive chassis cannot claim a gateway.
const (
	rankUsable = iota
	rankHoldDown
	rankMaintenance
	rankUplinkDown
	rankUnresponsive
)

func (n NetworkChassis) rank(chassis string) int {
	switch {
	case n.IsDrained(chassis, DrainUnresponsive):
		return rankUnresponsive
	case n.IsDrained(chassis, DrainUplinkDown):
		return rankUplinkDown
	case n.IsDrained(chassis, DrainMaintenance):
		return rankMaintenance
	case n.IsDrained(chassis, DrainHoldDown):
		return rankHoldDown
	}
	return rankUsable
}

// nextState forgets the chassis that leave the network. A chassis that joins starts a generation (see
// State.Joined), and is in maintenance if it is so on another network. Resource.UpdateState calls this hook.
func (s *ExternalNetworkSpec) nextState(r *Resource, before, _ View, _ bool, _ time.Time) State {
	added := s.listAddedChassis(before.Get(r.ID()))
	network := NetworkChassisOf(r)
	inMaintenance := network.Drained(DrainMaintenance)
	for _, other := range listNetworksWithAny(before, added) {
		for _, chassis := range added {
			if other.IsDrained(chassis, DrainMaintenance) {
				inMaintenance = append(inMaintenance, chassis)
			}
		}
	}

	state := network.WithDrained(DrainMaintenance, inMaintenance).Network.State
	state.Joined = s.assignGenerations(r, before)
	return state
}

// listAddedChassis returns the chassis that the previous version lacks. That version may be nil.
func (s *ExternalNetworkSpec) listAddedChassis(previous *Resource) []string {
	if previous == nil {
		return s.Chassis
	}
	return slices.DeleteFunc(slices.Clone(s.Chassis), NetworkChassisOf(previous).Has)
}

// listNetworksWithAny returns the networks that name any of the chassis, and adds preconditions on their records.
func listNetworksWithAny(v View, chassis []string) (networks []NetworkChassis) {
	for _, network := range ListNetworkChassis(v) {
		if slices.ContainsFunc(chassis, network.Has) {
			v.Get(network.Network.ID()) // the list of a Shared kind adds no preconditions on its records
			networks = append(networks, network)
		}
	}
	return networks
}

// checkDrains rejects a change of spec.chassis that leaves only drained chassis, and protects a drain that runs
// at the same time. It is part of ExternalNetworkSpec.validateRelations.
func (s *ExternalNetworkSpec) checkDrains(v *Validator, r *Resource) {
	previous := v.Previous(r.ID())
	if previous != nil && slices.Equal(NetworkChassisOf(previous).Chassis, s.Chassis) {
		return
	}

	network := NetworkChassisOf(r)
	if len(network.Drains) > 0 && !network.HasUsableChassis() {
		v.reject(fieldRef{r, "spec.chassis"}, diag.CodeInUse, "has only drained chassis: "+DescribeDrains(network.Drains),
			"list a chassis that is not drained, or first end a maintenance with ovn-vpc undrain")
	}

	if v.Stored == nil {
		return
	}

	// Suppose that Alice drains hv1 while Bob adds hv1 to this network:
	//
	//  1. Alice plans. She finds hv1 only on the other networks, and lists their gateways.
	//  2. Bob commits. hv1 is not in maintenance yet, so it joins this network without a drain.
	//  3. Alice commits, and hv1 would still host the gateways of this network.
	//
	// Bob therefore replaces the tokens of the lists that Alice has read. Her commit fails, and she plans again.
	for _, other := range listNetworksWithAny(v.Stored, s.listAddedChassis(previous)) {
		v.Invalidated = append(v.Invalidated, Ref{To: other.Network.ID(), Index: IndexOf(KindGateway)})
	}
}
