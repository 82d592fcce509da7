package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

const virtualMAC = "00:00:5e:00:01:07"

// startWebGuest starts a guest in tier web and returns it with a function that
// removes it. fields are added to the attachment's spec.
func (w *wire) startWebGuest(t *testing.T, hypervisor int, name, fields string) (*guest, func()) {
	t.Helper()
	w.apply(t, fmt.Sprintf(`{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: shop}, spec: {tier: web, %s}}`, name, fields))
	g := w.start(t, hypervisor, "shop", name, name)
	require.NoError(t, g.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.revalidate(t)
	return g, func() {
		require.NoError(t, g.Unplug(t.Context()))
		require.NoError(t, w.lab.WaitHV(t.Context()))
		_, err := w.engine.Delete(t.Context(), []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: name}}, false, api.WaitHV)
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
func (w *wire) requireMacvlanReachable(t *testing.T, host int) {
	t.Helper()
	for _, from := range []*guest{w.web1, w.app2} {
		for _, prefix := range []string{"10.10.1.", "fd00:10:1::"} {
			require.NoError(t, from.WaitPing(t.Context(), netip.MustParseAddr(fmt.Sprint(prefix, host))))
		}
	}
}

func (w *wire) datagram(src, dst netip.Addr) lab.Packet {
	return lab.UDP(netip.AddrPortFrom(src, w.port()), netip.AddrPortFrom(dst, 81), w.token())
}

// nestedGuest checks that a second MAC works without port security, and that
// flooding to such a port bypasses no ACL and exposes no traffic of other ports.
func (w *wire) nestedGuest(t *testing.T) {
	w.lists(t, open(), open(), list{})
	defer w.rogue.addMacvlan(t, "02:00:00:00:00:76", 76)()
	w.requireMacvlanReachable(t, 76)
	nested := netip.MustParseAddr("10.10.1.76")
	w.requireArrived(t, true, w.app2, w.rogue, w.app2.route(w.datagram(w.app2.v4, nested)), "open ACL")

	// MAC learning must not override the MAC of an attachment or of the router.
	for _, mac := range []net.HardwareAddr{w.web2.mac, w.web2.gwMAC} {
		w.requireArrived(t, true, w.rogue, w.web1, w.datagram(w.rogue.v4, w.web1.v4).Via(mac, w.web1.mac), "forged MAC")
	}
	w.lists(t, list{egress: "allow"}, open(), list{})
	for _, to := range []*guest{w.web2, w.app2} {
		w.requireArrived(t, true, w.web1, to, w.udp(w.web1, to, ipv4, 81), "owner of the forged MAC")
		w.requireArrived(t, false, w.web1, w.rogue, w.udp(w.web1, to, ipv4, 81), "traffic of other ports")
	}

	w.lists(t, list{}, open(), list{})
	w.requireArrived(t, false, w.app2, w.rogue, w.app2.route(w.datagram(w.app2.v4, nested)), "closed ACL")
	flooded := w.udp(w.web1, w.app2, ipv4, 81).Via(w.web1.mac, net.HardwareAddr{2, 0, 0, 0, 0, 0x99})
	w.requireArrived(t, true, w.web1, w.rogue, flooded, "unknown MAC")
	w.requireArrived(t, false, w.web1, w.web2, flooded, "unknown MAC at a port with port security")
	w.requireArrived(t, false, w.web1, w.app2, flooded, "unknown MAC at the router")
	src, dst := flooded.Ports()
	back := lab.UDP(netip.AddrPortFrom(w.app2.v4, dst), netip.AddrPortFrom(w.web1.v4, src), w.token())
	w.requireArrived(t, false, w.app2, w.web1, w.app2.route(back), "reply to a flooded frame")
}

// sharedVirtualMAC moves a VRRP MAC between two ports with port security.
func (w *wire) sharedVirtualMAC(t *testing.T) {
	w.lists(t, open(), open(), list{})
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
	w.requireArrived(t, true, first, peer, w.datagram(vip, peer.v4).Via(mac, peer.mac), "allowed pair")
	w.requireArrived(t, false, first, peer, w.datagram(w.web1.v4, peer.v4).Via(mac, peer.mac), "other address")
	w.requireArrived(t, false, first, peer, w.datagram(vip, peer.v4).Via(other, peer.mac), "other source MAC")
	w.requireArrived(t, false, peer, first, w.datagram(peer.v4, vip).Via(peer.mac, other), "other destination MAC")

	// A VRRP router advertises from the virtual MAC and its own address (RFC 9568,
	// 7.2), and Linux replies from the virtual address with its own MAC.
	advert := first.group(lab.Packet{Src: first.v4, Dst: netip.MustParseAddr("224.0.0.18"), Proto: 112, TTL: 255, Payload: w.token()})
	w.requireArrived(t, true, first, second, advert.Via(mac, advert.EthDst), "VRRP advertisement")
	w.requireArrived(t, true, first, peer, first.to(peer, w.datagram(vip, peer.v4)), "virtual address with the own MAC")
}

// routerAdvertisement returns an advertisement of a default router (RFC 4861, 4.2).
func (g *guest) routerAdvertisement(src netip.Addr) lab.Packet {
	p := lab.ICMP(src, netip.IPv6LinkLocalAllNodes(), 134, 0, []byte{64, 0, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0})
	p.TTL = 255
	return g.group(p)
}

// opaqueLinkLocal checks that fe80::/64 admits RFC 7217 addresses, but not the
// router's address.
func (w *wire) opaqueLinkLocal(t *testing.T) {
	w.lists(t, list{}, list{}, list{})
	g, remove := w.startWebGuest(t, 1, "opaque", `addresses: [10.10.1.73, "fd00:10:1::73"], allowedAddresses: ["fe80::/64"]`)
	defer remove()
	router, peer := g.gatewayLinkLocal(), w.web1
	for _, src := range []netip.Addr{netip.MustParseAddr("fe80::1234"), netip.MustParseAddr("fe80::9d3c:71aa:e02:5bf1"), router.Next()} {
		rs := lab.ICMP(src, netip.IPv6LinkLocalAllRouters(), 133, 0, append([]byte{0, 0, 0, 0, 1, 1}, g.mac...))
		rs.TTL = 255
		isRA := func(p lab.Packet) bool { return p.ICMPType() == 134 && p.Dst == src }
		require.True(t, w.answered(t, true, g, isRA, g.group(rs).Frame()), "router solicitation from %s", src)
		xid := w.id()
		solicit := lab.UDP(netip.AddrPortFrom(src, 546), netip.MustParseAddrPort("[ff02::1:2]:547"), dhcp6(g.mac, xid, dhcp6Solicit))
		isReply := func(p lab.Packet) bool { _, _, ok := dhcp6Message(p, xid); return ok }
		require.True(t, w.answered(t, true, g, isReply, g.group(solicit).Frame()), "DHCPv6 from %s", src)
		w.requireArrived(t, true, g, peer, g.to(peer, advertisement(src, peer.ll, src, g.mac)), "neighbour advertisement")
	}
	w.requireArrived(t, false, g, peer, g.routerAdvertisement(router), "router advertisement from the router's address")
	w.requireArrived(t, false, g, peer, g.to(peer, advertisement(g.ll, peer.ll, router, g.mac)), "neighbour advertisement for the router")
}

// singleFamilyPorts checks that a port sends nothing in an address family in
// which it has no address.
func (w *wire) singleFamilyPorts(t *testing.T) {
	w.lists(t, list{}, list{}, list{})
	peer := w.web1
	v4, remove := w.startWebGuest(t, 1, "only-v4", "addresses: [10.10.1.74]")
	defer remove()
	w.requireArrived(t, true, w.rogue, peer, w.rogue.routerAdvertisement(w.rogue.ll), "without port security")
	w.requireArrived(t, false, v4, peer, v4.routerAdvertisement(v4.ll), "IPv4-only port")

	v6, remove := w.startWebGuest(t, 1, "only-v6", `addresses: ["fd00:10:1::75"]`)
	defer remove()
	capture, err := peer.Capture(func(f lab.Frame) bool { return net.HardwareAddr(f.Data[6:12]).String() == v6.mac.String() })
	require.NoError(t, err)
	require.NoError(t, v6.Send(arp(2, v6.mac, peer.mac, v6.mac, peer.gw4, peer.mac, peer.v4)))
	require.NoError(t, v6.Send(v6.to(peer, w.datagram(peer.gw4, peer.v4)).Frame()))
	require.NoError(t, v6.WaitPing(t.Context(), peer.v6))
	frames, err := capture.Stop()
	require.NoError(t, err)
	require.NotEmpty(t, frames)
	for _, f := range frames {
		require.Equal(t, []byte{0x86, 0xdd}, f.Data[12:14], "EtherType from an IPv6-only port")
	}
}

// macBindingAgeing moves an address to another MAC without a gratuitous ARP.
func (w *wire) macBindingAgeing(t *testing.T) {
	w.lists(t, open(), open(), list{})
	vip := netip.MustParseAddr("10.10.1.78")
	next, remove := w.startWebGuest(t, 1, "next", "addresses: [10.10.1.79], allowedAddresses: [10.10.1.78]")
	defer remove()
	w.rogue.runScript(t, "ip address add 10.10.1.78/32 dev eth0")
	require.NoError(t, w.app1.WaitPing(t.Context(), vip))
	w.rogue.runScript(t, "ip address del 10.10.1.78/32 dev eth0")
	next.runScript(t, "ip address add 10.10.1.78/32 dev eth0")
	w.requireArrived(t, false, w.app1, next, w.app1.route(w.datagram(w.app1.v4, vip)), "stale binding")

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
