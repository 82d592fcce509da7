package conntrack

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file decodes the netlink messages that kernelTable receives, from a dump or as events. A message describes
// one connection as a tree of attributes:
//
//	CTA_ZONE, CTA_STATUS, CTA_MARK
//	CTA_TUPLE_ORIG, CTA_TUPLE_REPLY    one for each direction
//	    CTA_TUPLE_IP                   the addresses
//	    CTA_TUPLE_PROTO                the protocol, and the ports or the ICMP type and code
//	CTA_PROTOINFO                      the state of TCP or SCTP

// Constants of the kernel's headers in linux/netfilter that package nl lacks.
const (
	ctaProtoICMPType      = 5
	ctaProtoICMPCode      = 6
	ctaProtoICMPv6Type    = 8
	ctaProtoICMPv6Code    = 9
	ctaProtoInfoSCTPState = 1

	statusExpected  = 1 << 0
	statusSeenReply = 1 << 1
	statusAssured   = 1 << 2

	sctpEstablished = 4
)

// decodeMessage returns the entry in a netlink message without its netlink header, and false if Table.Read omits the entry.
func decodeMessage(message []byte) (Entry, bool) {
	if len(message) < nl.SizeofNfgenmsg {
		return Entry{}, false
	}

	all := attribute(message[nl.SizeofNfgenmsg:])
	zone := uint16(all.find(nl.CTA_ZONE).number())
	status := all.find(nl.CTA_STATUS).number()
	isBlocked := all.find(nl.CTA_MARK).number()&blockedMark != 0
	isRelated := status&statusExpected != 0 // such as FTP data
	if isBlocked || isRelated {
		return Entry{}, false
	}

	protocol, original := decodeTuple(all.find(nl.CTA_TUPLE_ORIG))
	_, reply := decodeTuple(all.find(nl.CTA_TUPLE_REPLY))
	state := judgeKernelEntry(protocol, status, all.find(nl.CTA_PROTOINFO))
	return newEntry(zone, protocol, original, reply, state), original.isValid() && reply.isValid()
}

func decodeTuple(a attribute) (protocol uint8, t tuple) {
	addresses := a.find(nl.CTA_TUPLE_IP)
	if source := addresses.find(nl.CTA_IP_V4_SRC); source != nil {
		t.source = source.address()
		t.destination = addresses.find(nl.CTA_IP_V4_DST).address()
	} else {
		t.source = addresses.find(nl.CTA_IP_V6_SRC).address()
		t.destination = addresses.find(nl.CTA_IP_V6_DST).address()
	}

	transport := a.find(nl.CTA_TUPLE_PROTO)
	protocol = uint8(transport.find(nl.CTA_PROTO_NUM).number())
	switch protocol {
	case unix.IPPROTO_ICMP:
		t.icmpType = uint8(transport.find(ctaProtoICMPType).number())
		t.icmpCode = uint8(transport.find(ctaProtoICMPCode).number())
	case unix.IPPROTO_ICMPV6:
		t.icmpType = uint8(transport.find(ctaProtoICMPv6Type).number())
		t.icmpCode = uint8(transport.find(ctaProtoICMPv6Code).number())
	default:
		t.sourcePort = uint16(transport.find(nl.CTA_PROTO_SRC_PORT).number())
		t.destinationPort = uint16(transport.find(nl.CTA_PROTO_DST_PORT).number())
	}
	return protocol, t
}

// judgeKernelEntry returns the state of an entry. A refusal is a reply too, so TCP and SCTP need the
// status ASSURED, which the kernel sets at the end of the handshake.
func judgeKernelEntry(protocol uint8, status uint32, protocolInfo attribute) api.ConnectionState {
	// isPastHandshake without ASSURED means that the tracking began in the middle of the connection.
	var isPastHandshake bool
	switch protocol {
	case unix.IPPROTO_TCP:
		state := protocolInfo.find(nl.CTA_PROTOINFO_TCP).find(nl.CTA_PROTOINFO_TCP_STATE).number()
		isPastHandshake = state >= nl.TCP_CONNTRACK_ESTABLISHED && state <= nl.TCP_CONNTRACK_TIME_WAIT
	case unix.IPPROTO_SCTP:
		isPastHandshake = protocolInfo.find(nl.CTA_PROTOINFO_SCTP).find(ctaProtoInfoSCTPState).number() >= sctpEstablished
	default:
		if status&statusSeenReply != 0 {
			return api.ConnectionEstablished
		}
		return api.ConnectionUnconfirmed
	}

	switch {
	case status&statusAssured != 0:
		return api.ConnectionEstablished
	case isPastHandshake:
		return api.ConnectionUnconfirmed
	}
	return api.ConnectionFailed
}

// attribute is the value of a netlink attribute, or nil if the attribute is missing. Its methods do not
// allocate. With the decoder of a library, 100,000 entries take a second, which is all the time that the agent has for them.
type attribute []byte

// find returns the nested attribute of a type.
func (a attribute) find(attributeType uint16) attribute {
	for len(a) >= unix.NLA_HDRLEN {
		length := int(binary.NativeEndian.Uint16(a))
		if length < unix.NLA_HDRLEN || length > len(a) {
			break
		}
		if binary.NativeEndian.Uint16(a[2:])&nl.NLA_TYPE_MASK == attributeType {
			return a[unix.NLA_HDRLEN:length]
		}

		paddedLength := (length + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		a = a[min(paddedLength, len(a)):]
	}
	return nil
}

// number returns a value of up to 4 bytes in network byte order, or 0 if the attribute is missing.
func (a attribute) number() (n uint32) {
	for _, b := range a {
		n = n<<8 | uint32(b)
	}
	return n
}

// address returns an IPv4 or IPv6 address, which is invalid if the attribute is missing.
func (a attribute) address() netip.Addr {
	address, _ := netip.AddrFromSlice(a)
	return address
}
