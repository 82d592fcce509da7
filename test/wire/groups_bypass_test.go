package wire_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// newUDPToEndpoint returns a UDP packet with a unique payload and without MAC addresses.
func (w *wireLab) newUDPToEndpoint(src netip.Addr, port uint16, dst string) lab.Packet {
	return lab.UDP(netip.AddrPortFrom(src, port), netip.MustParseAddrPort(dst), w.uniquePayload())
}

// countRogueReplies sends three DHCP replies and an IPv6 redirect to web2, and returns how many arrived.
func (w *wireLab) countRogueReplies(t *testing.T, from *guest) int {
	to := w.web2
	redirect := lab.ICMP(from.linkLocal, to.v6, 137, 0, append(make([]byte, 36), w.uniquePayload()...))
	redirect.TTL = 255
	return w.countDelivered(t, from, to,
		from.viaMulticast(w.newUDPToEndpoint(from.v4, 67, "255.255.255.255:68")),
		from.frameTo(to, w.newUDPToEndpoint(from.v4, 67, "10.10.1.12:68")),
		from.frameTo(to, w.newUDPToEndpoint(from.linkLocal, 547, "["+to.linkLocal.String()+"]:546")),
		from.frameTo(to, redirect))
}

// webTierYAML returns tier web with further DHCP fields.
func webTierYAML(dhcp string) string {
	return resourceYAML("Tier", "web, vpc: shop", `cidrs: [10.10.1.0/24, 10.10.11.0/24, "fd00:10:1::/64"], acl: web,
		dhcp: {dnsServers: [192.0.2.53, "2001:db8::53"], `+dhcp+"}")
}

// testDHCPGuard checks that guests can act as DHCP servers only if the guard is off.
func (w *wireLab) testDHCPGuard(t *testing.T) {
	for _, c := range []struct {
		dhcp      string
		stateless bool
		want      int
	}{{"guard: false", false, 4}, {"", true, 0}, {"", false, 0}} {
		w.apply(t, aclYAML("shop", "web", aclSpec{stateless: c.stateless, ingress: "allow", egress: "allow"})+webTierYAML(c.dhcp))
		for _, from := range []*guest{w.web1, w.rogue} {
			require.Equal(t, c.want, w.countRogueReplies(t, from), "from %s: %+v", from.port, c)
		}
	}
}

// testNoBypassOfGroups attacks the closed members web1 and app1.
func (w *wireLab) testNoBypassOfGroups(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "closed", w.web3: "open", w.app1: "closed"})
	require.Zero(t, w.countRogueReplies(t, w.web3), "an open group must not override the DHCP guard")
	require.Empty(t, w.reflectOffRouter(t, w.rogue, w.app1))

	// Unicast packets in broadcast and multicast frames, and fragments.
	for _, pair := range [][2]*guest{{w.web1, w.web2}, {w.web1, w.app2}, {w.rogue, w.web1}, {w.rogue, w.app1}} {
		from, to := pair[0], pair[1]
		for _, f := range []family{ipv4, ipv6} {
			packets := w.newFragments(from, to, f, "udp", echoPort)
			for _, mac := range []net.HardwareAddr{{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, {1, 0, 0x5e, 0, 0, 1}, {0x33, 0x33, 0, 0, 0, 1}} {
				packets = append(packets, w.newUDP(from, to, f, echoPort).WithMACs(from.mac, mac))
			}
			require.Zero(t, w.countDelivered(t, from, to, packets...), "%s -> %s", from.port, to.addr(f))
		}
	}

	// Data in the form of DHCP requests, which members may always send.
	for priority, p := range map[string]lab.Packet{
		"32022": w.newUDPToEndpoint(w.web1.v4, 68, "255.255.255.255:67"),
		"32021": w.newUDPToEndpoint(w.web1.linkLocal, 546, "[ff02::1:2]:547"),
	} {
		w.checkBypassIsBlocked(t, true, func() bool {
			capture, err := w.web2.Capture(matchIncoming(matchPackets(p)))
			require.NoError(t, err)
			require.NoError(t, w.web1.Send(w.web1.viaMulticast(p).Frame(), w.web1.frameTo(w.web2, p).Frame()))
			w.checkDHCPv6(t) // Unlike a marker, this follows the packets through ovn-controller.
			w.sendMarker(t, w.web1, w.web2)
			return len(stopCapture(t, capture)) > 0
		}, w.aclRowRemover(t, "to-lport", priority))
	}

	// A forged reply from another tier to a connection inside the tier.
	for _, f := range []family{ipv4, ipv6} {
		w.checkUnmarkedBypassIsBlocked(t, func() bool {
			client, server := netip.AddrPortFrom(w.app1.addr(f), w.nextPort()), netip.AddrPortFrom(w.app2.addr(f), markerPort)
			w.requireDelivery(t, true, w.app1, w.app2, w.app1.frameTo(w.app2, lab.UDP(client, server, w.uniquePayload())), "request")
			return w.countDelivered(t, w.rogue, w.app1, w.rogue.viaRouter(lab.UDP(server, client, w.uniquePayload()))) > 0
		}, func() { w.injectDrift(t, "lr-policy-del", "shop", "31499") })
	}
}

// testNoBypassOfACLsByMembers repeats the attacks on ACLs with members whose group allows everything.
func (w *wireLab) testNoBypassOfACLsByMembers(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "open", w.web2: "open", w.app1: "open"})
	t.Run("MulticastMAC", w.testNoBypassByMulticastMAC)
	t.Run("Conntrack", w.checkTrackedConntrackBypass)
	t.Run("MLD", w.testNoBypassByMLD)
}
