package iputil

import (
	"net/netip"

	"go4.org/netipx"
)

// BuildSet returns the builder's set. It ignores invalid prefixes and ranges, which validation
// reports separately.
func BuildSet(b *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := b.IPSet()
	return set
}

// SetOf returns the union of the valid prefixes.
func SetOf(prefixes []netip.Prefix) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, p := range prefixes {
		b.AddPrefix(p)
	}
	return BuildSet(&b)
}

// SetOfRanges returns the union of the valid ranges.
func SetOfRanges(ranges []netipx.IPRange) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, r := range ranges {
		b.AddRange(r)
	}
	return BuildSet(&b)
}

// Union returns the addresses that are in any of the sets.
func Union(sets ...*netipx.IPSet) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, set := range sets {
		b.AddSet(set)
	}
	return BuildSet(&b)
}

// Intersect returns the addresses that are in both sets.
func Intersect(x, y *netipx.IPSet) *netipx.IPSet {
	var b netipx.IPSetBuilder
	b.AddSet(x)
	b.Intersect(y)
	return BuildSet(&b)
}

// Subtract returns the addresses of x that are not in y.
func Subtract(x, y *netipx.IPSet) *netipx.IPSet {
	var b netipx.IPSetBuilder
	b.AddSet(x)
	b.RemoveSet(y)
	return BuildSet(&b)
}

// Complement returns all IPv4 and IPv6 addresses that are not in the set.
func Complement(set *netipx.IPSet) *netipx.IPSet {
	var b netipx.IPSetBuilder
	b.AddSet(set)
	b.Complement()
	return BuildSet(&b)
}

// IsEmpty reports whether the set has no addresses.
func IsEmpty(set *netipx.IPSet) bool { return set.Equal(&netipx.IPSet{}) }

// Overlap reports whether two sets have an address in common. It takes linear time, whereas IPSet.Overlaps compares all pairs of ranges.
func Overlap(x, y *netipx.IPSet) bool {
	a := x.Ranges()
	b := y.Ranges()
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].To().Less(b[0].From()):
			a = a[1:]
		case b[0].To().Less(a[0].From()):
			b = b[1:]
		default:
			return true
		}
	}
	return false
}
