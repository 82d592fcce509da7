package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// matchSource matches packets from any of the prefixes, which may be of both families.
func matchSource(prefixes ...netip.Prefix) match.Expr {
	return match.Or(match.Addrs(match.IP4Src, prefixes...), match.Addrs(match.IP6Src, prefixes...))
}

// matchDestination matches packets to any of the prefixes, which may be of both families.
func matchDestination(prefixes ...netip.Prefix) match.Expr {
	return match.Or(match.Addrs(match.IP4Dst, prefixes...), match.Addrs(match.IP6Dst, prefixes...))
}

// complementOf returns all other IPv4 and IPv6 addresses. Matching them needs fewer OpenFlow flows
// than "!=", whose expansion is the cross product of its operands.
func complementOf(prefixes []netip.Prefix) []netip.Prefix {
	return iputil.Complement(iputil.SetOf(prefixes)).Prefixes()
}
