package model

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file warns about the changes of a tier that cut off its running guests, because they keep using what they
// have learned by DHCP or from router advertisements. Each function named measure... is the measure of one
// cutoff: it returns when the guest's old setting expires, and whether the guest is affected at all.
// See disruption_guest.go for the types cutoff and guest.

// disruptions lists the ways in which a change of a tier can cut off guests, for Transition.Disruptions.
func (s *TierSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil {
		return nil
	}
	return append(t.listOutdatedSettings(), t.listUntrackedStreams()...)
}

// listUntrackedStreams warns if a tier becomes stateful. Its ports have no record of the earlier requests, so the
// UDP replies of its guests count as new connections, which the clients' ingress rules may deny.
func (t Transition) listUntrackedStreams() []Disruption {
	if t.New == nil || !CanMarkPackets(t.SchemaVersion) {
		return nil
	}

	before := ACLOf(t.Before, t.Old)
	after := ACLOf(t.After, t.New)
	becomesStateful := before != nil && after != nil && before.Stateless && !after.Stateless
	if !becomesStateful {
		return nil
	}

	found := t.warn("spec.acl", "restart the clients that only listen to a stream",
		"the tier becomes stateful, so its guests' UDP replies to other tiers can stop until each client sends again")
	return t.keepIfRunning([]Disruption{found}, t.Before.Referrers(t.Old.ID(), IndexOf(KindAttachment))...)
}

// listOutdatedSettings warns about the guests that keep what the tier has announced before.
func (t Transition) listOutdatedSettings() []Disruption {
	before := announcedTier(t.Before, t.Old.ID())
	after := announcedTier(t.After, t.Old.ID()) // if nil, the guests may pass to another tier
	if after != nil && before.announcesSameAs(after) {
		return nil
	}

	guests := t.listGuests(t.Before.Referrers(t.Old.ID(), IndexOf(KindAttachment))...)
	guests = slices.DeleteFunc(guests, func(g guest) bool { // a moved guest has warnings of its own
		return LeavesAddresses(g.attachment, t.After.Get(g.attachment.ID()))
	})
	if len(guests) == 0 {
		return nil
	}

	return t.listCutoffs(guests,
		describeRouterChange(before, guests[0].after),
		t.describeGrowth(guests[0].after),
		cutoff{
			cause:   "IPv6 mode",
			field:   "spec.dhcp.ipv6Mode",
			problem: func(guests string) string { return "the new IPv6 addresses cut off " + guests },
			fix:     restartInterface,
			measure: t.measureNewIPv6Mode,
		},
		cutoff{
			cause: "no DHCP",
			field: "spec.dhcp.enabled",
			problem: func(guests string) string {
				return "without DHCP and router advertisements, " + guests + " will be cut off"
			},
			fix:       "first give each guest static addresses and routes",
			isDelayed: true,
			measure:   guest.measureLostDHCP,
		},
		cutoff{
			cause: "lost route",
			field: "spec.dhcp",
			problem: func(guests string) string {
				return "a route is no longer announced, so " + guests + " will be cut off from its destination"
			},
			fix:       "list the destinations that the guests need in spec.dhcp.routes; dhclient keeps the route until the guest is reconnected",
			isDelayed: true,
			measure:   guest.measureLostRoute,
		},
		cutoff{
			cause: "new route",
			field: "spec.dhcp",
			problem: func(guests string) string {
				return "dhclient keeps its old routes, which can cut off " + guests + " from the destinations of the changed routes"
			},
			fix:     restartInterface,
			measure: guest.measureNewRoute,
		},
		cutoff{
			cause: "lost DNS servers",
			field: "spec.dhcp.dnsServers",
			problem: func(guests string) string {
				return "no usable DNS server is announced any more, so " + guests + " will be cut off from DNS"
			},
			fix:       "set spec.dhcp.dnsServers, or configure a server in each guest",
			isDelayed: true,
			measure:   t.measureLostDNSServers,
		})
}

// announcesSameAs reports whether two versions of a tier give their guests the same settings.
func (s *TierSpec) announcesSameAs(other *TierSpec) bool {
	return slices.Equal(s.CIDRs, other.CIDRs) &&
		slices.Equal(s.GatewayAddresses, other.GatewayAddresses) &&
		reflect.DeepEqual(s.DHCP, other.DHCP)
}

// describeGrowth covers the addresses that a tier gains. Suppose that 10.0.4.0/24 grows to 10.0.4.0/23, and a new guest
// gets 10.0.5.7. An old guest does not know that this address is on its link, so it sends through the router, while
// the new guest sends directly. The tier's ACL then sees only one direction of a connection, and drops its packets.
func (t Transition) describeGrowth(after *TierSpec) cutoff {
	c := cutoff{
		cause:   "new addresses",
		field:   "spec.cidrs",
		problem: func(guests string) string { return guests + " cannot reach the tier's new addresses" },
		fix:     restartInterface,
		measure: t.measureGrowth,
	}
	if !after.DHCP.IsEnabled() {
		c.fix = "in each guest, correct the prefix length, or add a direct route: ip route add PREFIX dev eth0"
	}
	return c
}

