package model

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"time"
)

// This file decides on which chassis a gateway runs, and warns if a change moves the gateway.
//
// A move interrupts traffic, so a new chassis must not attract the existing gateways. That is what generations
// are for. Suppose that a network starts with hv1 and hv2 (generation 0), and gains hv3 later (generation 1). A
// gateway from before that change has generation 0, and puts hv3 last. A newer gateway treats all three alike.

// OrderFor returns the chassis that can host a gateway of the network, in order of preference. The result
// depends on no other resource, and is never empty.
//
// The gateway's own chassis are its spec.chassis, or else the first five of the default order. Drained chassis
// come last, and the network's better chassis stand in for them, because the remaining own ones may be dead.
func (n NetworkChassis) OrderFor(gateway *Resource) []string {
	n = n.forGateway(gateway) // a gateway that is active on an unresponsive chassis may be exempt from that drain

	all := n.orderByDefault(gateway)
	own := gateway.Spec.(*GatewaySpec).Chassis
	if len(own) == 0 {
		own = all[:min(len(all), MaxGatewayChassis)]
	}

	// A lower rank is better, and a chassis without a drain has the lowest.
	byRank := func(a, b string) int { return cmp.Compare(n.rank(a), n.rank(b)) }
	own = slices.SortedStableFunc(slices.Values(own), byRank)

	// If an own chassis is drained, the network's other chassis with a better rank are substitutes.
	worst := n.rank(own[len(own)-1])
	substitutes := slices.DeleteFunc(all, func(chassis string) bool { return n.rank(chassis) >= worst || slices.Contains(own, chassis) })
	slices.SortStableFunc(substitutes, byRank)
	room := max(MaxGatewayChassis-len(own), 1) // with five own chassis, the worst must make room

	chassis := slices.Concat(own, substitutes[:min(len(substitutes), room)])
	slices.SortStableFunc(chassis, byRank)
	return chassis[:min(len(chassis), MaxGatewayChassis)]
}

// orderByDefault returns all chassis of the network. Those that existed when the gateway was created come first,
// and later ones follow in the order in which they joined. Rendezvous hashing decides within each of these groups.
// That spreads the gateways, and the order of two chassis never depends on a third.
func (n NetworkChassis) orderByDefault(gateway *Resource) []string {
	weights := map[string][]byte{}
	for _, name := range n.Chassis {
		sum := sha256.Sum256([]byte(gateway.ID().String() + "\x00" + name))
		weights[name] = sum[:]
	}

	generation := func(name string) int { return max(n.Network.State.Joined[name], gateway.State.Generation) }
	return slices.SortedFunc(slices.Values(n.Chassis), func(a, b string) int {
		return cmp.Or(cmp.Compare(generation(a), generation(b)), bytes.Compare(weights[a], weights[b]))
	})
}

// Gateways returns the gateways of the network, in all VPCs.
func (n NetworkChassis) Gateways(v View) []*Resource {
	return v.Referrers(n.Network.ID(), IndexOf(KindGateway))
}

// nextState gives a new gateway the latest generation of its network. Resource.UpdateState calls this hook.
func (s *GatewaySpec) nextState(r *Resource, _, after View, isNew bool, _ time.Time) State {
	network := getNetwork(after, s.Network)
	if !isNew || network == nil {
		return r.State
	}
	return State{Generation: network.State.latestGeneration()}
}

func (s State) latestGeneration() (latest int) {
	for _, generation := range s.Joined {
		latest = max(latest, generation)
	}
	return latest
}

// assignGenerations returns the network's State.Joined after a write.
func (s *ExternalNetworkSpec) assignGenerations(r *Resource, before View) map[string]int {
	joined := map[string]int{}
	for chassis, generation := range r.State.Joined {
		if slices.Contains(s.Chassis, chassis) {
			joined[chassis] = generation
		}
	}

	previous := before.Get(r.ID())
	if added := s.listAddedChassis(previous); previous != nil && len(added) > 0 {
		// The new generation must be above those of all gateways. A gateway can have a generation that
		// State.Joined no longer shows, because all chassis of that generation have left.
		latest := r.State.latestGeneration()
		for _, gateway := range NetworkChassisOf(previous).Gateways(before) {
			latest = max(latest, gateway.State.Generation)
		}
		for _, chassis := range added {
			joined[chassis] = latest + 1
		}
	}

	if len(joined) == 0 {
		return nil
	}
	return joined
}

// moveFormat is the format of the warning that a gateway moves. Its arguments are the old and the new chassis.
const moveFormat = "moves from chassis %q to %q, which pauses its traffic and can break some connections"

// ListDrainMove returns the effect of a drain that makes the gateway t.Old prefer another chassis.
func (t Transition) ListDrainMove(from, to string) []Disruption {
	return t.keepIfRunning([]Disruption{t.warn("", noFix, moveFormat, from, to)}, t.listAttachments()...)
}

// listMoves returns the effect of a change of its chassis on an existing gateway.
func (t Transition) listMoves(before, after []string) []Disruption {
	const fix = "make the change when an interruption is acceptable"
	switch {
	case before[0] != after[0] && t.isRouted(t.Old.Spec.(*GatewaySpec).Network):
		const needsAgents = "its routes follow only if the agents on both chassis report: check that with ovn-vpc get chassis, and "
		return []Disruption{t.warn("spec.chassis", needsAgents+fix, moveFormat, before[0], after[0])}
	case before[0] != after[0]:
		return []Disruption{t.warn("spec.chassis", fix, moveFormat, before[0], after[0])}
	case len(before) == 1 && len(after) > 1:
		// In a group of several chassis, ovn-controller releases the gateway while it has no BFD session.
		return []Disruption{t.warn("spec.chassis", fix, "a gateway that gets its first standby chassis can pause for about 2 seconds")}
	}
	return nil
}
