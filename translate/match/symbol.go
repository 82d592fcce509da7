package match

import (
	"fmt"
	"slices"
)

// Predicate is a named condition on a packet, such as "tcp".
type Predicate string

// The supported predicates; see ovn-sb(5), Logical_Flow. The IP multicast predicates also test the
// Ethernet address, which the manual page does not mention.
const (
	IP        Predicate = "ip"
	IP4       Predicate = "ip4"
	IP6       Predicate = "ip6"
	ARP       Predicate = "arp"
	TCP       Predicate = "tcp"  // IPv4 or IPv6, including fragments
	UDP       Predicate = "udp"  // IPv4 or IPv6, including fragments
	SCTP      Predicate = "sctp" // IPv4 or IPv6, including fragments
	ICMP      Predicate = "icmp" // icmp4 || icmp6
	ICMP4     Predicate = "icmp4"
	ICMP6     Predicate = "icmp6"
	ND        Predicate = "nd"    // neighbor solicitation or advertisement with hop limit 255
	NDNS      Predicate = "nd_ns" // neighbor solicitation
	NDNA      Predicate = "nd_na" // neighbor advertisement
	NDRS      Predicate = "nd_rs" // router solicitation
	NDRA      Predicate = "nd_ra" // router advertisement
	EthBcast  Predicate = "eth.bcast"
	EthMcast  Predicate = "eth.mcast" // the group bit of eth.dst; includes broadcast
	IP4Mcast  Predicate = "ip4.mcast" // eth.mcast && ip4.dst == 224.0.0.0/4
	IP6Mcast  Predicate = "ip6.mcast" // eth.dst 33:33:.. and ip6.dst == ff00::/8
	IsFrag    Predicate = "ip.is_frag"
	FirstFrag Predicate = "ip.first_frag"
	LaterFrag Predicate = "ip.later_frag"
)

func (p Predicate) isKnown() bool {
	switch p {
	case EthBcast, EthMcast, IP4Mcast, IP6Mcast, IsFrag, FirstFrag, LaterFrag:
		return true
	}
	return p.isNominal()
}

// isNominal reports whether p expands to a nominal field, in which case OVN cannot negate it.
func (p Predicate) isNominal() bool {
	switch p {
	case IP, IP4, IP6, ARP, TCP, UDP, SCTP, ICMP, ICMP4, ICMP6, ND, NDNS, NDNA, NDRS, NDRA:
		return true
	}
	return false
}

// negationPrerequisite returns the predicate that must accompany the negation of p, or "". On its own,
// "!ip.is_frag" includes non-IP packets. OpenFlow cannot express that, and ovn-controller 23.03
// installs a flow that matches every packet.
func (p Predicate) negationPrerequisite() Predicate {
	switch p {
	case IsFrag, FirstFrag, LaterFrag:
		return IP
	case IP4Mcast:
		return IP4
	case IP6Mcast:
		return IP6
	}
	return ""
}

// Field is a header field or a logical port.
type Field string

// The supported fields. A comparison implies the field's prerequisite: "tcp.dst != 80" matches only
// TCP packets.
const (
	EthSrc    Field = "eth.src"
	EthDst    Field = "eth.dst"
	EthType   Field = "eth.type"
	IP4Src    Field = "ip4.src"
	IP4Dst    Field = "ip4.dst"
	IP6Src    Field = "ip6.src"
	IP6Dst    Field = "ip6.dst"
	IPProto   Field = "ip.proto" // either family
	IPTTL     Field = "ip.ttl"   // or hop limit
	TCPSrc    Field = "tcp.src"
	TCPDst    Field = "tcp.dst"
	UDPSrc    Field = "udp.src"
	UDPDst    Field = "udp.dst"
	SCTPSrc   Field = "sctp.src"
	SCTPDst   Field = "sctp.dst"
	ICMP4Type Field = "icmp4.type"
	ICMP4Code Field = "icmp4.code"
	ICMP6Type Field = "icmp6.type"
	ICMP6Code Field = "icmp6.code"
	Inport    Field = "inport"
	Outport   Field = "outport"
	// Loopback is 1 if OVN may send the packet back through its input port.
	Loopback Field = "flags.loopback"
	TCPFlags Field = "tcp.flags"
	// CTNew is 1 if connection tracking has seen no reply in the packet's connection.
	CTNew Field = "ct.new"
	// Mark is a number that stays with the packet on one hypervisor.
	Mark Field = "pkt.mark"
)

// fieldKind determines the notation of a field's constants.
type fieldKind int

const (
	kindUnknown fieldKind = iota
	kindDecimal
	kindHex
	kindMAC
	kindIPv4
	kindIPv6
	kindPort
)

// macBits is the width of an Ethernet address.
const macBits = 48

// symbol is a field's entry in OVN's symbol table. Nominal fields support only equality.
type symbol struct {
	kind    fieldKind
	bits    int // 0 for logical ports
	nominal bool
	prereq  Predicate
}

// lookupSymbol returns the field's symbol, whose kind is kindUnknown if f is not supported.
func (f Field) lookupSymbol() symbol {
	switch f {
	case EthSrc, EthDst:
		return symbol{kindMAC, macBits, false, ""}
	case EthType:
		return symbol{kindHex, 16, true, ""}
	case IP4Src, IP4Dst:
		return symbol{kindIPv4, 32, false, IP4}
	case IP6Src, IP6Dst:
		return symbol{kindIPv6, 128, false, IP6}
	case IPProto, IPTTL:
		return symbol{kindDecimal, 8, true, IP}
	case TCPSrc, TCPDst:
		return symbol{kindDecimal, 16, false, TCP}
	case UDPSrc, UDPDst:
		return symbol{kindDecimal, 16, false, UDP}
	case SCTPSrc, SCTPDst:
		return symbol{kindDecimal, 16, false, SCTP}
	case ICMP4Type, ICMP4Code:
		return symbol{kindDecimal, 8, true, ICMP4}
	case ICMP6Type, ICMP6Code:
		return symbol{kindDecimal, 8, true, ICMP6}
	case TCPFlags:
		return symbol{kindHex, 12, false, TCP}
	case Mark:
		return symbol{kindHex, 32, false, ""}
	case Loopback, CTNew:
		return symbol{kindDecimal, 1, false, ""}
	case Inport, Outport:
		return symbol{kindPort, 0, true, ""}
	}
	return symbol{}
}

// matchAnyValue matches every packet that has the field.
func (s symbol) matchAnyValue() Expr {
	if s.prereq == "" {
		return And()
	}
	return Is(s.prereq)
}

// mustHaveKind returns the field's symbol. It panics if the field has none of the kinds.
func (f Field) mustHaveKind(caller string, kinds ...fieldKind) symbol {
	s := f.lookupSymbol()
	if !slices.Contains(kinds, s.kind) {
		panic(fmt.Sprintf("match.%s: unsupported field %q", caller, f))
	}
	return s
}
