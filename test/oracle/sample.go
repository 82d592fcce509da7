package oracle

import (
	"math/rand/v2"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ListHosts returns the addresses of the VPC's guests and virtual IPs.
func (v *VPC) ListHosts() (addresses []netip.Addr) {
	for _, g := range v.Guests {
		addresses = append(addresses, g.Addresses...)
	}
	for _, vip := range v.virtualIPs {
		addresses = append(addresses, vip.addresses...)
	}
	return addresses
}

// ListBoundaries returns sorted unicast addresses that represent all that the networks can tell apart:
// those just inside and just outside each prefix and each single address in their specs.
func ListBoundaries(networks ...Network) (addresses []netip.Addr) {
	for _, network := range networks {
		for _, v := range network {
			for _, p := range v.listPrefixes() {
				last := netipx.PrefixLastIP(p)
				addresses = append(addresses, p.Addr().Prev(), p.Addr(), last, last.Next())
			}
		}
	}
	addresses = filter(addresses, netip.Addr.IsGlobalUnicast)
	// These addresses are special only in some VPCs, and the IPv4 ones are not global.
	addresses = slices.Concat(addresses, Resolvers, resolverRouters)
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

func (v *VPC) listPrefixes() []netip.Prefix {
	prefixes := slices.Clone(v.prefixes)
	singles := slices.Concat(v.ListHosts(), v.ListFrontends())
	for _, e := range v.table {
		prefixes = append(prefixes, e.prefix)
	}
	for _, g := range v.Gateways {
		prefixes = append(prefixes, g.blocked...)
	}
	for _, tier := range v.Tiers {
		singles = append(singles, tier.Routers...)
		for _, rule := range tier.ACL.Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	}
	for _, g := range v.Guests {
		prefixes = append(prefixes, g.Allowed...)
	}
	for _, group := range v.addressGroups {
		prefixes = append(prefixes, group...)
	}
	for _, group := range v.securityGroups {
		for _, rule := range group.Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	}
	for _, a := range singles {
		prefixes = append(prefixes, toHostPrefix(a))
	}
	return filter(prefixes, func(p netip.Prefix) bool { return p.Bits() > 0 && p.Addr().IsGlobalUnicast() })
}

// DrawPacket returns a packet with a random header at or next to a boundary of the generated rules.
// If a service of the VPC has the destination address, most headers match one of its listeners.
// Most packets to the address of a resolver are DNS queries.
func (v *VPC) DrawPacket(r *rand.Rand, src, dst netip.Addr) Packet {
	h := DrawHeader(r, src)
	services := filter(v.services, func(s service) bool { return s.address == dst })
	if len(services) > 0 && Chance(r, 80) {
		listener := Pick(r, Pick(r, services...).listeners...)
		h = traffic.Packet{Family: h.Family, Protocol: traffic.TCP, Port: uint16(listener.Port)}
		if listener.Protocol == "udp" {
			h.Protocol = traffic.UDP
		}
	}
	if slices.Contains(Resolvers, dst) && Chance(r, 70) {
		h = traffic.Packet{Family: h.Family, Protocol: Pick[uint8](r, traffic.TCP, traffic.UDP), Port: dnsPort}
	}
	return NewPacket(src, dst, h)
}

// DrawHeader returns a random header in the family of an address.
func DrawHeader(r *rand.Rand, a netip.Addr) traffic.Packet {
	const ipv6Fragment = 44 // Open vSwitch reports this protocol for all later fragments
	h := traffic.Packet{Family: traffic.IPv4}
	icmp := uint8(traffic.ICMP)
	if a.Is6() {
		h.Family = traffic.IPv6
		icmp = traffic.ICMPv6
	}
	h.Protocol = Pick(r, traffic.TCP, traffic.TCP, traffic.TCP, traffic.TCP, traffic.UDP, traffic.UDP, traffic.UDP, traffic.SCTP, icmp, icmp,
		Pick[uint8](r, 47, 47, 255, uint8(r.IntN(256))))
	h.Fragment = Chance(r, 8)
	switch {
	case h.Fragment && a.Is6():
		h.Protocol = ipv6Fragment
	case h.Fragment:
	case traffic.HasPorts(h.Protocol):
		h.Port = uint16(int(Pick(r, ports...)) + Pick(r, 0, 0, 0, 0, -1, 1))
	case h.Protocol == icmp:
		h.Type = drawICMPType(r, a.Is4())
		h.Code = drawICMPCode(r)
	}
	return h
}

// PickInFamily returns one of the addresses in the family of another. The result is invalid if there is none.
func PickInFamily(r *rand.Rand, addresses []netip.Addr, other netip.Addr) netip.Addr {
	candidates := filter(addresses, func(a netip.Addr) bool { return a.Is4() == other.Is4() })
	if len(candidates) == 0 {
		return netip.Addr{}
	}
	return Pick(r, candidates...)
}

// DrawAddresses returns two different addresses of one family. One belongs to a guest or is a
// frontend, and the other is often one of the boundaries. The source is no frontend.
func (v *VPC) DrawAddresses(r *rand.Rand, boundaries []netip.Addr) (src, dst netip.Addr) {
	hosts := v.ListHosts()
	for !src.IsValid() || !dst.IsValid() || src == dst || v.IsFrontend(src) {
		src = Pick(r, hosts...)
		others := Pick(r, hosts, boundaries, boundaries)
		if len(v.Peers) > 0 && Chance(r, 20) {
			others = v.Peers[0].ListHosts()
		}
		dst = PickInFamily(r, others, src)
		if Chance(r, 50) {
			src, dst = dst, src
		}
		if Chance(r, 25) {
			dst = PickInFamily(r, v.ListFrontends(), src)
		}
		if v.hasResolver && Chance(r, 8) {
			dst = PickInFamily(r, Resolvers, src)
		}
	}
	return src, dst
}
