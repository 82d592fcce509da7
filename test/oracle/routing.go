package oracle

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// link is one side of a VPC's router. Exactly one field is set.
type link struct {
	tier     *Tier
	gateway  *Gateway
	peer     *VPC
	resolver bool
}

// entry is an entry of the routing table. It leads to a link or to next hops, or else drops the packet.
type entry struct {
	link
	prefix   netip.Prefix
	nextHops []netip.Addr
}

// listEntries returns the routing table. Among entries with the same prefix, the first one wins.
func (v *VPC) listEntries() (entries []entry) {
	for _, tier := range v.Tiers {
		for _, p := range tier.Prefixes {
			entries = append(entries, entry{prefix: p, link: link{tier: tier}})
		}
	}
	if v.hasResolver {
		for _, p := range resolverSubnets {
			entries = append(entries, entry{prefix: p, link: link{resolver: true}})
		}
	}
	for _, g := range v.Gateways {
		for _, p := range slices.Concat(g.subnets, g.destinations) {
			entries = append(entries, entry{prefix: p, link: link{gateway: g}})
		}
	}
	for _, peer := range v.Peers {
		for _, p := range peer.offers[v.Name] {
			entries = append(entries, entry{prefix: p, link: link{peer: peer}})
		}
	}
	for _, r := range v.routes {
		entries = append(entries, entry{prefix: r.destination, nextHops: r.nextHops})
	}
	// The unused addresses of a connected VPC must not follow a shorter route.
	if len(v.Gateways) > 0 || len(v.offers) > 0 {
		for _, p := range v.prefixes {
			entries = append(entries, entry{prefix: p})
		}
	}
	if len(v.Gateways) > 0 {
		entries = append(entries, entry{prefix: netip.MustParsePrefix("169.254.0.0/16")})
	}
	return entries
}

// lookUp returns the entry with the longest prefix that contains an address.
func (v *VPC) lookUp(a netip.Addr) (best entry, found bool) {
	for _, e := range v.table {
		if e.prefix.Contains(a) && e.prefix.Bits() > best.prefix.Bits() { // the zero prefix has -1 bits
			best = e
		}
	}
	return best, best.prefix.IsValid()
}

// FindGateway returns the gateway to which the router sends packets for an address, or nil.
func (v *VPC) FindGateway(a netip.Addr) *Gateway {
	e, _ := v.lookUp(a)
	return e.gateway
}

// RoutesToPeer reports whether the router sends the packets for an address to a peer.
func (v *VPC) RoutesToPeer(a netip.Addr) bool {
	e, _ := v.lookUp(a)
	return e.peer != nil
}

// IsOutside reports whether the endpoint "outside" has an address. It has an address of the VPC only if a route
// leads that address to a next hop.
func (v *VPC) IsOutside(a netip.Addr) bool {
	e, _ := v.lookUp(a)
	return v.FindTier(a) == nil && (!contains(v.prefixes, a) || len(e.nextHops) > 0)
}

// isRouterAddress reports whether the VPC's router has an address. A private gateway has a router of its own.
func (v *VPC) isRouterAddress(a netip.Addr) bool {
	inTier := slices.ContainsFunc(v.Tiers, func(t *Tier) bool { return t.isRouterAddress(a) })
	onPublicNetwork := slices.ContainsFunc(v.Gateways, func(g *Gateway) bool { return g.Public && g.HasAddress(a) })
	return inTier || onPublicNetwork || v.hasResolver && slices.Contains(resolverRouters, a)
}

func (t *Tier) isRouterAddress(a netip.Addr) bool {
	return slices.Contains(t.Routers, a) || a == t.LinkLocal
}

// IsReserved reports whether an address is the router's, or the network or broadcast address of a subnet.
func (t *Tier) IsReserved(a netip.Addr) bool {
	isFirst := slices.ContainsFunc(t.Prefixes, func(p netip.Prefix) bool { return p.Addr() == a })
	return isFirst || t.isRouterAddress(a) || isBroadcast(t.Prefixes, a)
}

// Offers reports whether the VPC offers an address to a peer.
func (v *VPC) Offers(peer *VPC, a netip.Addr) bool { return contains(v.offers[peer.Name], a) }

// RefusesSource reports whether a source is an IPv4 address of the router, or the broadcast address of one of its subnets.
func (v *VPC) RefusesSource(a netip.Addr) bool {
	if !a.Is4() {
		return false
	}
	inTier := slices.ContainsFunc(v.Tiers, func(t *Tier) bool { return isBroadcast(t.Prefixes, a) })
	onPublicNetwork := slices.ContainsFunc(v.Gateways, func(g *Gateway) bool { return g.Public && g.IsBroadcast(a) })
	onResolverLink := v.hasResolver && isBroadcast(resolverSubnets, a)
	return inTier || onPublicNetwork || onResolverLink || v.isRouterAddress(a)
}

// HasAddress reports whether the gateway's port has an address. On a bridged network, that includes the addresses
// of the public services that are in other subnets.
func (g *Gateway) HasAddress(a netip.Addr) bool {
	isService := slices.ContainsFunc(g.VPC.services, func(s service) bool { return s.address == a })
	isInOtherSubnet := contains(g.allSubnets, a) && !contains(g.subnets, a)
	return slices.Contains(g.Addresses, a) || g.Public && g.IsBridged && isService && isInOtherSubnet
}

// IsBroadcast reports whether an address is the broadcast address of the gateway's link. A routed network has none.
func (g *Gateway) IsBroadcast(a netip.Addr) bool { return g.IsBridged && isBroadcast(g.subnets, a) }

// Blocks reports whether an address is in the blockedPrefixes of the gateway's network.
func (g *Gateway) Blocks(a netip.Addr) bool { return contains(g.blocked, a) }

func isBroadcast(subnets []netip.Prefix, a netip.Addr) bool {
	return a.Is4() && slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return netipx.PrefixLastIP(p) == a })
}

// validatesSources reports whether the router accepts the tier's addresses only from that tier.
func (t *Tier) validatesSources() bool {
	v := t.VPC
	mayUseServices := len(v.services) > 0 && !t.ACL.Stateless
	return mayUseServices || len(v.securityGroups) > 0 || len(v.offers) > 0
}
