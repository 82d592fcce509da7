package traffic

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
)

// ProtocolMatch lists headers of one address family as numbers, for programs that cannot parse the
// text of a [Set]. Protocol determines which one of Ports, ICMP and Numbers is set.
//
// The values of Family and Protocol cover all packets. Never add one: [FromMatches] in older clients would reject it.
type ProtocolMatch struct {
	Family   string        `json:"family" enum:"IPv4,IPv6" doc:"Address family."`
	Protocol string        `json:"protocol" enum:"tcp,udp,sctp,icmp,icmpv6,other,fragment" doc:"Name of the protocol. other stands for the protocols without ports or ICMP types, and fragment for the fragments of any protocol."`
	Ports    []NumberRange `json:"ports,omitempty" doc:"Destination ports. Always present for tcp, udp and sctp."`
	ICMP     []ICMPMatch   `json:"icmp,omitempty" doc:"ICMP types and codes. Always present for icmp and icmpv6."`
	Numbers  []NumberRange `json:"numbers,omitempty" doc:"IP protocol numbers. Always present for other and fragment."`
}

// fieldValue returns the family as ProtocolMatch.Family and the specs spell it.
func (f Family) fieldValue() string {
	if f == IPv4 {
		return "IPv4"
	}
	return "IPv6"
}

// The values of ProtocolMatch.Protocol that stand for several protocols.
const (
	// MatchOther selects unfragmented packets of the protocols without ports or ICMP types.
	MatchOther = "other"
	// MatchFragment selects fragments, including those of TCP, UDP, SCTP and ICMP.
	MatchFragment = "fragment"
)

// NumberRange is an inclusive range of ports, ICMP types, ICMP codes or protocol numbers.
type NumberRange struct {
	First int `json:"first" minimum:"0" maximum:"65535" doc:"The lowest number."`
	Last  int `json:"last" minimum:"0" maximum:"65535" doc:"The highest number. Equal to first for a single number."`
}

func (r NumberRange) validate(limit int) error {
	if r.First < 0 || r.First > r.Last || r.Last > limit {
		return fmt.Errorf("%d-%d must be an ascending range between 0 and %d", r.First, r.Last, limit)
	}
	return nil
}

// ICMPMatch is either a range of codes of one ICMP type, or a range of types with all their codes.
type ICMPMatch struct {
	Type NumberRange `json:"type" doc:"ICMP types."`
	Code NumberRange `json:"code" doc:"ICMP codes of these types."`
}

func allCodes() NumberRange { return NumberRange{0, math.MaxUint8} }

// namedProtocol is a protocol with ports or ICMP types.
type namedProtocol struct {
	name   string
	number uint8
}

func listNamedProtocols(f Family) []namedProtocol {
	icmp := namedProtocol{"icmp", ICMP}
	if f == IPv6 {
		icmp = namedProtocol{"icmpv6", ICMPv6}
	}
	return []namedProtocol{{"tcp", TCP}, {"udp", UDP}, {"sctp", SCTP}, icmp}
}

// Matches returns the headers of the set, with at most one entry for each family and value of
// Protocol. The ranges of an entry are ascending and disjoint. The result is never nil.
func (s Set) Matches() []ProtocolMatch {
	matches := []ProtocolMatch{}
	for _, f := range Families() {
		byProtocol := computeCoverage(s.spans[f])
		for _, p := range listNamedProtocols(f) {
			byProtocol[p.number] &^= coversUnfragmented // not one of the other protocols
			values, _ := extractValues(s.spans[f], p.number)
			if len(values) == 0 {
				continue
			}

			m := ProtocolMatch{Family: f.fieldValue(), Protocol: p.name}
			for _, span := range values {
				if HasPorts(p.number) {
					m.Ports = append(m.Ports, NumberRange{int(span.First), int(span.Last)})
				} else {
					m.ICMP = append(m.ICMP, splitICMPValues(span)...)
				}
			}
			matches = append(matches, m)
		}

		if numbers := listCovered(byProtocol, coversUnfragmented); len(numbers) > 0 {
			matches = append(matches, ProtocolMatch{Family: f.fieldValue(), Protocol: MatchOther, Numbers: numbers})
		}
		if numbers := listCovered(byProtocol, coversFragments); len(numbers) > 0 {
			matches = append(matches, ProtocolMatch{Family: f.fieldValue(), Protocol: MatchFragment, Numbers: numbers})
		}
	}
	return matches
}

