// Package traffic represents sets of packet headers, such as "tcp 80, 443; icmp echo".
//
// A header consists of the address family, the IP protocol, and the destination port or the ICMP
// type and code. It does not include addresses. A [Set] is exact and canonical: equal sets have the
// same representation and the same text. [Parse] describes the text syntax. A [Map] assigns a value
// to every header.
//
// Fragments are modeled as Open vSwitch sees them: they have a protocol, but no port or ICMP type.
// Later fragments of an IPv6 packet always have protocol 44 (IPv6-Frag).
//
// Read [Point] first: it turns headers into integers, and everything else works on intervals of those.
// parse.go and format.go convert a Set from and to text, and match.go from and to the lists in JSON results.
package traffic

import "slices"

// Family is an IP address family.
type Family int

// The address families.
const (
	IPv4 Family = iota
	IPv6
)

// String returns "ipv4" or "ipv6".
func (f Family) String() string {
	if f == IPv4 {
		return "ipv4"
	}
	return "ipv6"
}

// Families returns IPv4 and IPv6, in that order.
func Families() []Family { return []Family{IPv4, IPv6} }

// IANA numbers of the protocols that have ports or ICMP types.
const (
	ICMP   = 1
	TCP    = 6
	UDP    = 17
	ICMPv6 = 58
	SCTP   = 132
)

// Point encodes a header of one family as an integer, so that sets of headers become intervals.
//
// Points are ordered by protocol number. Each protocol has 65536 values, followed by one point for
// its fragments. A value is a destination port, or ICMP type * 256 + code. For any other protocol
// the values are indistinguishable, and a Set contains all of them or none.
//
//	... | tcp 0 ... tcp 65535 | tcp fragments | the values of protocol 7 | its fragments | ...
type Point uint32

const (
	numValues         = 1 << 16
	pointsPerProtocol = numValues + 1
	// MaxPoint is the largest valid Point.
	MaxPoint Point = 256*pointsPerProtocol - 1
)

// Span is the interval from First to Last, inclusive.
type Span struct{ First, Last Point }

// OnlyFragments reports whether the span consists of a protocol's fragment point and nothing else.
func (s Span) OnlyFragments() bool {
	return s.First == s.Last && s.First%pointsPerProtocol == numValues
}

// Packet holds the header fields, other than addresses, that an ACL rule can match.
type Packet struct {
	Family     Family
	Protocol   uint8
	Fragment   bool
	Port       uint16 // destination port; only for TCP, UDP and SCTP
	Type, Code uint8  // only for ICMP in IPv4 and ICMPv6 in IPv6
}

// Point returns the encoding of the header. It does not include the family.
func (p Packet) Point() Point {
	value := uint32(0)
	switch {
	case p.Fragment:
		value = numValues
	case HasPorts(p.Protocol):
		value = uint32(p.Port)
	case p.Protocol == icmpProtocol(p.Family):
		value = uint32(p.Type)<<8 | uint32(p.Code)
	}
	return makePoint(p.Protocol, value)
}

// Set returns the set that contains only this header.
func (p Packet) Set() Set {
	span := Span{p.Point(), p.Point()}
	hasValue := HasPorts(p.Protocol) || p.Protocol == icmpProtocol(p.Family)
	if !p.Fragment && !hasValue {
		// The values of such a protocol are indistinguishable, so the set must have all of them.
		span.Last = makePoint(p.Protocol, numValues-1)
	}
	return FromSpans(p.Family, []Span{span})
}

// HasPorts reports whether the protocol is TCP, UDP or SCTP.
func HasPorts(protocol uint8) bool { return protocol == TCP || protocol == UDP || protocol == SCTP }

// icmpProtocol returns the protocol number of ICMP in a family.
func icmpProtocol(f Family) uint8 {
	if f == IPv4 {
		return ICMP
	}
	return ICMPv6
}

func makePoint(protocol uint8, value uint32) Point {
	return Point(uint32(protocol)*pointsPerProtocol + value)
}

// Set is an immutable set of headers. The zero value is the empty set.
type Set struct {
	// spans holds sorted spans for each family. They are neither overlapping nor adjacent.
	spans [2][]Span
}

