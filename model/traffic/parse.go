package traffic

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// Parse parses a set of headers. It accepts the output of [Set.String] and [Set.Describe].
//
// The text is "all", "none", or clauses that are separated by semicolons:
//
//	tcp                      an entire protocol: tcp, udp, sctp, icmp or icmpv6
//	tcp 80, 8000-8099        destination ports; tcp/80 is the same as tcp 80
//	icmp echo, 3/1           ICMP types by name or number, with optional codes
//	udp 53, fragments        a port and all fragments of the protocol
//	udp unfragmented         a protocol without its fragments
//	protocol 47, 89-91       IP protocol numbers
//	ipv6                     an entire address family
//	ipv4 tcp 22              a clause for one family
//
// "all except CLAUSES", "all except (CLAUSES)" and "all but CLAUSES" denote the complement.
func Parse(text string) (Set, error) {
	s, err := parseSet(strings.TrimSpace(text))
	if err != nil {
		return Set{}, fmt.Errorf("invalid traffic %q: %w", text, err)
	}
	return s, nil
}

func parseSet(text string) (Set, error) {
	switch text {
	case "all":
		return All(), nil
	case "none":
		return Set{}, nil
	}

	rest, isComplement := strings.CutPrefix(text, "all")
	if !isComplement {
		return parseClauses(text)
	}

	keyword, rest, _ := strings.Cut(strings.TrimSpace(rest), " ")
	rest = strings.TrimSpace(rest)
	hasKeyword := keyword == "except" || keyword == "but"
	if !hasKeyword || rest == "" {
		return Set{}, errors.New(`expected "all" or "all except TRAFFIC"`)
	}

	if strings.HasPrefix(rest, "(") && strings.HasSuffix(rest, ")") {
		rest = rest[1 : len(rest)-1]
	}
	excluded, err := parseClauses(rest)
	return All().Minus(excluded), err
}

func parseClauses(text string) (Set, error) {
	var clauses []Set
	for clause := range strings.SplitSeq(text, ";") {
		parsed, err := parseClause(strings.TrimSpace(clause))
		if err != nil {
			return Set{}, err
		}
		clauses = append(clauses, parsed)
	}
	return unionAll(clauses), nil
}

// unionAll returns the union of the sets. Adding them one by one would take quadratic time.
func unionAll(sets []Set) Set {
	switch len(sets) {
	case 0:
		return Set{}
	case 1:
		return sets[0]
	}
	half := len(sets) / 2
	return unionAll(sets[:half]).Union(unionAll(sets[half:]))
}

// UnmarshalText implements encoding.TextUnmarshaler using Parse.
func (s *Set) UnmarshalText(text []byte) (err error) {
	*s, err = Parse(string(text))
	return err
}

// parseClause parses one clause, such as "ipv6", "ipv4 tcp 22" or "tcp/80".
func parseClause(text string) (Set, error) {
	for _, f := range Families() {
		rest, ok := strings.CutPrefix(text, f.String())
		if ok && rest == "" {
			return All().Only(f), nil
		}
		if ok && rest[0] == ' ' {
			s, err := parseClause(strings.TrimSpace(rest))
			return s.Only(f), err
		}
	}

	name := text
	rest := ""
	if i := strings.IndexAny(text, " /"); i >= 0 {
		name = text[:i]
		rest = strings.TrimSpace(text[i+1:])
		if rest == "" {
			return Set{}, fmt.Errorf("a value is required after %q", text)
		}
	}

	switch name {
	case "tcp":
		return parseItems(TCP, Protocol(TCP), rest, newPortParser(TCP))
	case "udp":
		return parseItems(UDP, Protocol(UDP), rest, newPortParser(UDP))
	case "sctp":
		return parseItems(SCTP, Protocol(SCTP), rest, newPortParser(SCTP))
	case "icmp":
		return parseItems(ICMP, Protocol(ICMP).Only(IPv4), rest, newICMPParser(IPv4))
	case "icmpv6":
		return parseItems(ICMPv6, Protocol(ICMPv6).Only(IPv6), rest, newICMPParser(IPv6))
	case "protocol":
		return parseProtocols(rest)
	}

	if err := rejectProtocolName(name); err != nil {
		return Set{}, err
	}
	return Set{}, fmt.Errorf("unknown protocol %q: must be tcp, udp, sctp, icmp, icmpv6, protocol NUMBER, ipv4 or ipv6", name)
}

