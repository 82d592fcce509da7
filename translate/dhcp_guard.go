package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// buildDHCPGuard returns the rows that drop DHCP replies and IPv6 redirects from guests. OVN's own
// replies do not pass these rows. Of router advertisements, they see only malformed ones: see addAdvertisementGuard.
func (b *builder) buildDHCPGuard() (rows []*nbdb.ACL) {
	forbidden := []match.Expr{
		match.And(match.Is(match.IP4), matchNumber(match.UDPDst, 68)),  // to a DHCP client
		match.And(match.Is(match.IP6), matchNumber(match.UDPDst, 546)), // to a DHCPv6 client
		// Router advertisements and redirects.
		match.Num(match.ICMP6Type, match.Range{Lo: 134, Hi: 134}, match.Range{Lo: 137, Hi: 137}),
	}
	for i, m := range forbidden {
		rows = append(rows, b.newSystemACL(fromLport, prioDHCPGuard-i, m, actionDrop))
	}
	return rows
}

// addAdvertisementGuard drops the router advertisements of guests. OVN lets them pass before any ACL row,
// but a QoS row still sees them, and its meter can drop them.
//
// Open vSwitch refills a meter for at most burst/rate, in whole milliseconds. Here that is 0, so the meter
// passes 125 bytes in its whole life. A hypervisor has one such meter, because all tiers have the same row.
//
// The smallest advertisement has 70 bytes, and would fit once. So the row also matches the MLD reports that an
// IPv6 guest sends before it has an address, and the first of them empties the meter. The guest repeats
// these reports from its link-local address (RFC 3590, 4).
func (b *builder) addAdvertisementGuard(switchUUID string) {
	advertisement := match.And(match.Not(matchRouted(toLport)), match.Is(match.NDRA))
	earlyReport := match.And(
		match.Addrs(match.IP6Src, iputil.HostPrefix(netip.IPv6Unspecified())),
		match.Num(match.ICMP6Type, match.Range{Lo: 131, Hi: 131}, match.Range{Lo: 143, Hi: 143})) // MLDv1 and MLDv2

	row := b.addQoSRow("advertisement-guard", fromLport, prioAdvertisementGuard, match.Or(advertisement, earlyReport), switchUUID)
	row.Bandwidth = map[string]int{"rate": 2000, "burst": 1} // in kbit/s and kbit
}

// buildMemberDHCPRows lets members of security groups broadcast DHCP requests. With the guard, only
// OVN receives them, so that they cannot carry data past the sender's groups.
func (b *builder) buildMemberDHCPRows(spec *model.TierSpec) (rows []*nbdb.ACL) {
	protocols := []struct {
		servers                netip.Prefix
		clientPort, serverPort int
	}{
		{netip.MustParsePrefix("255.255.255.255/32"), 68, 67}, // RFC 2131, 4.1
		{netip.MustParsePrefix("ff02::1:2/128"), 546, 547},    // RFC 8415, 7
	}

	for i, protocol := range protocols {
		servers := matchDestination(protocol.servers)
		port := matchNumber(match.UDPDst, protocol.serverPort)

		// The frame must be multicast. In a unicast frame to the router, the request would follow a default route.
		request := match.And(match.Is(match.EthMcast), servers, matchNumber(match.UDPSrc, protocol.clientPort), port)
		rows = append(rows, b.newSystemACL(fromLport, prioDHCPRequest-i, request, actionTracked))
		if spec.DHCP.HasGuard() {
			rows = append(rows, b.newSystemACL(toLport, prioDHCPGuard-i, match.And(servers, port), actionDrop))
		}
	}

	applyAfterLoadBalancing(rows...)
	return rows
}
