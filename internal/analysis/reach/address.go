package reach

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// addrSpace is the set of addresses that an endpoint can use, with the prefixes that describe it in
// reports. For a tier with the gateway 10.0.1.1, it is:
//
//	addrs      10.0.1.2 to 10.0.1.254
//	prefixes   10.0.1.0/24
//	unusable   10.0.1.0, 10.0.1.1 and 10.0.1.255
//
// Rules are evaluated for addrs. The other fields keep reports short: they can say "10.0.1.0/25" instead of
// listing the six prefixes from 10.0.1.2 to 10.0.1.127.
type addrSpace struct {
	addrs    *netipx.IPSet
	prefixes []netip.Prefix
	unusable *netipx.IPSet // covered by prefixes but never used, such as network addresses

	// routed is set for addresses behind a next hop and for floating IPs. They are not the endpoint's
	// own, so reports always list them.
	routed bool
	// whole holds all addresses of the endpoint if addrs is only a part of them, as after narrow. If it is
	// not nil, reports list addrs, because the endpoint's name alone would claim too much.
	whole *netipx.IPSet
}

// newAddrSpace returns the addresses in prefixes, without the excluded ones.
func newAddrSpace(prefixes []netip.Prefix, excluded ...netip.Prefix) (addrSpace, error) {
	covered, err := newPrefixSet(prefixes)
	if err != nil {
		return addrSpace{}, err
	}
	unusable, err := newPrefixSet(excluded)
	if err != nil {
		return addrSpace{}, err
	}
	return addrSpace{
		addrs:    iputil.Subtract(covered, unusable),
		prefixes: covered.Prefixes(),
		unusable: iputil.Intersect(unusable, covered),
	}, nil
}

// newExactSpace returns a space without unusable addresses.
func newExactSpace(addrs *netipx.IPSet) addrSpace {
	return addrSpace{addrs: addrs, prefixes: addrs.Prefixes(), unusable: &netipx.IPSet{}}
}

// newHostSpace returns a space of single addresses. It ignores invalid ones.
func newHostSpace(addrs ...netip.Addr) addrSpace {
	var b netipx.IPSetBuilder
	for _, a := range addrs {
		if a.IsValid() {
			b.Add(a)
		}
	}
	return newExactSpace(iputil.BuildSet(&b))
}

func (s addrSpace) ofFamily(f traffic.Family) *netipx.IPSet {
	return iputil.SetOfRanges(splitByFamily(s.addrs)[f])
}

// hasFamily reports whether s has an address of a family.
func (s addrSpace) hasFamily(f traffic.Family) bool { return len(splitByFamily(s.addrs)[f]) > 0 }

// isSame reports whether two spaces have the same addresses.
func (s addrSpace) isSame(t addrSpace) bool { return s.addrs == t.addrs || s.addrs.Equal(t.addrs) }

// mustBeListed reports whether the name of the endpoint does not imply these addresses.
func (s addrSpace) mustBeListed() bool { return s.routed || s.whole != nil }

// restrict returns the addresses of a family that are in keep, in two forms: a space to evaluate rules for,
// and a subset that describes them in reports. If keep has all of them, it returns s and nil.
// Unlike the result of narrow, the new space does not remember that it is only a part of s.
func (s addrSpace) restrict(keep *netipx.IPSet, f traffic.Family) (addrSpace, *addrSubset) {
	kept := iputil.Intersect(s.ofFamily(f), keep)
	if kept.Equal(s.ofFamily(f)) {
		return s, nil
	}

	space := addrSpace{addrs: kept, prefixes: s.coverSubset(kept, f), unusable: s.unusable}
	return space, &addrSubset{kept, s.describeSubset(kept)}
}

// narrow returns the addresses that are in keep. Reports list them, unless keep has all of s.
func (s addrSpace) narrow(keep *netipx.IPSet) addrSpace {
	if s.addrs == keep {
		return s
	}
	if kept := iputil.Intersect(s.addrs, keep); !kept.Equal(s.addrs) {
		s.whole = cmp.Or(s.whole, s.addrs)
		s.addrs = kept
	}
	return s
}

