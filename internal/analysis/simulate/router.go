package simulate

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file simulates a router. A packet passes routePacket, translateAndForward, forwardPacket and
// sendToNextHop, in that order. If the router answers the packet itself, as it does for a ping to its own
// address, the walk continues with that reply.

// routePacket runs the router's ingress pipeline (ovn-northd(8), Logical Router Datapaths).
func (w *walker) routePacket(in *routerPort, p match.Packet) api.Outcome {
	w.verdict.Routed = true

	if in.router.disabled || in.disabled {
		return w.dropPacket(in.place(), "the router is disabled")
	}
	// OVN 23.03 also routes unicast packets that arrive in multicast frames.
	if !in.acceptsMAC(p.EthDst) && !matchesPredicate(match.EthMcast, p) {
		return w.dropPacket(in.place(), "the destination MAC is not the router's")
	}
	if !matchesPredicate(match.IP, p) || matchesPredicate(match.ND, p) {
		return w.dropPacket(in.place(), "non-IP and neighbor discovery packets are not routed")
	}
	if p.Src.Is4() && in.router.hasAddress(p.Src) && !in.admitsSNATSource(p.Src) {
		return w.dropPacket(in.place(), "the source address belongs to the router")
	}
	if in.router.hasBroadcast(p.Src) {
		return w.dropPacket(in.place(), "the source is a broadcast address")
	}
	if matchesPredicate(match.NDRS, p) || matchesPredicate(match.NDRA, p) {
		return w.dropPacket(in.place(), "router discovery is not routed")
	}

	return w.translateAndForward(in, p)
}

// translateAndForward applies destination NAT to a packet that the router has admitted, and routes it.
func (w *walker) translateAndForward(in *routerPort, p match.Packet) api.Outcome {
	if !w.balancePacket(in.place(), in.router.balancers, &p) {
		return api.OutcomeRejected
	}
	if rule := in.router.findDNAT(p.Dst); rule != nil && in.isExternal() {
		w.translateDestination(in.place(), rule.row, &p, rule.logical.Addr())
	}

	if in.router.hasAddress(p.Dst) {
		if w.opts.KeepLocalPackets || !w.reroutesLocalPacket(in, p) {
			return w.handleLocalPacket(in, p)
		}
		w.verdict.IsForRouter = true
	}
	if matchesPredicate(match.EthBcast, p) || matchesPredicate(match.IP4Mcast, p) || matchesPredicate(match.IP6Mcast, p) {
		return w.dropPacket(in.place(), "broadcast and multicast are not routed")
	}
	if p.TTL <= 1 {
		return w.sendTimeExceeded(in, p)
	}
	return w.forwardPacket(in, p)
}

// forwardPacket sends a packet to a connected network or to a next hop.
func (w *walker) forwardPacket(in *routerPort, p match.Packet) api.Outcome {
	out, nextHop := w.selectRoute(in, p.Dst)
	if isBlackhole := !nextHop.IsValid(); isBlackhole {
		return w.dropPacket(in.place(), Blackhole)
	}
	if out == nil {
		return w.stopPacket(in.place(), api.OutcomeNoRoute)
	}
	p.TTL--
	return w.sendToNextHop(in, out, nextHop, p)
}

