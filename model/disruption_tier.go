package model

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file has the cutoffs that concern all guests of a tier or a VPC. See disruption_guest.go.

func (s *TierSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil {
		return nil
	}
	before := announcedTier(t.Before, t.Old.ID())
	after := announcedTier(t.After, t.Old.ID()) // if nil, the guests may pass to another tier
	if after != nil && slices.Equal(before.GatewayAddresses, after.GatewayAddresses) && reflect.DeepEqual(before.DHCP, after.DHCP) {
		return nil
	}
	guests := t.listGuests(t.Before.Referrers(t.Old.ID(), IndexOf(KindAttachment))...)
	if len(guests) == 0 {
		return nil
	}
	return t.listCutoffs(guests,
		describeRouterChange(before, guests[0].after),
		cutoff{
			field:   "spec.dhcp.ipv6Mode",
			problem: "the new IPv6 addresses cut off %s",
			fix:     restartInterface,
			measure: t.measureNewIPv6Mode,
		},
		cutoff{
			field:     "spec.dhcp.enabled",
			problem:   "without DHCP and router advertisements, %s will be cut off",
			fix:       "first give each guest static addresses and routes",
			isDelayed: true,
			measure:   guest.measureLostDHCP,
		},
		cutoff{
			field:     "spec.dhcp",
			problem:   "a route is no longer announced, so %s will be cut off from its destination",
			fix:       "list the destinations that the guests need in spec.dhcp.routes",
			isDelayed: true,
			measure:   guest.measureLostRoute,
		},
		cutoff{
			field:     "spec.dhcp.dnsServers",
			problem:   "no usable DNS server is announced any more, so %s will be cut off from DNS",
			fix:       "set spec.dhcp.dnsServers, or configure a server in each guest",
			isDelayed: true,
			measure:   t.measureLostDNSServers,
		})
}

// describeRouterChange covers the router's addresses, and its MAC, which follows from them.
func describeRouterChange(before, after *TierSpec) cutoff {
	c := cutoff{
		field:   "spec.cidrs",
		problem: "the router gets another MAC, which cuts off %s from other networks",
		fix:     restartInterface,
		measure: guest.measureRouterChange,
	}
	if !before.DHCP.IsEnabled() {
		c.fix = "in each guest, correct the gateway and run ip neighbor flush all"
	}
	lost := slices.DeleteFunc(slices.Clone(before.GatewayAddresses), func(addr netip.Addr) bool { return !after.lacksGateway(addr) })
	if len(lost) > 0 {
		c.field = "spec.gatewayAddresses"
		c.problem = "giving up the gateway %s cuts off %s from other networks"
		c.details = []any{joinValues(lost)}
		c.fix = "list it in spec.gatewayAddresses to keep it; or, " + c.fix
	}
	return c
}

// lacksGateway reports whether the tier has the subnet of an earlier gateway, but not that gateway.
// The guests of a removed subnet get new addresses, which has a warning of its own.
func (s *TierSpec) lacksGateway(addr netip.Addr) bool {
	return iputil.ContainsAddr(s.CIDRs, addr) && !slices.Contains(s.GatewayAddresses, addr)
}

