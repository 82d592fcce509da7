package match

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"net/netip"
)

// uint128 is an unsigned integer that can hold the value of any field.
type uint128 struct{ hi, lo uint64 }

func (a uint128) and(b uint128) uint128 { return uint128{a.hi & b.hi, a.lo & b.lo} }

func (a uint128) shiftLeft(n int) uint128 {
	if n >= 64 {
		return uint128{hi: a.lo << (n - 64)}
	}
	return uint128{a.hi<<n | a.lo>>(64-n), a.lo << n}
}

func (a uint128) compare(b uint128) int {
	return cmp.Or(cmp.Compare(a.hi, b.hi), cmp.Compare(a.lo, b.lo))
}

// bitLen returns the number of bits required to represent a.
func (a uint128) bitLen() int {
	if a.hi != 0 {
		return 64 + bits.Len64(a.hi)
	}
	return bits.Len64(a.lo)
}

// lowBits returns a value with the lowest n bits set. n must be between 0 and 128.
func lowBits(n int) uint128 {
	if n <= 64 {
		return uint128{lo: ^(^uint64(0) << n)}
	}
	return uint128{^(^uint64(0) << (n - 64)), ^uint64(0)}
}

// prefixMask returns the netmask for prefix length n in an address of the given width.
func prefixMask(n, width int) uint128 {
	return lowBits(n).shiftLeft(width - n)
}

// prefixLen is the inverse of prefixMask. It returns -1 if a is not a contiguous netmask.
func (a uint128) prefixLen(width int) int {
	n := bits.OnesCount64(a.hi) + bits.OnesCount64(a.lo)
	if a != prefixMask(n, width) {
		return -1
	}
	return n
}

// fromBytes decodes a big-endian integer of at most 16 bytes.
func fromBytes(b []byte) uint128 {
	var a [16]byte
	copy(a[16-len(b):], b)
	return uint128{binary.BigEndian.Uint64(a[:8]), binary.BigEndian.Uint64(a[8:])}
}

func (a uint128) toBytes() (b [16]byte) {
	binary.BigEndian.PutUint64(b[:8], a.hi)
	binary.BigEndian.PutUint64(b[8:], a.lo)
	return b
}

func fromAddr(a netip.Addr) uint128 { return fromBytes(a.AsSlice()) }

// toAddr returns a as an IPv4 address if width is 32, and as an IPv6 address otherwise.
func (a uint128) toAddr(width int) netip.Addr {
	b := a.toBytes()
	if width == 32 {
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return netip.AddrFrom16(b)
}