// sendToNextHop applies the policies, and sends a packet to another router, an external network or a guest.
func (w *walker) sendToNextHop(in, out *routerPort, nextHop netip.Addr, p match.Packet) api.Outcome {
	p.Inport = in.name
	p.Outport = out.name
	p.EthSrc = out.mac
	out, nextHop = w.applyPolicies(in, out, nextHop, p)
	if out == nil {
		return api.OutcomeDropped // by a policy
	}

	// A policy may have rerouted the packet.
	p.Outport = out.name
	p.EthSrc = out.mac

	if link := w.network.routerPorts[out.link]; link != nil {
		p.EthDst = link.mac
		return w.routePacket(link, p)
	}
	if out.isExternal() {
		return w.leaveGateway(out, p)
	}
	if out.peering {
		return w.verdict.outcomeOfLeaving() // the peer's rows are not part of this network
	}

	// The next hop is on a switch of the VPC. Find its port and MAC.
	to := out.findNeighbor(nextHop)
	switch holder := w.findHolder(out, nextHop); {
	case holder != nil:
		// The router learns the MAC for a virtual or allowed address from the guest that holds the address.
		to = holder
		p.EthDst = holder.addresses[0].mac
		p.Inport = out.peer.row.Name
		w.verdict.toHolder = p
	case to != nil:
		p.EthDst = to.lookupMAC(nextHop)
	case w.verdict.Replied:
		return w.dropPacket(in.place(), "no host for the router's reply")
	default:
		return w.stopPacket(in.place(), api.OutcomeNoHost)
	}

	if w.verdict.Replied {
		return w.deliverReply(out, to, p)
	}
	return w.receiveFromRouter(out, to, p)
}

// sendTimeExceeded handles a packet whose TTL has expired. OVN sends no ICMP error for fragments,
// or for IPv6 sources outside the networks of the input port.
func (w *walker) sendTimeExceeded(in *routerPort, p match.Packet) api.Outcome {
	from, onLink := in.selectSource(p.Src)
	isRemoteIPv6 := p.Src.Is6() && !onLink
	if p.Frag || isRemoteIPv6 {
		return w.dropPacket(in.place(), "TTL exceeded")
	}

	reply := p
	reply.Src = from
	reply.Dst = p.Src
	reply.ICMPCode = 0
	if p.Src.Is6() {
		reply.Proto = traffic.ICMPv6
		reply.ICMPType = timeExceededV6
		return w.routeReply(in, reply)
	}

	reply.Proto = traffic.ICMP
	reply.ICMPType = timeExceeded
	// The IPv4 error is not routed: it returns to the sender's MAC.
	reply.EthSrc = in.mac
	reply.EthDst = p.EthSrc
	reply.TTL = 254
	if in.peer != nil {
		for _, to := range in.peer.sw.ports {
			if to.hasMAC(reply.EthDst) {
				w.addStep(&ReplyStep{Place: in.place()})
				return w.deliverReply(in, to, reply)
			}
		}
	}
	return w.dropPacket(in.place(), "TTL exceeded")
}

// handleLocalPacket handles a packet addressed to the router. The router sends an echo reply for an
// echo request, and a reset or an ICMP unreachable error for anything else.
func (w *walker) handleLocalPacket(in *routerPort, p match.Packet) api.Outcome {
	if p.Frag {
		return w.dropPacket(in.place(), "the router does not accept fragments")
	}

	reply := reverseEndpoints(p)
	switch {
	case isEchoRequest(p) && p.Dst.Is6():
		reply.ICMPType = echoReplyV6
	case isEchoRequest(p):
		reply.ICMPType = echoReply
	case in.router.hasGateway:
		return w.dropPacket(in.place(), "a gateway router replies only to ping")
	case p.Proto == traffic.TCP || p.Proto == traffic.SCTP:
		// A TCP reset or SCTP abort keeps the protocol.
	case p.Dst.Is6():
		reply.Proto = traffic.ICMPv6
		reply.ICMPType = unreachableV6
		reply.ICMPCode = codeAddressUnreachableV6
		if p.Proto == traffic.UDP {
			reply.ICMPCode = codePortUnreachableV6
		}
	default:
		reply.Proto = traffic.ICMP
		reply.ICMPType = unreachable
		reply.ICMPCode = codeProtocolUnreachable
		if p.Proto == traffic.UDP {
			reply.ICMPCode = codePortUnreachable
		}
	}
	return w.routeReply(in, reply)
}

func isEchoRequest(p match.Packet) bool { return !p.Frag && isICMP(p) && IsPing(p) && p.ICMPCode == 0 }

