package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const virtualMAC = "00:00:5e:00:01:07"

// startWebGuest starts a guest in tier web and returns it with a function that
// removes it. fields are added to the attachment's spec.
func (w *wireLab) startWebGuest(t *testing.T, hypervisor int, name, fields string) (*guest, func()) {
	t.Helper()
	w.apply(t, fmt.Sprintf(`{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: shop}, spec: {tier: web, %s}}`, name, fields))
	g := w.startGuest(t, hypervisor, "shop", name, name)
	require.NoError(t, g.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)
	return g, func() {
		require.NoError(t, g.Unplug(t.Context()))
		require.NoError(t, w.lab.WaitHV(t.Context()))
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: name}}, false, api.WaitHV)
		require.NoError(t, err)
	}
}

func (g *guest) runScript(t *testing.T, script string) {
	t.Helper()
	out, err := g.Exec(t.Context(), "sh", "-ec", script)
	require.NoError(t, err, out)
}

// addMacvlan gives the guest a second MAC with the addresses 10.10.1.host and
// fd00:10:1::host. It returns a function that removes them.
func (g *guest) addMacvlan(t *testing.T, mac string, host int) func() {
	t.Helper()
	g.runScript(t, fmt.Sprintf(`echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_ignore
		ip link add second link eth0 address %[1]s type macvlan
		echo 1 >/proc/sys/net/ipv4/conf/second/arp_ignore
		ip link set second up
		ip address add 10.10.1.%[2]d/32 dev second
		ip address add fd00:10:1::%[2]d/128 dev second nodad
		ip -4 rule add from 10.10.1.%[2]d table 7
		ip -6 rule add from fd00:10:1::%[2]d table 7
		ip route add 10.10.1.0/24 dev second table 7
		ip route add fd00:10:1::/64 dev second table 7
		ip route add default via %[3]s dev second table 7
		ip route add default via %[4]s dev second table 7`, mac, host, g.gw4, g.gw6))
	return func() { g.runScript(t, "ip link del second; ip -4 rule del table 7; ip -6 rule del table 7") }
}

// requireMacvlanReachable pings the addresses of addMacvlan from the same tier
// and through the router.
func (w *wireLab) requireMacvlanReachable(t *testing.T, host int) {
	t.Helper()
	for _, from := range []*guest{w.web1, w.app2} {
		for _, prefix := range []string{"10.10.1.", "fd00:10:1::"} {
			require.NoError(t, from.WaitPing(t.Context(), netip.MustParseAddr(fmt.Sprint(prefix, host))))
		}
	}
}

func (w *wireLab) newDatagram(src, dst netip.Addr) lab.Packet {
	return lab.UDP(netip.AddrPortFrom(src, w.nextPort()), netip.AddrPortFrom(dst, 81), w.uniquePayload())
}

// testNestedGuest checks that a second MAC works without port security, and that
// flooding to such a port bypasses no ACL and exposes no traffic of other ports.
func (w *wireLab) testNestedGuest(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	defer w.rogue.addMacvlan(t, "02:00:00:00:00:76", 76)()
	w.requireMacvlanReachable(t, 76)
	nested := netip.MustParseAddr("10.10.1.76")
	w.requireDelivery(t, true, w.app2, w.rogue, w.app2.viaRouter(w.newDatagram(w.app2.v4, nested)), "open ACL")

	// MAC learning must not override the MAC of an attachment or of the router.
	for _, mac := range []net.HardwareAddr{w.web2.mac, w.web2.gwMAC} {
		w.requireDelivery(t, true, w.rogue, w.web1, w.newDatagram(w.rogue.v4, w.web1.v4).WithMACs(mac, w.web1.mac), "forged MAC")
	}
	w.applyACLs(t, aclSpec{egress: "allow"}, allowAll(), aclSpec{})
	for _, to := range []*guest{w.web2, w.app2} {
		w.requireDelivery(t, true, w.web1, to, w.newUDP(w.web1, to, ipv4, 81), "owner of the forged MAC")
		w.requireDelivery(t, false, w.web1, w.rogue, w.newUDP(w.web1, to, ipv4, 81), "traffic of other ports")
	}

	w.applyACLs(t, aclSpec{}, allowAll(), aclSpec{})
	w.requireDelivery(t, false, w.app2, w.rogue, w.app2.viaRouter(w.newDatagram(w.app2.v4, nested)), "closed ACL")
	flooded := w.newUDP(w.web1, w.app2, ipv4, 81).WithMACs(w.web1.mac, net.HardwareAddr{2, 0, 0, 0, 0, 0x99})
	w.requireDelivery(t, true, w.web1, w.rogue, flooded, "unknown MAC")
	w.requireDelivery(t, false, w.web1, w.web2, flooded, "unknown MAC at a port with port security")
	w.requireDelivery(t, false, w.web1, w.app2, flooded, "unknown MAC at the router")
	src, dst := flooded.Ports()
	back := lab.UDP(netip.AddrPortFrom(w.app2.v4, dst), netip.AddrPortFrom(w.web1.v4, src), w.uniquePayload())
	w.requireDelivery(t, false, w.app2, w.web1, w.app2.viaRouter(back), "reply to a flooded frame")
}