// without returns a space in which some addresses are unusable, so that reports do not mention them.
func (s addrSpace) without(addrs *netipx.IPSet) addrSpace {
	s.addrs = iputil.Subtract(s.addrs, addrs)
	s.unusable = iputil.Union(s.unusable, addrs)
	return s
}

// union returns the addresses that are in s or t.
func (s addrSpace) union(t addrSpace) addrSpace {
	if s.whole == t.whole && s.addrs.Equal(t.addrs) && s.unusable.Equal(t.unusable) && slices.Equal(s.prefixes, t.prefixes) {
		return s
	}

	addrs := iputil.Union(s.addrs, t.addrs)
	covered := iputil.SetOf(append(slices.Clone(s.prefixes), t.prefixes...))
	unusable := iputil.Subtract(iputil.Union(s.unusable, t.unusable), addrs)
	out := addrSpace{addrs: addrs, prefixes: covered.Prefixes(), unusable: unusable, routed: s.routed}

	// If s or t is only a part of an endpoint, so is the union, unless the two parts add up to all of it.
	if s.whole != nil || t.whole != nil {
		if whole := iputil.Union(addrs, s.whole, t.whole); !whole.Equal(addrs) {
			out.whole = whole
			out.unusable = iputil.Subtract(unusable, whole)
		}
	}
	return out
}

// Describe implements api.AddressDescriber.
func (s addrSpace) Describe(addrs *netipx.IPSet) *api.Addresses {
	if cmp.Or(s.whole, s.addrs).Equal(addrs) {
		return nil
	}
	return new(s.describeSubset(addrs))
}

// describeSubset describes a subset for each family: either by its prefixes, or by wider prefixes with
// exceptions, as in "10.0.1.0/24 except 10.0.1.7".
func (s addrSpace) describeSubset(subset *netipx.IPSet) api.Addresses {
	var a api.Addresses
	all := cmp.Or(s.whole, s.addrs)
	if s.routed {
		all = iputil.Subtract(iputil.SetOf(s.prefixes), s.unusable) // longer routes must appear as exceptions
	}

	for _, f := range traffic.Families() {
		in := s.coverSubset(subset, f)
		wider := shrinkPrefixes(s.prefixes, splitByFamily(subset)[f])
		except := s.coverSubset(iputil.Intersect(iputil.Subtract(all, subset), iputil.SetOf(wider)), f)

		// People read "0.0.0.0/0 (except ...)" as "almost everything", so the exceptions must be the smaller part.
		isShorter := len(wider)+len(except) < len(in)
		if isShorter && countAddresses(except) < countAddresses(in) {
			a.In = append(a.In, wider...)
			a.Except = append(a.Except, except...)
		} else {
			a.In = append(a.In, in...)
		}
	}
	return a
}

// coverSubset returns the fewest prefixes of a family that cover a subset. They may also cover
// unusable addresses.
func (s addrSpace) coverSubset(subset *netipx.IPSet, f traffic.Family) []netip.Prefix {
	return shrinkPrefixes(iputil.Union(subset, s.unusable).Prefixes(), splitByFamily(subset)[f])
}

// shrinkPrefixes replaces each prefix by the smallest one that has the same addresses of the sorted ranges. It omits
// a prefix that has none. For the range of 10.1.0.0/16, the prefix 10.0.0.0/15 becomes 10.1.0.0/16.
func shrinkPrefixes(prefixes []netip.Prefix, ranges []netipx.IPRange) (shrunk []netip.Prefix) {
	for _, p := range prefixes {
		if !overlapsAny(ranges, netipx.RangeOfPrefix(p)) {
			continue
		}

		// Drop a half of the prefix as long as the ranges are all in the other half.
		for !p.IsSingleIP() {
			lower := netip.PrefixFrom(p.Addr(), p.Bits()+1)
			upper := netip.PrefixFrom(netipx.PrefixLastIP(lower).Next(), p.Bits()+1)
			if !overlapsAny(ranges, netipx.RangeOfPrefix(upper)) {
				p = lower
			} else if !overlapsAny(ranges, netipx.RangeOfPrefix(lower)) {
				p = upper
			} else {
				break
			}
		}
		shrunk = append(shrunk, p)
	}
	return shrunk
}

