package simulate

import (
	"fmt"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// EtherTypes.
const (
	ethTypeIPv4 = 0x0800
	ethTypeIPv6 = 0x86dd
)

// Transport ports.
const (
	sourcePort     = 40000 // of traced TCP, UDP and SCTP packets
	dhcpServerPort = 67
	dhcpClientPort = 68
)

// ICMP types and codes (RFC 792).
const (
	echoReply    = 0
	unreachable  = 3
	echoRequest  = 8
	timeExceeded = 11

	codeProtocolUnreachable = 2
	codePortUnreachable     = 3
)

// ICMPv6 types and codes (RFC 4443, 2710, 3810 and 4861).
const (
	unreachableV6         = 1
	timeExceededV6        = 3
	echoRequestV6         = 128
	echoReplyV6           = 129
	mldQuery              = 130
	mldDone               = 132
	neighborAdvertisement = 136
	mldReportV2           = 143

	codeAddressUnreachableV6 = 3
	codePortUnreachableV6    = 4
)

// protocolNames has the protocols with ports, named as in OVN.
var protocolNames = map[uint8]string{traffic.TCP: "tcp", traffic.UDP: "udp", traffic.SCTP: "sctp"}

// FormatHeader describes the packet that NewPacket returns for a header.
func FormatHeader(h traffic.Packet) string {
	switch {
	case h.Fragment:
		return fmt.Sprintf("%s fragment of protocol %d", h.Family, h.Protocol)
	case traffic.HasPorts(h.Protocol):
		return fmt.Sprintf("%s %d from port %d", protocolNames[h.Protocol], h.Port, sourcePort)
	case h.Protocol == traffic.ICMP && h.Family == traffic.IPv4:
		return fmt.Sprintf("icmp %d/%d", h.Type, h.Code)
	case h.Protocol == traffic.ICMPv6 && h.Family == traffic.IPv6:
		return fmt.Sprintf("icmpv6 %d/%d", h.Type, h.Code)
	}
	return fmt.Sprintf("%s protocol %d", h.Family, h.Protocol)
}

// NewPacket returns a packet without Ethernet addresses and logical ports.
func NewPacket(src, dst netip.Addr, h traffic.Packet) match.Packet {
	p := match.Packet{
		EthType:  ethTypeIPv4,
		Src:      src,
		Dst:      dst,
		TTL:      64,
		Proto:    h.Protocol,
		ICMPType: h.Type,
		ICMPCode: h.Code,
		DstPort:  h.Port,
		Frag:     h.Fragment,
	}
	if src.Is6() {
		p.EthType = ethTypeIPv6
	}
	if traffic.HasPorts(h.Protocol) && !h.Fragment {
		p.SrcPort = sourcePort
	}
	return p
}

// IsPing reports whether a packet is an echo request.
func IsPing(p match.Packet) bool {
	switch p.Proto {
	case traffic.ICMP:
		return p.ICMPType == echoRequest
	case traffic.ICMPv6:
		return p.ICMPType == echoRequestV6
	}
	return false
}

// BuildReply returns the usual reply to a packet. ok is false if no reply is expected: for a
// fragment, and for ICMP other than an echo request.
func BuildReply(p match.Packet) (reply match.Packet, ok bool) {
	if p.Frag {
		return match.Packet{}, false
	}

	reply = reverseEndpoints(p)
	if !isICMP(p) {
		return reply, true
	}
	if !IsPing(p) {
		return match.Packet{}, false
	}

	reply.ICMPCode = 0 // the only code of an echo reply (RFC 792, RFC 4443)
	reply.ICMPType = echoReply
	if p.Src.Is6() {
		reply.ICMPType = echoReplyV6
	}
	return reply, true
}

// isICMP reports whether a packet has the ICMP protocol of its own address family.
func isICMP(p match.Packet) bool {
	if p.Src.Is6() {
		return p.Proto == traffic.ICMPv6
	}
	return p.Proto == traffic.ICMP
}

// reverseEndpoints returns p with the IP addresses and ports of source and destination exchanged.
func reverseEndpoints(p match.Packet) match.Packet {
	reversed := p
	reversed.Src = p.Dst
	reversed.Dst = p.Src
	reversed.SrcPort = p.DstPort
	reversed.DstPort = p.SrcPort
	return reversed
}
