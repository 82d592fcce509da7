package translate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A tier route is a Route that lists tiers. It sends their traffic with the public gateway through a next hop,
// such as a firewall, or drops it. If the virtual IP "fw" has the address 10.0.9.100:
//
//	kind: Route
//	metadata: {name: inspect, vpc: shop}
//	spec: {destination: 0.0.0.0/0, tiers: [app], nextHops: [{virtualIP: fw}]}
//
//	Logical_Router_Policy  31602  between app and the gateway, with a forged source  drop
//	Logical_Router_Policy  31601  from app's addresses to the gateway                reroute to 10.0.9.100
//	Logical_Router_Policy  31601  from the gateway to app                            reroute to 10.0.9.100
//	Logical_Router_Policy  31600  all other IPv4 packets between the two             drop

// addTierRoute adds the router policies that take the packets between some tiers and the public gateway.
// Policies run after routing and destination NAT, so they see both ports. Static routes cannot do
// this: the connected route of the external subnet would win over them.
//
// The drop is all that a blackhole route needs. With a next hop it makes the route fail closed,
// because ovn-northd omits a reroute whose next hop it cannot resolve.
func (b *builder) addTierRoute(spec *model.RouteSpec) {
	vpc := b.resource.Scope()
	gateway := model.PublicGateway(b.view, vpc)
	if gateway == nil {
		return
	}
	gatewayPort := GatewayPortName(vpc, gateway.Metadata.Name)

	// The destination is 0.0.0.0/0 or ::/0, so it only selects an IP family.
	inFamily := match.Is(match.IP4)
	if spec.Destination.Addr().Is6() {
		inFamily = match.Is(match.IP6)
	}
	keepInFamily := func(prefixes []netip.Prefix) []netip.Prefix {
		return slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return !spec.Destination.Overlaps(p) })
	}

	table := model.RoutingTableOf(b.view, vpc)
	for _, tier := range spec.Tiers {
		tierPort := RouterPortName(vpc, tier)
		outbound := match.And(match.Port(match.Inport, tierPort), match.Port(match.Outport, gatewayPort))
		inbound := match.And(match.Port(match.Inport, gatewayPort), match.Port(match.Outport, tierPort))
		b.addPolicy(vpc, b.rowKey(tier+"/drop"), prioTierRouteDropPolicy, "drop", match.And(inFamily, match.Or(outbound, inbound)))

		gateways := keepInFamily(iputil.HostPrefixes(b.tierSpec(tier).GatewayAddresses))
		if spec.Blackhole || len(gateways) == 0 {
			continue
		}

		// A reroute hides the policies that validate sources, so the route must do that itself:
		//   - The next hop's tier may admit ICMP from any gateway, which a guest could forge or provoke.
		//   - A guest's call to a floating IP returns from the gateway. Without SNAT it keeps a forged source.
		//   - All other outbound sources must be behind the tier.
		forged := match.Or(
			match.And(outbound, matchSource(gateways...)),
			match.And(inbound, matchSource(keepInFamily(b.vpcSpec().CIDRs)...)))
		b.addPolicy(vpc, b.rowKey(tier+"/forged-source"), prioTierRouteForgedPolicy, "drop", forged)

		sources := keepInFamily(table.AddressesBehind(tier).Prefixes())
		b.addReroute(spec, tier+"/outbound", match.And(outbound, matchSource(sources...)))
		b.addReroute(spec, tier+"/inbound", match.And(inFamily, inbound))
	}

	// The router knows the MAC of an attachment, but must ask for that of a virtual IP.
	if spec.Destination.Addr().Is6() && !spec.Blackhole && spec.NextHops[0].VirtualIP != "" {
		b.addSolicitationRoute(b.rowKey("solicitation"), b.findNextHopAddress(spec, spec.NextHops[0]))
	}
}

// UnusedRouteTable is a route table that no router port selects, so its routes carry no traffic.
const UnusedRouteTable = nbdb.KeyPrefix + "unused"

// addSolicitationRoute lets the router resolve the IPv6 next hop of a policy.
//
// OVN sends a neighbor solicitation to the next hop's multicast group (RFC 4861, 7.2.2) only if a static
// route has that next hop. Otherwise it uses the group of the packet's destination, and gets no answer.
// All traffic would then stop as soon as the next hop's MAC binding expires.
func (b *builder) addSolicitationRoute(key string, nextHop netip.Addr) {
	router := RouterUUID(b.owner, b.resource.Scope())
	route := b.addStaticRoute(router, key, iputil.HostPrefix(nextHop), nextHop.String())
	route.RouteTable = UnusedRouteTable
}

// addReroute adds a policy that forwards packets to the only next hop of a tier route.
func (b *builder) addReroute(spec *model.RouteSpec, purpose string, m match.Expr) {
	nextHop := b.findNextHopAddress(spec, spec.NextHops[0])
	policy := b.addPolicy(b.resource.Scope(), b.rowKey(purpose), prioReroutePolicy, nbdb.LogicalRouterPolicyActionReroute, m)
	policy.Nexthops = []string{nextHop.String()}
}