// testSharedVirtualMAC moves a VRRP MAC between two ports with port security.
func (w *wireLab) testSharedVirtualMAC(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	const fields = `addresses: [10.10.1.%[1]d, "fd00:10:1::%[1]d"], allowedAddresses: ["%[2]s 10.10.1.77", "%[2]s fd00:10:1::77"]`
	first, remove := w.startWebGuest(t, 0, "vrrp-1", fmt.Sprintf(fields, 71, virtualMAC))
	defer remove()
	second, remove := w.startWebGuest(t, 2, "vrrp-2", fmt.Sprintf(fields, 72, virtualMAC))
	defer remove()
	for _, active := range []*guest{first, second, first} {
		release := active.addMacvlan(t, virtualMAC, 77)
		w.requireMacvlanReachable(t, 77)
		release()
	}
	mac, err := net.ParseMAC(virtualMAC)
	require.NoError(t, err)
	vip, peer, other := netip.MustParseAddr("10.10.1.77"), w.web2, net.HardwareAddr{0, 0, 0x5e, 0, 1, 8}
	w.requireDelivery(t, true, first, peer, w.newDatagram(vip, peer.v4).WithMACs(mac, peer.mac), "allowed pair")
	w.requireDelivery(t, false, first, peer, w.newDatagram(w.web1.v4, peer.v4).WithMACs(mac, peer.mac), "other address")
	w.requireDelivery(t, false, first, peer, w.newDatagram(vip, peer.v4).WithMACs(other, peer.mac), "other source MAC")
	w.requireDelivery(t, false, peer, first, w.newDatagram(peer.v4, vip).WithMACs(peer.mac, other), "other destination MAC")

	// A VRRP router advertises from the virtual MAC and its own address (RFC 9568,
	// 7.2), and Linux replies from the virtual address with its own MAC.
	advert := first.viaMulticast(lab.Packet{Src: first.v4, Dst: netip.MustParseAddr("224.0.0.18"), Proto: 112, TTL: 255, Payload: w.uniquePayload()})
	w.requireDelivery(t, true, first, second, advert.WithMACs(mac, advert.EthDst), "VRRP advertisement")
	w.requireDelivery(t, true, first, peer, first.frameTo(peer, w.newDatagram(vip, peer.v4)), "virtual address with the port's own MAC")
}

// routerAdvertisement returns an advertisement of a default router (RFC 4861, 4.2).
func (g *guest) routerAdvertisement(src netip.Addr) lab.Packet {
	p := lab.ICMP(src, netip.IPv6LinkLocalAllNodes(), 134, 0, []byte{64, 0, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0})
	p.TTL = 255
	return g.viaMulticast(p)
}

// turnOffGuard lets the guests in tier web send router advertisements. It returns a function that undoes that.
func (w *wireLab) turnOffGuard(t *testing.T) (restore func()) {
	t.Helper()
	w.apply(t, webTierYAML("guard: false"))
	return func() { w.apply(t, webTierYAML("")) }
}

