// Package ipam chooses IP and MAC addresses. It is stateless: callers say which addresses are in
// use, and must detect concurrent allocations when they commit the result.
package ipam

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Pool is the set of addresses in a prefix that may be allocated automatically. It never includes
// the network or broadcast address, and covers only the first 2^32 addresses of an IPv6 prefix. A
// Pool is safe for concurrent use.
type Pool struct {
	Prefix          netip.Prefix
	ranges          []netipx.IPRange
	cumulativeSizes []uint64 // element i is the number of addresses in ranges[:i+1]
}

// NewPool returns the pool of a valid prefix without the excluded ranges.
func NewPool(prefix netip.Prefix, excluded []netipx.IPRange) *Pool {
	var b netipx.IPSetBuilder
	whole := netipx.RangeOfPrefix(prefix)
	if prefix.Addr().Is6() {
		whole = netipx.IPRangeFrom(whole.From(), lastPoolAddr(prefix))
	}
	b.AddRange(whole)

	b.Remove(prefix.Addr())
	if prefix.Addr().Is4() {
		b.Remove(whole.To())
	}
	for _, r := range excluded {
		b.RemoveRange(r)
	}

	set, _ := b.IPSet() // invalid ranges are ignored
	return NewPoolOf(prefix, set)
}

// NewPoolOf returns a pool with the given addresses of a prefix. It cuts off each IPv6 range at the
// end of the /96 in which the range starts.
func NewPoolOf(prefix netip.Prefix, set *netipx.IPSet) *Pool {
	p := &Pool{Prefix: prefix}
	var total uint64
	for _, r := range set.Ranges() {
		// The size below, and addrAt, calculate with only the low 32 bits of an address.
		if end := withLow32(r.From(), math.MaxUint32); end.Less(r.To()) {
			r = netipx.IPRangeFrom(r.From(), end)
		}
		total += uint64(low32(r.To())) - uint64(low32(r.From())) + 1
		p.ranges = append(p.ranges, r)
		p.cumulativeSizes = append(p.cumulativeSizes, total)
	}
	return p
}

// Contains reports whether the address is part of the pool.
func (p *Pool) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(p.ranges, func(r netipx.IPRange) bool { return r.Contains(a) })
}

// Size returns the number of addresses in the pool.
func (p *Pool) Size() uint64 {
	if len(p.cumulativeSizes) == 0 {
		return 0
	}
	return p.cumulativeSizes[len(p.cumulativeSizes)-1]
}

// Pick returns the first address for which skip returns false. The search starts at an offset
// derived from seed and wraps around. It returns false if every address is skipped.
func (p *Pool) Pick(seed uint64, skip func(netip.Addr) bool) (a netip.Addr, ok bool) {
	size := p.Size()
	if size == 0 {
		return netip.Addr{}, false
	}

	start := seed % size
	for n := range size {
		a = p.addrAt((start + n) % size)
		if !skip(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// addrAt returns the address at index i, which must be less than Size.
func (p *Pool) addrAt(i uint64) netip.Addr {
	// Find the range that has the address, and make i relative to the start of that range.
	k := 0
	for p.cumulativeSizes[k] <= i {
		k++
	}
	if k > 0 {
		i -= p.cumulativeSizes[k-1]
	}

	from := p.ranges[k].From()
	return withLow32(from, low32(from)+uint32(i))
}

// Embed returns the address in an IPv6 prefix whose low 32 bits are the IPv4 address. It returns
// false if the prefix is longer than /96 or an argument has the wrong family.
func Embed(prefix netip.Prefix, v4 netip.Addr) (a netip.Addr, ok bool) {
	if !prefix.Addr().Is6() || !v4.Is4() || prefix.Bits() > 96 {
		return netip.Addr{}, false
	}
	b := v4.As4()
	return withLow32(prefix.Masked().Addr(), binary.BigEndian.Uint32(b[:])), true
}

// lastPoolAddr returns the last of the first 2^32 addresses of an IPv6 prefix.
func lastPoolAddr(p netip.Prefix) netip.Addr {
	if p.Bits() >= 96 {
		return netipx.PrefixLastIP(p)
	}
	return withLow32(p.Masked().Addr(), math.MaxUint32)
}

func low32(a netip.Addr) uint32 {
	if a.Is4() {
		b := a.As4()
		return binary.BigEndian.Uint32(b[:])
	}
	b := a.As16()
	return binary.BigEndian.Uint32(b[12:])
}

func withLow32(a netip.Addr, n uint32) netip.Addr {
	if a.Is4() {
		var b [4]byte
		binary.BigEndian.PutUint32(b[:], n)
		return netip.AddrFrom4(b)
	}
	b := a.As16()
	binary.BigEndian.PutUint32(b[12:], n)
	return netip.AddrFrom16(b)
}
