package wire_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// testAdvertisementGuard checks that the router advertisements of guests reach their neighbors only if the guard is off.
// The guard rests on how Open vSwitch rounds the refill of a meter, so this test must run on every version and datapath.
func (w *wireLab) testAdvertisementGuard(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	limited, remove := w.startWebGuest(t, 0, "limited", `addresses: [10.10.1.70, "fd00:10:1::70"], bandwidth: {egress: 1Gbps}`)
	defer remove()
	senders := []*guest{w.web1, w.rogue, limited}

	restore := w.turnOffGuard(t)
	for _, from := range senders {
		require.Equal(t, numAdvertisements, w.countAdvertisements(t, from, w.web2), "from %s, without the guard", from.port)
	}
	restore()

	// No guest has booted on the hypervisor of web2, so its meter may still be full.
	require.LessOrEqual(t, w.countAdvertisements(t, w.web2, w.web1), 1, "new meter")
	require.Zero(t, w.countAdvertisements(t, w.web2, w.web1), "used meter")

	for _, from := range senders {
		require.NoError(t, from.Send(from.earlyMLDReport().Frame()))
		// Each round waits for a marker, so a meter that refills would have time for that.
		for range 3 {
			require.Zero(t, w.countAdvertisements(t, from, w.web2), "from %s", from.port)
		}
	}
	require.Zero(t, w.countAdvertisements(t, limited, w.web1), "on one hypervisor")

	solicitation := lab.ICMP(w.web1.linkLocal, netip.IPv6LinkLocalAllRouters(), 133, 0, make([]byte, 4))
	solicitation.TTL = 255
	isAdvertisement := func(p lab.Packet) bool { return p.ICMPType() == 134 && p.Src == w.web1.gatewayLinkLocal() }
	require.True(t, w.getsResponse(t, true, w.web1, isAdvertisement, w.web1.viaMulticast(solicitation).Frame()), "the router's advertisement")
}

// testAdvertisementGuardWithoutIPv6 checks the guard in an IPv4-only tier, where only a guest without port security can send IPv6.
func (w *wireLab) testAdvertisementGuardWithoutIPv6(t *testing.T) {
	applyTier := func(dhcp string) {
		w.apply(t, resourceYAML("VPC", "legacy", "cidrs: [10.30.0.0/16]")+
			resourceYAML("Tier", "old, vpc: legacy", "cidrs: [10.30.1.0/24], dhcp: {"+dhcp+"}")+
			resourceYAML("Attachment", "stray, vpc: legacy", "tier: old, portSecurity: false")+
			resourceYAML("Attachment", "next, vpc: legacy", "tier: old"))
	}
	applyTier("guard: false")
	stray := w.startGuest(t, 0, "legacy", "stray", "stray")
	next := w.startGuest(t, 1, "legacy", "next", "next")
	defer func() {
		require.NoError(t, stray.Unplug(t.Context()))
		require.NoError(t, next.Unplug(t.Context()))
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{model.VPCID("legacy")}, true, api.WaitHV)
		require.NoError(t, err)
	}()
	require.NoError(t, stray.WaitPing(t.Context(), next.v4))

	// Port security keeps unicast IPv6 from the neighbor, but not multicast.
	advertisement := stray.routerAdvertisement(stray.linkLocal)
	w.requireDelivery(t, true, stray, next, advertisement, "without the guard")

	applyTier("")
	require.NoError(t, stray.Send(stray.earlyMLDReport().Frame()))
	w.requireDelivery(t, false, stray, next, advertisement, "with the guard")
}

// numAdvertisements is the number of packets that countAdvertisements sends.
const numAdvertisements = 4

// countAdvertisements sends the smallest router advertisement and one with a prefix, both to all nodes and to one neighbor.
// It returns how many arrived.
func (w *wireLab) countAdvertisements(t *testing.T, from, to *guest) int {
	t.Helper()
	header := []byte{64, 0, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0} // RFC 4861, 4.2
	prefix := []byte{3, 4, 64, 0xc0, 0, 0, 0, 60, 0, 0, 0, 60, 0, 0, 0, 0}
	prefix = append(prefix, netip.MustParseAddr("fd00:bad::").AsSlice()...)

	var packets []lab.Packet
	for _, body := range [][]byte{header, slices.Concat(header, prefix)} {
		packets = append(packets,
			from.viaMulticast(lab.ICMP(from.linkLocal, netip.IPv6LinkLocalAllNodes(), 134, 0, body)),
			from.frameTo(to, lab.ICMP(from.linkLocal, to.linkLocal, 134, 0, body)))
	}
	for i := range packets {
		packets[i].TTL = 255
	}
	return w.countDelivered(t, from, to, packets...)
}

// earlyMLDReport returns the report with which a booting guest joins its solicited-node group (RFC 3810, 5.2.13).
func (g *guest) earlyMLDReport() lab.Packet {
	const changeToExclude = 4
	body := append([]byte{0, 0, 0, 1, changeToExclude, 0, 0, 0}, netip.MustParseAddr("ff02::1:ff00:1").AsSlice()...)
	p := lab.ICMP(netip.IPv6Unspecified(), netip.MustParseAddr("ff02::16"), 143, 0, body)
	p.TTL = 1
	return g.viaMulticast(p)
}