// testOpaqueLinkLocal checks that fe80::/64 admits RFC 7217 addresses, but not the
// router's address.
func (w *wireLab) testOpaqueLinkLocal(t *testing.T) {
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{})
	defer w.turnOffGuard(t)() // the guard would hide a failure of port security
	g, remove := w.startWebGuest(t, 1, "opaque", `addresses: [10.10.1.73, "fd00:10:1::73"], allowedAddresses: ["fe80::/64"]`)
	defer remove()
	router, peer := g.gatewayLinkLocal(), w.web1
	for _, src := range []netip.Addr{netip.MustParseAddr("fe80::1234"), netip.MustParseAddr("fe80::9d3c:71aa:e02:5bf1"), router.Next()} {
		rs := lab.ICMP(src, netip.IPv6LinkLocalAllRouters(), 133, 0, append([]byte{0, 0, 0, 0, 1, 1}, g.mac...))
		rs.TTL = 255
		isRA := func(p lab.Packet) bool { return p.ICMPType() == 134 && p.Dst == src }
		require.True(t, w.getsResponse(t, true, g, isRA, g.viaMulticast(rs).Frame()), "router solicitation from %s", src)
		xid := w.nextID()
		solicit := lab.UDP(netip.AddrPortFrom(src, 546), netip.MustParseAddrPort("[ff02::1:2]:547"), encodeDHCPv6(g.mac, xid, dhcp6Solicit))
		isReply := func(p lab.Packet) bool { _, _, ok := parseDHCPv6Reply(p, xid); return ok }
		require.True(t, w.getsResponse(t, true, g, isReply, g.viaMulticast(solicit).Frame()), "DHCPv6 from %s", src)
		w.requireDelivery(t, true, g, peer, g.frameTo(peer, neighborAdvertisement(src, peer.linkLocal, src, g.mac)), "neighbor advertisement")
	}
	w.requireDelivery(t, false, g, peer, g.routerAdvertisement(router), "router advertisement from the router's address")
	w.requireDelivery(t, false, g, peer, g.frameTo(peer, neighborAdvertisement(g.linkLocal, peer.linkLocal, router, g.mac)),
		"neighbor advertisement for the router")
}

// testSingleFamilyPorts checks that a port sends nothing in an address family in
// which it has no address.
func (w *wireLab) testSingleFamilyPorts(t *testing.T) {
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{})
	defer w.turnOffGuard(t)() // the guard would hide a failure of port security
	peer := w.web1
	v4, remove := w.startWebGuest(t, 1, "only-v4", "addresses: [10.10.1.74]")
	defer remove()
	w.requireDelivery(t, true, w.rogue, peer, w.rogue.routerAdvertisement(w.rogue.linkLocal), "without port security")
	w.requireDelivery(t, false, v4, peer, v4.routerAdvertisement(v4.linkLocal), "IPv4-only port")

	v6, remove := w.startWebGuest(t, 1, "only-v6", `addresses: ["fd00:10:1::75"]`)
	defer remove()
	capture, err := peer.Capture(func(f lab.Frame) bool { return net.HardwareAddr(f.Data[6:12]).String() == v6.mac.String() })
	require.NoError(t, err)
	require.NoError(t, v6.Send(encodeARP(2, v6.mac, peer.mac, v6.mac, peer.gw4, peer.mac, peer.v4)))
	require.NoError(t, v6.Send(v6.frameTo(peer, w.newDatagram(peer.gw4, peer.v4)).Frame()))
	require.NoError(t, v6.WaitPing(t.Context(), peer.v6))
	frames, err := capture.Stop()
	require.NoError(t, err)
	require.NotEmpty(t, frames)
	for _, f := range frames {
		require.Equal(t, []byte{0x86, 0xdd}, f.Data[12:14], "EtherType from an IPv6-only port")
	}
}

// testMACBindingAging moves an address to another MAC without a gratuitous ARP.
func (w *wireLab) testMACBindingAging(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	vip := netip.MustParseAddr("10.10.1.78")
	next, remove := w.startWebGuest(t, 1, "next", "addresses: [10.10.1.79], allowedAddresses: [10.10.1.78]")
	defer remove()
	w.rogue.runScript(t, "ip address add 10.10.1.78/32 dev eth0")
	require.NoError(t, w.app1.WaitPing(t.Context(), vip))
	w.rogue.runScript(t, "ip address del 10.10.1.78/32 dev eth0")
	next.runScript(t, "ip address add 10.10.1.78/32 dev eth0")
	w.requireDelivery(t, false, w.app1, next, w.app1.viaRouter(w.newDatagram(w.app1.v4, vip)), "stale binding")

	// Backdate the binding instead of waiting. ovn-northd 23.03 notices that only
	// after a restart, because it sleeps until the expiry it computed earlier.
	central := w.lab.Sandbox()
	row, err := central.SBCtl(t.Context(), "--bare", "--columns=_uuid", "find", "MAC_Binding", "ip="+vip.String())
	require.NoError(t, err)
	require.NoError(t, central.Stop(t.Context(), "northd"))
	_, err = central.SBCtl(t.Context(), "set", "MAC_Binding", strings.TrimSpace(row), fmt.Sprint("timestamp=", time.Now().Add(-300*time.Second).UnixMilli()))
	require.NoError(t, err)
	require.NoError(t, central.Start(t.Context()))
	require.NoError(t, w.app1.WaitPing(t.Context(), vip))
}