// All returns the set of all headers of both families.
func All() Set { return newDualStackSet(Span{0, MaxPoint}) }

// FromSpans returns a set with headers of one family. The spans must be sorted and disjoint, and
// the caller must not modify them afterward.
func FromSpans(f Family, spans []Span) Set {
	var s Set
	s.spans[f] = spans

	// A Set has no adjacent spans. If there are any, a union with nothing joins them.
	for i := 1; i < len(spans); i++ {
		if spans[i-1].Last+1 == spans[i].First {
			s.spans[f] = combineSpans(spans, nil, inEither)
			break
		}
	}
	return s
}

// Protocol returns all headers of protocol p in both families, including fragments.
func Protocol(p uint8) Set { return newDualStackSet(Span{makePoint(p, 0), makePoint(p, numValues)}) }

// Fragments returns the fragments of protocol p in both families.
func Fragments(p uint8) Set {
	return newDualStackSet(Span{makePoint(p, numValues), makePoint(p, numValues)})
}

// Ports returns an inclusive range of destination ports in both families. The protocol p must be
// TCP, UDP or SCTP.
func Ports(p uint8, first, last uint16) Set {
	return newDualStackSet(Span{makePoint(p, uint32(first)), makePoint(p, uint32(last))})
}

// ICMPTypes returns an inclusive range of ICMP or ICMPv6 types, with all their codes.
func ICMPTypes(f Family, first, last uint8) Set {
	return newICMPSet(f, uint32(first)<<8, uint32(last)<<8|0xff)
}

// ICMPCodes returns an inclusive range of codes of one ICMP or ICMPv6 type.
func ICMPCodes(f Family, icmpType, first, last uint8) Set {
	return newICMPSet(f, uint32(icmpType)<<8|uint32(first), uint32(icmpType)<<8|uint32(last))
}

func newICMPSet(f Family, first, last uint32) Set {
	var s Set
	s.spans[f] = []Span{{makePoint(icmpProtocol(f), first), makePoint(icmpProtocol(f), last)}}
	return s
}

func newDualStackSet(s Span) Set { return Set{[2][]Span{{s}, {s}}} }

// Only returns the headers of s that belong to family f.
func (s Set) Only(f Family) Set {
	var out Set
	out.spans[f] = s.spans[f]
	return out
}

// SwapFamilies returns s with its IPv4 and IPv6 points exchanged.
//
// ICMP types exist in only one family, so they become all values of their protocol in the other:
// "icmp echo" becomes "ipv6 protocol 1 unfragmented".
func (s Set) SwapFamilies() Set {
	swapped := s
	for _, f := range Families() {
		protocol := icmpProtocol(f)
		values, _ := extractValues(s.spans[f], protocol)
		hasOnlySomeTypes := len(values) > 0 && values[0] != Span{0, numValues - 1}
		if hasOnlySomeTypes {
			swapped = swapped.Union(ICMPTypes(f, 0, 255))
		}
	}

	swapped.spans[IPv4], swapped.spans[IPv6] = swapped.spans[IPv6], swapped.spans[IPv4]
	return swapped
}

// Spans returns the points of one family as sorted spans that are neither overlapping nor adjacent.
// The caller must not modify them.
func (s Set) Spans(f Family) []Span { return s.spans[f] }

// Contains reports whether p is in the set.
func (s Set) Contains(p Packet) bool {
	target := p.Point()
	spans := s.spans[p.Family]
	i, _ := slices.BinarySearchFunc(spans, target, func(s Span, target Point) int {
		if s.Last < target {
			return -1
		}
		return 1
	})
	return i < len(spans) && spans[i].First <= target
}

// Empty reports whether the set contains no headers.
func (s Set) Empty() bool { return len(s.spans[IPv4]) == 0 && len(s.spans[IPv6]) == 0 }

// Equal reports whether s and t contain the same headers.
func (s Set) Equal(t Set) bool {
	return slices.Equal(s.spans[IPv4], t.spans[IPv4]) && slices.Equal(s.spans[IPv6], t.spans[IPv6])
}

