package observe

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

const (
	etherTypeOffset = 12
	ethernetLength  = 14
	// minExtensionLength is the length of the shortest IPv6 extension header, and of a fragment header.
	minExtensionLength = 8
)

// header has the fields of a denied packet that rules can match. Service.recordPacket keeps it instead of the
// packet.
type header struct {
	source, destination netip.Addr
	protocol            uint8
	isFragment          bool
	// transport has the first bytes after the IP headers: two ports, or an ICMP type and code.
	transport    [4]byte
	hasTransport bool
}

// parseHeader reads an Ethernet frame, which a guest may have malformed. It returns false unless the frame has an IP header.
func parseHeader(frame []byte) (header, bool) {
	if len(frame) < ethernetLength {
		return header{}, false
	}
	switch binary.BigEndian.Uint16(frame[etherTypeOffset:]) {
	case unix.ETH_P_IP:
		return parseIPv4(frame[ethernetLength:])
	case unix.ETH_P_IPV6:
		return parseIPv6(frame[ethernetLength:])
	}
	return header{}, false
}

func parseIPv4(packet []byte) (header, bool) {
	ip, err := ipv4.ParseHeader(packet)
	if err != nil {
		return header{}, false
	}

	h := header{protocol: uint8(ip.Protocol), isFragment: ip.FragOff > 0 || ip.Flags&ipv4.MoreFragments != 0}
	h.source, _ = netip.AddrFromSlice(ip.Src.To4())
	h.destination, _ = netip.AddrFromSlice(ip.Dst.To4())
	if ip.FragOff == 0 && ip.Len >= ipv4.HeaderLen {
		h.setTransport(packet[ip.Len:])
	}
	return h, true
}

// parseIPv6 skips the same extension headers as Open vSwitch (RFC 8200, section 4; RFC 4302, section 2).
func parseIPv6(packet []byte) (header, bool) {
	ip, err := ipv6.ParseHeader(packet)
	if err != nil {
		return header{}, false
	}

	h := header{protocol: uint8(ip.NextHeader)}
	h.source, _ = netip.AddrFromSlice(ip.Src)
	h.destination, _ = netip.AddrFromSlice(ip.Dst)

	// An extension header starts with the next protocol (byte 0) and, unless it is a fragment header, its length
	// (byte 1).
	rest := packet[ipv6.HeaderLen:]
	for len(rest) >= minExtensionLength {
		length := minExtensionLength
		switch h.protocol {
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS:
			length += 8 * int(rest[1])
		case unix.IPPROTO_AH:
			length += 4 * int(rest[1])
		case unix.IPPROTO_FRAGMENT:
			h.isFragment = true
			if offset := binary.BigEndian.Uint16(rest[2:]) >> 3; offset > 0 {
				length = len(rest) // only the first fragment has further headers
			}
		default:
			h.setTransport(rest)
			return h, true
		}
		h.protocol = rest[0]
		rest = rest[min(length, len(rest)):]
	}
	return h, true
}

func (h *header) setTransport(payload []byte) {
	h.hasTransport = copy(h.transport[:], payload) == len(h.transport)
}

func (h header) describe() api.PacketHeader {
	described := api.PacketHeader{
		Source:      h.source,
		Destination: h.destination,
		Protocol:    model.ProtocolOf(h.protocol),
		Fragment:    h.isFragment,
	}

	switch {
	case !h.hasTransport:
	case traffic.HasPorts(h.protocol):
		described.SourcePort = new(binary.BigEndian.Uint16(h.transport[:]))
		described.DestinationPort = new(binary.BigEndian.Uint16(h.transport[2:]))
	case described.Protocol.IsICMP():
		described.ICMPType = new(h.transport[0])
		described.ICMPCode = new(h.transport[1])
	}
	return described
}
