package match

import "net/netip"

// Packet holds the header fields and logical ports that an expression can match.
// It has no TCP flags, no mark and no state of connection tracking, so those fields are 0.
type Packet struct {
	EthSrc, EthDst     [6]byte
	EthType            uint16     // 0x800 IPv4, 0x86dd IPv6, 0x806 ARP
	Src, Dst           netip.Addr // must be of the family given by EthType
	Proto              uint8
	TTL                uint8 // or hop limit
	SrcPort, DstPort   uint16
	ICMPType, ICMPCode uint8

	// Frag marks a fragment other than the first. Open vSwitch reads the ports, ICMP type and ICMP
	// code of all fragments as 0 (ovs-ofctl(8), set-frags, "normal"), so those fields are ignored
	// if Frag is set.
	Frag bool

	Inport, Outport string
	// Loopback is the value of flags.loopback, 0 or 1.
	Loopback uint8

	// A packet does not say on which chassis it is. So every ChassisResident, negated or not, counts as
	// true, or with failsChassisTests as false. Sets.Eval tries both.
	failsChassisTests bool
}

// Eval reports whether the packet matches e, with the semantics of ovn-trace(8). Any comparison,
// including !=, is false if the packet lacks the field. Address sets and port groups count as
// empty, and tests of the chassis as true: see [Sets.Eval].
func Eval(e Expr, p Packet) bool { return e.evalPacket(&p, &Sets{}) }

func (e boolExpr) evalPacket(*Packet, *Sets) bool { return bool(e) }

func (e predicateExpr) evalPacket(p *Packet, _ *Sets) bool {
	return e.pred.matchesPacket(p) != e.negated
}

func (e logicalExpr) evalPacket(p *Packet, sets *Sets) bool {
	for _, sub := range e.operands {
		// One false operand decides an AND, and one true operand decides an OR.
		if sub.evalPacket(p, sets) != e.isAnd {
			return !e.isAnd
		}
	}
	return e.isAnd
}

func (e rangeExpr) evalPacket(p *Packet, _ *Sets) bool {
	v := p.fieldValue(e.field)
	return e.field.lookupSymbol().isPresent(p) && e.lo.compare(v) <= 0 && v.compare(e.hi) <= 0
}

func (e compareExpr) evalPacket(p *Packet, sets *Sets) bool {
	s := e.field.lookupSymbol()
	if !s.isPresent(p) {
		return false
	}
	if s.kind == kindPort {
		return e.matchesPort(p, sets)
	}
	v := p.fieldValue(e.field)
	switch e.op {
	case eq, ne:
		for _, c := range e.values {
			if c.matchesValue(v, s.bits, sets) {
				return e.op == eq
			}
		}
		return e.op == ne
	case lt:
		return v.compare(e.values[0].value) < 0
	case le:
		return v.compare(e.values[0].value) <= 0
	case gt:
		return v.compare(e.values[0].value) > 0
	default:
		return v.compare(e.values[0].value) >= 0
	}
}

func (e compareExpr) matchesPort(p *Packet, sets *Sets) bool {
	name := p.Inport
	if e.field == Outport {
		name = p.Outport
	}
	for _, c := range e.values {
		if c.matchesPort(name, sets) {
			return true
		}
	}
	return false
}

// isPresent reports whether the packet meets the field's prerequisite.
func (s symbol) isPresent(p *Packet) bool { return s.prereq == "" || s.prereq.matchesPacket(p) }

func (p Predicate) matchesPacket(pkt *Packet) bool {
	ip4 := pkt.EthType == 0x800
	ip6 := pkt.EthType == 0x86dd
	ip := ip4 || ip6

	switch p {
	case IP:
		return ip
	case IP4:
		return ip4
	case IP6:
		return ip6
	case ARP:
		return pkt.EthType == 0x806
	case TCP:
		return ip && pkt.Proto == 6
	case UDP:
		return ip && pkt.Proto == 17
	case SCTP:
		return ip && pkt.Proto == 132
	case ICMP:
		return ICMP4.matchesPacket(pkt) || ICMP6.matchesPacket(pkt)
	case ICMP4:
		return ip4 && pkt.Proto == 1
	case ICMP6:
		return ip6 && pkt.Proto == 58
	case ND:
		return NDNS.matchesPacket(pkt) || NDNA.matchesPacket(pkt)
	case NDNS:
		return pkt.isND(135)
	case NDNA:
		return pkt.isND(136)
	case NDRS:
		return pkt.isND(133)
	case NDRA:
		return pkt.isND(134)
	case EthBcast:
		return pkt.EthDst == [6]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	case EthMcast:
		return pkt.EthDst[0]&1 == 1
	case IP4Mcast:
		return ip4 && EthMcast.matchesPacket(pkt) && pkt.fieldValue(IP4Dst).lo>>28 == 0xe
	case IP6Mcast:
		return ip6 && pkt.EthDst[0] == 0x33 && pkt.EthDst[1] == 0x33 && pkt.fieldValue(IP6Dst).hi>>56 == 0xff
	case IsFrag, LaterFrag:
		return ip && pkt.Frag
	default: // FirstFrag, which Packet cannot represent
		return false
	}
}

func (p *Packet) isND(icmpType uint8) bool {
	return ICMP6.matchesPacket(p) && !p.Frag && p.ICMPType == icmpType && p.ICMPCode == 0 && p.TTL == 255
}

// fieldValue returns the value of a field. The packet must meet the field's prerequisite.
func (p *Packet) fieldValue(f Field) uint128 {
	switch f {
	case EthSrc:
		return fromBytes(p.EthSrc[:])
	case EthDst:
		return fromBytes(p.EthDst[:])
	case IP4Src, IP6Src:
		return fromAddr(p.Src)
	case IP4Dst, IP6Dst:
		return fromAddr(p.Dst)
	default:
		return uint128{lo: p.numericValue(f)}
	}
}

func (p *Packet) numericValue(f Field) uint64 {
	switch f {
	case EthType:
		return uint64(p.EthType)
	case IPProto:
		return uint64(p.Proto)
	case Loopback:
		return uint64(p.Loopback)
	case IPTTL:
		return uint64(p.TTL)
	case TCPFlags, CTNew, Mark: // see Packet
		return 0
	}

	// The remaining fields are in the transport header; see Packet.Frag.
	if p.Frag {
		return 0
	}
	switch f {
	case TCPSrc, UDPSrc, SCTPSrc:
		return uint64(p.SrcPort)
	case TCPDst, UDPDst, SCTPDst:
		return uint64(p.DstPort)
	case ICMP4Type, ICMP6Type:
		return uint64(p.ICMPType)
	default:
		return uint64(p.ICMPCode)
	}
}