// Union returns the headers that are in s or t.
func (s Set) Union(t Set) (out Set) {
	for _, f := range Families() {
		switch {
		case len(t.spans[f]) == 0:
			out.spans[f] = s.spans[f]
		case len(s.spans[f]) == 0:
			out.spans[f] = t.spans[f]
		default:
			out.spans[f] = combineSpans(s.spans[f], t.spans[f], inEither)
		}
	}
	return out
}

// Intersect returns the headers that are in both s and t.
func (s Set) Intersect(t Set) Set { return s.filterBy(t, func(a, b bool) bool { return a && b }) }

// Minus returns the headers that are in s but not in t.
func (s Set) Minus(t Set) Set { return s.filterBy(t, func(a, b bool) bool { return a && !b }) }

// filterBy returns the subset of s that keep selects. keep must return false if inS is false.
func (s Set) filterBy(t Set, keep func(inS, inT bool) bool) (out Set) {
	for _, f := range Families() {
		switch full := (Span{0, MaxPoint}); {
		case len(t.spans[f]) == 0 || t.spans[f][0] == full:
			// t has no point of this family or all of them, so one decision holds for all of s.
			if keep(true, len(t.spans[f]) > 0) {
				out.spans[f] = s.spans[f]
			}
		default:
			out.spans[f] = combineSpans(s.spans[f], t.spans[f], keep)
		}
	}
	return out
}

func inEither(a, b bool) bool { return a || b }

// combineSpans returns the points that keep selects, based on their membership in a and b.
func combineSpans(a, b []Span, keep func(a, b bool) bool) []Span {
	var out []Span
	for pos := Point(0); pos <= MaxPoint; {
		inA, nextA := nextBoundary(a, pos)
		inB, nextB := nextBoundary(b, pos)
		next := min(nextA, nextB)

		if keep(inA, inB) {
			if n := len(out); n > 0 && out[n-1].Last+1 == pos {
				out[n-1].Last = next - 1
			} else {
				out = append(out, Span{pos, next - 1})
			}
		}

		pos = next
		a = advanceSpans(a, pos)
		b = advanceSpans(b, pos)
	}
	return out
}

// nextBoundary reports whether pos is in the spans, and returns the next point at which that
// changes. No span may end before pos.
func nextBoundary(spans []Span, pos Point) (in bool, next Point) {
	switch {
	case len(spans) == 0:
		return false, MaxPoint + 1
	case spans[0].First <= pos:
		return true, spans[0].Last + 1
	}
	return false, spans[0].First
}

// advanceSpans drops the first span if it ends before pos.
func advanceSpans(spans []Span, pos Point) []Span {
	if len(spans) > 0 && spans[0].Last < pos {
		return spans[1:]
	}
	return spans
}

// Headers returns up to limit headers of the set, IPv4 first, and reports whether that is all of
// them. The unfragmented packets of a protocol without ports or ICMP types count as one header.
func (s Set) Headers(limit int) (headers []Packet, complete bool) {
	for _, f := range Families() {
		for _, span := range s.spans[f] {
			for pos := span.First; pos <= span.Last; {
				if len(headers) == limit {
					return headers, false
				}
				p := pos.Packet(f)
				headers = append(headers, p)

				pos++
				if !p.Fragment && !HasPorts(p.Protocol) && p.Protocol != icmpProtocol(f) {
					// All values of this protocol are the same header, so skip to its fragments.
					pos = makePoint(p.Protocol, numValues)
				}
			}
		}
	}
	return headers, true
}

// Packet decodes the point as a header of family f.
func (pt Point) Packet(f Family) Packet {
	p := Packet{Family: f, Protocol: uint8(pt / pointsPerProtocol)}
	value := pt % pointsPerProtocol
	switch {
	case value == numValues:
		p.Fragment = true
	case HasPorts(p.Protocol):
		p.Port = uint16(value)
	case p.Protocol == icmpProtocol(f):
		p.Type = uint8(value >> 8)
		p.Code = uint8(value)
	}
	return p
}
