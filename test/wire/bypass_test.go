package wire_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

// checkBypassIsBlocked tries an ACL bypass three times: with the row that blocks it, after remove
// has disabled that row, and after a repair. arrives reports whether the bypass worked. It must
// never work with the row. Without the row, it must work if this OVN version is known to be vulnerable.
func (w *wireLab) checkBypassIsBlocked(t *testing.T, vulnerable bool, arrives func() bool, remove func()) {
	t.Helper()
	require.False(t, arrives(), "with the row")
	remove()
	if vulnerable {
		require.True(t, arrives(), "without the row")
	}
	w.repairDrift(t)
	require.False(t, arrives(), "repaired")
}

// checkUnmarkedBypassIsBlocked is checkBypassIsBlocked for a bypass that the copies of the ingress rules would stop too.
// The row must do that alone, because some senders do not mark their packets.
func (w *wireLab) checkUnmarkedBypassIsBlocked(t *testing.T, arrives func() bool, remove func()) {
	t.Helper()
	w.stopMarking(t)
	w.checkBypassIsBlocked(t, true, arrives, remove)
}

// stopMarking keeps the VPC shop from marking opening packets, until the next repair.
func (w *wireLab) stopMarking(t *testing.T) {
	t.Helper()
	w.injectDrift(t, "clear", "Address_Set", "ovnvpc.shop._tiers_ip4", "addresses",
		"--", "clear", "Address_Set", "ovnvpc.shop._tiers_ip6", "addresses")
}

// routesMulticast reports whether OVN certainly routes MLD and unicast packets in multicast frames.
// The releases after 23.03 have stopped that, each at another patch level.
func (w *wireLab) routesMulticast() bool { return w.ovnVersion <= "23.03" }

// aclRowRemover returns a function that removes a built-in ACL row from the switch of tier web.
func (w *wireLab) aclRowRemover(t *testing.T, direction, priority string) func() {
	return func() {
		t.Helper()
		row := w.findRow(t, "ACL", "tier-acl/shop/web/"+direction+"/"+priority)
		w.injectDrift(t, "remove", "Logical_Switch", "shop/web", "acls", row)
	}
}

// testNoBypassByMulticastMAC sends unicast packets to a multicast MAC address. The router would
// forward them, bypassing the egress rules. The row that drops them must not affect real broadcast
// and multicast traffic.
func (w *wireLab) testNoBypassByMulticastMAC(t *testing.T) {
	w.applyACLs(t, aclSpec{}, allowAll(), aclSpec{})
	broadcast, multicast4 := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, net.HardwareAddr{0x01, 0x00, 0x5e, 0, 0, 1}
	for _, c := range []struct {
		f   family
		mac net.HardwareAddr
	}{
		{ipv4, multicast4},
		{ipv6, net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}},
	} {
		for _, to := range []*guest{w.app1, w.app2} {
			w.checkBypassIsBlocked(t, w.routesMulticast(), func() bool {
				return w.countDelivered(t, w.web1, to, w.newUDP(w.web1, to, c.f, 80).WithMACs(w.web1.mac, c.mac)) > 0
			}, w.aclRowRemover(t, "from-lport", "32010"))
			w.requireDelivery(t, false, w.web1, to, w.newUDP(w.web1, to, c.f, 80).WithMACs(w.web1.mac, broadcast), "a broadcast frame")
		}
	}
	// Two rows with higher priorities exempt real broadcast and multicast from the drop.
	for priority, group := range map[string][]string{"32012": {"255.255.255.255", "10.10.1.255"}, "32011": {"224.0.0.251", "ff02::fb"}} {
		for _, dst := range group {
			w.requireDelivery(t, true, w.web1, w.web2, w.multicastPackets(w.web1)[dst], dst)
		}
		w.aclRowRemover(t, "from-lport", priority)()
		for _, dst := range group {
			w.requireDelivery(t, false, w.web1, w.web2, w.multicastPackets(w.web1)[dst], dst)
		}
		w.repairDrift(t)
	}
}

// testNoBypassByConntrack checks that traffic within a tier is not tracked. Otherwise a frame sent
// to a neighbor's MAC with another tier's IP address would create a conntrack entry that admits
// packets from that address.
func (w *wireLab) testNoBypassByConntrack(t *testing.T) {
	w.checkConntrackBypass(t, map[family]string{ipv4: "65", ipv6: "65"}, map[family]string{ipv4: "32009", ipv6: "32009"})
}

// checkTrackedConntrackBypass is testNoBypassByConntrack for a tier that tracks its own traffic.
func (w *wireLab) checkTrackedConntrackBypass(t *testing.T) {
	priorities := map[family]string{ipv4: "62", ipv6: "60"}
	w.checkConntrackBypass(t, priorities, priorities)
}

