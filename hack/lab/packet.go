package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// Packet is an IP packet in an Ethernet frame. Tests use it to craft packets that a guest's kernel
// would not send, and to inspect captured frames.
type Packet struct {
	EthDst, EthSrc net.HardwareAddr
	// Src and Dst must have the same address family, which determines the EtherType.
	Src, Dst netip.Addr
	// Proto is the IANA protocol number of Payload. For IPv6, it may identify an extension header.
	Proto uint8
	// TTL is the time to live or hop limit. The default is 64.
	TTL uint8
	// FragmentID, FragmentOffset (in bytes, a multiple of 8) and MoreFragments
	// make the packet a fragment.
	FragmentID     uint32
	FragmentOffset int
	MoreFragments  bool
	// Payload is the data after the IP header and, for IPv6, after any fragment header.
	Payload []byte
}

// IP protocol numbers.
const (
	ProtoICMP   = 1
	ProtoTCP    = 6
	ProtoUDP    = 17
	ProtoICMPv6 = 58

	protoFragment = 44 // RFC 8200, section 4.5
)

const (
	etherIPv4 = 0x0800
	etherIPv6 = 0x86dd
	etherRARP = 0x8035

	etherLen = 14
	ipv4Len  = 20
	ipv6Len  = 40
	udpLen   = 8
)

// TCP header flags (RFC 9293, section 3.1).
const (
	FlagFIN = 1 << iota
	FlagSYN
	FlagRST
	FlagPSH
	FlagACK
)

// UDP returns a UDP datagram with a valid checksum.
func UDP(src, dst netip.AddrPort, data []byte) Packet {
	b := binary.BigEndian.AppendUint16(nil, src.Port())
	b = binary.BigEndian.AppendUint16(b, dst.Port())
	b = binary.BigEndian.AppendUint16(b, uint16(udpLen+len(data)))
	return newTransportPacket(src.Addr(), dst.Addr(), ProtoUDP, append(append(b, 0, 0), data...), 6)
}

// TCP returns a TCP segment with a valid checksum.
func TCP(src, dst netip.AddrPort, flags uint8, seq, ack uint32, data []byte) Packet {
	b := binary.BigEndian.AppendUint16(nil, src.Port())
	b = binary.BigEndian.AppendUint16(b, dst.Port())
	b = binary.BigEndian.AppendUint32(b, seq)
	b = binary.BigEndian.AppendUint32(b, ack)
	b = append(b, 5<<4, flags, 0xff, 0xff, 0, 0, 0, 0)
	return newTransportPacket(src.Addr(), dst.Addr(), ProtoTCP, append(b, data...), 16)
}

// ICMP returns an ICMP message, or an ICMPv6 message if the addresses are IPv6. body is the data
// after the checksum field.
func ICMP(src, dst netip.Addr, icmpType, code uint8, body []byte) Packet {
	proto := uint8(ProtoICMP)
	if dst.Is6() {
		proto = ProtoICMPv6
	}
	return newTransportPacket(src, dst, proto, append([]byte{icmpType, code, 0, 0}, body...), 2)
}

// newTransportPacket writes the transport checksum at offset in payload and returns the packet.
func newTransportPacket(src, dst netip.Addr, proto uint8, payload []byte, offset int) Packet {
	// The IPv4 pseudo-header layout (RFC 9293, section 3.1) also gives the right sum for IPv6
	// (RFC 8200, section 8.1).
	var pseudo []byte
	if proto != ProtoICMP {
		pseudo = append(append(src.AsSlice(), dst.AsSlice()...), 0, proto)
		pseudo = binary.BigEndian.AppendUint16(pseudo, uint16(len(payload)))
	}
	sum := computeChecksum(append(pseudo, payload...))
	if sum == 0 && proto == ProtoUDP {
		sum = 0xffff // 0 means "no checksum" (RFC 768)
	}
	binary.BigEndian.PutUint16(payload[offset:], sum)
	return Packet{Src: src, Dst: dst, Proto: proto, Payload: payload}
}

