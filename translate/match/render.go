package match

import (
	"encoding/json"
	"fmt"
	"strconv"
)

// Render returns e in OVN syntax. The output is deterministic and preserves the order of operands.
// It has parentheses only where OVN requires them, which is where && and || are mixed.
func Render(e Expr) string { return string(e.appendText(nil)) }

func (e boolExpr) appendText(b []byte) []byte {
	if e {
		return append(b, '1')
	}
	return append(b, '0')
}

func (e predicateExpr) appendText(b []byte) []byte {
	if e.negated {
		b = append(b, '!')
	}
	return append(b, e.pred...)
}

func (e rangeExpr) appendText(b []byte) []byte {
	s := e.field.lookupSymbol()
	all := lowBits(s.bits)
	b = s.appendConstant(b, constant{value: e.lo, mask: all})
	b = append(append(append(b, " <= "...), e.field...), " <= "...)
	return s.appendConstant(b, constant{value: e.hi, mask: all})
}

func (e compareExpr) appendText(b []byte) []byte {
	s := e.field.lookupSymbol()
	b = append(b, e.field...)
	b = append(append(append(b, ' '), e.op...), ' ')
	if len(e.values) == 1 {
		return s.appendConstant(b, e.values[0])
	}

	b = append(b, '{')
	for i, v := range e.values {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = s.appendConstant(b, v)
	}
	return append(b, '}')
}

func (e logicalExpr) appendText(b []byte) []byte {
	op := " || "
	if e.isAnd {
		op = " && "
	}
	for i, sub := range e.operands {
		if i > 0 {
			b = append(b, op...)
		}
		if _, nested := sub.(logicalExpr); nested {
			b = append(sub.appendText(append(b, '(')), ')')
		} else {
			b = sub.appendText(b)
		}
	}
	return b
}

// appendConstant appends c in the notation of the symbol's kind.
func (s symbol) appendConstant(b []byte, c constant) []byte {
	if c.reference != "" {
		return append(b, c.reference...)
	}
	if s.kind == kindPort {
		return appendPortName(b, c.name)
	}

	b = s.appendNumber(b, c.value)
	if c.mask == lowBits(s.bits) {
		return b
	}

	b = append(b, '/')
	isIP := s.kind == kindIPv4 || s.kind == kindIPv6
	if n := c.mask.prefixLen(s.bits); n >= 0 && isIP {
		return strconv.AppendInt(b, int64(n), 10)
	}
	return s.appendNumber(b, c.mask)
}

func appendPortName(b []byte, name string) []byte {
	// OVN uses JSON escapes. Marshaling a string cannot fail.
	text, _ := json.Marshal(name)
	return append(b, text...)
}

func (s symbol) appendNumber(b []byte, v uint128) []byte {
	switch s.kind {
	case kindIPv4, kindIPv6:
		return v.toAddr(s.bits).AppendTo(b)
	case kindMAC:
		m := v.toBytes()
		return fmt.Appendf(b, "%02x:%02x:%02x:%02x:%02x:%02x", m[10], m[11], m[12], m[13], m[14], m[15])
	case kindHex:
		return strconv.AppendUint(append(b, "0x"...), v.lo, 16)
	default:
		return strconv.AppendUint(b, v.lo, 10)
	}
}