// testPortSecurity checks that a guest can send only from its own MAC and IP addresses, including
// in ARP and neighbor discovery. The same frames must arrive from a guest without port security.
func (w *wireLab) testPortSecurity(t *testing.T) {
	w.applyACLs(t, allowAll(), aclSpec{}, aclSpec{})
	spoofed4, spoofed6 := netip.MustParseAddr("10.10.1.99"), netip.MustParseAddr("fd00:10:1::99")
	spoofedMAC := net.HardwareAddr{0x0a, 0x58, 10, 10, 1, 99}
	to := w.web2
	datagram := func(g *guest, mac net.HardwareAddr, src, dst netip.Addr) []byte {
		p := lab.UDP(netip.AddrPortFrom(src, w.nextPort()), netip.AddrPortFrom(dst, 81), w.uniquePayload())
		return p.WithMACs(mac, to.mac).Frame()
	}
	for _, c := range []struct {
		name       string
		legitimate bool
		frame      func(g *guest) []byte
	}{
		{"own IPv4", true, func(g *guest) []byte { return datagram(g, g.mac, g.v4, to.v4) }},
		{"own IPv6", true, func(g *guest) []byte { return datagram(g, g.mac, g.v6, to.v6) }},
		{"own link-local", true, func(g *guest) []byte { return datagram(g, g.mac, g.linkLocal, to.linkLocal) }},
		{"own ARP", true, func(g *guest) []byte { return encodeARP(2, g.mac, to.mac, g.mac, g.v4, to.mac, to.v4) }},
		{"own advertisement", true, func(g *guest) []byte {
			return neighborAdvertisement(g.v6, to.v6, g.v6, g.mac).WithMACs(g.mac, to.mac).Frame()
		}},
		{"own advertisement, link-local", true, func(g *guest) []byte {
			return neighborAdvertisement(g.linkLocal, to.linkLocal, g.linkLocal, g.mac).WithMACs(g.mac, to.mac).Frame()
		}},
		{"spoofed IPv4", false, func(g *guest) []byte { return datagram(g, g.mac, spoofed4, to.v4) }},
		{"spoofed IPv6", false, func(g *guest) []byte { return datagram(g, g.mac, spoofed6, to.v6) }},
		{"spoofed MAC", false, func(g *guest) []byte { return datagram(g, spoofedMAC, g.v4, to.v4) }},
		{"spoofed address in ARP", false, func(g *guest) []byte { return encodeARP(2, g.mac, to.mac, g.mac, spoofed4, to.mac, to.v4) }},
		{"gateway's address in ARP", false, func(g *guest) []byte { return encodeARP(2, g.mac, to.mac, g.mac, g.gw4, to.mac, to.v4) }},
		{"spoofed MAC in ARP", false, func(g *guest) []byte { return encodeARP(2, g.mac, to.mac, spoofedMAC, g.v4, to.mac, to.v4) }},
		{"spoofed address in an advertisement", false, func(g *guest) []byte {
			return neighborAdvertisement(g.v6, to.v6, spoofed6, g.mac).WithMACs(g.mac, to.mac).Frame()
		}},
	} {
		for _, from := range []*guest{w.web1, w.rogue} {
			frame := c.frame(from)
			got := w.countCaptured(t, from, to, to, matchFrame(frame), frame)
			require.Equal(t, c.legitimate || from == w.rogue, got > 0, "%s of %s", c.name, from.Spec.Name)
		}
	}
	// Forging a source address in the destination tier must not bypass that tier's ACL, which
	// applies to every packet from the router.
	forged := lab.UDP(netip.AddrPortFrom(w.app2.v4, 99), netip.AddrPortFrom(w.app1.v4, 81), w.uniquePayload())
	w.requireDelivery(t, false, w.rogue, w.app1, w.rogue.viaRouter(forged), "forged neighbor, ACL denies")
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	w.requireDelivery(t, true, w.rogue, w.app1, w.rogue.viaRouter(forged), "forged neighbor, ACL allows")
}