// rejectProtocolName returns an error with the protocol's number for a name such as esp, and nil for other text.
func rejectProtocolName(name string) error {
	if number, ok := syntax.LookupProtocol(name); ok {
		return fmt.Errorf(`unknown protocol %q: write "protocol %d"`, name, number)
	}
	return nil
}

// parseItems parses the comma-separated items after a protocol name. all is the protocol's entire
// traffic.
func parseItems(protocol uint8, all Set, text string, parseItem func(string) (Set, error)) (Set, error) {
	switch text {
	case "":
		return all, nil
	case "unfragmented":
		return all.Minus(Fragments(protocol)), nil
	}

	var items []Set
	for word := range strings.SplitSeq(text, ",") {
		word = strings.TrimSpace(word)
		if word == "fragments" {
			items = append(items, Fragments(protocol).Intersect(all))
			continue
		}
		item, err := parseItem(word)
		if err != nil {
			return Set{}, err
		}
		items = append(items, item)
	}
	return unionAll(items), nil
}

func newPortParser(protocol uint8) func(string) (Set, error) {
	return func(word string) (Set, error) {
		first, last, err := parseRange(word, "port", numValues-1)
		return Ports(protocol, uint16(first), uint16(last)), err
	}
}

// newICMPParser returns a parser for items such as echo, 8, 3-5, 3/1 and unreachable/0-3.
func newICMPParser(f Family) func(string) (Set, error) {
	return func(word string) (Set, error) {
		icmpType, code, hasCode := strings.Cut(word, "/")
		first, named := icmpTypesByName(f)[icmpType]
		last := first
		if !named {
			a, b, err := parseRange(icmpType, "ICMP type", 255)
			if err != nil {
				return Set{}, err
			}
			first = uint8(a)
			last = uint8(b)
		}

		if !hasCode {
			return ICMPTypes(f, first, last), nil
		}
		if first != last {
			return Set{}, fmt.Errorf("%q: an ICMP code requires a single type, not a range", word)
		}
		a, b, err := parseRange(code, "ICMP code", 255)
		return ICMPCodes(f, first, uint8(a), uint8(b)), err
	}
}

// parseProtocols parses the rest of a clause that starts with "protocol".
func parseProtocols(text string) (Set, error) {
	words := strings.Fields(text)
	suffix := ""
	if n := len(words); n > 1 && slices.Contains([]string{"fragments", "unfragmented"}, words[n-1]) {
		suffix = words[n-1]
		text = strings.TrimSuffix(strings.TrimSpace(text), suffix)
	}

	var listed [256]bool
	for word := range strings.SplitSeq(text, ",") {
		word = strings.TrimSpace(word)
		if err := rejectProtocolName(word); err != nil {
			return Set{}, err
		}
		first, last, err := parseRange(word, "protocol number", 255)
		if err != nil {
			return Set{}, err
		}
		for p := first; p <= last; p++ {
			listed[p] = true
		}
	}

	firstValue := uint32(0)
	lastValue := uint32(numValues) // stands for the fragments
	switch suffix {
	case "fragments":
		firstValue = numValues
	case "unfragmented":
		lastValue = numValues - 1
	}

	var spans []Span
	for p, isListed := range listed {
		if isListed {
			spans = append(spans, Span{makePoint(uint8(p), firstValue), makePoint(uint8(p), lastValue)})
		}
	}
	return FromSpans(IPv4, slices.Clone(spans)).Union(FromSpans(IPv6, spans)), nil
}

// parseRange parses N or N-M. noun names the number in errors.
func parseRange(text, noun string, limit uint64) (first, last uint64, err error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}

	first, err = strconv.ParseUint(low, 10, 32)
	if err == nil {
		last, err = strconv.ParseUint(high, 10, 32)
	}
	if err != nil || last > limit || first > last {
		return 0, 0, fmt.Errorf("%s %q must be a number or an ascending range between 0 and %d", noun, text, limit)
	}
	return first, last, nil
}
