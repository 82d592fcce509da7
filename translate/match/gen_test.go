package match

import (
	"net/netip"
	"slices"

	"pgregory.net/rapid"
)

// The generators draw from small pools of values, so that random packets often match random
// expressions. They use only the exported constructors.

func oneOf[T any](values ...T) *rapid.Generator[T] { return rapid.SampledFrom(values) }

func genPrefix() *rapid.Generator[netip.Prefix] {
	return rapid.SampledFrom(parsePrefixes(
		"0.0.0.0/0", "10.0.0.0/8", "10.1.0.0/16", "10.1.2.0/24", "10.1.2.3/32", "10.1.2.4/31", "192.168.0.0/17",
		"224.0.0.0/4", "255.255.255.255/32", "::/0", "fd00::/8", "fd00:1::/32", "fd00:1::1/128", "fe80::/10", "ff00::/8", "fd00:1::2/127",
		"::ffff:10.1.2.0/120"))
}

func genOrdinalField() *rapid.Generator[Field] {
	return oneOf(TCPSrc, TCPDst, UDPSrc, UDPDst, SCTPSrc, SCTPDst)
}

func genNominalField() *rapid.Generator[Field] {
	return oneOf(EthType, IPProto, IPTTL, ICMP4Type, ICMP4Code, ICMP6Type, ICMP6Code)
}

func genNegatablePredicate() *rapid.Generator[Predicate] {
	return oneOf(EthBcast, EthMcast, IP4Mcast, IP6Mcast, IsFrag, FirstFrag, LaterFrag)
}

func genNominalPredicate() *rapid.Generator[Predicate] {
	return oneOf(IP, IP4, IP6, ARP, TCP, UDP, SCTP, ICMP, ICMP4, ICMP6, ND, NDNS, NDNA, NDRS, NDRA)
}

func genPortNumber() *rapid.Generator[uint32] {
	return rapid.OneOf(oneOf[uint32](0, 1, 22, 53, 79, 80, 81, 443, 1023, 1024, 65534, 65535, 65536, 1<<32-1), rapid.Uint32Range(0, 70000))
}

func genNominalValue() *rapid.Generator[uint32] {
	return oneOf[uint32](0, 1, 2, 3, 6, 8, 17, 58, 64, 128, 129, 132, 133, 134, 135, 136, 137, 255, 256, 0x800, 0x806, 0x86dd)
}

func genMAC() *rapid.Generator[string] {
	return oneOf("0e:58:0a:01:02:01", "0a:58:0a:01:02:03", "0a:58:0a:01:02:04", "01:00:5e:00:00:01", "33:33:00:00:00:01", "ff:ff:ff:ff:ff:ff")
}

func genMACMask() *rapid.Generator[string] {
	return oneOf("ff:ff:ff:ff:ff:ff", "ff:fe:00:00:00:00", "01:00:00:00:00:00", "00:00:00:00:00:00", "ff:ff:00:00:00:ff")
}

// genLeaf generates comparisons and predicates. ports are the possible values of inport.
func genLeaf(ports ...string) *rapid.Generator[Expr] {
	return rapid.Custom(func(t *rapid.T) Expr {
		switch rapid.IntRange(0, 7).Draw(t, "leaf") {
		case 0:
			return Is(genNominalPredicate().Draw(t, "pred"))
		case 1:
			return Is(genNegatablePredicate().Draw(t, "pred"))
		case 2, 3:
			f := oneOf(IP4Src, IP4Dst, IP6Src, IP6Dst).Draw(t, "field")
			return Addrs(f, rapid.SliceOfN(genPrefix(), 1, 5).Draw(t, "prefixes")...)
		case 4:
			var rs []Range
			for range rapid.IntRange(1, 4).Draw(t, "ranges") {
				lo := genPortNumber().Draw(t, "lo")
				rs = append(rs, Range{lo, lo + oneOf[uint32](0, 0, 1, 7, 1000).Draw(t, "width")})
			}
			return Num(genOrdinalField().Draw(t, "field"), rs...)
		case 5:
			lo := genNominalValue().Draw(t, "lo")
			return Num(genNominalField().Draw(t, "field"), Range{lo, lo + oneOf[uint32](0, 0, 0, 3).Draw(t, "width")})
		case 6:
			f := oneOf(EthSrc, EthDst).Draw(t, "field")
			return EthMasked(f, genMAC().Draw(t, "mac"), genMACMask().Draw(t, "mask"), rapid.Bool().Draw(t, "equal"))
		default:
			return Port(Inport, rapid.SampledFrom(ports).Draw(t, "port"))
		}
	})
}

