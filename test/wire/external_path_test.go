package wire_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// echoPath is a connection that must work.
type echoPath struct {
	client   *lab.Guest
	endpoint string
	server   *lab.Guest
	source   string // the client's address as the server sees it
}

// checkPaths probes paths in parallel, with TCP and UDP. It retries, because the first packets can be
// lost during neighbor resolution.
func (w *wireLab) checkPaths(t *testing.T, paths []echoPath) {
	t.Helper()
	var probes sync.WaitGroup
	for _, path := range paths {
		probes.Go(func() {
			for _, network := range []string{"tcp", "udp"} {
				var source netip.Addr
				name := fmt.Sprintf("%s -> %s %s", path.client.Spec.Name, network, path.endpoint)
				probe := func(c *assert.CollectT) { source = w.probeSource(t.Context(), c, network, path) }
				if assert.EventuallyWithT(t, probe, waitTimeout, 10*time.Millisecond, name) {
					assert.Equal(t, path.source, source.String(), name)
				}
			}
		})
	}
	probes.Wait()
}

// probeSource exchanges data twice on a new connection, and returns the source that the server saw.
func (w *wireLab) probeSource(ctx context.Context, t require.TestingT, network string, path echoPath) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	payload := w.uniquePayload()
	capture, err := path.server.Capture(matchPayload(payload))
	require.NoError(t, err)
	defer stopCapture(t, capture)
	conn, err := path.client.Dial(ctx, network, netip.MustParseAddrPort(path.endpoint))
	require.NoError(t, err)
	defer conn.Close()
	exchangeData(ctx, t, conn)
	_, err = conn.Write(payload)
	require.NoError(t, err)
	exchangeData(ctx, t, conn)
	frame, err := capture.Wait(ctx, matchAny)
	require.NoError(t, err)
	p, err := lab.ParsePacket(frame.Data)
	require.NoError(t, err)
	return p.Src
}

// matchPayload matches received packets by their data, which NAT does not change.
func matchPayload(payload []byte) func(lab.Frame) bool {
	return matchIncoming(func(p lab.Packet) bool { return bytes.Contains(p.Payload, payload) })
}

func stopCapture(t require.TestingT, capture *lab.Capture) []lab.Frame {
	frames, err := capture.Stop()
	require.NoError(t, err)
	return frames
}

func exchangeData(ctx context.Context, t require.TestingT, conn net.Conn) {
	outcome, err := lab.Echo(ctx, conn)
	require.NoError(t, err)
	require.Equal(t, lab.Answered, outcome, conn.RemoteAddr())
}

// testNATPaths checks SNAT, central floating IPs and routed IPv6, in two VPCs with equal addresses.
func (w *externalLab) testNATPaths(t *testing.T) {
	w.checkPaths(t, []echoPath{
		{w.app1.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.app2.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.mirrorApp.Guest, "192.0.2.7:80", w.internet, "203.0.113.11"},
		{w.web1.Guest, "192.0.2.7:80", w.internet, "203.0.113.21"},
		{w.mirrorWeb.Guest, "192.0.2.7:80", w.internet, "203.0.113.31"},
		{w.web1.Guest, "[2001:db8::1]:80", w.internet, "fd00:10:1::11"},
	})
	w.checkPaths(t, []echoPath{
		{w.internet, "[fd00:10:1::11]:80", w.web1.Guest, "2001:db8::1"},
		{w.internet, "203.0.113.21:80", w.web1.Guest, "203.0.113.1"},
		{w.internet, "203.0.113.31:80", w.mirrorWeb.Guest, "203.0.113.1"},
		{w.mirrorApp.Guest, "203.0.113.21:80", w.web1.Guest, "203.0.113.11"},
		{w.app1.Guest, "203.0.113.21:80", w.web1.Guest, "203.0.113.10"},
		{w.app2.Guest, "203.0.113.21:80", w.web1.Guest, "203.0.113.10"},
		{w.web1.Guest, "203.0.113.21:80", w.web1.Guest, "203.0.113.21"},
	})
}

