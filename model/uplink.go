package model

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Uplink is a gateway together with its external network. Its methods derive the gateway's
// routing, so that validation, translation and analysis agree on it.
type Uplink struct {
	Gateway *Resource
	Spec    *GatewaySpec
	Network *ExternalNetworkSpec

	view View
}

// UplinkOf returns the uplink of a gateway, or nil if the view lacks its network or VPC.
func UplinkOf(v View, gateway *Resource) *Uplink {
	spec := gateway.Spec.(*GatewaySpec)
	network := getNetwork(v, spec.Network)
	if network == nil || v.Get(VPCID(gateway.Scope())) == nil {
		return nil
	}
	return &Uplink{Gateway: gateway, Spec: spec, Network: network.Spec.(*ExternalNetworkSpec), view: v}
}

// Uplinks returns the uplinks of a VPC, sorted by name. It omits those for which UplinkOf is nil.
func Uplinks(v View, vpc string) (uplinks []*Uplink) {
	for _, gateway := range List(v, vpc, KindGateway) {
		if uplink := UplinkOf(v, gateway); uplink != nil {
			uplinks = append(uplinks, uplink)
		}
	}
	return uplinks
}

// ListNetworks returns the sorted external networks of a VPC's gateways.
func ListNetworks(v View, vpc string) (networks []*Resource) {
	for _, u := range Uplinks(v, vpc) {
		networks = append(networks, v.Get(NetworkID(u.Spec.Network)))
	}
	return SortUnique(networks)
}

// RoutedNextHop returns the address that every chassis has on a routed network, in the IP family of a destination.
// It is the next hop of all gateways. 169.254.0.1 is not free, because peerings and FRR's unnumbered sessions use it.
func RoutedNextHop(destination netip.Addr) netip.Addr {
	if destination.Is4() {
		return netip.MustParseAddr("169.254.2.1")
	}
	return netip.MustParseAddr("fe80::1")
}

// Subnet returns the subnet that contains the gateway's address of a family, and the subnet's
// upstream router. Both are invalid if the gateway has no such address.
func (u *Uplink) Subnet(family IPFamily) (subnet netip.Prefix, upstream netip.Addr) {
	i := iputil.FindPrefix(u.Network.CIDRs, u.Spec.Address(family))
	switch {
	case i < 0:
		return netip.Prefix{}, netip.Addr{}
	case u.Network.IsRouted():
		return u.Network.CIDRs[i], RoutedNextHop(u.Spec.Address(family))
	}
	return u.Network.CIDRs[i], u.Network.GatewayAddresses[i]
}

// UpstreamFor returns the upstream router in the IP family of a destination; see Subnet.
func (u *Uplink) UpstreamFor(destination netip.Prefix) netip.Addr {
	_, upstream := u.Subnet(familyOf(destination.Addr()))
	return upstream
}

// InterfaceAddresses returns the gateway's addresses with the lengths of their subnets.
func (u *Uplink) InterfaceAddresses() (addresses []netip.Prefix) {
	for _, addr := range u.Spec.Addresses {
		if subnet, _ := u.Subnet(familyOf(addr)); subnet.IsValid() {
			addresses = append(addresses, netip.PrefixFrom(addr, subnet.Bits()))
		}
	}
	return addresses
}

