package trace

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file builds the packets that the simulator walks. parseHeaders turns the traffic of a query, such as
// "tcp/443", into headers. buildPacket adds the addresses, and the port at which the packet enters OVN.

const (
	maxHeaders       = 16 // per trace query
	codesPerICMPType = 256
	// protoFragment is the protocol that Open vSwitch assigns to later IPv6 fragments.
	protoFragment = 44
)

// parseHeaders returns the headers to trace for a traffic description, and the set that it denotes.
func parseHeaders(text string) ([]traffic.Packet, traffic.Set, error) {
	if _, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64); err == nil { // a port without a protocol
		text = "tcp/" + strings.TrimSpace(text)
	}

	// Without a type, ICMP means a ping.
	switch strings.TrimSpace(text) {
	case "":
		text = "icmp echo; icmpv6 echo"
	case "icmp", "icmpv6":
		text = strings.TrimSpace(text) + " echo"
	}

	set, err := traffic.Parse(text)
	if err != nil {
		return nil, traffic.Set{}, reject.Query(err.Error(), "use a value such as tcp/443, udp/53, icmp/3 or protocol/47")
	}

	// An ICMP type expands to all of its codes, but needs only one packet.
	headers, complete := set.Headers(maxHeaders * codesPerICMPType)
	headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool {
		code0 := p
		code0.Code = 0
		return p.Code > 0 && set.Contains(code0) // code 0 represents its ICMP type
	})
	if !complete || len(headers) > maxHeaders {
		return nil, traffic.Set{}, reject.Query(fmt.Sprintf("traffic %q covers more than %d different packets", text, maxHeaders),
			"specify ports or ICMP types, or use ovn-vpc reach for ranges")
	}

	// Fragments are traced only if the query asks for nothing else.
	unfragmented := func(p traffic.Packet) bool { return !p.Fragment }
	if slices.ContainsFunc(headers, unfragmented) {
		headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool { return p.Fragment })
	}

	for i := range headers {
		if h := &headers[i]; h.Fragment && h.Family == traffic.IPv6 {
			h.Protocol = protoFragment
		}
	}

	return slices.Compact(headers), set, nil
}

// keepTracedFamilies removes the IP families from a set in which no packet was traced.
func keepTracedFamilies(set traffic.Set, walks []*walk) (kept traffic.Set) {
	for _, family := range []traffic.Family{traffic.IPv4, traffic.IPv6} {
		if slices.ContainsFunc(walks, func(w *walk) bool { return !w.Protocols.Only(family).Empty() }) {
			kept = kept.Union(set.Only(family))
		}
	}
	return kept
}

// buildPacket returns a packet as its sender would transmit it.
func (t *tracer) buildPacket(src, dst host, h traffic.Packet) match.Packet {
	p := simulate.NewPacket(src.addr, dst.addr, h)

	if g := t.findEntry(src, dst); g != nil {
		p.Inport = translate.LocalnetPortName(g.Spec.Network)
		p.EthSrc = simulate.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(translate.GatewayPortName(t.vpc, g.name), dst.addr)
		return p
	}

	if src.kind == hostPeer {
		p.Inport = translate.PeeringPortName(t.vpc, src.peer.vpc)
		p.EthSrc = simulate.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(p.Inport, dst.addr)
		return p
	}

	if src.tier == "" {
		// The packet has no real path into the VPC, so it starts at the router.
		return t.sendFromOutside(p, dst.tier)
	}

	p = t.sendFromHost(p, src)
	if t.staysInTier(src, dst) {
		p.EthDst = dst.guest.mac
	}
	return p
}

// sendFromHost returns p as a frame from a host to its gateway.
func (t *tracer) sendFromHost(p match.Packet, h host) match.Packet {
	p.Inport = h.guest.port
	p.EthSrc = h.guest.mac
	p.EthDst = t.gatewayMAC(h.tier)
	return p
}

// sendFromOutside returns p as a frame from an external router to a tier's router port.
func (t *tracer) sendFromOutside(p match.Packet, tier string) match.Packet {
	p.Inport = translate.RouterPortName(t.vpc, tier)
	p.EthSrc = simulate.UpstreamMAC()
	p.EthDst = t.gatewayMAC(tier)
	return p
}

// sendFromGateway returns p as a frame that enters the router from a gateway, after any NAT.
func (t *tracer) sendFromGateway(p match.Packet, g *gateway) match.Packet {
	p.Inport = translate.GatewayPortName(t.vpc, g.name)
	p.EthSrc = simulate.UpstreamMAC()
	p.EthDst = t.network.ResolveMAC(p.Inport, p.Dst)
	return p
}

// gatewayMAC returns the MAC of a tier's router port, or zero if the port is missing.
func (t *tracer) gatewayMAC(tier string) [6]byte {
	name := rowName{table: nbdb.LogicalRouterPortTable, name: translate.RouterPortName(t.vpc, tier)}
	port, ok := t.rows[name].(*nbdb.LogicalRouterPort)
	if !ok {
		return [6]byte{}
	}
	return parseMAC(port.MAC)
}

// parseMAC parses a MAC address that has already been validated.
func parseMAC(text string) [6]byte {
	mac, _ := iputil.ParseMAC(text)
	return mac
}