// testServicePaths checks that a backend sees the client's address, unless it is its own client.
func (w *externalLab) testServicePaths(t *testing.T) {
	backend := w.app1.Guest
	w.checkPaths(t, []echoPath{
		{w.internet, "203.0.113.10:2222", backend, "203.0.113.1"},
		{w.internet, "203.0.113.50:81", backend, "203.0.113.1"},
		{w.internet, "[2001:db8::50]:81", backend, "2001:db8::1"},
		{w.mirrorApp.Guest, "203.0.113.10:2222", backend, "203.0.113.11"},
		{w.mirrorApp.Guest, "203.0.113.50:81", backend, "203.0.113.11"},
	})
	for _, client := range []*guest{w.web1, w.edge, w.app2, w.db1} {
		w.checkPaths(t, []echoPath{
			{client.Guest, "10.10.2.100:81", backend, client.v4.String()},
			{client.Guest, "203.0.113.10:2222", backend, client.v4.String()},
			{client.Guest, "203.0.113.50:81", backend, client.v4.String()},
			{client.Guest, "[2001:db8::50]:81", backend, client.v6.String()},
		})
	}
	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{}) // a backend may always reach itself
	w.checkPaths(t, []echoPath{
		{backend, "10.10.2.100:81", backend, "10.10.2.100"},
		{backend, "203.0.113.10:2222", backend, "192.0.0.8"},
		{backend, "203.0.113.50:81", backend, "203.0.113.50"},
		{backend, "[2001:db8::50]:81", backend, "2001:db8::50"},
	})
}

func (w *externalLab) testDistributedFloatingIP(t *testing.T) {
	edge := w.edge.Guest
	paths := []echoPath{
		{edge, "192.0.2.7:80", w.internet, "203.0.113.25"},
		{edge, "203.0.113.21:80", w.web1.Guest, "203.0.113.25"},
		{edge, "10.10.2.12:80", w.app2.Guest, "10.10.1.15"},
		{w.internet, "203.0.113.25:80", edge, "203.0.113.1"},
		{w.web1.Guest, "203.0.113.25:80", edge, "203.0.113.21"},
		{w.app1.Guest, "203.0.113.25:80", edge, "203.0.113.10"},
		{w.mirrorApp.Guest, "203.0.113.25:80", edge, "203.0.113.11"},
	}
	// On OVN 25.03.3 and 26.03, this path exceeds the recirculation limit of the userspace datapath.
	if w.ovnVersion < "25.03" || labtest.KernelDatapath() {
		paths = append(paths, echoPath{edge, "203.0.113.25:80", edge, "203.0.113.25"})
	}
	w.checkPaths(t, paths)
	remote := netip.MustParseAddr("192.0.2.7")
	require.Zero(t, w.countUnderlayPings(t, w.edge, remote, w.edge.v4), "distributed")
	require.NotZero(t, w.countUnderlayPings(t, w.web1, remote, w.web1.v4), "central")
}

// testMovingFloatingIP moves an address between hypervisors, and between central and distributed NAT.
func (w *externalLab) testMovingFloatingIP(t *testing.T) {
	for _, step := range []struct {
		spec   string
		holder *guest
	}{
		{"attachment: web-2", w.web2},
		{"attachment: web-3", w.web3},
		{"attachment: web-2, distributed: true", w.web2},
		{"attachment: web-3, distributed: true", w.web3},
		{"attachment: web-2", w.web2},
	}[:testflag.Size(2, 5)] {
		w.apply(t, resourceYAML("FloatingIP", "moving, vpc: shop", "address: 203.0.113.22, "+step.spec))
		w.checkPaths(t, []echoPath{{w.internet, "203.0.113.22:80", step.holder.Guest, "203.0.113.1"}})
	}
}

