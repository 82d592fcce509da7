// Package ipam chooses addresses and MACs out of what is free. It keeps
// nothing: what is taken is told to it, and whether a choice holds is decided
// by whoever commits it.
package ipam

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Pool is the set of addresses of one prefix that may be handed out without
// being asked for: no network or broadcast address, no gateway, nothing
// reserved. Of an IPv6 prefix only the first 2^32 addresses are used.
type Pool struct {
	Prefix netip.Prefix
	ranges []netipx.IPRange
	ends   []uint64 // cumulated sizes
}

// NewPool returns the pool of a valid prefix without the excluded ranges.
func NewPool(prefix netip.Prefix, excluded []netipx.IPRange) *Pool {
	var b netipx.IPSetBuilder
	whole := netipx.RangeOfPrefix(prefix)
	if prefix.Addr().Is6() {
		whole = netipx.IPRangeFrom(whole.From(), lastOfBlock(prefix))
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
	p := &Pool{Prefix: prefix}
	var end uint64
	for _, r := range set.Ranges() {
		end += uint64(low32(r.To())) - uint64(low32(r.From())) + 1
		p.ranges = append(p.ranges, r)
		p.ends = append(p.ends, end)
	}
	return p
}

// Contains reports whether the address is part of the pool.
func (p *Pool) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(p.ranges, func(r netipx.IPRange) bool { return r.Contains(a) })
}

// Size is the number of addresses in the pool.
func (p *Pool) Size() uint64 {
	if len(p.ends) == 0 {
		return 0
	}
	return p.ends[len(p.ends)-1]
}

// Pick chooses a free address: the first that skip doesn't refuse, from a
// place that seed decides. ok is false when all are refused.
func (p *Pool) Pick(seed uint64, skip func(netip.Addr) bool) (a netip.Addr, ok bool) {
	size := p.Size()
	if size == 0 {
		return netip.Addr{}, false
	}
	start := seed % size
	for n := uint64(0); n < size; n++ {
		a = p.at((start + n) % size)
		if !skip(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// at is the address with the index i.
func (p *Pool) at(i uint64) netip.Addr {
	k := 0
	for p.ends[k] <= i {
		k++
	}
	if k > 0 {
		i -= p.ends[k-1]
	}
	from := p.ranges[k].From()
	return withLow32(from, low32(from)+uint32(i))
}

// Embed is the IPv6 address of prefix whose last 32 bits are those of the IPv4
// address: as unique as that one. ok is false when the prefix leaves no room.
func Embed(prefix netip.Prefix, v4 netip.Addr) (a netip.Addr, ok bool) {
	if !prefix.Addr().Is6() || !v4.Is4() || prefix.Bits() > 96 {
		return netip.Addr{}, false
	}
	b := v4.As4()
	return withLow32(prefix.Masked().Addr(), binary.BigEndian.Uint32(b[:])), true
}

// lastOfBlock is the last of the first 2^32 addresses of an IPv6 prefix.
func lastOfBlock(p netip.Prefix) netip.Addr {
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