// checkConntrackBypass tries the bypass with and without the rows at the given priorities.
func (w *wireLab) checkConntrackBypass(t *testing.T, fromLport, toLport map[family]string) {
	w.applyACLs(t, aclSpec{}, aclSpec{egress: "allow"}, aclSpec{})
	for _, f := range []family{ipv4, ipv6} {
		// A guest opens a path to itself, using its own addresses.
		w.checkUnmarkedBypassIsBlocked(t, func() bool { return w.opensReturnPath(t, w.web1, w.web1, w.web2, w.app1, f) },
			w.aclRowRemover(t, "from-lport", fromLport[f]))
		// A guest without port security opens a path to its neighbor.
		w.checkUnmarkedBypassIsBlocked(t, func() bool { return w.opensReturnPath(t, w.rogue, w.web2, w.web2, w.app2, f) },
			w.aclRowRemover(t, "to-lport", toLport[f]))
	}
}

// opensReturnPath sends a frame from sender to its neighbor receiver, with the IP source of inside
// and the IP destination of outside. It reports whether a reply from outside then reaches inside.
func (w *wireLab) opensReturnPath(t *testing.T, sender, inside, receiver, outside *guest, f family) bool {
	t.Helper()
	local, remote := netip.AddrPortFrom(inside.addr(f), w.nextPort()), netip.AddrPortFrom(outside.addr(f), w.nextPort())
	newReply := func() lab.Packet { return outside.viaRouter(lab.UDP(remote, local, w.uniquePayload())) }
	w.requireDelivery(t, false, outside, inside, newReply(), "before")
	// The receiver's port security drops the frame, but only after the ACL stages.
	w.countDelivered(t, sender, receiver, lab.UDP(local, remote, w.uniquePayload()).WithMACs(sender.mac, receiver.mac))
	return w.countDelivered(t, outside, inside, newReply()) > 0
}

// testNoBypassByMLD checks that the VPC's router policy drops MLD messages between tiers.
// ovn-northd exempts them from ACLs, and the router forwards them despite their link-local source,
// in violation of RFC 4291, section 2.5.6.
func (w *wireLab) testNoBypassByMLD(t *testing.T) {
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{})
	for _, kind := range []uint8{130, 131, 132} {
		for _, to := range []*guest{w.app1, w.app2} {
			w.checkBypassIsBlocked(t, w.routesMulticast(), func() bool {
				p := lab.ICMP(w.web1.linkLocal, to.v6, kind, 0, append([]byte{0, 0, 0, 0}, append(make([]byte, 16), w.uniquePayload()...)...))
				return w.countDelivered(t, w.web1, to, w.web1.viaRouter(p)) > 0
			}, func() {
				row := w.findRow(t, "Logical_Router_Policy", "vpc-policy/shop/link-local")
				w.injectDrift(t, "remove", "Logical_Router", "shop", "policies", row)
			})
		}
	}
}

// testNoBypassByFragmentation checks that a deny rule with ports also matches fragments. With a
// plain port match, fragments would fall through to the next rule.
func (w *wireLab) testNoBypassByFragmentation(t *testing.T) {
	for _, c := range []struct{ protocol, kind, plainMatch string }{
		{"udp", "udp", "udp && udp.dst == 22"},
		{"tcp", "tcp", "tcp && tcp.dst == 22"},
		{"icmp", "echo", "icmp4 && icmp4.type == 13"},
	} {
		detail := "ports: [22]"
		if c.protocol == "icmp" {
			detail = "icmp: {type: 13}"
		}
		// On the kernel datapath, only stateless ACLs see fragments.
		stateless := labtest.KernelDatapath()
		rules := []string{"{number: 10, action: deny, protocol: " + c.protocol + ", " + detail + "}"}
		web := aclSpec{stateless: stateless, ingress: "allow", egress: "allow"}
		w.applyACLs(t, web, aclSpec{stateless: stateless, ingress: "allow", rules: rules}, aclSpec{})
		for _, to := range []*guest{w.app1, w.app2} {
			w.checkUnmarkedBypassIsBlocked(t, func() bool {
				return w.countDelivered(t, w.web1, to, w.newFragments(w.web1, to, ipv4, c.kind, 22)...) > 0
			}, func() {
				row := w.findRow(t, "ACL", "acl-rule/shop/app/ingress/10")
				w.injectDrift(t, "set", "ACL", row, `match="eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00 && `+c.plainMatch+`"`)
			})
		}
	}
}
