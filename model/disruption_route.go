package model

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// disruptions warns if a tier route sends established connections another way. A firewall
// does not know the connections that began without it, and one that translates changes their source.
func (s *RouteSpec) disruptions(t Transition) []Disruption {
	var moved, dropped netipx.IPSetBuilder
	for _, version := range []*Resource{t.Old, t.New} {
		if version == nil {
			continue
		}
		spec := version.Spec.(*RouteSpec)
		for _, name := range spec.Tiers {
			tier := t.Before.Get(version.siblingID(KindTier, name))
			if tier == nil || !t.keepsPublicGateway(spec.family()) {
				continue
			}
			before, _ := findTierRoute(t.Before, tier.ID(), spec.family())
			after, _ := findTierRoute(t.After, tier.ID(), spec.family())
			isTakenOver := after.r != nil && after.r.ID() != version.ID() // that route has the warning
			keepsPath := !isBlackhole(after.r) && slices.Equal(listNextHops(before.r), listNextHops(after.r))
			if isTakenOver || keepsPath || isBlackhole(before.r) {
				continue
			}
			prefixes := iputil.Intersect(iputil.SetOf(tier.Spec.(*TierSpec).CIDRs), iputil.SetOf([]netip.Prefix{spec.Destination}))
			if isBlackhole(after.r) {
				dropped.AddSet(prefixes)
			} else {
				moved.AddSet(prefixes)
			}
		}
	}
	var found []Disruption
	if tiers := t.listTiersIn(iputil.BuildSet(&dropped)); tiers != "" {
		found = append(found, t.warn("spec.blackhole", noFix,
			"established connections between the public gateway and these tiers break: %s", tiers))
	}
	if tiers := t.listTiersIn(iputil.BuildSet(&moved)); tiers != "" {
		found = append(found, t.warn("spec.nextHops", noFix,
			"established connections between the public gateway and these tiers take another path, and can break: %s", tiers))
	}
	return found
}

// keepsPublicGateway reports whether the VPC has a public gateway with an address of the family before and after the plan.
func (t Transition) keepsPublicGateway(family IPFamily) bool {
	before := PublicGateway(t.Before, t.subject().Scope())
	if before == nil || t.losesGateway(before.Metadata.Name) {
		return false
	}
	return !lacksFamily(t.Before, before, family) && !lacksFamily(t.After, t.After.Get(before.ID()), family)
}

// isBlackhole reports whether a route drops its traffic. route may be nil.
func isBlackhole(route *Resource) bool { return route != nil && route.Spec.(*RouteSpec).Blackhole }

// listNextHops returns the next hops of a route, which may be nil.
func listNextHops(route *Resource) []NextHop {
	if route == nil {
		return nil
	}
	return route.Spec.(*RouteSpec).NextHops
}
