package oracle

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file has the parts of an expectation that go beyond the way of its first packet.

// LacksHolder reports whether a packet goes to an address in a tier of the VPC or of a peer, and nobody answers it
// there: no enabled guest has the address, and the packet is no ping to the VPC's own router.
// The network must have been built without Options.AssumeGuests.
func (v *VPC) LacksHolder(p Packet) bool {
	a := p.Dst
	isPing := p.Header == traffic.Packet{Family: traffic.IPv4, Protocol: traffic.ICMP, Type: 8} ||
		p.Header == traffic.Packet{Family: traffic.IPv6, Protocol: traffic.ICMPv6, Type: 128}
	if tier := v.FindTier(a); isPing && tier != nil && slices.Contains(tier.Routers, a) {
		return false
	}

	if e, _ := v.lookUp(a); e.peer != nil {
		v = e.peer
	}
	if v.FindTier(a) == nil || v.IsFrontend(a) {
		return false
	}
	return !slices.ContainsFunc(v.listUsers(a), func(g *Guest) bool { return g.Enabled })
}

// IsDeadEnd reports whether a private address takes the default route to a network that has no private subnet in its
// family, and does not route it. The generated DNS servers are in the subnets of their networks.
func (v *VPC) IsDeadEnd(a netip.Addr) bool {
	isPrivate := func(a netip.Addr) bool { return a.IsPrivate() || netip.MustParsePrefix("100.64.0.0/10").Contains(a) }
	e, _ := v.lookUp(a)
	if !isPrivate(a) || e.gateway == nil || e.prefix.Bits() != 0 || contains(e.gateway.routable, a) {
		return false
	}
	return !slices.ContainsFunc(e.gateway.allSubnets, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() && isPrivate(p.Addr()) })
}

// MeetsDeadEnd reports whether a packet for or from such an address passes a gateway on one of its regular paths.
func (a Answer) MeetsDeadEnd(p Packet) bool {
	return slices.ContainsFunc(a.Regular, func(path Path) bool {
		comesFromDeadEnd := path.Sender == nil && path.Entry != nil && path.Entry.VPC.IsDeadEnd(p.Src)
		return comesFromDeadEnd || path.Exit != nil && path.Exit.VPC.IsDeadEnd(p.Dst)
	})
}

func (p Packet) needsHandshake() bool {
	hasHandshake := p.Header.Protocol == traffic.TCP || p.Header.Protocol == traffic.SCTP
	return hasHandshake && !p.Header.Fragment
}

// LosesHandshake reports whether an ACL drops the reply to a TCP or SCTP packet on one of its regular paths.
// The generated rules treat all usual client ports alike.
func (a Answer) LosesHandshake(p Packet) bool {
	if !p.needsHandshake() {
		return false
	}
	reply, _ := p.Reply()

	drops := func(g *Guest, direction model.Direction, reply Packet) bool {
		return g != nil && g.Tier.ACL.Stateless && g.Tier.Decide(direction, reply).Action != model.Allow
	}
	for _, path := range a.Regular {
		isReplyRouted := path.Routed
		if path.isAsymmetric() {
			if !path.Sender.Tier.ACL.Stateless { // its connection tracking sees only one direction
				return true
			}
			isReplyRouted = !path.Routed
		}
		if !isReplyRouted || path.ToResolver {
			continue
		}

		// The server sees the addresses after NAT, and the client those before.
		translated, _ := path.Packet.Reply()
		if drops(path.Receiver, model.Egress, translated) || drops(path.Sender, model.Ingress, reply) {
			return true
		}
		if path.Diversion == DivertedInbound && path.Arrives() && (Answer{Regular: path.Forward()}).LosesHandshake(path.Packet) {
			return true
		}
	}
	return false
}

// isAsymmetric reports whether a path stays in one tier, and one of its two addresses is behind a next hop.
// The other address must be in the tier, and belong to none of the next hops.
func (path Path) isAsymmetric() bool {
	staysInTier := path.Sender != nil && path.Receiver != nil && path.Sender.Tier == path.Receiver.Tier
	if !staysInTier || path.Translated || path.Diversion != NotDiverted {
		return false
	}

	tier := path.Sender.Tier
	takesDetour := func(own, remote netip.Addr) bool {
		e, _ := tier.VPC.lookUp(remote)
		for _, hop := range e.nextHops {
			hasOwn := func(g *Guest) bool { return g.Enabled && slices.Contains(g.ListAddresses(), own) }
			if slices.ContainsFunc(tier.VPC.findOwners(hop), hasOwn) {
				return false
			}
		}
		return len(e.nextHops) > 0 && tier.VPC.FindTier(own) == tier
	}
	return path.LeavesSender() && (takesDetour(path.Packet.Src, path.Packet.Dst) || takesDetour(path.Packet.Dst, path.Packet.Src))
}

// LacksReturnRoute reports whether a router leads the reply to a TCP or SCTP packet away from the guest that has
// sent it on one of its regular paths.
func (a Answer) LacksReturnRoute(p Packet) bool {
	if !p.needsHandshake() {
		return false
	}

	return slices.ContainsFunc(a.Regular, func(path Path) bool {
		if path.Sender == nil {
			return false // a gateway accepts only the sources that are routed to it
		}

		home := path.Sender.Tier.VPC
		if path.Peer != nil {
			if e, _ := path.Peer.lookUp(p.Src); e.peer != home {
				return true
			}
		}
		e, _ := home.lookUp(p.Src)
		return e.tier == nil && len(e.nextHops) == 0
	})
}

// MaySendQuery reports whether a packet is a DNS query that a guest of the VPC can send from an address of its own tier.
// The resolver would forward such a query, whatever the rules.
func (v *VPC) MaySendQuery(p Packet) Bound {
	if !matchesPort("udp", dnsPort, p.Header) && !matchesPort("tcp", dnsPort, p.Header) {
		return Bound{}
	}

	resolver := findInFamily(Resolvers, p.Src)
	return v.Ask(NewPacket(p.Src, resolver, p.Header)).BreaksDeny()
}