// countAddresses returns the approximate number of addresses in disjoint prefixes.
func countAddresses(prefixes []netip.Prefix) (count float64) {
	for _, p := range prefixes {
		count += math.Exp2(float64(p.Addr().BitLen() - p.Bits()))
	}
	return count
}

// reservedAddresses returns the addresses of a tier that no attachment can have: the network,
// broadcast, subnet-router anycast and gateway addresses.
func reservedAddresses(spec *model.TierSpec) []netip.Prefix {
	var reserved []netip.Prefix
	add := func(a netip.Addr) { reserved = append(reserved, iputil.HostPrefix(a)) }
	for _, p := range spec.CIDRs {
		add(p.Masked().Addr())
		if p.Addr().Is4() {
			add(netipx.PrefixLastIP(p))
		}
	}
	for _, g := range spec.GatewayAddresses {
		add(g)
	}
	return reserved
}

// defaultPrefixes returns 0.0.0.0/0 and ::/0, indexed by traffic.Family.
func defaultPrefixes() []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
}

// NonUnicastPrefixes returns the prefixes that contain no routable unicast address (RFC 6890). They are
// for choosing sample addresses, and so also cover ranges that OVN does route: see model.UnroutablePrefixes.
func NonUnicastPrefixes() []netip.Prefix {
	var out []netip.Prefix
	for _, p := range []string{"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/8", "fe80::/10", "ff00::/8"} {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

func newPrefixSet(prefixes []netip.Prefix) (*netipx.IPSet, error) {
	var b netipx.IPSetBuilder
	for _, p := range prefixes {
		b.AddPrefix(p)
	}
	s, err := b.IPSet()
	if err != nil {
		return nil, fmt.Errorf("reading prefixes: %w", err)
	}
	return s, nil
}

// splitByFamily returns the sorted ranges of a set, indexed by traffic.Family.
func splitByFamily(s *netipx.IPSet) [2][]netipx.IPRange {
	ranges := s.Ranges()
	i, _ := slices.BinarySearchFunc(ranges, netip.IPv6Unspecified(), compareRangeEnd)
	return [2][]netipx.IPRange{traffic.IPv4: ranges[:i:i], traffic.IPv6: ranges[i:]}
}

func compareRangeEnd(r netipx.IPRange, a netip.Addr) int { return r.To().Compare(a) }

// skipRanges omits the sorted ranges that end before an address.
func skipRanges(ranges []netipx.IPRange, a netip.Addr) []netipx.IPRange {
	// Avoid the binary search if at most one range must be skipped.
	for i := range min(2, len(ranges)) {
		if !ranges[i].To().Less(a) {
			return ranges[i:]
		}
	}
	i, _ := slices.BinarySearchFunc(ranges, a, compareRangeEnd)
	return ranges[i:]
}

// overlapsAny reports whether r overlaps any of the sorted ranges.
func overlapsAny(ranges []netipx.IPRange, r netipx.IPRange) bool {
	ranges = skipRanges(ranges, r.From())
	return len(ranges) > 0 && !r.To().Less(ranges[0].From())
}

// clipRanges returns a subslice with all ranges that may overlap the bounds. Both lists must be sorted.
func clipRanges(ranges, bounds []netipx.IPRange) []netipx.IPRange {
	if len(bounds) == 0 {
		return nil
	}
	first, _ := slices.BinarySearchFunc(ranges, bounds[0].From(), compareRangeEnd)
	last, _ := slices.BinarySearchFunc(ranges, bounds[len(bounds)-1].To(), compareRangeEnd)
	return ranges[first:min(last+1, len(ranges))]
}
