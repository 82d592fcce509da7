package match

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// This file splits a match into tokens for parse.go. As in OVN, addresses are integers in another notation,
// so "ip4.src == 10.0.0.0/8" has three tokens: a name, punctuation, and an integer with a mask.

type tokenKind int

const (
	tokEOF tokenKind = iota
	tokName
	tokString
	tokInteger
	tokPunct
)

// notation is the syntax in which an integer is written. A mask must use a notation that is
// compatible with that of its value.
type notation int

const (
	decimal notation = iota
	hexadecimal
	ipv4Address
	ipv6Address
	macAddress
)

type token struct {
	kind tokenKind
	pos  int    // byte offset in the input
	text string // name, unescaped string, punctuation, or integer as written
	// reference is true for an address set, whose kind is tokInteger, and a port group, whose kind is tokString.
	reference bool

	// The remaining fields apply to integers. mask is valid only if masked is true.
	value, mask uint128
	masked      bool
	notation    notation
}

// errorAt returns a syntax error for a byte offset in the input.
func errorAt(pos int, format string, args ...any) error {
	return fmt.Errorf("column %d: %s", pos+1, fmt.Sprintf(format, args...))
}

const (
	nameStart = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_."
	digits    = "0123456789"
	hexDigits = digits + "abcdefABCDEF"
)

// countLeading returns the number of leading bytes of s that are in chars.
func countLeading(s, chars string) int {
	for i := range len(s) {
		if strings.IndexByte(chars, s[i]) < 0 {
			return i
		}
	}
	return len(s)
}

// scanToken returns the first token at or after offset i, and the offset that follows it.
func scanToken(s string, i int) (token, int, error) {
	i, err := skipSpace(s, i)
	if err != nil || i == len(s) {
		return token{kind: tokEOF, pos: i}, i, err
	}

	rest := s[i:]
	switch c := rest[0]; {
	case startsWithInteger(rest):
		return scanInteger(s, i)
	case c == '"':
		return scanString(s, i)
	case c == '$' || c == '@':
		return scanReference(s, i)
	case strings.HasPrefix(rest, ".."):
		return token{}, i, errorAt(i, `unexpected ".."`)
	case strings.IndexByte(nameStart, c) >= 0:
		n := countLeading(rest, nameStart+digits)
		return token{kind: tokName, pos: i, text: rest[:n]}, i + n, nil
	}

	for _, p := range []string{"==", "!=", "<=", ">=", "&&", "||", "<", ">", "!", "(", ")", "{", "}", ",", "["} {
		if strings.HasPrefix(rest, p) {
			return token{kind: tokPunct, pos: i, text: p}, i + len(p), nil
		}
	}
	return token{}, i, errorAt(i, "unexpected %q", rest[:1])
}

// startsWithInteger reports whether s, which is not empty, starts with a number or an address.
func startsWithInteger(s string) bool {
	if strings.IndexByte(digits, s[0]) >= 0 || strings.HasPrefix(s, "::") {
		return true
	}

	// An address such as fe80::1 starts like a name. Only the colon tells them apart.
	n := countLeading(s, hexDigits)
	return n > 0 && strings.HasPrefix(s[n:], ":")
}

// skipSpace returns the first offset at or after i that is not in white space or a comment.
func skipSpace(s string, i int) (int, error) {
	for {
		i += countLeading(s[i:], " \t\n\r\v\f")
		switch {
		case strings.HasPrefix(s[i:], "//"):
			n := strings.IndexByte(s[i:], '\n')
			if n < 0 {
				// ovn-northd can put a match in parentheses. The comment would hide the closing one.
				return i, errorAt(i, "unterminated comment: // must be followed by a newline")
			}
			i += n
		case strings.HasPrefix(s[i:], "/*"):
			line, _, _ := strings.Cut(s[i+2:], "\n")
			n := strings.Index(line, "*/")
			if n < 0 {
				return i, errorAt(i, "unterminated comment: */ must be on the same line")
			}
			i += 2 + n + 2
		default:
			return i, nil
		}
	}
}

// scanReference scans the name of an address set or port group, with its prefix.
func scanReference(s string, i int) (token, int, error) {
	if countLeading(s[i+1:], nameStart) == 0 {
		return token{}, i, errorAt(i, "%c must be followed by a name", s[i])
	}
	end := i + 1 + countLeading(s[i+1:], nameStart+digits)
	t := token{kind: tokInteger, pos: i, text: s[i:end], reference: true}
	if s[i] == '@' {
		t.kind = tokString
	}
	return t, end, nil
}