// measureGrowth returns when the guest learns by itself that the tier's new addresses are on its link.
func (t Transition) measureGrowth(g guest, family IPFamily) (time.Duration, bool) {
	// A guest that must change its address learns the new prefixes with that address, and has a warning of its own.
	address := family.findFirst(g.old.Addresses)
	if slices.Contains(t.listLostAddresses(g), address) {
		return 0, false
	}

	known := iputil.SetOf(g.before.CIDRs)
	grown := slices.DeleteFunc(slices.Clone(g.after.CIDRs), func(p netip.Prefix) bool {
		return !family.contains(p.Addr()) || known.ContainsPrefix(p)
	})
	if len(grown) == 0 {
		return 0, false
	}

	hasDHCP := g.before.DHCP.IsEnabled() && g.after.DHCP.IsEnabled()
	isOnlyOwnPrefix := len(grown) == 1 && grown[0].Contains(address)
	switch {
	case !hasDHCP:
		return forever, true
	case family == IPv6:
		return advertisementInterval, true
	case isOnlyOwnPrefix:
		return g.leaseTime(family), true // a renewal updates the netmask
	}
	return forever, true // DHCP announces the other prefixes as routes, which dhclient ignores in a renewal
}

// describeRouterChange covers the router's addresses, and its MAC, which follows from them.
func describeRouterChange(before, after *TierSpec) cutoff {
	c := cutoff{
		cause: "router MAC",
		field: "spec.cidrs",
		problem: func(guests string) string {
			return "the router gets another MAC, which cuts off " + guests + " from other networks"
		},
		fix:     restartInterface,
		measure: guest.measureRouterChange,
	}
	if !before.DHCP.IsEnabled() {
		c.fix = "in each guest, correct the gateway and run ip neighbor flush all"
	}

	// If the router also loses an address, the warning names that address instead of the MAC.
	lost := listLostGateways(before, after)
	if len(lost) > 0 {
		c.field = "spec.gatewayAddresses"
		c.cause = "lost gateway"
		c.problem = func(guests string) string {
			return "giving up the gateway " + joinValues(lost) + " cuts off " + guests + " from other networks"
		}
	}
	return c
}

// listLostGateways returns the gateways that a tier gives up, although it keeps at least a part of their subnets.
// The guests of a removed subnet get new addresses, which has a warning of its own.
func listLostGateways(before, after *TierSpec) (lost []netip.Addr) {
	for i, subnet := range before.CIDRs {
		gateway := before.GatewayAddresses[i]
		if slices.ContainsFunc(after.CIDRs, subnet.Overlaps) && !slices.Contains(after.GatewayAddresses, gateway) {
			lost = append(lost, gateway)
		}
	}
	return lost
}

func (g guest) measureRouterChange(family IPFamily) (time.Duration, bool) {
	vpc := g.attachment.Scope()
	hasNewMAC := ipam.RouterMAC(vpc, g.before.GatewayAddresses) != ipam.RouterMAC(vpc, g.after.GatewayAddresses)
	if family == IPv6 && g.before.DHCP.IsEnabled() {
		// The guest's next hop is the link-local address, which is derived from the MAC.
		if hasNewMAC {
			return advertisementInterval, true
		}
		return 0, false
	}

	gateways := g.listUsedGateways(family)
	isUsed := func(addr netip.Addr) bool { return slices.Contains(gateways, addr) }
	switch {
	case slices.ContainsFunc(listLostGateways(g.before, g.after), isUsed):
		return forever, true
	case hasNewMAC && len(gateways) > 0:
		return guestNeighborLifetime, true
	}
	return 0, false
}

// listUsedGateways returns the router's addresses that are next hops of the guest before the plan.
func (g guest) listUsedGateways(family IPFamily) (used []netip.Addr) {
	_, own := g.before.describeSubnets([]netip.Addr{family.findFirst(g.old.Addresses)})
	if len(own) == 0 {
		return nil
	}

	if !g.before.DHCP.IsEnabled() || g.before.DHCP.HasDefaultRoute() {
		used = append(used, own[0])
	}
	for _, route := range g.before.DHCP.RoutesVia(own[0]) {
		if slices.Contains(g.before.GatewayAddresses, route.NextHop) {
			used = append(used, route.NextHop)
		}
	}
	return used
}

func (g guest) changesIPv6Mode() bool { return g.before.DHCP.IPv6Mode != g.after.DHCP.IPv6Mode }

func (t Transition) measureNewIPv6Mode(g guest, family IPFamily) (time.Duration, bool) {
	if family == IPv6 && g.changesIPv6Mode() && slices.ContainsFunc(t.listLostAddresses(g), netip.Addr.Is6) {
		return forever, true
	}
	return 0, false
}

