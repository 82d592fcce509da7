package traffic

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// This file writes a Set in the syntax of Parse. A text consists of clauses, which consist of items:
// "tcp 80, 443; icmp echo" has two clauses and three items. The functions count the items, so that formatShortest
// can choose between the text of a set and that of its complement.

// String returns the canonical text of the set, such as "tcp 8080, 8443; icmp echo" or
// "all but tcp 22". Stored expectations contain this text, so its form must not change.
func (s Set) String() string {
	text, isComplement := s.formatShortest(All())
	if isComplement {
		return "all but " + text
	}
	return text
}

// MarshalText implements encoding.TextMarshaler using String.
func (s Set) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Describe returns a text for reports that describes s as a subset of universe. "all" means the
// entire universe, and the family is omitted if the universe has only one. A complement is written
// as "all except tcp 22", with parentheses around several exceptions.
func (s Set) Describe(universe Set) string {
	text, isComplement := s.formatShortest(universe)
	switch {
	case !isComplement:
		return text
	case strings.ContainsAny(text, ",;"):
		return "all except (" + text + ")"
	}
	return "all except " + text
}

// formatShortest returns the text of s, or that of its complement in universe if it is shorter.
func (s Set) formatShortest(universe Set) (text string, isComplement bool) {
	s = s.Intersect(universe)
	switch {
	case s.Empty():
		return "none", false
	case s.Equal(universe):
		return "all", false
	}

	families := slices.DeleteFunc(Families(), func(f Family) bool { return len(universe.spans[f]) == 0 })
	text, items := formatClauses(s, families)

	// A complement reads naturally only if the set includes the protocols that rules never name.
	// The reserved protocol 255 represents those.
	for _, f := range families {
		if n := len(s.spans[f]); n == 0 || s.spans[f][n-1].Last != MaxPoint {
			return text, false
		}
	}
	if excluded, n := formatClauses(universe.Minus(s), families); n < items {
		return excluded, true
	}
	return text, false
}

// clauseWriter collects the clauses of a set's text.
type clauseWriter struct {
	clauses []string
	items   int // number of ports, types and ranges; a measure of the text's length
}

// formatClauses returns the clauses for s and the number of items in them.
func formatClauses(s Set, families []Family) (string, int) {
	w := &clauseWriter{}

	// A complete family is one clause, such as "ipv6".
	if len(families) == 2 {
		for _, f := range families {
			if full := (Span{0, MaxPoint}); len(s.spans[f]) == 1 && s.spans[f][0] == full {
				w.addClause(f.String(), "")
				s = s.Minus(All().Only(f))
			}
		}
	}

	// If both families have the same ports, format them only once.
	for _, p := range []uint8{TCP, UDP, SCTP} {
		distinct := families
		if len(families) == 2 && slices.Equal(findProtocolSpans(s.spans[IPv4], p), findProtocolSpans(s.spans[IPv6], p)) {
			distinct = families[:1]
		}
		w.addPerFamily(distinct, func(f Family) (string, int) { return formatPorts(s.spans[f], p) })
	}

	for _, f := range families {
		text, items := formatICMP(s.spans[f], f)
		w.addClause(text, "")
		w.items += max(0, items-1)
	}

	for _, c := range []coverage{coversAll, coversFragments, coversUnfragmented} {
		w.addPerFamily(families, func(f Family) (string, int) { return formatOtherProtocols(s.spans[f], f, c) })
	}
	return strings.Join(w.clauses, "; "), w.items
}

// addClause appends a clause unless text is empty. It counts one item, and the caller adds any further ones.
func (w *clauseWriter) addClause(text, prefix string) {
	if text != "" {
		w.clauses = append(w.clauses, prefix+text)
		w.items++
	}
}

