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
	path.MayDropEarly = v.mayBeForListener(path.Packet)
	if len(r.nextHops) == 0 {
		return path.end(api.OutcomeDropped)
	}
	isUntranslatedCall := in.tier == nil && contains(v.prefixes, src)
	hasForeignSource := in.tier != nil && !in.tier.isBehind(src)
	if isUntranslatedCall || hasForeignSource {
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

// DropBeforeVirtualIP changes the paths on which a tier route takes a packet for the router's own address to a virtual IP.
// Only OVN 23.03 delivers such a packet.
func (v *VPC) DropBeforeVirtualIP(paths []Path) {
	for i, path := range paths {
		isVirtual := slices.ContainsFunc(v.virtualIPs, func(ip virtualIP) bool { return slices.Contains(ip.addresses, path.NextHop) })
		if path.Diversion == DivertedOutbound && isVirtual && v.isRouterAddress(path.Packet.Dst) {
			paths[i].Outcome = api.OutcomeDropped
		}
	}
}

// mayBeForListener reports whether a packet is addressed to a listener of a service, or is a fragment that could be.
func (v *VPC) mayBeForListener(p Packet) bool {
	_, isBalanced := v.balance(Path{Packet: p})
	isService := slices.ContainsFunc(v.services, func(s service) bool { return s.address == p.Dst })
	return isBalanced || isService && p.Header.Fragment
}

// leadsNowhere reports whether the packet of a diverted path is for a frontend of the VPC that passes it to no guest.
func (path Path) leadsNowhere() bool {
	v := path.Receiver.Tier.VPC
	floating := find(v.floatingIPs, func(f floatingIP) bool { return f.public == path.Packet.Dst })
	isAssigned := slices.ContainsFunc(v.findOwners(floating.private), func(g *Guest) bool { return g.Name != "" })
	return v.IsFrontend(path.Packet.Dst) && !isAssigned
}

// isBehind reports whether the router forwards the packets for an address into the tier.
func (t *Tier) isBehind(a netip.Addr) bool {
	e, _ := t.VPC.lookUp(a)
	return e.tier == t || slices.ContainsFunc(e.nextHops, func(hop netip.Addr) bool { return contains(t.Prefixes, hop) })
}

// HasTierRoutes reports whether the VPC has a public gateway and a Route with tiers.
func (v *VPC) HasTierRoutes() bool {
	isPublic := func(g *Gateway) bool { return g.Public }
	isListed := func(t *Tier) bool { return len(t.routes) > 0 }
	return slices.ContainsFunc(v.Gateways, isPublic) && slices.ContainsFunc(v.Tiers, isListed)
}

// ListTierRouteHops returns the guests that are next hops of the tier routes that take packets for an address.
func (v *VPC) ListTierRouteHops(a netip.Addr) (guests []*Guest) {
	if e, _ := v.lookUp(a); !e.isPublicGateway() {
		return nil
	}
	for _, tier := range v.Tiers {
		if r := tier.findRoute(a); r != nil && len(r.nextHops) > 0 {
			guests = append(guests, v.findOwners(r.nextHops[0])...)
		}
	}
	return guests
}

// Bypass returns the paths that an inbound packet would take if the tier route did not divert it.
func (path Path) Bypass() []Path {
	path.Diversion = NotDiverted
	path.NextHop = netip.Addr{}
	path.Receiver = nil
	return path.Entry.VPC.deliver(path, path.Packet.Dst)
}

// Forward returns the paths on which the next hop of a tier route passes on a packet that it has received.
func (path Path) Forward() []Path {
	p := path.Packet
	return path.Receiver.sendToRouter(Path{Sender: path.Receiver, Packet: p, source: p.Src, Routed: true, Translated: path.Translated})
}
