package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// IP protocol numbers.
const (
	protoICMP   = 1
	protoTCP    = 6
	protoUDP    = 17
	protoICMPv6 = 58
	protoSCTP   = 132
)

// neighborAdvertisement is an ICMPv6 type (RFC 4861).
const neighborAdvertisement = 136

// routePacket runs the router's ingress pipeline (ovn-northd(8), Logical Router Datapaths).
func (w *walker) routePacket(in *routerPort, p match.Packet) api.Outcome {
	w.verdict.Routed = true
	if in.router.disabled || in.disabled {
		return w.dropPacket("the router is disabled")
	}
	// OVN 23.03 also routes unicast packets that arrive in multicast frames.
	if !in.acceptsMAC(p.EthDst) && !matchesPredicate(match.EthMcast, p) {
		return w.dropPacket("the destination MAC is not the router's")
	}
	if !matchesPredicate(match.IP, p) || matchesPredicate(match.ND, p) {
		return w.dropPacket("non-IP and neighbor discovery packets are not routed")
	}
	if p.Src.Is4() && in.router.hasAddress(p.Src) {
		return w.dropPacket("the source address belongs to the router")
	}
	if in.router.hasBroadcast(p.Src) {
		return w.dropPacket("the source is a broadcast address")
	}
	if matchesPredicate(match.NDRS, p) || matchesPredicate(match.NDRA, p) {
		return w.dropPacket("router discovery is not routed")
	}
	return w.translateAndForward(in, p)
}

// translateAndForward applies destination NAT to a packet that the router has admitted, and routes it.
func (w *walker) translateAndForward(in *routerPort, p match.Packet) api.Outcome {
	if !w.balancePacket(in.router.balancers, &p, false) {
		return api.OutcomeRejected
	}
	if rule := in.router.findDNAT(p.Dst); rule != nil && in.isExternal() {
		w.translateAddress(&p, Translation{Row: rule.row}, rule.logical.Addr())
	}
	if in.router.hasAddress(p.Dst) {
		return w.handleLocalPacket(in, p)
	}
	if matchesPredicate(match.EthBcast, p) || matchesPredicate(match.IP4Mcast, p) || matchesPredicate(match.IP6Mcast, p) {
		return w.dropPacket("broadcast and multicast are not routed")
	}
	if p.TTL <= 1 {
		return w.sendTimeExceeded(in, p)
	}
	return w.forwardPacket(in, p)
}

// forwardPacket sends a packet to a connected network or to a next hop.
func (w *walker) forwardPacket(in *routerPort, p match.Packet) api.Outcome {
	out, nextHop := w.selectRoute(in, p.Dst)
	if !nextHop.IsValid() {
		return w.dropPacket(Blackhole)
	}
	if out == nil {
		return api.OutcomeNoRoute
	}
	p.TTL--
	return w.sendToNextHop(in, out, nextHop, p)
}

// sendToNextHop applies the policies, and sends a packet to another router, an external network or a guest.
func (w *walker) sendToNextHop(in, out *routerPort, nextHop netip.Addr, p match.Packet) api.Outcome {
	p.EthSrc, p.Inport, p.Outport = out.mac, in.name, out.name
	if !w.applyPolicies(in.router, in.name, p) {
		return api.OutcomeDropped
	}
	if link := w.network.routerPorts[out.link]; link != nil {
		p.EthDst = link.mac
		return w.routePacket(link, p)
	}
	if out.isExternal() {
		return w.leaveGateway(out, p)
	}
	if out.peering {
		return api.OutcomeForwarded
	}
	to, holder := out.findNeighbor(nextHop), w.findHolder(out, nextHop)
	switch {
	case holder != nil:
		to, p.EthDst, p.Inport = holder, holder.addresses[0].mac, out.peer.row.Name
		w.verdict.toHolder = p
	case to == nil && w.verdict.Replied:
		return w.dropPacket("no host for the router's reply")
	case to == nil:
		return api.OutcomeNoHost
	default:
		p.EthDst = to.lookupMAC(nextHop)
	}
	if w.verdict.Replied {
		return w.deliverReply(out, to, p)
	}
	return w.receiveFromRouter(out, to, p)
}

// applyPolicies reports whether the router's policies allow the packet. The first match applies,
// and the default is to allow.
func (w *walker) applyPolicies(r *logicalRouter, in string, p match.Packet) bool {
	for _, row := range r.policies {
		if !w.evalMatch(row.Match, p, "Logical_Router_Policy", row.UUID) {
			continue
		}
		w.addStep(Step{r.name, policy, in, keyOf(row), row.Priority, row.Match, row.Action, row.UUID, nil})
		if row.Action != "allow" && row.Action != "drop" {
			w.err = fmt.Errorf("unsupported action %q in Logical_Router_Policy %s", row.Action, row.UUID)
		}
		return row.Action == "allow"
	}
	return true
}

