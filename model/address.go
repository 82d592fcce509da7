package model

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// ParsePrefix parses an IPv4 or IPv6 prefix in CIDR notation. It rejects host bits, and IPv4-mapped
// IPv6 prefixes (RFC 4291, 2.5.5.2), whose traffic is IPv4 on the wire.
func ParsePrefix(text string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
			return netip.Prefix{}, diag.NewError(diag.Quote(text)+" has no prefix length",
				fmt.Sprintf("use %s/%d for a single address", addr, addr.BitLen()))
		}
		return netip.Prefix{}, diag.NewError("invalid CIDR "+diag.Quote(text), "use a prefix such as 10.0.0.0/16 or fd00:1::/48")
	}

	if prefix.Addr().Is4In6() {
		fix := "use the IPv4 prefix"
		if prefix.Bits() >= 96 {
			fix = "use " + netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-96).Masked().String()
		}
		return netip.Prefix{}, diag.NewError(diag.Quote(text)+" is an IPv4-mapped IPv6 prefix", fix)
	}

	if masked := prefix.Masked(); masked != prefix {
		return netip.Prefix{}, diag.NewError(diag.Quote(text)+" has host bits set", "use "+masked.String())
	}
	return prefix, nil
}

// ParseAddr parses an IP address. It rejects zones and IPv4-mapped IPv6 addresses.
func ParseAddr(text string) (netip.Addr, error) {
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Addr{}, diag.NewError("invalid IP address "+diag.Quote(text), "use an address such as 10.0.0.5 or fd00:1::5")
	}
	if addr.Zone() != "" {
		return netip.Addr{}, diag.NewError(diag.Quote(text)+" must not have a zone", "use "+addr.WithZone("").String())
	}
	if addr.Is4In6() {
		return netip.Addr{}, diag.NewError(diag.Quote(text)+" is an IPv4-mapped IPv6 address", "use "+addr.Unmap().String())
	}
	return addr, nil
}

// parseHostPrefix parses a prefix, or a bare address as a /32 or /128.
func parseHostPrefix(text string) (netip.Prefix, error) {
	if strings.Contains(text, "/") {
		return ParsePrefix(text)
	}
	addr, err := ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	return iputil.HostPrefix(addr), nil
}

// AddrRange is an inclusive range of IP addresses, written "10.0.0.5" or "10.0.0.5-10.0.0.9".
type AddrRange struct{ First, Last netip.Addr }

// ParseAddrRange parses a single address, or two addresses separated by a hyphen.
func ParseAddrRange(text string) (AddrRange, error) {
	low, high, isRange := strings.Cut(text, "-")
	first, err := ParseAddr(low)
	if err != nil {
		return AddrRange{}, err
	}
	if !isRange {
		return AddrRange{first, first}, nil
	}

	last, err := ParseAddr(high)
	if err != nil {
		return AddrRange{}, err
	}

	if first.BitLen() != last.BitLen() {
		return AddrRange{}, diag.NewError("range "+diag.Quote(text)+" mixes IPv4 and IPv6", "use two addresses of the same family")
	}
	if last.Less(first) {
		return AddrRange{}, diag.NewError("range "+diag.Quote(text)+" ends before it starts", fmt.Sprintf("use %s-%s", last, first))
	}
	return AddrRange{first, last}, nil
}

// Contains reports whether addr is in the range.
func (r AddrRange) Contains(addr netip.Addr) bool {
	return r.First.BitLen() == addr.BitLen() && !addr.Less(r.First) && !r.Last.Less(addr)
}

// String returns the form that ParseAddrRange accepts.
func (r AddrRange) String() string {
	if r.First == r.Last {
		return r.First.String()
	}
	return r.First.String() + "-" + r.Last.String()
}

// MarshalText implements encoding.TextMarshaler.
func (r AddrRange) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler using ParseAddrRange.
func (r *AddrRange) UnmarshalText(text []byte) (err error) {
	*r, err = ParseAddrRange(string(text))
	return err
}

// FirstUsable returns the first host address of a prefix, which is the default for its gateway.
func FirstUsable(p netip.Prefix) netip.Addr { return p.Masked().Addr().Next() }

// LinkLocalIPv4 returns the IPv4 link-local prefix (RFC 3927). It has the address of many metadata
// services, 169.254.169.254. Unlike the UnroutablePrefixes, OVN routes it like any other prefix.
func LinkLocalIPv4() netip.Prefix { return netip.MustParsePrefix("169.254.0.0/16") }

// UnroutablePrefixes returns the addresses that are confined to a link or host (RFC 1122, RFC 4291).
// The VPC's router does not forward packets from or to them.
func UnroutablePrefixes() []netip.Prefix {
	var out []netip.Prefix
	for _, p := range []string{"0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/4", "255.255.255.255/32", "::/127", "fe80::/10", "ff00::/8"} {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}