// splitICMPValues splits a range of ICMP values into a partly covered first type, the fully covered
// types, and a partly covered last type. Each of the three may be absent.
// A value has the type in its high byte and the code in its low byte.
func splitICMPValues(values Span) (matches []ICMPMatch) {
	first := int(values.First)
	end := int(values.Last) + 1
	for first < end {
		last := end&^0xff - 1 // the end of the last fully covered type
		if first&0xff != 0 || last < first {
			// Only some codes of this type are covered, so it gets an entry of its own.
			last = min(first|0xff, end-1)
		}
		matches = append(matches, ICMPMatch{Type: NumberRange{first >> 8, last >> 8}, Code: NumberRange{first & 0xff, last & 0xff}})
		first = last + 1
	}
	return matches
}

// listCovered returns the numbers of the protocols whose coverage includes wanted.
func listCovered(byProtocol [256]coverage, wanted coverage) (numbers []NumberRange) {
	for p, c := range byProtocol {
		if c&wanted == 0 {
			continue
		}
		if n := len(numbers); n > 0 && numbers[n-1].Last == p-1 {
			numbers[n-1].Last = p
		} else {
			numbers = append(numbers, NumberRange{p, p})
		}
	}
	return numbers
}

// FromMatches is the inverse of [Set.Matches]. It accepts entries and ranges in any order, but
// returns an error if two entries have the same family and protocol.
func FromMatches(matches []ProtocolMatch) (Set, error) {
	var s Set
	seen := map[string]bool{}
	for _, m := range matches {
		name := m.Family + " " + m.Protocol
		if seen[name] {
			return Set{}, fmt.Errorf("invalid traffic: %q is listed twice", name)
		}
		seen[name] = true

		headers, err := m.toSet()
		if err != nil {
			return Set{}, fmt.Errorf("invalid traffic %q: %w", name, err)
		}
		s = s.Union(headers)
	}
	return s, nil
}

func (m ProtocolMatch) toSet() (Set, error) {
	i := slices.IndexFunc(Families(), func(f Family) bool { return f.fieldValue() == m.Family })
	if i < 0 {
		return Set{}, errors.New("the family must be IPv4 or IPv6")
	}
	f := Families()[i]

	if m.Protocol == MatchOther || m.Protocol == MatchFragment {
		return m.convertNumbers(f)
	}
	for _, p := range listNamedProtocols(f) {
		switch {
		case p.name != m.Protocol:
		case HasPorts(p.number):
			return m.convertPorts(f, p.number)
		default:
			return m.convertICMP(f)
		}
	}
	return Set{}, errors.New("the family has no such protocol")
}

func (m ProtocolMatch) convertPorts(f Family, protocol uint8) (Set, error) {
	var spans []Span
	for _, r := range m.Ports {
		if err := r.validate(math.MaxUint16); err != nil {
			return Set{}, err
		}
		spans = append(spans, Span{makePoint(protocol, uint32(r.First)), makePoint(protocol, uint32(r.Last))})
	}
	return mergeSpans(f, spans), nil
}

func (m ProtocolMatch) convertICMP(f Family) (Set, error) {
	var spans []Span
	for _, r := range m.ICMP {
		if err := cmp.Or(r.Type.validate(math.MaxUint8), r.Code.validate(math.MaxUint8)); err != nil {
			return Set{}, err
		}
		if r.Type.First != r.Type.Last && r.Code != allCodes() {
			return Set{}, errors.New("a range of ICMP types must have all codes")
		}

		first := makePoint(icmpProtocol(f), uint32(r.Type.First<<8|r.Code.First))
		last := makePoint(icmpProtocol(f), uint32(r.Type.Last<<8|r.Code.Last))
		spans = append(spans, Span{first, last})
	}
	return mergeSpans(f, spans), nil
}

func (m ProtocolMatch) convertNumbers(f Family) (Set, error) {
	var listed [256]bool
	for _, r := range m.Numbers {
		if err := r.validate(math.MaxUint8); err != nil {
			return Set{}, err
		}
		for p := r.First; p <= r.Last; p++ {
			listed[p] = true
		}
	}

	var spans []Span
	for p, isListed := range listed {
		protocol := uint8(p)
		fragments := makePoint(protocol, numValues)
		switch {
		case !isListed:
		case m.Protocol == MatchFragment:
			spans = append(spans, Span{fragments, fragments})
		case HasPorts(protocol) || protocol == icmpProtocol(f):
			return Set{}, fmt.Errorf("protocol %d must be listed by its name", protocol)
		default:
			spans = append(spans, Span{makePoint(protocol, 0), fragments - 1})
		}
	}
	return mergeSpans(f, spans), nil
}

// mergeSpans is like FromSpans, but the spans may overlap and be in any order. It reorders them.
func mergeSpans(f Family, spans []Span) Set {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.First, b.First) })
	var merged []Span
	for _, span := range spans {
		if n := len(merged); n > 0 && span.First <= merged[n-1].Last {
			merged[n-1].Last = max(merged[n-1].Last, span.Last)
		} else {
			merged = append(merged, span)
		}
	}
	return FromSpans(f, merged)
}
