package wire_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Guests may set these marks on their packets.
const (
	wireGuardMark = 0xca6c // that of wg-quick
	openingMark   = 0xe580 // that of translate/opening.go
)

// markPackets gives all packets of some guests a mark, until the test ends. That is what OVN sees of
// a guest that sets SO_MARK behind an internal port, which only the kernel datapath has.
func (w *wireLab) markPackets(t *testing.T, mark int, guests ...*guest) {
	t.Helper()
	for _, g := range guests {
		h := g.Hypervisor()
		port, err := h.Vsctl(t.Context(), "--bare", "--columns=ofport", "find", "Interface", "external_ids:iface-id="+g.port)
		require.NoError(t, err)

		unmarked := "table=0,priority=1000,pkt_mark=0,in_port=" + strings.TrimSpace(port)
		flow := fmt.Sprintf("%s,actions=set_field:%#x->pkt_mark,resubmit(,0)", unmarked, mark)
		_, err = h.Run(t.Context(), "ovs-ofctl", "--protocols=OpenFlow15", "add-flow", "br-int", flow)
		require.NoError(t, err)
		t.Cleanup(func() {
			_, err := h.Run(context.WithoutCancel(t.Context()), "ovs-ofctl", "--protocols=OpenFlow15", "--strict", "del-flows", "br-int", unmarked)
			require.NoError(t, err)
		})
	}
	w.purgeDatapathFlows(t)
}

// testOwnMarksChangeNothing sends only between the guests of one hypervisor, because the
// userspace datapath finds no route to a tunnel for a packet that has a foreign mark.
func (w *wireLab) testOwnMarksChangeNothing(t *testing.T) {
	for _, mark := range []int{wireGuardMark, openingMark} {
		t.Run(fmt.Sprintf("%#x", mark), func(t *testing.T) {
			w.markPackets(t, mark, w.web1, w.app1, w.rogue)

			w.applyACLs(t, aclSpec{}, allowAll(), aclSpec{})
			openConnections(t, w.web3, w.rogue)
			for _, f := range []family{ipv4, ipv6} {
				w.requireDelivery(t, false, w.web1, w.app1, w.newPing(w.web1, w.app1, f), "a ping that egress denies")
			}

			w.applyACLs(t, ingressOnly(), ingressOnly(), aclSpec{})
			w.requireApart(t, w.web1, w.app1)
		})
	}
	w.purgeDatapathFlows(t)
}

// testNoBypassByOwnMark sends packets with the mark of opening packets, which the sender's tier must not believe.
func (w *wireLab) testNoBypassByOwnMark(t *testing.T) {
	if !w.marksPackets() {
		t.Log("before OVN 24.03, no row looks at a mark, or removes it before a tunnel")
		return
	}
	defer w.applyApp2(t, "")
	w.markPackets(t, openingMark, w.web1, w.rogue, w.app2)

	// The ingress rule allows what the egress rule denies, and so does its copy.
	w.applyACLs(t, aclSpec{rules: []string{"{number: 10, protocol: udp}"}}, allowAll(), aclSpec{})
	routerMAC := net.HardwareAddr{0x0e, 0x58, 0, 0, 0, 1}
	w.checkBypassIsBlocked(t, true, func() bool {
		return w.countDelivered(t, w.rogue, w.app1, w.newUDP(w.rogue, w.app1, ipv4, 80).WithMACs(routerMAC, w.rogue.gwMAC)) > 0
	}, w.aclRowRemover(t, "from-lport", "30004"))

	// A bandwidth limit hides the row that removes the mark. A marked reply would look like an opening packet.
	w.applyApp2(t, "bandwidth: {egress: 1Gbps}")
	w.applyACLs(t, ingressOnly(), allowAll(), aclSpec{})
	w.requireOneWay(t, w.web1, w.app2)
}
