package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file decides which DNS servers the guests of a tier get, and checks that they can use those servers:
//
//	the tier has spec.dhcp.dnsServers   guest -> those servers
//	else, the VPC has DNS enabled       guest -> the VPC's resolver -> dnsServers of the external network
//	else                                guest -> dnsServers of the external network
//
// The agent runs the resolver, behind a port of the VPC's router. The hooks of VPCs, tiers and external networks
// call the checks in this file. For the names that the resolver knows, see dns.go.

const (
	// DNSPort is the UDP and TCP port of the resolver and of upstream servers.
	DNSPort = 53
	// ResolverLinkName takes the place of a tier's name in the names of the resolver's switch and ports.
	ResolverLinkName = "service.local"

	// maxUpstreamDNSServers applies to each IP family. Resolver libraries use no more (resolv.conf(5)).
	maxUpstreamDNSServers = 3
)

// ResolverIPv4 returns the IPv4 address of the resolver of every VPC that has DNS enabled.
func ResolverIPv4() netip.Addr { return netip.MustParseAddr("169.254.169.254") }

// ResolverIPv6 returns the IPv6 address of the resolver.
func ResolverIPv6() netip.Addr { return netip.MustParseAddr("fd00:ec2::254") }

// ResolverAddresses returns ResolverIPv4 and ResolverIPv6.
func ResolverAddresses() []netip.Addr { return []netip.Addr{ResolverIPv4(), ResolverIPv6()} }

// ResolverPrefixes returns the subnets of the link between a VPC's router and its resolver, in the
// order of ResolverAddresses.
func ResolverPrefixes() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("169.254.169.252/30"), netip.MustParsePrefix("fd00:ec2::250/125")}
}

// DNSStatus is the state of a VPC's resolver.
type DNSStatus struct {
	Addresses              []netip.Addr `json:"addresses" doc:"Addresses at which guests reach the resolver."`
	Forwarders             []netip.Addr `json:"forwarders,omitempty" doc:"Servers that get the queries for other names. Without any, those queries are refused."`
	ChassisWithoutAgent    []string     `json:"chassisWithoutAgent,omitzero" doc:"Chassis that must answer guests, but on which no agent has announced its DNS service. Absent if the southbound database is not available."`
	ChassisWithSilentAgent []string     `json:"chassisWithSilentAgent,omitempty" doc:"Chassis that must answer guests, and whose agent has announced its DNS service, but does not answer on its API."`
	ChassisWithoutUpstream []string     `json:"chassisWithoutUpstream,omitempty" doc:"Chassis that must answer guests, and whose agent reports that none of the forwarders answers."`
}

// UpstreamDNSServers returns the dnsServers of the network of a VPC's public gateway, or nil if it has no such gateway.
func UpstreamDNSServers(v View, vpc string) []netip.Addr {
	for _, gateway := range List(v, vpc, KindGateway) {
		if spec := gateway.Spec.(*GatewaySpec); spec.Type == GatewayPublic {
			if network := getNetwork(v, spec.Network); network != nil {
				return network.Spec.(*ExternalNetworkSpec).DNSServers
			}
		}
	}
	return nil
}

// DNSForwarders returns the servers to which a VPC's resolver forwards the queries for other names.
// It returns nil if the VPC has no resolver, or if the resolver refuses them.
func DNSForwarders(v View, vpc string) []netip.Addr {
	r := v.Get(VPCID(vpc))
	if DNSDomain(r) == "" || !r.Spec.(*VPCSpec).DNS.forwards() {
		return nil
	}
	return UpstreamDNSServers(v, vpc)
}

// WithDNSDefaults returns the tier with the DHCP settings that its guests receive. Its DNS servers
// default to the VPC's resolver if there is one, and otherwise to UpstreamDNSServers.
func (s *TierSpec) WithDNSDefaults(v View, vpc string) *TierSpec {
	if domain := DNSDomain(v.Get(VPCID(vpc))); domain != "" {
		return s.withResolver(domain)
	}
	if len(s.DHCP.DNSServers) > 0 {
		return s
	}

	spec := *s
	spec.DHCP.DNSServers = s.filterByFamily(UpstreamDNSServers(v, vpc))
	return &spec
}

