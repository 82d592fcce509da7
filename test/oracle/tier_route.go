package oracle

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Diversion says whether a Route with tiers takes a packet, and in which direction.
type Diversion string

// The values of Path.Diversion.
const (
	NotDiverted      Diversion = ""
	DivertedOutbound Diversion = "outbound" // on its way from a listed tier to the public gateway
	DivertedInbound  Diversion = "inbound"  // on its way from the public gateway to a listed tier
)

// findRoute returns the Route that lists the tier for the family of an address, or nil.
func (t *Tier) findRoute(a netip.Addr) *route {
	return find(t.routes, func(r *route) bool { return r.destination.Contains(a) })
}

// findTierRoute returns the Route that takes a packet for an address between two links of the router, or nil.
func findTierRoute(in, out link, dst netip.Addr) *route {
	switch {
	case in.tier != nil && out.isPublicGateway():
		return in.tier.findRoute(dst)
	case in.isPublicGateway() && out.tier != nil:
		return out.tier.findRoute(dst)
	}
	return nil
}

func (l link) isPublicGateway() bool { return l.gateway != nil && l.gateway.Public }

// divert delivers a packet to the next hop of a tier route, unchanged, or drops it.
func (v *VPC) divert(path Path, in link, r *route) []Path {
	src := path.Packet.Src
	path.Diversion = DivertedInbound
	if in.tier != nil {
		path.Diversion = DivertedOutbound
	}
	if len(r.nextHops) == 0 {
		return path.end(api.OutcomeDropped)
	}
	if in.tier != nil && !in.tier.isBehind(src) {
		return path.end(api.OutcomeDropped)
	}
	if in.tier != nil && in.tier.isRouterAddress(src) {
		if !v.options.AssumeGuests {
			return path.end(api.OutcomeDropped)
		}
		path.ignoresDrop = true
	}
	path.NextHop = r.nextHops[0]
	return v.deliver(path, path.NextHop)
}

// isBehind reports whether the router forwards the packets for an address into the tier.
func (t *Tier) isBehind(a netip.Addr) bool {
	e, _ := t.VPC.lookUp(a)
	return e.tier == t || slices.ContainsFunc(e.nextHops, func(hop netip.Addr) bool { return contains(t.Prefixes, hop) })
}

// ListTierRouteHops returns the guests that are next hops of the tier routes in the family of an address.
func (v *VPC) ListTierRouteHops(a netip.Addr) (guests []*Guest) {
	for _, tier := range v.Tiers {
		if r := tier.findRoute(a); r != nil && len(r.nextHops) > 0 {
			guests = append(guests, v.findOwners(r.nextHops[0])...)
		}
	}
	return guests
}

// Forward returns the paths on which the next hop of a tier route passes on an inbound packet that it has received.
func (path Path) Forward() []Path { return path.Receiver.SendToRouter(path.Packet) }