// testSecondSubnet checks public addresses outside the gateway's subnet. Other VPCs reach them
// through the upstream router.
func (w *externalLab) testSecondSubnet(t *testing.T) {
	out, err := w.internet.Exec(t.Context(), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	require.NoError(t, err, out)
	if w.routed { // The host has no subnets from which to choose its source.
		out, err := w.internet.Exec(t.Context(), "sh", "-c", "ip route add 198.51.100.0/24 $(ip route show default | cut -d ' ' -f 2-) src 198.51.100.1")
		require.NoError(t, err, out)
	}
	central := w.addGuest(t, 0, "shop", "db", "central", "10.10.3.21", "fd00:10:3::21", "").Guest
	distributed := w.addGuest(t, 0, "shop", "db", "distributed", "10.10.3.22", "fd00:10:3::22", "").Guest
	w.apply(t, resourceYAML("FloatingIP", "central, vpc: shop", "address: 198.51.100.21, attachment: central")+
		resourceYAML("FloatingIP", "distributed, vpc: shop", "address: 198.51.100.22, attachment: distributed, distributed: true")+
		resourceYAML("LoadBalancer", "second, vpc: shop", "scheme: public, address: 198.51.100.50"+listenersYAML))
	w.checkPaths(t, []echoPath{
		{central, "192.0.2.7:80", w.internet, "198.51.100.21"},
		{distributed, "192.0.2.7:80", w.internet, "198.51.100.22"},
		{w.internet, "198.51.100.21:80", central, "198.51.100.1"},
		{w.internet, "198.51.100.22:80", distributed, "198.51.100.1"},
		{w.internet, "198.51.100.50:81", w.app1.Guest, "198.51.100.1"},
		{w.app1.Guest, "198.51.100.21:80", central, "203.0.113.10"},
		{w.app1.Guest, "198.51.100.22:80", distributed, "203.0.113.10"},
		{w.mirrorApp.Guest, "198.51.100.21:80", central, "203.0.113.11"},
	})
}

func (w *externalLab) testPrivateGateways(t *testing.T) {
	w.checkPaths(t, []echoPath{
		{w.app1.Guest, "172.30.0.1:80", w.office, "10.10.2.11"},
		{w.edge.Guest, "172.30.0.1:80", w.office, "10.10.1.15"},
		{w.app1.Guest, "172.21.0.1:80", w.partner, "172.21.0.10"},
		{w.office, "10.10.1.11:80", w.web1.Guest, "172.20.0.1"},
		{w.office, "10.10.2.11:80", w.app1.Guest, "172.20.0.1"},
		{w.office, "10.10.2.100:81", w.app1.Guest, "172.20.0.1"},
	})
}

// testFirstLoadBalancer adds a VPC's first services under traffic, which changes its ACL rows. No
// allowed packet may be lost, no denied packet may pass, and open connections must survive.
func (w *externalLab) testFirstLoadBalancer(t *testing.T) {
	web := aclSpec{egress: "allow", rules: []string{"{number: 10, direction: egress, action: deny, protocol: udp, ports: [7002]}"}}
	w.applyACLs(t, web, aclSpec{ingress: "allow"}, aclSpec{})
	var conns []net.Conn
	for _, to := range []string{"10.10.1.12:80", "10.10.2.11:80", "192.0.2.7:80"} {
		waitForEcho(t, w.web1.Guest, "tcp", to)
		conn, err := w.web1.Dial(t.Context(), "tcp", netip.MustParseAddrPort(to))
		require.NoError(t, err)
		conns = append(conns, conn)
	}
	inTier, routed, fresh := w.newStream(t, w.web1, w.web2, 7001), w.newStream(t, w.web1, w.app1, 7001), w.newStream(t, w.web1, w.app2, 7001)
	fresh.newConnections = true
	denied := []*stream{w.newStream(t, w.web1, w.app2, 7002), w.newStream(t, w.web1, w.db1, 7001)}
	stop := w.startStreams(t, append(denied, inTier, routed, fresh))
	w.addServices(t)
	stop()
	for _, s := range []*stream{inTier, routed, fresh} {
		w.waitForStream(t, s)
		require.Greater(t, s.sent, 1, "too few packets sent")
		require.Equal(t, s.sent, s.stopCapture(t), "allowed packets to %s", s.to.Spec.Name)
	}
	for _, s := range denied {
		w.sendMarker(t, w.web1, s.to)
		require.Zero(t, s.stopCapture(t), "denied packets to %s", s.to.Spec.Name)
	}
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
		require.NoError(t, conn.Close())
	}
}
