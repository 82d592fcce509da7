package wire_test

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// testInfrastructureBypassesACLs checks that ARP, neighbor discovery, router advertisements, DHCP,
// DHCPv6 and pings to the guest's own gateway work under any ACL.
func (w *wireLab) testInfrastructureBypassesACLs(t *testing.T) {
	for name, web := range map[string]aclSpec{
		"deny":           {},
		"stateless deny": {stateless: true},
		"allow":          allowAll(),
		"reject":         {ingress: "reject", egress: "reject"},
	} {
		t.Run(name, func(t *testing.T) {
			w.applyACLs(t, web, aclSpec{}, aclSpec{})
			w.checkGatewayDiscovery(t)
			w.checkGatewayPing(t)
			w.checkDHCPv4(t)
			w.checkDHCPv6(t)
		})
	}
	w.replaceACL(t, "web", "default-deny")
	w.checkGatewayPing(t)
	w.checkDHCPv4(t)
	w.replaceACL(t, "web", "web")
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{})
	w.checkGatewayACLsAreNeeded(t)
}

// checkGatewayACLsAreNeeded checks that gateway pings and DHCP renewals fail without the built-in
// ACL rows that allow them.
func (w *wireLab) checkGatewayACLsAreNeeded(t *testing.T) {
	ping := w.web1.viaRouter(w.newEchoRequest(w.web1.v4, w.web1.gw4))
	pong := func(p lab.Packet) bool { return p.Src == w.web1.gw4 && p.ICMPType() == 0 }
	renew := w.newDHCPRenewal()
	ack := func(p lab.Packet) bool { _, _, ok := parseDHCPReply(p, renew.xid); return ok }
	require.True(t, w.getsResponse(t, true, w.web1, pong, ping.Frame()))
	require.True(t, w.getsResponse(t, true, w.web1, ack, renew.frame))
	for _, priority := range []string{"32000", "31999"} {
		row := w.findRow(t, "ACL", "tier-acl/shop/web/from-lport/"+priority)
		w.injectDrift(t, "remove", "Logical_Switch", "shop/web", "acls", row)
	}
	// Otherwise conntrack would treat the request as a reply to the server's last message.
	w.appctl(t, w.web1.Hypervisor(), "dpctl/flush-conntrack")
	require.False(t, w.getsResponse(t, false, w.web1, pong, ping.Frame()), "ping without its row")
	require.False(t, w.getsResponse(t, false, w.web1, ack, renew.frame), "renewal without its row")
	w.repairDrift(t)
	require.True(t, w.getsResponse(t, true, w.web1, pong, ping.Frame()))
	require.True(t, w.getsResponse(t, true, w.web1, ack, renew.frame))
}

// gatewayLinkLocal returns the link-local address of a guest's gateway.
func (g *guest) gatewayLinkLocal() netip.Addr {
	return translate.LinkLocal(model.MAC(g.gwMAC.String()))
}

// checkGatewayDiscovery checks that the gateway responds to ARP requests, neighbor solicitations
// and router solicitations.
func (w *wireLab) checkGatewayDiscovery(t *testing.T) {
	g := w.web1
	broadcast := []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	request := encodeARP(1, g.mac, broadcast, g.mac, g.v4, make([]byte, 6), g.gw4)
	response := encodeARP(2, g.gwMAC, g.mac, g.gwMAC, g.gw4, g.mac, g.v4)
	_, ok := w.roundTripFrame(t, true, g, matchFrame(response), request)
	require.True(t, ok, "ARP of the gateway")
	for _, target := range []netip.Addr{g.gw6, g.gatewayLinkLocal()} {
		for name, solicit := range map[string]lab.Packet{
			"multicast": g.viaMulticast(neighborSolicitation(g.linkLocal, solicitedNodeGroup(target), target, g)),
			"unicast":   g.viaRouter(neighborSolicitation(g.linkLocal, target, target, g)), // RFC 4861, 7.3
		} {
			isAdvertisement := func(p lab.Packet) bool {
				return p.ICMPType() == 136 && bytes.Equal(p.Payload[8:24], target.AsSlice()) && bytes.Contains(p.Payload[24:], g.gwMAC)
			}
			require.True(t, w.getsResponse(t, true, g, isAdvertisement, solicit.Frame()), "%s solicitation of %v", name, target)
		}
	}
	solicit := lab.ICMP(g.linkLocal, netip.MustParseAddr("ff02::2"), 133, 0, append([]byte{0, 0, 0, 0, 1, 1}, g.mac...))
	solicit.TTL = 255
	prefix := netip.PrefixFrom(g.v6, 64).Masked().Addr().AsSlice()
	isAdvertisement := func(p lab.Packet) bool { return p.ICMPType() == 134 && bytes.Contains(p.Payload, prefix) }
	require.True(t, w.getsResponse(t, true, g, isAdvertisement, g.viaMulticast(solicit).Frame()), "router advertisement")
}