func (g guest) measureLostDHCP(family IPFamily) (time.Duration, bool) {
	switch {
	case !g.before.DHCP.IsEnabled() || g.after.DHCP.IsEnabled():
		return 0, false
	case family == IPv6:
		return routerLifetime, true
	case g.leaseTime(family) == forever:
		return 0, false // the guest never has to renew its lease
	}
	return g.leaseTime(family), true
}

// renewsLease reports whether the guest drops the settings that are no longer announced.
func (g guest) renewsLease(family IPFamily) bool {
	return g.leaseTime(family) != forever && g.after.DHCP.IsEnabled()
}

func (g guest) measureLostRoute(family IPFamily) (time.Duration, bool) {
	if !g.renewsLease(family) || iputil.IsEmpty(iputil.Subtract(g.before.routedIPv4(), g.after.routedIPv4())) {
		return 0, false
	}
	return g.leaseTime(family), true
}

// routedIPv4 returns the addresses outside the tier to which DHCP gives guests a route. It always
// includes the resolver, whose removal has a warning of its own.
func (s *TierSpec) routedIPv4() *netipx.IPSet {
	prefixes := []netip.Prefix{iputil.HostPrefix(ResolverIPv4())}
	if s.DHCP.HasDefaultRoute() {
		prefixes = append(prefixes, netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	}
	for _, route := range s.DHCP.Routes {
		if route.Destination.Addr().Is4() {
			prefixes = append(prefixes, route.Destination)
		}
	}
	return iputil.SetOf(prefixes)
}

// measureNewRoute covers the destinations that get their first route, or another next hop.
func (g guest) measureNewRoute(family IPFamily) (time.Duration, bool) {
	if family == IPv6 || !g.before.DHCP.IsEnabled() || !g.after.DHCP.IsEnabled() {
		return 0, false
	}

	before := g.before.listIPv4Routes()
	after := g.after.listIPv4Routes()

	// The next hop can change only at the first address of a destination, or just after its last address.
	for _, route := range slices.Concat(before, after) {
		for _, addr := range []netip.Addr{route.Destination.Addr(), netipx.PrefixLastIP(route.Destination).Next()} {
			nextHop := findNextHop(after, addr)
			if nextHop.IsValid() && nextHop != findNextHop(before, addr) {
				return forever, true
			}
		}
	}
	return 0, false
}

// listIPv4Routes returns the IPv4 routes that DHCP announces to destinations outside the tier. The next hop
// 0.0.0.0 stands for any address of the router, because the change of a gateway has a warning of its own.
func (s *TierSpec) listIPv4Routes() []DHCPRoute {
	router := netip.IPv4Unspecified()
	routes := s.DHCP.RoutesVia(router)
	for i, route := range routes {
		if slices.Contains(s.GatewayAddresses, route.NextHop) {
			routes[i].NextHop = router
		}
	}

	if s.DHCP.HasDefaultRoute() {
		routes = append(routes, DHCPRoute{Destination: netip.PrefixFrom(netip.IPv4Unspecified(), 0), NextHop: router})
	}
	return routes
}

// findNextHop returns the next hop of the most specific route to addr, or the zero address if there is no route.
func findNextHop(routes []DHCPRoute, addr netip.Addr) netip.Addr {
	var best DHCPRoute
	for _, route := range routes {
		if route.Destination.Contains(addr) && route.Destination.Bits() > best.Destination.Bits() {
			best = route
		}
	}
	return best.NextHop
}

func (t Transition) measureLostDNSServers(g guest, family IPFamily) (time.Duration, bool) {
	hadServer := slices.ContainsFunc(g.before.DHCP.DNSServers, family.contains)
	if !g.renewsLease(family) || !hadServer || slices.ContainsFunc(g.after.DHCP.DNSServers, g.hasFamilyOf) {
		return 0, false
	}

	// The VPC warns about the loss of its resolver, and a gateway about its deletion.
	gateway := PublicGateway(t.Before, g.attachment.Scope())
	losesGateway := gateway != nil && t.losesGateway(gateway.Metadata.Name)
	if losesGateway || !g.canUseExternalDNSServer(g.before) {
		return 0, false
	}
	return g.leaseTime(family), true
}

// hasFamilyOf reports whether the guest has an address of the same IP family as addr before the plan.
func (g guest) hasFamilyOf(addr netip.Addr) bool {
	return slices.ContainsFunc(g.old.Addresses, familyOf(addr).contains)
}

// canUseExternalDNSServer reports whether a tier announces a server other than the VPC's resolver, in a family of the guest.
func (g guest) canUseExternalDNSServer(tier *TierSpec) bool {
	return slices.ContainsFunc(tier.DHCP.DNSServers, func(addr netip.Addr) bool {
		return g.hasFamilyOf(addr) && !slices.Contains(ResolverAddresses(), addr)
	})
}