// withResolver is WithDNSDefaults for a VPC with a resolver and this domain.
func (s *TierSpec) withResolver(domain string) *TierSpec {
	spec := *s
	spec.DHCP.Domain = cmp.Or(s.DHCP.Domain, domain)
	if len(s.DHCP.DNSServers) == 0 {
		spec.DHCP.DNSServers = s.filterByFamily(ResolverAddresses())
	}

	for _, addr := range s.filterByFamily(ResolverAddresses()) {
		if slices.Contains(spec.DHCP.DNSServers, addr) && s.needsRouteTo(addr) {
			spec.DHCP.Routes = append(slices.Clip(spec.DHCP.Routes), DHCPRoute{Destination: iputil.HostPrefix(addr)})
		}
	}
	return &spec
}

// needsRouteTo reports whether DHCP must announce a host route for an address, so that guests send to their
// gateway. That is so if they get no default route, or if a wider route names a next hop. A host route that the
// user has written is left alone.
func (s *TierSpec) needsRouteTo(addr netip.Addr) bool {
	needed := !s.DHCP.HasDefaultRoute()
	for _, route := range s.DHCP.Routes {
		if route.Destination == iputil.HostPrefix(addr) {
			return false
		}
		if route.Destination.Contains(addr) && route.NextHop.IsValid() {
			needed = true
		}
	}
	return needed
}

// filterByFamily returns those of the addresses in whose IP family the tier has a prefix.
func (s *TierSpec) filterByFamily(addresses []netip.Addr) (usable []netip.Addr) {
	for _, addr := range addresses {
		if slices.ContainsFunc(s.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() == addr.Is4() }) {
			usable = append(usable, addr)
		}
	}
	return usable
}

// HasResolvConf reports whether the agent writes a resolv.conf for the attachment.
func (s *AttachmentSpec) HasResolvConf() bool { return s.Plug != nil && s.Plug.Type == PlugNetns }

// listDNSServerUsers returns the resources whose rows have the DNS servers of an external network.
func listDNSServerUsers(v View, network ID) (users []*Resource) {
	for _, gateway := range v.Referrers(network, IndexOf(KindGateway)) {
		vpc := v.Get(VPCID(gateway.Scope()))
		if vpc == nil || gateway.Spec.(*GatewaySpec).Type != GatewayPublic {
			continue
		}

		if DNSDomain(vpc) != "" {
			users = append(users, vpc)
		} else {
			users = slices.Concat(users, List(v, vpc.Scope(), KindTier), v.Referrers(vpc.ID(), indexResolvConfs))
		}
	}
	return users
}

// listIndirectDependents returns the attachments whose resolv.conf gains or loses the network's DNS servers,
// because a public gateway is created or deleted. Dependents calls this hook.
func (s *GatewaySpec) listIndirectDependents(v View, before, after *Resource) []*Resource {
	vpc := cmp.Or(after, before).Scope()
	isUpdate := before != nil && after != nil // the network and the type are immutable
	if isUpdate || s.Type != GatewayPublic || DNSDomain(v.Get(VPCID(vpc))) != "" {
		return nil
	}
	return v.Referrers(VPCID(vpc), indexResolvConfs)
}

// indexResolvConfs selects the attachments of a VPC for which HasResolvConf is true. Unlike a list of
// all attachments, it does not conflict with other attaches. The value is part of the stored format.
const indexResolvConfs Index = "resolvConfs"

// checkUpstreamDNSServers rejects the addresses at which the agent would find its own hypervisor, or no single server.
func (c *checker) checkUpstreamDNSServers(servers []netip.Addr) {
	const field = "spec.dnsServers"
	if !c.checkSizePerFamily(field, "DNS servers", servers, maxUpstreamDNSServers, maxUpstreamDNSServers) {
		return
	}

	for i, server := range servers {
		if !server.IsValid() {
			continue
		}
		const fix = "use the unicast address of a resolver that the hypervisors can reach"
		if special, ok := iputil.FindSpecialRange(iputil.HostPrefix(server)); ok {
			c.reject(fieldpath.Index(field, i), fmt.Sprintf("%s is in %s", server, special), fix)
		} else if iputil.ContainsAddr(ResolverPrefixes(), server) {
			c.reject(fieldpath.Index(field, i), fmt.Sprintf("%s is reserved for the resolvers of VPCs", server), fix)
		}
	}
	checkUnique(c, field, servers)
}