// neighborSolicitation returns a solicitation for target with the link-layer address of g (RFC
// 4861, section 4.3).
func neighborSolicitation(src, dst, target netip.Addr, g *guest) lab.Packet {
	body := append([]byte{0, 0, 0, 0}, target.AsSlice()...)
	p := lab.ICMP(src, dst, 135, 0, append(append(body, 1, 1), g.mac...))
	p.TTL = 255
	return p
}

// solicitedNodeGroup returns the solicited-node multicast address of a (RFC 4291, section 2.7.1).
func solicitedNodeGroup(a netip.Addr) netip.Addr {
	b := netip.MustParseAddr("ff02::1:ff00:0").As16()
	full := a.As16()
	copy(b[13:], full[13:])
	return netip.AddrFrom16(b)
}

func (w *wireLab) checkGatewayPing(t *testing.T) {
	t.Helper()
	g := w.web1
	for src, gateways := range map[netip.Addr][]netip.Addr{g.v4: {g.gw4}, g.v6: {g.gw6}, g.linkLocal: {g.gatewayLinkLocal()}} {
		for _, gateway := range gateways {
			ping := w.newEchoRequest(src, gateway)
			pong := func(p lab.Packet) bool {
				return p.Src == gateway && (p.ICMPType() == 0 || p.ICMPType() == 129) && bytes.Equal(p.Payload[4:], ping.Payload[4:])
			}
			require.True(t, w.getsResponse(t, true, g, pong, g.viaRouter(ping).Frame()), "ping %v", gateway)
		}
	}
}

// dhcpFrame is an encoded DHCP client message and its transaction ID.
type dhcpFrame struct {
	xid   uint32
	frame []byte
}

// newDHCPRenewal returns the unicast DHCPREQUEST that renews web1's lease (RFC 2131, section
// 4.3.2).
func (w *wireLab) newDHCPRenewal() dhcpFrame {
	g, xid := w.web1, w.nextID()
	p := lab.UDP(netip.AddrPortFrom(g.v4, 68), netip.AddrPortFrom(g.gw4, 67), encodeDHCP(g.mac, xid, dhcpRequest, g.v4))
	return dhcpFrame{xid, g.viaRouter(p).Frame()}
}

