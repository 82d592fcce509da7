// Package match builds, renders, parses and evaluates OVN match expressions (ovn-sb(5),
// Logical_Flow, match).
//
// The northbound database stores any string as a match, and OVN ignores rows whose match does not
// parse. The constructors in this package therefore build only expressions that OVN accepts, and
// [Parse] rejects everything that OVN rejects.
//
// Fields and predicates follow OVN's symbol table (lib/logical-fields.c), which distinguishes
// nominal from ordinal symbols. Nominal symbols (protocols, Ethernet types, ICMP types and logical
// ports) support only equality and cannot be negated.
//
// A field can have a prerequisite: only a packet that matches "tcp" has a tcp.dst.
//
// For example, this expression renders as "ip4 && tcp.dst == {80, 443}":
//
//	And(Is(IP4), Num(TCPDst, Range{80, 80}, Range{443, 443}))
//
// Read symbol.go for the fields, expr.go for the tree and its constructors, and then render.go. Package translate
// needs little else. To follow a packet through stored rows, lex.go and parse.go turn the text back into a tree,
// and eval.go and sets.go test the packet against it.
package match

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Expr is an immutable expression tree. It is safe for concurrent use. Two trees are equal if and
// only if they render to the same string.
type Expr interface {
	// appendText appends the expression to b in OVN syntax.
	appendText(b []byte) []byte
	// evalPacket reports whether the packet matches.
	evalPacket(p *Packet, sets *Sets) bool
	// negate returns the negated expression, or an error if OVN cannot express it.
	negate() (Expr, error)
}

// boolExpr is the constant 1 or 0.
type boolExpr bool

// predicateExpr is a predicate or its negation.
type predicateExpr struct {
	pred    Predicate
	negated bool
}

// compareExpr compares a field with a constant. The operators == and != also accept a set: == is
// true if any element matches, and != is true if none does.
type compareExpr struct {
	field  Field
	op     operator
	values []constant
}

// rangeExpr is "lo <= field <= hi".
type rangeExpr struct {
	field  Field
	lo, hi uint128
}

// logicalExpr is an AND or OR of at least two operands. No operand is a boolExpr or a logicalExpr
// with the same operator.
type logicalExpr struct {
	isAnd    bool
	operands []Expr
}

// constant is a port name, a masked number or a reference. value has no bits set outside mask.
type constant struct {
	value, mask uint128
	name        string
	reference   string // "$" and an address set, or "@" and a port group
}

type operator string

const (
	eq operator = "=="
	ne operator = "!="
	lt operator = "<"
	le operator = "<="
	gt operator = ">"
	ge operator = ">="
)

// And returns the conjunction of the operands, in order. It flattens nested conjunctions and folds
// constants. And() is true.
func And(exprs ...Expr) Expr { return joinOperands(true, exprs) }

// Or returns the disjunction of the operands, in order. It flattens nested disjunctions and folds
// constants. Or() is false.
func Or(exprs ...Expr) Expr { return joinOperands(false, exprs) }

func joinOperands(isAnd bool, exprs []Expr) Expr {
	operands := make([]Expr, 0, len(exprs))
	for _, e := range exprs {
		switch e := e.(type) {
		case boolExpr:
			// False decides an AND, and true decides an OR. The other constant has no effect.
			if bool(e) != isAnd {
				return e
			}
		case logicalExpr:
			if e.isAnd == isAnd {
				operands = append(operands, e.operands...)
			} else {
				operands = append(operands, e)
			}
		default:
			operands = append(operands, e)
		}
	}

	switch len(operands) {
	case 0:
		return boolExpr(isAnd)
	case 1:
		return operands[0]
	}
	return logicalExpr{isAnd, operands}
}

// Not returns the negation of e. As in OVN, the negation is pushed down to the leaves, which keep
// their prerequisites: "tcp.dst == 80" becomes "tcp.dst != 80", which matches only TCP packets, and
// "ip.is_frag" becomes "ip && !ip.is_frag".
//
// Not panics if e contains a nominal field (such as ip.proto, eth.type, icmp4.type or inport) or a
// predicate defined in terms of such a field (such as ip, tcp or arp).
func Not(e Expr) Expr {
	n, err := e.negate()
	if err != nil {
		panic("match.Not: " + err.Error())
	}
	return n
}

