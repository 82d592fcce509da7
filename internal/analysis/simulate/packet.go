package simulate

import (
	"fmt"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	sourcePort = 40000 // of traced TCP, UDP and SCTP packets

	// ICMP and ICMPv6 types (RFC 792 and 4443).
	echoReply, echoRequest     = 0, 8
	echoRequestV6, echoReplyV6 = 128, 129
)

// FormatHeader describes the packet that NewPacket returns for a header.
func FormatHeader(h traffic.Packet) string {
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

// NewPacket returns a packet without Ethernet addresses and logical ports.
func NewPacket(src, dst netip.Addr, h traffic.Packet) match.Packet {
	p := match.Packet{EthType: 0x800, Src: src, Dst: dst, TTL: 64,
		Proto: h.Protocol, ICMPType: h.Type, ICMPCode: h.Code, DstPort: h.Port, Frag: h.Fragment}
	if src.Is6() {
		p.EthType = 0x86dd
	}
	if traffic.HasPorts(h.Protocol) && !h.Fragment {
		p.SrcPort = sourcePort
	}
	return p
}

// IsPing reports whether a packet is an echo request.
func IsPing(p match.Packet) bool {
	return p.Proto == traffic.ICMP && p.ICMPType == echoRequest || p.Proto == traffic.ICMPv6 && p.ICMPType == echoRequestV6
}

// BuildReply returns the usual reply to a packet, if there is one.
func BuildReply(p match.Packet) (reply match.Packet, ok bool) {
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