// checkDHCPv4 obtains a lease, checks its options and renews it.
func (w *wireLab) checkDHCPv4(t *testing.T) {
	t.Helper()
	g := w.web1
	exchange := func(m dhcpFrame, kind byte) map[byte][]byte {
		p, ok := w.roundTrip(t, true, g, func(p lab.Packet) bool { _, _, ok := parseDHCPReply(p, m.xid); return ok }, m.frame)
		require.True(t, ok, "no DHCP response, want message type %d", kind)
		address, options, _ := parseDHCPReply(p, m.xid)
		require.Equal(t, []byte{kind}, options[53])
		require.Equal(t, g.v4, address)
		return options
	}
	servers := netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), 67)
	broadcast := func(kind byte, options ...[]byte) dhcpFrame {
		xid := w.nextID()
		p := lab.UDP(netip.AddrPortFrom(netip.IPv4Unspecified(), 68), servers, encodeDHCP(g.mac, xid, kind, netip.IPv4Unspecified(), options...))
		return dhcpFrame{xid, g.viaMulticast(p).Frame()}
	}
	offered := exchange(broadcast(dhcpDiscover), dhcpOffer)
	require.Equal(t, g.gw4.AsSlice(), offered[54], "server")
	leased := exchange(broadcast(dhcpRequest, dhcpOption(50, g.v4.AsSlice()), dhcpOption(54, offered[54])), dhcpAck)
	require.Equal(t, []byte{255, 255, 255, 0}, leased[1], "netmask")
	require.Equal(t, g.gw4.AsSlice(), leased[3], "router")
	require.Equal(t, []byte{192, 0, 2, 53}, leased[6], "name server")
	require.Equal(t, "web-1.shop.example", string(leased[12]), "host name")
	require.Equal(t, []byte{0x05, 0xa2}, leased[26], "MTU 1442")
	require.Equal(t, []byte{0, 0, 14, 16}, leased[51], "lease of an hour")
	// An on-link route to the tier's other prefix, followed by the default route (RFC 3442).
	require.Equal(t, append([]byte{24, 10, 10, 11, 0, 0, 0, 0, 0}, g.gw4.AsSlice()...), leased[121], "routes")
	exchange(w.newDHCPRenewal(), dhcpAck)
}

// checkDHCPv6 obtains an address and checks the DNS server option.
func (w *wireLab) checkDHCPv6(t *testing.T) {
	t.Helper()
	g := w.web1
	servers := netip.AddrPortFrom(netip.MustParseAddr("ff02::1:2"), 547)
	exchange := func(kind, wantKind byte, extraOptions ...[]byte) map[uint16][]byte {
		xid := w.nextID()
		p := lab.UDP(netip.AddrPortFrom(g.linkLocal, 546), servers, encodeDHCPv6(g.mac, xid, kind, extraOptions...))
		p, ok := w.roundTrip(t, true, g, func(p lab.Packet) bool { _, _, ok := parseDHCPv6Reply(p, xid); return ok }, g.viaMulticast(p).Frame())
		require.True(t, ok, "no response to DHCPv6 message %d", kind)
		got, options, _ := parseDHCPv6Reply(p, xid)
		require.Equal(t, wantKind, got)
		require.Contains(t, string(options[3]), string(g.v6.AsSlice()), "the address in the IA_NA")
		return options
	}
	advertised := exchange(dhcp6Solicit, dhcp6Advertise)
	leased := exchange(dhcp6Request, dhcp6Reply, dhcp6Option(2, advertised[2]))
	require.Equal(t, netip.MustParseAddr("2001:db8::53").AsSlice(), leased[23], "name server")
}

// testRouterErrorsReachSender checks that ICMP time exceeded errors pass an ACL that denies
// ingress. They may come from any gateway address of the tier.
func (w *wireLab) testRouterErrorsReachSender(t *testing.T) {
	for _, stateless := range []bool{false, true} {
		w.applyACLs(t, aclSpec{stateless: stateless, egress: "allow"}, allowAll(), aclSpec{})
		for _, f := range []family{ipv4, ipv6} {
			exceeded := 11
			if f == ipv6 {
				exceeded = 3
			}
			p := w.newUDP(w.web1, w.app1, f, 80)
			p.TTL = 1
			isTimeExceeded := func(a lab.Packet) bool {
				return a.ICMPType() == exceeded && slices.Contains(w.web1.gateways, a.Src) && a.Dst == p.Src && bytes.Contains(a.Payload, p.Payload[:8])
			}
			require.True(t, w.getsResponse(t, true, w.web1, isTimeExceeded, p.Frame()), "stateless %t, IPv%d: time exceeded", stateless, f)
		}
	}
}