func (e boolExpr) negate() (Expr, error) { return !e, nil }

func (e predicateExpr) negate() (Expr, error) {
	if e.pred.isNominal() {
		return nil, fmt.Errorf("nominal predicate %s cannot be negated", e.pred)
	}
	if prerequisite := e.pred.negationPrerequisite(); prerequisite != "" && !e.negated {
		return And(Is(prerequisite), predicateExpr{e.pred, true}), nil
	}
	return predicateExpr{e.pred, !e.negated}, nil
}

func (e compareExpr) negate() (Expr, error) {
	if e.field.lookupSymbol().nominal {
		return nil, fmt.Errorf("nominal field %s supports only ==", e.field)
	}
	return compareExpr{e.field, e.op.invert(), e.values}, nil
}

func (e rangeExpr) negate() (Expr, error) {
	return Or(compareField(e.field, lt, e.lo), compareField(e.field, gt, e.hi)), nil
}

func (e logicalExpr) negate() (Expr, error) {
	operands := make([]Expr, len(e.operands))
	for i, sub := range e.operands {
		n, err := sub.negate()
		if err != nil {
			return nil, err
		}
		operands[i] = n
	}
	return joinOperands(!e.isAnd, operands), nil
}

// invert returns the logical negation of o.
func (o operator) invert() operator {
	switch o {
	case eq:
		return ne
	case ne:
		return eq
	case lt:
		return ge
	case ge:
		return lt
	case gt:
		return le
	default:
		return gt
	}
}

// swapOperands returns the equivalent operator for swapped operands: a < b is b > a.
func (o operator) swapOperands() operator {
	switch o {
	case lt:
		return gt
	case gt:
		return lt
	case le:
		return ge
	case ge:
		return le
	default:
		return o
	}
}

// Is returns an expression that tests a predicate. It panics if p is not one of this package's
// constants.
func Is(p Predicate) Expr {
	if !p.isKnown() {
		panic(fmt.Sprintf("match.Is: unknown predicate %q", p))
	}
	return predicateExpr{pred: p}
}

