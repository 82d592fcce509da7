// Package iputil has the operations on addresses, prefixes and address sets that net/netip and
// go4.org/netipx lack.
package iputil

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// FamilyOf returns the family of a valid address.
func FamilyOf(addr netip.Addr) traffic.Family {
	if addr.Is4() {
		return traffic.IPv4
	}
	return traffic.IPv6
}

// PrivatePrefixes returns the ranges of RFC 1918 and RFC 4193, for which netip.Addr.IsPrivate is true.
func PrivatePrefixes() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"),
		netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"),
		netip.MustParsePrefix("fc00::/7"),
	}
}

// HostPrefix returns the /32 or /128 prefix that contains only addr.
func HostPrefix(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, addr.BitLen()) }

// HostPrefixes returns the [HostPrefix] of each address.
func HostPrefixes(addrs []netip.Addr) []netip.Prefix {
	var prefixes []netip.Prefix
	for _, addr := range addrs {
		prefixes = append(prefixes, HostPrefix(addr))
	}
	return prefixes
}

// ContainsAddr reports whether any of the prefixes contains addr.
func ContainsAddr(prefixes []netip.Prefix, addr netip.Addr) bool {
	return FindPrefix(prefixes, addr) >= 0
}

// FindPrefix returns the index of the first prefix that contains addr, or -1.
func FindPrefix(prefixes []netip.Prefix, addr netip.Addr) int {
	return slices.IndexFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// CoveredBy reports whether p is inside one of the other prefixes, which must be disjoint.
func CoveredBy(p netip.Prefix, others []netip.Prefix) bool {
	i := FindPrefix(others, p.Addr())
	return i >= 0 && others[i].Bits() <= p.Bits()
}

// NetworkAddrs returns the address of each prefix.
func NetworkAddrs(prefixes []netip.Prefix) []netip.Addr {
	addrs := make([]netip.Addr, len(prefixes))
	for i, p := range prefixes {
		addrs[i] = p.Addr()
	}
	return addrs
}

// CountFamilies returns the number of IPv4 and IPv6 addresses. It ignores invalid addresses.
func CountFamilies(addrs []netip.Addr) (v4, v6 int) {
	for _, addr := range addrs {
		if addr.Is4() {
			v4++
		} else if addr.Is6() {
			v6++
		}
	}
	return v4, v6
}

// CheckHostAddr returns an error if addr, an address in p, cannot be assigned to an interface.
func CheckHostAddr(p netip.Prefix, addr netip.Addr) error {
	switch {
	case addr == p.Masked().Addr() && addr.Is4():
		return fmt.Errorf("%s is the network address of %s", addr, p)
	case addr == p.Masked().Addr(): // RFC 4291, 2.6.1
		return fmt.Errorf("%s is the subnet-router anycast address of %s", addr, p)
	case addr.Is4() && addr == netipx.PrefixLastIP(p):
		return fmt.Errorf("%s is the broadcast address of %s", addr, p)
	}
	return nil
}

// SpecialRange is special-purpose address space that a VPC cannot use.
type SpecialRange struct {
	Prefix  netip.Prefix
	Purpose string
}

// String returns a phrase such as "the loopback range 127.0.0.0/8".
func (r SpecialRange) String() string { return fmt.Sprintf("the %s range %s", r.Purpose, r.Prefix) }

// FindSpecialRange returns the first special-purpose range that overlaps p, if there is one.
func FindSpecialRange(p netip.Prefix) (SpecialRange, bool) {
	for _, r := range []SpecialRange{
		{netip.MustParsePrefix("0.0.0.0/8"), "unspecified"},           // RFC 1122
		{netip.MustParsePrefix("127.0.0.0/8"), "loopback"},            // RFC 1122
		{netip.MustParsePrefix("169.254.0.0/16"), "link-local"},       // RFC 3927
		{netip.MustParsePrefix("224.0.0.0/4"), "multicast"},           // RFC 5771
		{netip.MustParsePrefix("240.0.0.0/4"), "reserved"},            // RFC 1112
		{netip.MustParsePrefix("::/127"), "unspecified and loopback"}, // RFC 4291
		{netip.MustParsePrefix("::ffff:0.0.0.0/96"), "IPv4-mapped"},   // RFC 4291
		{netip.MustParsePrefix("fe80::/10"), "link-local"},            // RFC 4291
		{netip.MustParsePrefix("ff00::/8"), "multicast"},              // RFC 4291
	} {
		if r.Prefix.Overlaps(p) {
			return r, true
		}
	}
	return SpecialRange{}, false
}

// ParseMAC parses a 48-bit Ethernet address. Unlike [net.ParseMAC], it rejects longer addresses.
// The result is zero if there is an error.
func ParseMAC(text string) ([6]byte, error) {
	hw, err := net.ParseMAC(text)
	if err != nil {
		return [6]byte{}, err
	}
	if len(hw) != 6 {
		return [6]byte{}, fmt.Errorf("invalid MAC address %q", text)
	}
	return [6]byte(hw), nil
}
