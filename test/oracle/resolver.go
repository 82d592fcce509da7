package oracle

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const dnsPort = 53

// Resolvers are the addresses of the resolver in each VPC that has DNS enabled.
var Resolvers = []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("fd00:ec2::254")}

// The link between the router and the resolver.
var (
	resolverSubnets = []netip.Prefix{netip.MustParsePrefix("169.254.169.252/30"), netip.MustParsePrefix("fd00:ec2::250/125")}
	resolverRouters = []netip.Addr{netip.MustParseAddr("169.254.169.253"), netip.MustParseAddr("fd00:ec2::253")}
)

// IsOnResolverLink reports whether the VPC has a resolver, and an address is in one of its subnets.
func (v *VPC) IsOnResolverLink(a netip.Addr) bool {
	return v.hasResolver && contains(resolverSubnets, a)
}

// isQuery reports whether a packet is a DNS query to the VPC's resolver.
func (v *VPC) isQuery(p Packet) bool {
	isDNS := matchesPort("udp", dnsPort, p.Header) || matchesPort("tcp", dnsPort, p.Header)
	return v.hasResolver && slices.Contains(Resolvers, p.Dst) && isDNS
}

// applyResolverGuard ends a routed packet that has an address of the resolver's link. Only a query from
// an address of the sender's own tier passes.
func (v *VPC) applyResolverGuard(path Path, in link) []Path {
	if in.tier == nil || !contains(in.tier.Prefixes, path.Packet.Src) || !v.isQuery(path.Packet) {
		return path.end(api.OutcomeDropped)
	}
	path.ToResolver = true
	return path.end(api.OutcomeDelivered)
}
