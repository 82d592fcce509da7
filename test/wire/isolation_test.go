package wire_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// testIntraTierBypassesACL checks that traffic within a tier passes even under default-deny.
func (w *wireLab) testIntraTierBypassesACL(t *testing.T) {
	w.replaceACL(t, "web", "default-deny")
	defer w.replaceACL(t, "web", "web")
	for _, other := range []*guest{w.web2, w.rogue} {
		for _, f := range []family{ipv4, ipv6} {
			require.Equal(t, lab.Answered, w.probeService(t, w.web1, "tcp", other.addr(f), echoPort))
			require.Equal(t, lab.Answered, w.probeService(t, w.web1, "udp", other.addr(f), echoPort))
			require.NoError(t, w.web1.WaitPing(t.Context(), other.addr(f)))
			large := w.newPing(w.web1, other, f)
			large.FragmentID = w.nextID()
			require.Equal(t, 2, w.countDelivered(t, w.web1, other, large.Fragments(16)...), "fragments")
		}
		w.requireDelivery(t, true, w.web1, other, w.web1.frameTo(other, w.newEchoRequest(w.web1.linkLocal, other.linkLocal)), "link-local")
		for name, p := range w.multicastPackets(w.web1) {
			w.requireDelivery(t, true, w.web1, other, p, name)
		}
	}
}

// testTierWithSeveralPrefixes checks that the prefixes of a tier are on-link to each other. Packets
// sent through the router anyway must pass both the egress and ingress rules of the tier's ACL.
func (w *wireLab) testTierWithSeveralPrefixes(t *testing.T) {
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{})
	require.Equal(t, lab.Answered, w.probeService(t, w.web1, "tcp", w.web3.v4, echoPort))
	require.Equal(t, lab.Answered, w.probeService(t, w.web3, "udp", w.web1.v4, echoPort))
	const out, in = "{number: 10, direction: egress, protocol: tcp, ports: [80]}", "{number: 11, protocol: tcp, ports: [80], cidrs: [10.10.1.0/24]}"
	for _, c := range []struct {
		name  string
		rules []string
		want  bool
	}{{"no rule", nil, false}, {"egress only", []string{out}, false}, {"ingress only", []string{in}, false}, {"both", []string{out, in}, true}} {
		w.applyACLs(t, aclSpec{rules: c.rules}, aclSpec{}, aclSpec{})
		p := w.web1.viaRouter(w.newSYN(w.web1, w.web3, ipv4, echoPort))
		w.requireDelivery(t, c.want, w.web1, w.web3, p, c.name)
	}
}

// testVPCsAreIsolated checks that no packet crosses between two VPCs that use the same IP and MAC
// addresses.
func (w *wireLab) testVPCsAreIsolated(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), allowAll())
	w.apply(t, tierACLsYAML("mirror", allowAll(), allowAll(), allowAll()))
	require.Equal(t, w.app1.v4, w.mirrorApp.v4)
	require.Equal(t, w.app1.mac, w.mirrorApp.mac)
	for _, f := range []family{ipv4, ipv6} {
		for _, build := range []func() lab.Packet{
			func() lab.Packet { return w.newPing(w.web1, w.app1, f) },
			func() lab.Packet { return w.newUDP(w.web1, w.app1, f, echoPort) },
			func() lab.Packet { return w.newSYN(w.web1, w.app1, f, echoPort) },
		} {
			w.requireDelivery(t, true, w.web1, w.app1, build(), "in its VPC")
			for _, other := range []*guest{w.mirrorApp, w.mirrorWeb} {
				p := build()
				require.Zero(t, w.countCaptured(t, w.web1, w.app1, other, matchIncoming(matchPackets(p)), p.Frame()), "in the other VPC")
			}
		}
	}
	for name, p := range w.multicastPackets(w.web1) {
		require.Zero(t, w.countCaptured(t, w.web1, w.web2, w.mirrorWeb, matchIncoming(matchPackets(p)), p.Frame()), name)
	}
	// Repeat the check with an address that exists only in the other VPC.
	w.apply(t, `{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: alone, vpc: mirror}, spec: {tier: app, addresses: [10.10.2.77]}}`)
	mirrorOnly := w.startGuest(t, 0, "mirror", "alone", "mirror-alone")
	require.NoError(t, mirrorOnly.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	require.Equal(t, lab.Answered, w.probeService(t, w.mirrorWeb, "tcp", mirrorOnly.v4, echoPort))
	p := w.web1.viaRouter(w.newEchoRequest(w.web1.v4, mirrorOnly.v4))
	capture, err := mirrorOnly.Capture(matchIncoming(matchPackets(p)))
	require.NoError(t, err)
	require.NoError(t, w.web1.Send(p.Frame()))
	w.sendMarker(t, w.web1, w.app1)
	w.sendMarker(t, w.mirrorWeb, mirrorOnly)
	got, err := capture.Stop()
	require.NoError(t, err)
	require.Empty(t, got)
	require.NoError(t, mirrorOnly.Unplug(t.Context()))
}

// testBroadcastStaysInTier checks that broadcast and multicast packets do not leave their tier,
// even if the ACLs allow everything.
func (w *wireLab) testBroadcastStaysInTier(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), allowAll())
	for name, p := range w.multicastPackets(w.web1) {
		w.requireDelivery(t, true, w.web1, w.web2, p, name)
		for _, other := range []*guest{w.app1, w.app2, w.db1} {
			w.requireDelivery(t, false, w.web1, other, p, name)
			w.requireDelivery(t, false, w.web1, other, w.web1.viaRouter(p), name+" to the router's MAC")
		}
	}
	// The broadcast address of another tier, through the router.
	directed := lab.UDP(netip.AddrPortFrom(w.web1.v4, 99), netip.MustParseAddrPort("10.10.2.255:81"), w.uniquePayload())
	for _, other := range []*guest{w.app1, w.app2} {
		w.requireDelivery(t, false, w.web1, other, w.web1.viaRouter(directed), "directed broadcast")
	}
}