func (g guest) measureRouterChange(family IPFamily) time.Duration {
	vpc := g.attachment.Scope()
	hasNewMAC := ipam.RouterMAC(vpc, g.before.GatewayAddresses) != ipam.RouterMAC(vpc, g.after.GatewayAddresses)
	if family == IPv6 && g.before.DHCP.IsEnabled() {
		// The guest's next hop is the link-local address, which is derived from the MAC.
		if hasNewMAC {
			return advertisementInterval
		}
		return unaffected
	}
	gateways := g.listUsedGateways(family)
	switch {
	case slices.ContainsFunc(gateways, g.after.lacksGateway):
		return g.leaseTime(family)
	case hasNewMAC && len(gateways) > 0:
		return guestNeighborLifetime
	}
	return unaffected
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

func (t Transition) measureNewIPv6Mode(g guest, family IPFamily) time.Duration {
	if family == IPv6 && g.changesIPv6Mode() && slices.ContainsFunc(t.listLostAddresses(g), netip.Addr.Is6) {
		return forever
	}
	return unaffected
}

func (g guest) measureLostDHCP(family IPFamily) time.Duration {
	switch {
	case !g.before.DHCP.IsEnabled() || g.after.DHCP.IsEnabled():
		return unaffected
	case family == IPv6:
		return routerLifetime
	case g.leaseTime(family) == forever:
		return unaffected
	}
	return g.leaseTime(family)
}

// renewsLease reports whether the guest drops the settings that are no longer announced.
func (g guest) renewsLease(family IPFamily) bool {
	return g.leaseTime(family) != forever && g.after.DHCP.IsEnabled()
}

func (g guest) measureLostRoute(family IPFamily) time.Duration {
	if !g.renewsLease(family) || iputil.IsEmpty(iputil.Subtract(g.before.routedIPv4(), g.after.routedIPv4())) {
		return unaffected
	}
	return g.leaseTime(family)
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

func (t Transition) measureLostDNSServers(g guest, family IPFamily) time.Duration {
	hadServer := slices.ContainsFunc(g.before.DHCP.DNSServers, family.contains)
	if !g.renewsLease(family) || !hadServer || slices.ContainsFunc(g.after.DHCP.DNSServers, g.hasFamilyOf) {
		return unaffected
	}
	// The VPC warns about the loss of its resolver, and a gateway about its deletion.
	gateway := PublicGateway(t.Before, g.attachment.Scope())
	losesGateway := gateway != nil && t.losesGateway(gateway.Metadata.Name)
	if losesGateway || !g.canUseExternalDNSServer(g.before) {
		return unaffected
	}
	return g.leaseTime(family)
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

func (s *VPCSpec) disruptions(t Transition) []Disruption {
	if t.Old == nil || t.New == nil {
		return nil
	}
	var cutoffs []cutoff
	if old := t.Old.Spec.(*VPCSpec); old.MTU != s.MTU {
		// A guest drops the packets that exceed its own MTU, so a larger MTU is no safer than a smaller one.
		cutoffs = append(cutoffs, cutoff{
			field:   "spec.mtu",
			problem: "guests do not all learn the new MTU at once, which can cut off %s from large packets",
			fix:     fmt.Sprintf("run ip link set eth0 mtu %d in each guest, and likewise for its interface on the hypervisor", s.MTU),
			measure: guest.measureNewMTU,
		})
	}
	oldDomain := DNSDomain(t.Old)
	newDomain := DNSDomain(t.New)
	switch {
	case oldDomain == "" || oldDomain == newDomain:
	case newDomain == "":
		cutoffs = append(cutoffs, cutoff{
			field:   "spec.dns.enabled",
			problem: "removing the resolver cuts off %s from DNS",
			fix:     "first announce another server in spec.dhcp.dnsServers of the tiers; then, " + restartInterface,
			measure: guest.measureLostResolver,
		})
	default:
		cutoffs = append(cutoffs, cutoff{
			field:   "spec.dns.domain",
			problem: "the search domain %s no longer exists, which cuts off %s from short DNS names",
			details: []any{oldDomain},
			fix:     restartInterface,
			measure: func(g guest, family IPFamily) time.Duration { return g.measureLostDomain(family, oldDomain) },
		})
	}
	var found []Disruption
	if len(cutoffs) > 0 {
		found = t.listCutoffs(t.listGuests(t.listAttachments()...), cutoffs...)
	}
	if t.Old.Spec.(*VPCSpec).LogConnections && !s.LogConnections {
		found = append(found, t.warn("spec.logConnections", "to keep them, set the field to true",
			"the change ends the recording, and deletes the recorded connections"))
	}
	return found
}

func (g guest) measureNewMTU(family IPFamily) time.Duration {
	if family == IPv6 && g.before.DHCP.IsEnabled() {
		return advertisementInterval
	}
	return g.leaseTime(family)
}

// usesResolver reports whether the guest has learned the address of the VPC's resolver in a family.
func (g guest) usesResolver(family IPFamily) bool {
	return g.before.DHCP.IsEnabled() && slices.Contains(g.before.DHCP.DNSServers, family.findFirst(ResolverAddresses()))
}

func (g guest) measureLostResolver(family IPFamily) time.Duration {
	switch {
	case !g.usesResolver(family) || g.canUseExternalDNSServer(g.before):
		return unaffected
	case !g.canUseExternalDNSServer(g.after):
		return forever
	}
	return g.leaseTime(family)
}

func (g guest) measureLostDomain(family IPFamily, domain string) time.Duration {
	switch {
	case !g.usesResolver(family) || g.before.DHCP.Domain != domain:
		return unaffected
	case g.after.DHCP.Domain == domain: // the tier names it
		return forever
	}
	return g.leaseTime(family)
}
