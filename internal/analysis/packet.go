package analysis

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	maxHeaders = 16    // per trace query
	sourcePort = 40000 // of traced TCP, UDP and SCTP packets
	// protoFragment is the protocol that Open vSwitch assigns to later IPv6 fragments.
	protoFragment = 44

	// ICMP and ICMPv6 types (RFC 792 and 4443).
	echoReply, echoRequest     = 0, 8
	echoRequestV6, echoReplyV6 = 128, 129
)

// parseHeaders returns the headers that a traffic description covers, and its canonical text.
func parseHeaders(text string) ([]traffic.Packet, string, error) {
	switch strings.TrimSpace(text) {
	case "":
		text = "icmp echo; icmpv6 echo"
	case "icmp", "icmpv6":
		text = strings.TrimSpace(text) + " echo"
	}
	set, err := traffic.Parse(text)
	if err != nil {
		return nil, "", rejectQuery(err.Error(), "use a value such as tcp/443, udp/53, icmp/3 or protocol/47")
	}
	headers, complete := set.Headers(maxHeaders << 8)
	headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool {
		code0 := p
		code0.Code = 0
		return p.Code > 0 && set.Contains(code0) // code 0 represents its ICMP type
	})
	if !complete || len(headers) > maxHeaders {
		return nil, "", rejectQuery(fmt.Sprintf("traffic %q covers more than %d different packets", text, maxHeaders),
			"specify ports or ICMP types, or use ovn-vpc reach for ranges")
	}
	unfragmented := func(p traffic.Packet) bool { return !p.Fragment }
	if slices.ContainsFunc(headers, unfragmented) {
		headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool { return p.Fragment })
	}
	for i := range headers {
		if h := &headers[i]; h.Fragment && h.Family == traffic.IPv6 {
			h.Protocol = protoFragment
		}
	}
	return slices.Compact(headers), set.String(), nil
}

func formatHeader(h traffic.Packet) string {
	name := map[uint8]string{traffic.TCP: "tcp", traffic.UDP: "udp", traffic.SCTP: "sctp"}[h.Protocol]
	icmp := h.Protocol == traffic.ICMP && h.Family == traffic.IPv4 || h.Protocol == traffic.ICMPv6 && h.Family == traffic.IPv6
	switch {
	case h.Fragment:
		return fmt.Sprintf("%s fragment of protocol %d", h.Family, h.Protocol)
	case name != "":
		return fmt.Sprintf("%s %d from port %d", name, h.Port, sourcePort)
	case icmp && h.Family == traffic.IPv6:
		return fmt.Sprintf("icmpv6 %d/%d", h.Type, h.Code)
	case icmp:
		return fmt.Sprintf("icmp %d/%d", h.Type, h.Code)
	}
	return fmt.Sprintf("%s protocol %d", h.Family, h.Protocol)
}

// buildPacket returns a packet as its sender would transmit it.
func (t *tracer) buildPacket(src, dst host, h traffic.Packet) match.Packet {
	p := match.Packet{EthType: 0x800, Src: src.addr, Dst: dst.addr, TTL: 64,
		Proto: h.Protocol, ICMPType: h.Type, ICMPCode: h.Code, DstPort: h.Port, Frag: h.Fragment}
	if src.addr.Is6() {
		p.EthType = 0x86dd
	}
	if traffic.HasPorts(h.Protocol) && !h.Fragment {
		p.SrcPort = sourcePort
	}
	if g := t.findEntry(src, dst); g != nil {
		p.Inport, p.EthSrc = translate.LocalnetPortName(g.Spec.Network), trace.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(translate.GatewayPortName(t.vpc, g.name), dst.addr)
		return p
	}
	if src.peer != "" {
		p.Inport, p.EthSrc = translate.PeeringPortName(t.vpc, src.peer), trace.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(p.Inport, dst.addr)
		return p
	}
	if src.tier == "" {
		return t.sendFromOutside(p, dst.tier)
	}
	p = t.sendFromHost(p, src)
	if t.staysInTier(src, dst) {
		p.EthDst = dst.mac
	}
	return p
}

// sendFromHost returns p as a frame from a host to its gateway.
func (t *tracer) sendFromHost(p match.Packet, h host) match.Packet {
	p.Inport, p.EthSrc, p.EthDst = h.port, h.mac, t.gatewayMAC(h.tier)
	return p
}

// sendFromOutside returns p as a frame from an external router to a tier's router port.
func (t *tracer) sendFromOutside(p match.Packet, tier string) match.Packet {
	p.Inport, p.EthSrc, p.EthDst = translate.RouterPortName(t.vpc, tier), trace.UpstreamMAC(), t.gatewayMAC(tier)
	return p
}

func (t *tracer) gatewayMAC(tier string) [6]byte {
	if port, ok := t.rows[rowName{nbdb.LogicalRouterPortTable, translate.RouterPortName(t.vpc, tier)}].(*nbdb.LogicalRouterPort); ok {
		return parseMAC(port.MAC)
	}
	return [6]byte{}
}

// parseMAC parses a MAC address that has already been validated.
func parseMAC(text string) (mac [6]byte) {
	hw, _ := net.ParseMAC(text)
	copy(mac[:], hw)
	return mac
}

// buildReply returns the usual reply to a packet, if there is one.
func buildReply(p match.Packet) (reply match.Packet, ok bool) {
	reply, ok = p, !p.Frag
	reply.Src, reply.Dst, reply.SrcPort, reply.DstPort = p.Dst, p.Src, p.DstPort, p.SrcPort
	switch {
	case p.Proto == traffic.ICMP && p.Src.Is4():
		reply.ICMPType, ok = echoReply, ok && p.ICMPType == echoRequest
	case p.Proto == traffic.ICMPv6 && p.Src.Is6():
		reply.ICMPType, ok = echoReplyV6, ok && p.ICMPType == echoRequestV6
	}
	return reply, ok
}