// Addrs matches packets whose field f is in any of the prefixes. It clears host bits, sorts the
// prefixes, and omits those that are redundant or of the wrong address family. If no prefix
// remains, the expression is false. Addrs panics if f is not an IP address field.
func Addrs(f Field, prefixes ...netip.Prefix) Expr {
	s := f.mustHaveKind("Addrs", kindIPv4, kindIPv6)
	sorted := make([]netip.Prefix, 0, len(prefixes))
	for _, p := range prefixes {
		if p.IsValid() && p.Addr().BitLen() == s.bits {
			sorted = append(sorted, p.Masked())
		}
	}

	// A prefix sorts before the prefixes that it contains.
	slices.SortFunc(sorted, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	var last netip.Prefix
	var values []constant
	for _, p := range sorted {
		if last.IsValid() && last.Contains(p.Addr()) {
			continue
		}
		last = p
		values = append(values, constant{value: fromAddr(p.Addr()), mask: prefixMask(p.Bits(), s.bits)})
	}

	if len(values) == 0 {
		return Or()
	}
	return compareExpr{f, eq, values}
}

// AddrsOrSets is like Addrs, but also matches the addresses in the named address sets. Without
// prefixes, f may be an Ethernet address field.
func AddrsOrSets(f Field, prefixes []netip.Prefix, sets ...string) Expr {
	f.mustHaveKind("AddrsOrSets", kindIPv4, kindIPv6, kindMAC)

	var values []constant
	if len(prefixes) > 0 {
		literal, _ := Addrs(f, prefixes...).(compareExpr)
		values = literal.values
	}
	for _, name := range sets {
		values = append(values, constant{reference: "$" + name})
	}

	if len(values) == 0 {
		return Or()
	}
	return compareExpr{f, eq, values}
}

// PortGroup matches packets whose [Inport] or [Outport] is in the named port group, and panics for
// any other field.
func PortGroup(f Field, name string) Expr {
	f.mustHaveKind("PortGroup", kindPort)
	return compareExpr{f, eq, []constant{{reference: "@" + name}}}
}

// Range is an inclusive range of numbers. It is empty if Lo is greater than Hi.
type Range struct{ Lo, Hi uint32 }

// Num matches packets whose field f is in any of the ranges. It panics if f is not numeric.
//
// The ranges are sorted, merged, and clipped to the width of the field, because OVN rejects larger
// values. If no value remains, the expression is false. If all values are covered, it is only the
// field's prerequisite, such as "tcp". Ranges of nominal fields are expanded to sets.
//
// Open vSwitch reads the ports, ICMP type and ICMP code of a fragment as 0, so a range that
// includes 0 matches fragments.
func Num(f Field, ranges ...Range) Expr {
	s := f.mustHaveKind("Num", kindDecimal, kindHex)
	limit := uint32(1)<<s.bits - 1

	// Single values share one set, as in "tcp.dst == {22, 443} || 8000 <= tcp.dst <= 8080".
	var values []constant
	var spans []Expr
	for _, r := range mergeRanges(ranges, limit) {
		switch {
		case r.Lo == 0 && r.Hi == limit:
			return s.matchAnyValue()
		case s.nominal || r.Lo == r.Hi:
			for n := r.Lo; n <= r.Hi; n++ {
				values = append(values, constant{value: uint128{lo: uint64(n)}, mask: lowBits(s.bits)})
			}
		default:
			spans = append(spans, rangeExpr{f, uint128{lo: uint64(r.Lo)}, uint128{lo: uint64(r.Hi)}})
		}
	}

	if len(values) > 0 {
		spans = slices.Insert(spans, 0, Expr(compareExpr{f, eq, values}))
	}
	return Or(spans...)
}

// mergeRanges clips the ranges to limit, sorts them, and merges those that overlap or are adjacent.
func mergeRanges(ranges []Range, limit uint32) []Range {
	ranges = slices.Clone(ranges)
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.Lo, b.Lo) })

	var out []Range
	for _, r := range ranges {
		r.Hi = min(r.Hi, limit)
		if r.Lo > r.Hi {
			continue
		}
		if n := len(out); n > 0 && r.Lo <= out[n-1].Hi+1 {
			out[n-1].Hi = max(out[n-1].Hi, r.Hi)
			continue
		}
		out = append(out, r)
	}
	return out
}

// Masked matches packets whose field f equals value in the bits set in mask. It panics if f is not a field of flags.
func Masked(f Field, value, mask uint32) Expr {
	if f != TCPFlags && f != Mark {
		panic(fmt.Sprintf("match.Masked: unsupported field %q", f))
	}
	bits := uint128{lo: uint64(mask)}.and(lowBits(f.lookupSymbol().bits))
	return compareExpr{f, eq, []constant{{value: uint128{lo: uint64(value)}.and(bits), mask: bits}}}
}

// EthMasked matches packets whose field f equals value in the bits set in mask. If equal is false,
// it matches all other packets instead. It panics if value or mask is not a MAC address, or if f is
// not an Ethernet address field.
func EthMasked(f Field, value, mask string, equal bool) Expr {
	f.mustHaveKind("EthMasked", kindMAC)
	m := mustParseMAC(mask)
	op := ne
	if equal {
		op = eq
	}
	return compareExpr{f, op, []constant{{value: mustParseMAC(value).and(m), mask: m}}}
}

func mustParseMAC(s string) uint128 {
	mac, err := iputil.ParseMAC(s)
	if err != nil {
		panic(fmt.Sprintf("match.EthMasked: invalid MAC address %q", s))
	}
	return fromBytes(mac[:])
}

// Port matches packets whose [Inport] or [Outport] is the named logical port, and panics for any
// other field. In ACLs, outport is only available in the to-lport direction. The expression is
// false if name is not valid UTF-8 or contains a NUL byte.
func Port(f Field, name string) Expr {
	f.mustHaveKind("Port", kindPort)
	if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return Or()
	}
	return compareExpr{f, eq, []constant{{name: name}}}
}

func compareField(f Field, op operator, v uint128) Expr {
	return compareExpr{f, op, []constant{{value: v, mask: lowBits(f.lookupSymbol().bits)}}}
}