// scanString scans a quoted string. OVN uses JSON escapes.
func scanString(s string, i int) (token, int, error) {
	for end := i + 1; end < len(s); end++ {
		switch s[end] {
		case '\\':
			end++
		case '"':
			t := token{kind: tokString, pos: i}
			if err := json.Unmarshal([]byte(s[i:end+1]), &t.text); err != nil {
				return token{}, i, errorAt(i, "invalid string: %v", err)
			}
			if strings.ContainsRune(t.text, 0) {
				return token{}, i, errorAt(i, "string contains a NUL byte")
			}
			return t, end + 1, nil
		}
	}
	return token{}, i, errorAt(i, "unterminated string")
}

// scanInteger scans an integer with an optional mask.
func scanInteger(s string, i int) (token, int, error) {
	t, end, err := scanNumber(s, i)
	if err != nil || !strings.HasPrefix(s[end:], "/") { // OVN 23.03 allows no comment here
		return t, end, err
	}

	m, end, err := scanNumber(s, end+1)
	if err != nil {
		return token{}, i, err
	}

	t.masked = true
	bits := map[notation]int{ipv4Address: 32, ipv6Address: 128}[t.notation]
	switch {
	case t.notation == m.notation: // 10.0.0.0/255.0.0.0
		t.mask = m.value
	case m.notation == decimal && bits > 0 && m.value.hi == 0 && m.value.lo <= uint64(bits): // 10.0.0.0/8
		t.mask = prefixMask(int(m.value.lo), bits)
	case t.notation == decimal && m.notation == hexadecimal && t.value == uint128{}: // 0/0xff
		t.notation = hexadecimal
		t.mask = m.value
	default:
		return token{}, i, errorAt(m.pos, "invalid mask %s for value %s", m.text, t.text)
	}

	t.value = t.value.and(t.mask)
	return t, end, nil
}

// scanNumber scans an unmasked integer in any notation.
func scanNumber(s string, i int) (token, int, error) {
	// The number consists of letters, digits, single dots and colons. A colon after a dot ends it, as in 10.0.0.1:80.
	end := i
	for dot := false; end < len(s); end++ {
		c := s[end]
		if c == '.' && !strings.HasPrefix(s[end:], "..") {
			dot = true
			continue
		}

		isAddressColon := c == ':' && !dot
		isAlphanumeric := c != '.' && c != '_' && strings.IndexByte(digits+nameStart, c) >= 0
		if !isAddressColon && !isAlphanumeric {
			break
		}
	}

	t := token{kind: tokInteger, pos: i, text: s[i:end]}
	switch {
	case len(t.text) == 17 && isMAC(t.text):
		mac, _ := net.ParseMAC(t.text)
		t.notation = macAddress
		t.value = fromBytes(mac)

	case t.text != "" && countLeading(t.text, digits) == len(t.text):
		hasLeadingZero := t.text[0] == '0' && len(t.text) > 1
		n, err := strconv.ParseUint(t.text, 10, 64)
		if err != nil || hasLeadingZero {
			return t, i, errorAt(i, "invalid decimal number %s: must be less than 2**64 and have no leading zeros", t.text)
		}
		t.notation = decimal
		t.value = uint128{lo: n}

	case strings.HasPrefix(t.text, "0x") || strings.HasPrefix(t.text, "0X"):
		hex := strings.TrimLeft(t.text[2:], "0")
		if len(t.text) == 2 || countLeading(hex, hexDigits) != len(hex) || len(hex) > 32 {
			return t, i, errorAt(i, "invalid 128-bit hexadecimal number %s", t.text)
		}
		for _, c := range []byte(hex) {
			d, _ := strconv.ParseUint(string(c), 16, 8)
			t.value = t.value.shiftLeft(4)
			t.value.lo |= d
		}
		t.notation = hexadecimal

	default:
		a, err := netip.ParseAddr(t.text)
		if err != nil {
			return t, i, errorAt(i, "invalid number or address %q", t.text)
		}
		t.notation = ipv6Address
		t.value = fromAddr(a)
		if a.Is4() {
			t.notation = ipv4Address
		}
	}
	return t, end, nil
}

func isMAC(s string) bool {
	mac, err := net.ParseMAC(s)
	return err == nil && len(mac) == 6
}
