package model

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// disruptions warns if a tier route sends established connections another way. A firewall
// does not know the connections that began without it, and one that translates changes their source.
//
// Transition.Disruptions calls this hook. A tier route is a Route with spec.tiers: see tier_route.go.
func (s *RouteSpec) disruptions(t Transition) []Disruption {
	// For each tier that the old or the new version lists, compare the tier's route before and after the plan.
	// Collect the prefixes whose traffic takes another path, and those whose traffic is now dropped.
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

			// The destination is 0.0.0.0/0 or ::/0, so this selects the tier's prefixes of one IP family.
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
		found = append(found, s.warnAboutHairpin(t, iputil.BuildSet(&moved))...)
	}
	return found
}

// warnAboutHairpin warns if guests behind SNAT can call a floating IP whose private address gets a next hop.
// Their packets have the gateway's address as the source, and OVN accepts that source from no guest.
func (s *RouteSpec) warnAboutHairpin(t Transition, moved *netipx.IPSet) []Disruption {
	vpc := t.subject().Scope()
	uplink := UplinkOf(t.After, PublicGateway(t.After, vpc))
	if t.New == nil || s.family() != IPv4 || uplink == nil || len(uplink.SNATPrefixes()) == 0 {
		return nil
	}

	var names []string
	for _, r := range List(t.After, vpc, KindFloatingIP) {
		target := FloatingTargetOf(t.After, r)
		if target != nil && moved.Contains(target.Address) && slices.Contains(s.Tiers, target.Tier) {
			names = append(names, r.Metadata.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}

	fix := fmt.Sprintf("let the next hop masquerade the source %s, or call the private addresses", uplink.Spec.Address(IPv4))
	return []Disruption{t.warn("spec.nextHops", fix,
		"guests of the VPC without a floating IP can call these floating IPs only if the next hop translates the source: %s",
		diag.Abbreviate(names))}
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