// listResolverEntries returns the routing table's entries for the link to a VPC's resolver.
func listResolverEntries(vpc *Resource) (entries []RouteEntry) {
	if DNSDomain(vpc) == "" {
		return nil
	}
	for _, p := range ResolverPrefixes() {
		entries = append(entries, RouteEntry{Prefix: p, Type: RouteResolver, Owner: vpc, field: "spec.dns.enabled"})
	}
	return entries
}

// checkResolverLink rejects the VPC's own prefixes and routes that would take the resolver's traffic.
// Gateways and peerings report the conflicts of their networks and peers.
func (v *Validator) checkResolverLink(vpc *Resource) {
	for _, link := range listResolverEntries(vpc) {
		for _, other := range v.routingTable(vpc.Scope()).entries {
			// The table has an entry of type RouteUnused for each prefix in the VPC's spec.cidrs.
			isOwnPrefix := other.Type == RouteUnused && other.Prefix.Overlaps(link.Prefix) && isValid(vpc, "spec.cidrs")
			isHidingRoute := other.isStatic() && other.hides(link)
			if isOwnPrefix || isHidingRoute {
				problem := fmt.Sprintf("%s of %s overlaps %s, which the VPC's resolver uses", other.Prefix, other.Owner.ID(), link.Prefix)
				v.rejectEither(conflictSide{other.cause(), diag.CodeTaken, problem}, conflictSide{link.cause(), diag.CodeTaken, problem},
					"use another prefix, or set spec.dns.enabled of the VPC to false")
			}
		}
	}
}

// checkOwnDNSServers warns if the servers that a tier lists cannot do what the VPC's DNS settings suggest.
func (v *Validator) checkOwnDNSServers(tier *Resource) {
	spec := tier.Spec.(*TierSpec)
	servers := spec.DHCP.DNSServers
	if len(servers) == 0 || !isValid(tier, "spec") {
		return
	}
	vpc := v.view.Get(VPCID(tier.Scope()))
	if !isValid(vpc, "spec") {
		return
	}

	isResolver := func(server netip.Addr) bool { return slices.Contains(ResolverAddresses(), server) }
	// A guest may run a server that forwards to the resolver. Nothing answers at the gateway.
	mayKnowNames := func(server netip.Addr) bool {
		isGuest := iputil.ContainsAddr(vpc.Spec.(*VPCSpec).CIDRs, server) && !slices.Contains(spec.GatewayAddresses, server)
		return isGuest || isResolver(server)
	}

	at := fieldRef{tier, "spec.dhcp.dnsServers"}
	switch hasResolver := DNSDomain(vpc) != ""; {
	case !hasResolver && slices.ContainsFunc(servers, isResolver):
		v.warn(at, "names the VPC's resolver, but the VPC has DNS disabled", "set spec.dns.enabled of the VPC, or list another server")
	case hasResolver && !slices.ContainsFunc(servers, mayKnowNames) && isInput(tier):
		v.warn(at, "none of these servers knows the VPC's names", "remove the field, so that the guests use the VPC's resolver")
	case hasResolver && !slices.ContainsFunc(servers, mayKnowNames):
		v.warn(fieldRef{vpc, "spec.dns.enabled"}, fmt.Sprintf("the guests of %s use DNS servers that do not know the VPC's names", tier.ID()),
			"remove spec.dhcp.dnsServers from the tier")
	}
}

// checkRoutesToResolver rejects a DHCP route that leads the guests' queries to another guest, such as a metadata server.
func (v *Validator) checkRoutesToResolver(tier *Resource) {
	spec := tier.Spec.(*TierSpec)
	vpc := v.view.Get(VPCID(tier.Scope()))
	if DNSDomain(vpc) == "" || !isValid(tier, "spec") {
		return
	}
	announced := spec.withResolver(DNSDomain(vpc)).DHCP.DNSServers
	if !slices.Contains(announced, ResolverIPv4()) {
		return
	}

	for i, route := range spec.DHCP.Routes {
		leadsToGuest := route.NextHop.IsValid() && !slices.Contains(spec.GatewayAddresses, route.NextHop)
		if leadsToGuest && route.Destination == iputil.HostPrefix(ResolverIPv4()) {
			v.rejectFirstInput(fmt.Sprintf("%s routes %s, the address of the VPC's resolver, to %s", tier.ID(), ResolverIPv4(), route.NextHop),
				"remove the route, or set spec.dns.enabled of the VPC to false",
				fieldRef{tier, fieldpath.Index("spec.dhcp.routes", i)}, fieldRef{vpc, "spec.dns.enabled"})
		}
	}
}
