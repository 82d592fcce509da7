package model

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// A tier route is a Route with spec.tiers. It takes all packets of its IP family between those tiers
// and the public gateway, in both directions, and forwards them to its next hop or drops them:
//
//	app-1 ---> router ---> next hop ---> router ---> public gateway
//	      <---        <---          <---        <---
//
// It has no entries in the RoutingTable, because it applies after the lookup and after destination NAT.

// IsTierRoute reports whether the route applies only between some tiers and the public gateway.
func (s *RouteSpec) IsTierRoute() bool { return len(s.Tiers) > 0 }

// ListTierRoutes returns the tier routes of a VPC, sorted by name.
func ListTierRoutes(v View, vpc string) []*Resource {
	return slices.DeleteFunc(List(v, vpc, KindRoute), func(r *Resource) bool { return !r.Spec.(*RouteSpec).IsTierRoute() })
}

// listTierRouteDependents returns the tier routes of a VPC and the tiers that they list. The rows of both
// depend on the routing table, and a listed tier's router port also enforces the public gateway's MTU.
func listTierRouteDependents(v View, vpc string) (dependents []*Resource) {
	for _, route := range ListTierRoutes(v, vpc) {
		dependents = append(dependents, route)
		for _, name := range route.Spec.(*RouteSpec).Tiers {
			if tier := v.Get(route.siblingID(KindTier, name)); tier != nil {
				dependents = append(dependents, tier)
			}
		}
	}
	return dependents
}

// LookupFrom is like Lookup for a packet that enters the router from a tier. If a tier route takes the
// packet instead of the public gateway, the result is that route's RouteNextHop or RouteBlackhole.
// The next hop also gets the packets for blocked addresses, because only the gateway drops those.
func (t *RoutingTable) LookupFrom(tier string, destination netip.Addr) (RouteEntry, bool) {
	entry, routed := t.Lookup(destination)
	if !routed {
		return RouteEntry{}, false
	}

	gateway, isGateway := entry.Owner.Spec.(*GatewaySpec)
	if !isGateway || gateway.Type != GatewayPublic {
		return entry, true
	}

	for _, r := range t.routes {
		if spec := r.Spec.(*RouteSpec); spec.Destination.Contains(destination) && slices.Contains(spec.Tiers, tier) {
			return spec.newRouteEntry(r), true
		}
	}
	return entry, true
}

// AddressesBehind returns the addresses that the router forwards into a tier: the tier's prefixes, and the
// destinations of the Routes with a next hop in the tier. A tier route forwards only the packets from these
// addresses (RFC 3704, 2.2), and none from the tier's gateways.
//
// AddressesBehind reads the attachments that are next hops.
func (t *RoutingTable) AddressesBehind(tier string) *netipx.IPSet {
	sets := []*netipx.IPSet{t.findRoutedTo(ID{KindTier, t.vpc, tier})}
	for _, r := range t.routes {
		isInTier := func(hop NextHop) bool { return hop.findTier(t.view, t.vpc) == tier }
		if spec := r.Spec.(*RouteSpec); !spec.IsTierRoute() && slices.ContainsFunc(spec.NextHops, isInTier) {
			sets = append(sets, t.findRoutedTo(r.ID()))
		}
	}
	return iputil.Union(sets...)
}

// findTier returns the name of the next hop's tier, or "" if the view lacks the next hop.
func (h NextHop) findTier(v View, vpc string) string {
	hop := v.Get(h.ID(vpc))
	if hop == nil {
		return ""
	}
	if vip, ok := hop.Spec.(*VirtualIPSpec); ok {
		return vip.Tier
	}
	return hop.Spec.(*AttachmentSpec).Tier
}