// routeReply routes a packet that the router generated.
func (w *walker) routeReply(in *routerPort, p match.Packet) api.Outcome {
	if w.verdict.Replied {
		return w.dropPacket(in.place(), "routing loop")
	}

	w.addStep(&ReplyStep{Place: in.place()})
	w.verdict.Replied = true
	p.TTL = 255

	out, nextHop := w.selectRoute(in, p.Dst)
	if out == nil {
		return w.dropPacket(in.place(), "no route for the router's reply")
	}
	return w.sendToNextHop(in, out, nextHop, p)
}

// deliverReply delivers a router-generated packet to a guest. ACLs do not apply at the port that
// tracked the request.
func (w *walker) deliverReply(out *routerPort, to *switchPort, p match.Packet) api.Outcome {
	if w.tracked == to {
		return api.OutcomeAnswered
	}

	w.verdict.filtersReset = p.Proto == traffic.TCP || p.Proto == traffic.SCTP
	outcome := w.receiveFromRouter(out, to, p)
	w.verdict.Ports = nil // the guest receives the reply, not the traced packet
	if outcome == api.OutcomeDelivered {
		return api.OutcomeAnswered
	}
	return outcome
}

// hasAddress reports whether any port of the router has the address.
func (r *logicalRouter) hasAddress(a netip.Addr) bool {
	for _, rp := range r.ports {
		if rp.linkLocal == a {
			return true
		}
		for _, p := range rp.networks {
			if p.Addr() == a {
				return true
			}
		}
	}
	return false
}

// hasBroadcast reports whether a is the broadcast address of a connected IPv4 network.
func (r *logicalRouter) hasBroadcast(a netip.Addr) bool {
	if !a.Is4() {
		return false
	}
	for _, rp := range r.ports {
		for _, p := range rp.networks {
			// A /31 (RFC 3021) and a /32 have no broadcast address.
			if p.Bits() < 31 && netipx.PrefixLastIP(p) == a {
				return true
			}
		}
	}
	return false
}

// findConnectedRoute returns the port with the longest prefix that contains a, and the length of
// that prefix, or nil and -1. Link-local addresses resolve to the input port.
func (r *logicalRouter) findConnectedRoute(in *routerPort, a netip.Addr) (out *routerPort, longest int) {
	if netip.MustParsePrefix("fe80::/64").Contains(a) {
		return in, 64
	}

	longest = -1
	for _, rp := range r.ports {
		for _, p := range rp.networks {
			if !rp.disabled && p.Bits() > longest && p.Contains(a) {
				out = rp
				longest = p.Bits()
			}
		}
	}
	return out, longest
}

// selectSource returns the port's address in the subnet of dst. If there is none, it returns the
// port's first address in the family of dst, and onLink is false.
func (rp *routerPort) selectSource(dst netip.Addr) (a netip.Addr, onLink bool) {
	for _, p := range rp.networks {
		if p.Contains(dst) {
			return p.Addr(), true
		}
		if !a.IsValid() && p.Addr().BitLen() == dst.BitLen() {
			a = p.Addr()
		}
	}
	return a, false
}

// findNeighbor returns the guest port on the connected switch that has the address, or nil. It
// skips disabled ports, for which ovn-northd gives the router no MAC.
func (rp *routerPort) findNeighbor(a netip.Addr) *switchPort {
	if rp.peer == nil {
		return nil
	}
	for _, p := range rp.peer.sw.ports {
		if isFalse(p.row.Enabled) {
			continue
		}
		for _, entry := range p.addresses {
			if iputil.ContainsAddr(entry.addrs, a) {
				return p
			}
		}
	}
	return nil
}

// lookupMAC returns the MAC for one of the port's IP addresses.
func (p *switchPort) lookupMAC(a netip.Addr) [6]byte {
	for _, entry := range p.addresses {
		if iputil.ContainsAddr(entry.addrs, a) {
			return entry.mac
		}
	}
	return [6]byte{}
}