// ServiceAddressesInOtherSubnets returns the sorted addresses of the gateway's port forwards and load balancers,
// as far as they are in a subnet of the network in which the gateway has no address.
func (u *Uplink) ServiceAddressesInOtherSubnets() (addresses []netip.Addr) {
	for _, r := range listPublicServices(u.view, u.Gateway.ID()) {
		addr := r.Spec.(serviceSpec).publicAddress().address
		if subnet, _ := u.Subnet(familyOf(addr)); !subnet.Contains(addr) {
			addresses = append(addresses, addr)
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

// IPv4Routers returns the sorted IPv4 addresses of the upstream router and of the other next hops of Routes.
func (u *Uplink) IPv4Routers() []netip.Addr {
	_, upstream := u.Subnet(IPv4)
	routers := []netip.Addr{upstream}
	for _, route := range u.Routes() {
		routers = append(routers, route.NextHop)
	}

	routers = slices.DeleteFunc(routers, func(addr netip.Addr) bool { return !addr.Is4() })
	slices.SortFunc(routers, netip.Addr.Compare)
	return slices.Compact(routers)
}

// CanExemptFromAging reports whether the OVN of a northbound schema can keep the MAC bindings of some addresses,
// and safely let others expire. That needs OVN 24.09. An unknown version, "", counts as the newest.
func CanExemptFromAging(schemaVersion string) bool { return !isSchemaOlder(schemaVersion, 7, 6) }

// Routes returns the static routes that lead to the external network, each with its next hop.
func (u *Uplink) Routes() []GatewayRoute {
	routes := slices.Clone(u.Spec.Routes)
	if u.Spec.Type == GatewayPublic {
		for _, addr := range u.Spec.Addresses {
			routes = append(routes, GatewayRoute{Destination: defaultRoute(addr)})
		}
	}

	for i, route := range routes {
		routes[i].NextHop = cmp.Or(route.NextHop, u.UpstreamFor(route.Destination))
	}
	return routes
}

// ShadowedSubnets returns the subnets of a public gateway's network that its default route would not reach,
// because a Route or another gateway has a wider destination, such as 128.0.0.0/1. Only a subnet in which the
// gateway has no address can be shadowed.
//
// Each needs a route of its own. The VPC can have public addresses there, and their packets must not reach a next hop.
func (u *Uplink) ShadowedSubnets() (subnets []netip.Prefix) {
	if u.Spec.Type != GatewayPublic {
		return nil
	}

	var destinations []netip.Prefix
	for _, r := range List(u.view, u.Gateway.Scope(), KindRoute) {
		if spec := r.Spec.(*RouteSpec); !spec.IsTierRoute() {
			destinations = append(destinations, spec.Destination)
		}
	}
	for _, r := range List(u.view, u.Gateway.Scope(), KindGateway) {
		for _, route := range r.Spec.(*GatewaySpec).Routes {
			destinations = append(destinations, route.Destination)
		}
	}

	for _, p := range u.Network.CIDRs {
		own, _ := u.Subnet(familyOf(p.Addr()))
		if own.IsValid() && p != own && slices.ContainsFunc(destinations, p.Overlaps) {
			subnets = append(subnets, p)
		}
	}
	return subnets
}

// Destinations returns the gateway's subnets and the destinations of its routes.
func (u *Uplink) Destinations() (prefixes []netip.Prefix) {
	for _, addr := range u.InterfaceAddresses() {
		prefixes = append(prefixes, addr.Masked())
	}
	for _, route := range u.Routes() {
		prefixes = append(prefixes, route.Destination)
	}
	return prefixes
}

// RemoteAddresses returns the addresses that the VPC's router forwards to this gateway, by longest
// prefix match. The gateway accepts no other sources (RFC 3704, 2.2). Unlike [RoutingTable.Destinations],
// the result includes the addresses that the network blocks.
func (u *Uplink) RemoteAddresses() *netipx.IPSet {
	return RoutingTableOf(u.view, u.Gateway.Scope()).findRoutedTo(u.Gateway.ID())
}

// listNetworkEntries returns the routing table's entries for the network's subnets. A subnet in
// which the gateway has no address is only reserved, unless it is one of ShadowedSubnets.
func (u *Uplink) listNetworkEntries() []RouteEntry {
	var entries []RouteEntry
	shadowed := u.ShadowedSubnets()
	for _, p := range u.Network.CIDRs {
		connected := slices.ContainsFunc(u.Spec.Addresses, p.Contains)
		entries = append(entries, RouteEntry{
			Prefix:   p,
			Type:     RouteExternalNetwork,
			Owner:    u.Gateway,
			field:    "spec.network",
			reserved: !connected && !slices.Contains(shadowed, p),
			blocked:  u.Network.BlockedPrefixes,
		})
	}
	return entries
}

// listStaticEntries returns the routing table's entries for Routes, in the same order.
func (u *Uplink) listStaticEntries() []RouteEntry {
	var entries []RouteEntry
	for i, route := range u.Routes() {
		field := "spec.type" // which implies the default routes
		if i < len(u.Spec.Routes) {
			field = fieldpath.Index("spec.routes", i) + ".destination"
		}
		entries = append(entries, RouteEntry{
			Prefix:  route.Destination,
			Type:    RouteGateway,
			Owner:   u.Gateway,
			field:   field,
			blocked: u.Network.BlockedPrefixes,
		})
	}
	return entries
}

func (u *Uplink) vpcSpec() *VPCSpec { return u.view.Get(VPCID(u.Gateway.Scope())).Spec.(*VPCSpec) }

// RoutedPrefixes returns the prefixes of the tiers that are reached without NAT.
func (u *Uplink) RoutedPrefixes() (prefixes []netip.Prefix) {
	for _, tier := range u.routedTiers() {
		prefixes = append(prefixes, u.routedPrefixesOf(tier)...)
	}
	return prefixes
}

// upstreamRoutes returns the routes that the upstream router needs for the routed tiers. On a routed network
// the agent adds those routes, and the gateway's address is nobody's next hop.
func (u *Uplink) upstreamRoutes() (routes []GatewayRoute) {
	if u.Network.IsRouted() {
		return nil
	}
	for _, p := range u.RoutedPrefixes() {
		routes = append(routes, GatewayRoute{Destination: p, NextHop: u.Spec.Address(familyOf(p.Addr()))})
	}
	return routes
}

func (u *Uplink) routedTiers() (tiers []*Resource) {
	if u.Spec.routesAllTiers() {
		tiers = List(u.view, u.Gateway.Scope(), KindTier)
	}
	for _, name := range u.Spec.RoutedTiers {
		tiers = append(tiers, u.view.Get(u.Gateway.siblingID(KindTier, name)))
	}
	return slices.DeleteFunc(tiers, func(tier *Resource) bool { return !isValid(tier, "spec.cidrs") })
}

// routedPrefixesOf returns a tier's prefixes in the gateway's families. A dual-stack tier usually
// needs routed IPv6 but SNAT for IPv4, so its IPv4 prefixes stay behind SNAT if they are not routable.
func (u *Uplink) routedPrefixesOf(tier *Resource) []netip.Prefix {
	spec := tier.Spec.(*TierSpec)
	canUseSNAT := u.Spec.usesSNAT() && len(spec.ipv6Prefixes()) > 0 && u.hasFamily(IPv6)
	return slices.DeleteFunc(slices.Clone(spec.CIDRs), func(p netip.Prefix) bool {
		if !u.hasFamily(familyOf(p.Addr())) {
			return true
		}
		staysBehindSNAT := canUseSNAT && p.Addr().Is4() && !u.isRoutable(p)
		return staysBehindSNAT
	})
}

// hasFamily reports whether the gateway has an address of a family. If its addresses are not allocated yet, as
// in offline validation, it reports whether the gateway will get one.
func (u *Uplink) hasFamily(family IPFamily) bool {
	if u.Spec.isAllocated() {
		return u.Spec.Address(family).IsValid()
	}
	return len(u.Network.poolsOf(family)) > 0
}

func (u *Uplink) isRoutable(p netip.Prefix) bool {
	return iputil.SetOf(u.Network.RoutablePrefixes).ContainsPrefix(p)
}

// SNATPrefixes returns the sources that are translated to the gateway's IPv4 address: the VPC's
// IPv4 prefixes without the routed ones. A floating IP takes precedence.
func (u *Uplink) SNATPrefixes() []netip.Prefix {
	if !u.Spec.usesSNAT() || !u.hasFamily(IPv4) {
		return nil
	}

	var b netipx.IPSetBuilder
	b.AddSet(iputil.SetOf(u.vpcSpec().CIDRs))
	b.RemoveSet(iputil.SetOf(u.RoutedPrefixes()))
	b.RemovePrefix(defaultRoute(netip.IPv6Unspecified()))
	return iputil.BuildSet(&b).Prefixes()
}

// Chassis returns the chassis that can host the gateway, in order of preference. See [NetworkChassis.OrderFor].
func (u *Uplink) Chassis() []string {
	return NetworkChassisOf(u.view.Get(NetworkID(u.Spec.Network))).OrderFor(u.Gateway)
}

// Drains returns the network's drains of the gateway's Chassis.
func (u *Uplink) Drains() (drains []Drain) {
	network := NetworkChassisOf(u.view.Get(NetworkID(u.Spec.Network)))
	for _, d := range network.forGateway(u.Gateway).Drains {
		if slices.Contains(u.Chassis(), d.Chassis) {
			drains = append(drains, d)
		}
	}
	return drains
}