// computeChecksum returns the Internet checksum of data (RFC 1071).
func computeChecksum(data []byte) uint16 {
	var sum uint32
	for i, b := range data {
		sum += uint32(b) << (8 * (1 - i%2))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// WithMACs returns a copy of p with the given Ethernet addresses.
func (p Packet) WithMACs(src, dst net.HardwareAddr) Packet {
	p.EthSrc, p.EthDst = src, dst
	return p
}

// Fragments splits p into fragments with at most size bytes of payload, a
// multiple of 8. p.FragmentID should not be 0.
func (p Packet) Fragments(size int) []Packet {
	var fragments []Packet
	for offset := 0; offset < len(p.Payload); offset += size {
		f := p
		end := min(offset+size, len(p.Payload))
		f.Payload, f.FragmentOffset, f.MoreFragments = p.Payload[offset:end], offset, end < len(p.Payload)
		fragments = append(fragments, f)
	}
	return fragments
}

// IsFragment reports whether p is one fragment of several.
func (p Packet) IsFragment() bool { return p.MoreFragments || p.FragmentOffset > 0 }

// Ports returns the TCP or UDP ports. It returns zeros for other protocols and for non-first
// fragments.
func (p Packet) Ports() (src, dst uint16) {
	if p.Proto != ProtoTCP && p.Proto != ProtoUDP || p.FragmentOffset > 0 || len(p.Payload) < 4 {
		return 0, 0
	}
	return binary.BigEndian.Uint16(p.Payload), binary.BigEndian.Uint16(p.Payload[2:])
}

// ICMPType returns the ICMP or ICMPv6 type, or -1 if p has no ICMP header.
func (p Packet) ICMPType() int {
	if p.Proto != ProtoICMP && p.Proto != ProtoICMPv6 || p.FragmentOffset > 0 || len(p.Payload) == 0 {
		return -1
	}
	return int(p.Payload[0])
}

// Frame encodes p as an Ethernet frame for Guest.Send.
func (p Packet) Frame() []byte {
	if p.TTL == 0 {
		p.TTL = 64
	}
	frame := append(append([]byte{}, p.EthDst...), p.EthSrc...)
	if p.Dst.Is4() {
		return p.appendIPv4(binary.BigEndian.AppendUint16(frame, etherIPv4))
	}
	return p.appendIPv6(binary.BigEndian.AppendUint16(frame, etherIPv6))
}

func (p Packet) appendIPv4(frame []byte) []byte {
	fragment := uint16(p.FragmentOffset / 8)
	if p.MoreFragments {
		fragment |= 1 << 13
	}
	header := []byte{4<<4 | ipv4Len/4, 0}
	header = binary.BigEndian.AppendUint16(header, uint16(ipv4Len+len(p.Payload)))
	header = binary.BigEndian.AppendUint16(header, uint16(p.FragmentID))
	header = binary.BigEndian.AppendUint16(header, fragment)
	header = append(header, p.TTL, p.Proto, 0, 0)
	header = append(append(header, p.Src.AsSlice()...), p.Dst.AsSlice()...)
	binary.BigEndian.PutUint16(header[10:], computeChecksum(header))
	return append(append(frame, header...), p.Payload...)
}

func (p Packet) appendIPv6(frame []byte) []byte {
	payload, proto := p.Payload, p.Proto
	if p.IsFragment() {
		fragment := uint16(p.FragmentOffset)
		if p.MoreFragments {
			fragment |= 1
		}
		header := binary.BigEndian.AppendUint16([]byte{p.Proto, 0}, fragment)
		header = binary.BigEndian.AppendUint32(header, p.FragmentID)
		payload, proto = append(header, p.Payload...), protoFragment
	}
	frame = append(frame, 6<<4, 0, 0, 0)
	frame = binary.BigEndian.AppendUint16(frame, uint16(len(payload)))
	frame = append(frame, proto, p.TTL)
	frame = append(append(frame, p.Src.AsSlice()...), p.Dst.AsSlice()...)
	return append(frame, payload...)
}

var errNotIP = errors.New("not a valid IP packet")

// ParsePacket decodes an Ethernet frame that contains an IPv4 or IPv6 packet. The result shares
// memory with frame.
func ParsePacket(frame []byte) (Packet, error) {
	if len(frame) < etherLen {
		return Packet{}, fmt.Errorf("parse frame of %d bytes: %w", len(frame), errNotIP)
	}
	p := Packet{EthDst: frame[0:6:6], EthSrc: frame[6:12:12]}
	packet := frame[etherLen:]
	switch etherType := binary.BigEndian.Uint16(frame[12:]); {
	case etherType == etherIPv4 && len(packet) >= ipv4Len:
		err := p.parseIPv4(packet)
		return p, err
	case etherType == etherIPv6 && len(packet) >= ipv6Len:
		err := p.parseIPv6(packet)
		return p, err
	default:
		return Packet{}, fmt.Errorf("parse frame of type %#04x with %d bytes: %w", etherType, len(packet), errNotIP)
	}
}

func (p *Packet) parseIPv4(b []byte) error {
	header, total := int(b[0]&0xf)*4, int(binary.BigEndian.Uint16(b[2:]))
	if header < ipv4Len || total < header || total > len(b) {
		return fmt.Errorf("parse IPv4 packet of %d bytes, header %d, total %d: %w", len(b), header, total, errNotIP)
	}
	fragment := binary.BigEndian.Uint16(b[6:])
	p.FragmentID, p.FragmentOffset, p.MoreFragments = uint32(binary.BigEndian.Uint16(b[4:])), int(fragment&0x1fff)*8, fragment&(1<<13) != 0
	p.TTL, p.Proto = b[8], b[9]
	p.Src, p.Dst = netip.AddrFrom4([4]byte(b[12:16])), netip.AddrFrom4([4]byte(b[16:20]))
	p.Payload = b[header:total]
	return nil
}

func (p *Packet) parseIPv6(b []byte) error {
	total := ipv6Len + int(binary.BigEndian.Uint16(b[4:]))
	if total > len(b) {
		return fmt.Errorf("parse IPv6 packet of %d bytes, total %d: %w", len(b), total, errNotIP)
	}
	p.Proto, p.TTL = b[6], b[7]
	p.Src, p.Dst = netip.AddrFrom16([16]byte(b[8:24])), netip.AddrFrom16([16]byte(b[24:40]))
	p.Payload = b[ipv6Len:total]
	if p.Proto == protoFragment && len(p.Payload) >= 8 {
		fragment := binary.BigEndian.Uint16(p.Payload[2:])
		p.Proto, p.FragmentID = p.Payload[0], binary.BigEndian.Uint32(p.Payload[4:])
		p.FragmentOffset, p.MoreFragments = int(fragment&^7), fragment&1 != 0
		p.Payload = p.Payload[8:]
	}
	return nil
}

// RARP returns the broadcast frame that QEMU sends to announce a guest after live migration.
func RARP(mac net.HardwareAddr) []byte {
	frame := append([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, mac...)
	frame = binary.BigEndian.AppendUint16(frame, etherRARP)
	// RFC 903: hardware type Ethernet, protocol IPv4, address lengths, opcode "request reverse".
	// Both IP addresses are zero.
	frame = append(frame, 0, 1, 8, 0, 6, 4, 0, 3)
	frame = append(append(frame, mac...), 0, 0, 0, 0)
	frame = append(append(frame, mac...), 0, 0, 0, 0)
	return append(frame, make([]byte, 60-len(frame))...)
}
