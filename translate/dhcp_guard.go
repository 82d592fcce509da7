package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// buildDHCPGuard returns the rows that drop DHCP replies and IPv6 redirects from guests. OVN's own
// replies do not pass these rows. Router advertisements bypass all ACLs, unless they are malformed.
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