// sendTimeExceeded handles a packet whose TTL has expired. OVN sends no ICMP error for fragments,
// or for IPv6 sources outside the networks of the input port.
func (w *walker) sendTimeExceeded(in *routerPort, p match.Packet) api.Outcome {
	from, onLink := in.selectSource(p.Src)
	if p.Frag || p.Src.Is6() && !onLink {
		return w.dropPacket("TTL exceeded")
	}
	reply := p
	reply.Src, reply.Dst = from, p.Src
	reply.Proto, reply.ICMPType, reply.ICMPCode = protoICMP, 11, 0
	if p.Src.Is6() {
		reply.Proto, reply.ICMPType = protoICMPv6, 3
		return w.routeReply(in, reply)
	}
	// The IPv4 error is not routed: it returns to the sender's MAC.
	reply.EthSrc, reply.EthDst, reply.TTL = in.mac, p.EthSrc, 254
	if in.peer != nil {
		for _, to := range in.peer.sw.ports {
			if to.hasMAC(reply.EthDst) {
				return w.deliverReply(in, to, reply)
			}
		}
	}
	return w.dropPacket("TTL exceeded")
}

// handleLocalPacket handles a packet addressed to the router. The router sends an echo reply for an
// echo request, and a reset or an ICMP unreachable error for anything else.
func (w *walker) handleLocalPacket(in *routerPort, p match.Packet) api.Outcome {
	if p.Frag {
		return w.dropPacket("the router does not accept fragments")
	}
	v6 := p.Dst.Is6()
	reply := p
	reply.Src, reply.Dst, reply.SrcPort, reply.DstPort = p.Dst, p.Src, p.DstPort, p.SrcPort
	switch {
	case !v6 && p.Proto == protoICMP && p.ICMPType == 8 && p.ICMPCode == 0:
		reply.ICMPType = 0
	case v6 && p.Proto == protoICMPv6 && p.ICMPType == 128 && p.ICMPCode == 0:
		reply.ICMPType = 129
	case in.router.hasGateway:
		return w.dropPacket("a gateway router replies only to ping")
	case p.Proto == protoTCP || p.Proto == protoSCTP:
		// A TCP reset or SCTP abort keeps the protocol.
	case v6:
		reply.Proto, reply.ICMPType, reply.ICMPCode = protoICMPv6, 1, 3
		if p.Proto == protoUDP {
			reply.ICMPCode = 4
		}
	default:
		reply.Proto, reply.ICMPType, reply.ICMPCode = protoICMP, 3, 2
		if p.Proto == protoUDP {
			reply.ICMPCode = 3
		}
	}
	return w.routeReply(in, reply)
}

// routeReply routes a packet that the router generated.
func (w *walker) routeReply(in *routerPort, p match.Packet) api.Outcome {
	if w.verdict.Replied {
		return w.dropPacket("routing loop")
	}
	p.TTL, w.verdict.Replied = 255, true
	out, nextHop := w.selectRoute(in, p.Dst)
	if out == nil {
		return w.dropPacket("no route for the router's reply")
	}
	return w.sendToNextHop(in, out, nextHop, p)
}

// deliverReply delivers a router-generated packet to a guest. ACLs do not apply at the port that
// tracked the request.
func (w *walker) deliverReply(out *routerPort, to *switchPort, p match.Packet) api.Outcome {
	if w.tracked == to {
		return api.OutcomeAnswered
	}
	outcome := w.receiveFromRouter(out, to, p)
	w.verdict.Ports = nil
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
	return a.Is4() && slices.ContainsFunc(r.ports, func(rp *routerPort) bool {
		return slices.ContainsFunc(rp.networks, func(p netip.Prefix) bool { return p.Bits() < 31 && netipx.PrefixLastIP(p) == a })
	})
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
				longest, out = p.Bits(), rp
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
			if containsAddr(entry.addrs, a) {
				return p
			}
		}
	}
	return nil
}

// lookupMAC returns the MAC for one of the port's IP addresses.
func (p *switchPort) lookupMAC(a netip.Addr) [6]byte {
	for _, entry := range p.addresses {
		if containsAddr(entry.addrs, a) {
			return entry.mac
		}
	}
	return [6]byte{}
}
