package wire_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// testBlockedPrefixes blocks the host internet, which is also the upstream router of a bridged network.
func (w *externalLab) testBlockedPrefixes(t *testing.T) {
	// The list covers the upstream router, all addresses of neighbor discovery, and the VPC's own IPv4 tiers.
	blocked := []string{"203.0.113.1/32", "2001:db8::1/128", "fe00::/7", "10.0.0.0/8"}
	w.checkDefense(t, w.listUpstreamAttacks(), nil, func() { w.blockPrefixes(t, blocked...) })

	w.forgetUpstreamNeighbors(t)
	w.checkPaths(t, []echoPath{
		{w.app1.Guest, "192.0.2.7:80", w.internet, snatAddress},
		{w.app1.Guest, "10.10.1.11:80", w.web1.Guest, "10.10.2.11"},
	})
	w.requireErrorArrives(t, w.app1, upstreamAddress, "192.0.2.8:99")
	w.requireErrorArrives(t, w.edge, upstreamAddress, "192.0.2.8:99")
	w.requireErrorArrives(t, w.web1, "2001:db8::1", "[2001:db8:7::8]:99")

	log := w.startServers(t)
	tcp := log.start(t, w.app1.Guest, "tcp", remoteServer)
	udp := log.start(t, w.edge.Guest, "udp", remoteServer)
	w.blockPrefixes(t, "192.0.2.0/24")
	waitForConversations(t, lost(), tcp, udp)

	w.blockPrefixes(t)
	waitForConversations(t, answeredBy(w.internet, "203.0.113.25"), udp)
}

// blockPrefixes replaces the blockedPrefixes of the public network.
func (w *externalLab) blockPrefixes(t *testing.T, prefixes ...string) {
	t.Helper()
	objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindExternalNetwork, Name: "public"})
	require.NoError(t, err)
	spec := *objects[0].Resource.Spec.(*model.ExternalNetworkSpec)
	spec.BlockedPrefixes = nil
	if w.routed { // which requires the field
		spec.BlockedPrefixes = []netip.Prefix{}
	}
	for _, text := range prefixes {
		spec.BlockedPrefixes = append(spec.BlockedPrefixes, netip.MustParsePrefix(text))
	}
	fields, err := json.Marshal(spec)
	require.NoError(t, err)
	w.apply(t, resourceYAML("ExternalNetwork", "public", string(bytes.Trim(fields, "{}"))))
}

// listUpstreamAttacks returns packets to and from the upstream router's own addresses.
func (w *externalLab) listUpstreamAttacks() []attack {
	outside := w.sendFromInternet(snatAddress)
	return []attack{
		{"out with SNAT", sendFromGuest(w.app1), buildUDP, "10.10.2.11", "203.0.113.1:99", w.internet},
		{"out with a distributed floating IP", sendFromGuest(w.edge), buildUDP, "10.10.1.15", "203.0.113.1:99", w.internet},
		{"out from a routed tier", sendFromGuest(w.web1), buildUDP, "fd00:10:1::11", "[2001:db8::1]:99", w.internet},
		{"out in fragments", sendFromGuest(w.web1), buildFragments, "fd00:10:1::11", "[2001:db8::1]:99", w.internet},
		{"in to a floating IP", outside, buildUDP, upstreamAddress, "203.0.113.21:99", w.web1.Guest},
		{"in to a distributed floating IP", w.sendFromInternet("203.0.113.25"), buildUDP, upstreamAddress, "203.0.113.25:99", w.edge.Guest},
		{"in to a load balancer", outside, buildUDP, upstreamAddress, "203.0.113.50:81", w.app1.Guest},
		{"in to a routed tier", outside, buildUDP, "2001:db8::1", "[fd00:10:1::11]:99", w.web1.Guest},
		{"in as a ping", outside, buildPing, upstreamAddress, "203.0.113.21:0", w.web1.Guest},
		{"in as fragments", outside, buildFragments, "2001:db8::1", "[fd00:10:1::11]:99", w.web1.Guest},
	}
}

// forgetUpstreamNeighbors makes the gateways and the upstream router resolve each other's addresses again.
func (w *externalLab) forgetUpstreamNeighbors(t *testing.T) {
	t.Helper()
	_, err := w.lab.Sandbox().SBCtl(t.Context(), "--all", "destroy", "MAC_Binding")
	require.NoError(t, err)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)
	_, err = w.internet.Exec(t.Context(), "ip", "neigh", "flush", "all")
	require.NoError(t, err)
}

// requireErrorArrives sends a datagram from a guest through the upstream router. That router answers with
// "time exceeded" from the given address, which the guest must receive.
func (w *externalLab) requireErrorArrives(t *testing.T, g *guest, router, destination string) {
	t.Helper()
	const ethernetHeaderSize = 14
	dst := netip.MustParseAddrPort(destination)
	src := g.v4
	timeExceeded := uint8(11)
	if dst.Addr().Is6() {
		src = g.v6
		timeExceeded = 3
	}
	// The first packets can be lost during neighbor resolution.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		payload := w.uniquePayload()
		atRouter, err := w.internet.Capture(matchPayload(payload))
		require.NoError(c, err)
		defer stopCapture(c, atRouter)
		atGuest, err := g.Capture(matchIncoming(func(p lab.Packet) bool {
			return p.Src.String() == router && p.ICMPType() == int(timeExceeded) && bytes.Contains(p.Payload, payload)
		}))
		require.NoError(c, err)
		defer stopCapture(c, atGuest)

		require.NoError(c, g.Send(g.viaRouter(lab.UDP(netip.AddrPortFrom(src, w.nextPort()), dst, payload)).Frame()))
		frame, err := atRouter.Wait(ctx, matchAny)
		require.NoError(c, err)
		sent, err := lab.ParsePacket(frame.Data)
		require.NoError(c, err)
		body := slices.Concat(make([]byte, 4), frame.Data[ethernetHeaderSize:]) // four unused bytes, then the packet
		answer := lab.ICMP(netip.MustParseAddr(router), sent.Src, timeExceeded, 0, body)
		require.NoError(c, w.internet.Send(answer.WithMACs(sent.EthDst, sent.EthSrc).Frame()))
		_, err = atGuest.Wait(ctx, matchAny)
		require.NoError(c, err)
	}, waitTimeout, 10*time.Millisecond, "error from %s to %s", router, g.Spec.Name)
}