// addPerFamily adds one clause if all families have the same text, or else a clause for each
// family, prefixed with its name.
func (w *clauseWriter) addPerFamily(families []Family, format func(Family) (string, int)) {
	first, items := format(families[0])
	if len(families) == 1 {
		w.addClause(first, "")
		w.items += max(0, items-1)
		return
	}

	second, secondItems := format(families[1])
	if first == second {
		w.addClause(first, "")
		w.items += max(0, items-1)
		return
	}

	w.addClause(first, families[0].String()+" ")
	w.addClause(second, families[1].String()+" ")
	w.items += max(0, items-1) + max(0, secondItems-1)
}

// extractValues returns a protocol's ports or ICMP values in spans, and whether its fragments are
// included.
func extractValues(spans []Span, protocol uint8) (found []Span, fragments bool) {
	first := makePoint(protocol, 0)
	last := makePoint(protocol, numValues-1)
	fragmentPoint := last + 1

	overlapping := findProtocolSpans(spans, protocol)
	found = make([]Span, 0, len(overlapping))
	for _, s := range overlapping {
		if s.First <= last && s.Last >= first {
			found = append(found, Span{max(s.First, first) - first, min(s.Last, last) - first})
		}
		if s.First <= fragmentPoint && fragmentPoint <= s.Last {
			fragments = true
		}
	}
	return found, fragments
}

// findProtocolSpans returns the spans that contain points of a protocol.
func findProtocolSpans(spans []Span, protocol uint8) []Span {
	first, _ := slices.BinarySearchFunc(spans, makePoint(protocol, 0), func(s Span, p Point) int { return cmp.Compare(s.Last, p) })
	end, _ := slices.BinarySearchFunc(spans, makePoint(protocol, numValues)+1, func(s Span, p Point) int { return cmp.Compare(s.First, p) })
	return spans[first:end]
}

// itemList builds a comma-separated list.
type itemList struct {
	text  []byte
	items int
}

func (l *itemList) addText(item string) {
	l.startItem()
	l.text = append(l.text, item...)
}

func (l *itemList) addRange(first, last uint32) {
	l.startItem()
	l.text = appendRange(l.text, first, last)
}

func (l *itemList) startItem() {
	l.items++
	if l.items > 1 {
		l.text = append(l.text, ", "...)
	}
}

// formatClause returns the clause for one protocol and its number of items. The clause is empty if
// there are neither values nor fragments.
func formatClause(protocol string, spans []Span, fragments bool, addItems func(*itemList, Span)) (string, int) {
	full := len(spans) == 1 && spans[0] == Span{0, numValues - 1}
	switch {
	case full && fragments:
		return protocol, 1
	case full:
		return protocol + " unfragmented", 1
	}

	l := &itemList{text: append([]byte(protocol), ' ')}
	for _, s := range spans {
		addItems(l, s)
	}
	if fragments {
		l.addText("fragments")
	}
	if l.items == 0 {
		return "", 0
	}
	return string(l.text), l.items
}

func formatPorts(spans []Span, protocol uint8) (string, int) {
	name := map[uint8]string{TCP: "tcp", UDP: "udp", SCTP: "sctp"}[protocol]
	found, fragments := extractValues(spans, protocol)
	return formatClause(name, found, fragments, func(l *itemList, s Span) { l.addRange(uint32(s.First), uint32(s.Last)) })
}

func formatRange(first, last uint32) string { return string(appendRange(nil, first, last)) }

func appendRange(b []byte, first, last uint32) []byte {
	b = strconv.AppendUint(b, uint64(first), 10)
	if first != last {
		b = strconv.AppendUint(append(b, '-'), uint64(last), 10)
	}
	return b
}

func formatICMP(spans []Span, f Family) (string, int) {
	name := "icmp"
	if f == IPv6 {
		name = "icmpv6"
	}
	found, fragments := extractValues(spans, icmpProtocol(f))
	return formatClause(name, found, fragments, func(l *itemList, s Span) {
		for _, item := range formatICMPRange(uint32(s.First), uint32(s.Last), f) {
			l.addText(item)
		}
	})
}