// genExpr generates trees up to the given depth, and negates some of those that allow it.
func genExpr(depth int, ports ...string) *rapid.Generator[Expr] {
	return rapid.Custom(func(t *rapid.T) Expr {
		e := genLeaf(ports...).Draw(t, "leaf")
		if depth > 0 && rapid.Bool().Draw(t, "compound") {
			values := rapid.SliceOfN(genExpr(depth-1, ports...), 0, 3).Draw(t, "operands")
			e = oneOf(And, Or).Draw(t, "operator")(values...)
		}
		if n, err := e.negate(); err == nil && rapid.IntRange(0, 3).Draw(t, "negate") == 0 {
			return n
		}
		return e
	})
}

func genAddr(is4 bool) *rapid.Generator[netip.Addr] {
	return rapid.Custom(func(t *rapid.T) netip.Addr {
		p := genPrefix().Filter(func(p netip.Prefix) bool { return p.Addr().Is4() == is4 }).Draw(t, "near")
		a := p.Addr()
		for range rapid.IntRange(0, 2).Draw(t, "next") {
			if a.Next().IsValid() {
				a = a.Next()
			}
		}
		return a
	})
}

// genPacket generates well-formed packets.
func genPacket(ports ...string) *rapid.Generator[Packet] {
	return rapid.Custom(func(t *rapid.T) Packet {
		p := Packet{Inport: rapid.SampledFrom(ports).Draw(t, "inport")}
		p.EthSrc = macBytes(genMAC().Filter(func(s string) bool { return s[1] == 'e' || s[1] == 'a' }).Draw(t, "src mac"))
		p.EthDst = macBytes(genMAC().Draw(t, "dst mac"))
		p.EthType = oneOf[uint16](0x800, 0x800, 0x86dd, 0x86dd, 0x806).Draw(t, "type")
		if p.EthType == 0x806 {
			return p
		}
		is4 := p.EthType == 0x800
		p.Src, p.Dst = genAddr(is4).Draw(t, "src"), genAddr(is4).Draw(t, "dst")
		if rapid.IntRange(0, 3).Draw(t, "group") == 0 {
			p.Dst = map[bool]netip.Addr{true: netip.MustParseAddr("224.0.0.1"), false: netip.MustParseAddr("ff02::1")}[is4]
		}
		p.TTL = oneOf[uint8](255, 64).Draw(t, "ttl")
		icmp := uint8(58)
		if is4 {
			icmp = 1
		}
		p.Proto = oneOf[uint8](6, 17, 132, icmp, icmp, 47).Draw(t, "proto")
		p.Frag = rapid.IntRange(0, 4).Draw(t, "frag") == 0
		p.drawTransportHeader(t)
		return p
	})
}

func (p *Packet) drawTransportHeader(t *rapid.T) {
	switch p.Proto {
	case 6, 17, 132:
		number := genPortNumber().Filter(func(n uint32) bool { return n <= 65535 })
		p.SrcPort, p.DstPort = uint16(number.Draw(t, "sport")), uint16(number.Draw(t, "dport"))
	case 1, 58:
		number := genNominalValue().Filter(func(n uint32) bool { return n <= 255 })
		p.ICMPType = uint8(number.Draw(t, "icmp type"))
		p.ICMPCode = uint8(oneOf[uint32](0, 0, 1, 3).Draw(t, "icmp code"))
	}
}

func macBytes(s string) [6]byte {
	b := mustParseMAC(s).toBytes()
	return [6]byte(slices.Clone(b[10:]))
}