// formatICMPRange formats a range of ICMP values. Codes appear only for a first or last type that
// is partly covered. A value has the type in its high byte and the code in its low byte, so the range
// from 40/7 to 43/2 becomes "40/7-255", "41-42" and "43/0-2".
func formatICMPRange(first, last uint32, f Family) []string {
	var items []string
	addCodes := func(t, first, last uint32) { items = append(items, icmpTypeName(t, f)+"/"+formatRange(first, last)) }

	isPartOfOneType := first>>8 == last>>8 && last-first < 255
	if isPartOfOneType {
		addCodes(first>>8, first&0xff, last&0xff)
		return items
	}

	if first&0xff != 0 {
		addCodes(first>>8, first&0xff, 0xff)
		first = (first>>8 + 1) << 8
	}

	end := (last + 1) >> 8 // one past the last fully covered type
	if begin := first >> 8; begin < end {
		items = append(items, formatICMPTypes(begin, end-1, f)...)
	}

	if last&0xff != 0xff {
		addCodes(end, 0, last&0xff)
	}
	return items
}

// formatICMPTypes returns the names of a range of types, or a numeric range if any type has no
// name.
func formatICMPTypes(first, last uint32, f Family) []string {
	var names []string
	for t := first; t <= last; t++ {
		name := icmpTypeName(t, f)
		if name == strconv.Itoa(int(t)) {
			return []string{formatRange(first, last)}
		}
		names = append(names, name)
	}
	return names
}

func icmpTypeName(t uint32, f Family) string {
	for name, n := range icmpTypesByName(f) {
		if uint32(n) == t {
			return name
		}
	}
	return strconv.Itoa(int(t))
}

// icmpTypesByName returns the ICMP types that have a name in the text syntax (RFC 792, RFC 4443).
func icmpTypesByName(f Family) map[string]uint8 {
	if f == IPv6 {
		return map[string]uint8{
			"unreachable": 1, "packet-too-big": 2, "time-exceeded": 3, "parameter-problem": 4, "echo": 128, "echo-reply": 129,
		}
	}
	return map[string]uint8{"echo-reply": 0, "unreachable": 3, "redirect": 5, "echo": 8, "time-exceeded": 11, "parameter-problem": 12}
}

// coverage records whether a set contains a protocol's unfragmented packets, its fragments, or
// both.
type coverage uint8

const (
	coversUnfragmented coverage = 1 << iota
	coversFragments
	coversAll = coversUnfragmented | coversFragments
)

// computeCoverage returns the coverage of each protocol.
func computeCoverage(spans []Span) (byProtocol [256]coverage) {
	for _, s := range spans {
		for p := s.First / pointsPerProtocol; p <= s.Last/pointsPerProtocol; p++ {
			// The point for the fragments is the last one of a protocol.
			fragments := p*pointsPerProtocol + numValues
			if s.First < fragments {
				byProtocol[p] |= coversUnfragmented
			}
			if s.Last/pointsPerProtocol > p || s.Last%pointsPerProtocol == numValues {
				byProtocol[p] |= coversFragments
			}
		}
	}
	return byProtocol
}

// formatOtherProtocols returns the clause for the protocols without ports or ICMP types that have
// the wanted coverage, and its number of items.
func formatOtherProtocols(spans []Span, f Family, wanted coverage) (string, int) {
	var items []string
	first := -1 // the start of the current range of protocols, or -1 outside a range
	byProtocol := computeCoverage(spans)

	// The extra round after protocol 255 ends the last range.
	for p := 0; p <= len(byProtocol); p++ {
		listed := p < len(byProtocol) && byProtocol[p] == wanted && !HasPorts(uint8(p)) && uint8(p) != icmpProtocol(f)
		switch {
		case listed && first < 0:
			first = p
		case !listed && first >= 0:
			items = append(items, formatRange(uint32(first), uint32(p-1)))
			first = -1
		}
	}

	if len(items) == 0 {
		return "", 0
	}
	return "protocol " + strings.Join(items, ", ") + formatCoverage(wanted), len(items)
}

func formatCoverage(c coverage) string {
	switch c {
	case coversFragments:
		return " fragments"
	case coversUnfragmented:
		return " unfragmented"
	}
	return ""
}
