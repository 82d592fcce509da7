package wire_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testMemberServices combines groups with load balancers and a floating IP, which all lead to app1.
func (w *wireLab) testMemberServices(t *testing.T) {
	e := &externalLab{wireLab: w}
	e.internet = e.addHost(t, 0, "203.0.113.1/24")
	w.apply(t, resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv3]")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10]")+
		resourceYAML("FloatingIP", "app, vpc: shop", "address: 203.0.113.21, attachment: app-1")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.50"+listenersYAML)+
		resourceYAML("LoadBalancer", "api4, vpc: shop", "scheme: internal, tier: app, address: 10.10.2.100"+listenersYAML)+
		resourceYAML("LoadBalancer", "api6, vpc: shop", `scheme: internal, tier: app, address: "fd00:10:2::100"`+listenersYAML))
	t.Run("Paths", e.testMemberPaths)
	t.Run("DHCPRequestIsNotRouted", e.testDHCPRequestIsNotRouted)
	t.Run("EarlyDrop", w.testMemberEarlyDrop)
	t.Run("HealthChecks", w.testMemberHealthChecks)
}

// reachesBackend reports whether a datagram to a translated address arrives at app1.
func (w *wireLab) reachesBackend(t *testing.T, from *guest, port uint16, endpoint string) bool {
	source := from.sourceFor(netip.MustParseAddrPort(endpoint).Addr())
	p := from.viaRouter(w.newUDPToEndpoint(source, port, endpoint))
	return w.countCaptured(t, from, w.app1, w.app1, matchPayload(p.Payload[udpHeaderLen:]), p.Frame()) > 0
}

// testMemberPaths checks that groups see the real client, and the backend's address and port.
func (w *externalLab) testMemberPaths(t *testing.T) {
	vips := []string{"10.10.2.100:81", "[fd00:10:2::100]:81", "203.0.113.50:81"}
	w.applyMembers(t, memberships{w.app1: "server", w.web1: "client", w.app2: "client", w.web2: "vip-only", w.web3: "open"},
		groupYAML("shop", "server", "{securityGroups: [client, vip-only, open]}", "{protocol: tcp, ports: [80], cidrs: [203.0.113.1/32]}"),
		groupYAML("shop", "client", "{direction: egress, protocol: tcp, ports: [80], securityGroups: [server]}",
			"{direction: egress, protocol: udp, ports: [80], securityGroups: [server]}"),
		groupYAML("shop", "vip-only", `{direction: egress, cidrs: [10.10.2.100/32, "fd00:10:2::100/128", 203.0.113.50/32]}`))
	for _, g := range []*guest{w.web1, w.app2, w.app1} { // No rule allows app1 to reach itself.
		waitForEcho(t, g.Guest, "tcp", vips...)
		waitForEcho(t, g.Guest, "udp", vips...)
	}
	for _, vip := range vips {
		for g, want := range map[*guest]bool{w.web1: true, w.web2: false, w.db1: false} {
			require.Equal(t, want, w.reachesBackend(t, g, w.nextPort(), vip), "%s -> %s", g.port, vip)
		}
	}
	requireNoResponse(t, w.web2.Guest, "tcp", vips[0])
	for _, public := range []string{"203.0.113.21:80", "203.0.113.50:81"} {
		waitForEcho(t, w.internet, "tcp", public)
		requireNoResponse(t, w.internet, "udp", public)
	}
	requireNoResponse(t, w.app1.Guest, "udp", "203.0.113.1:80")

	// Through a floating IP, a caller in the VPC has its public address.
	require.False(t, w.reachesBackend(t, w.web3, w.nextPort(), "203.0.113.21:80"))
	w.apply(t, groupYAML("shop", "server", "{cidrs: [203.0.113.10/32]}"))
	waitForEcho(t, w.web3.Guest, "udp", "203.0.113.21:80")
}

// testDHCPRequestIsNotRouted sends a DHCP broadcast to the router's MAC. The default route covers
// its destination, so the exception for DHCP must not apply. The guard would also drop the packet.
func (w *externalLab) testDHCPRequestIsNotRouted(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "closed"}, webTierYAML("guard: false"))
	waitForEcho(t, w.app1.Guest, "udp", "203.0.113.1:80")
	p := w.web1.viaRouter(w.newUDPToEndpoint(w.web1.v4, 68, "255.255.255.255:67"))
	capture, err := w.internet.Capture(matchPayload(p.Payload[udpHeaderLen:]))
	require.NoError(t, err)
	require.NoError(t, w.web1.Send(p.Frame(), w.web1.viaMulticast(p).Frame()))
	// These two exchanges follow the packet through ovn-controller and the gateway.
	w.checkDHCPv6(t)
	waitForEcho(t, w.app1.Guest, "udp", "203.0.113.1:80")
	require.Empty(t, stopCapture(t, capture))
}

// testMemberEarlyDrop checks that a denied datagram to a VIP does not let the backend reply past the client's groups.
func (w *wireLab) testMemberEarlyDrop(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "closed", w.web2: "closed, open"})
	for f, vip := range map[family]string{ipv4: "10.10.2.100:81", ipv6: "[fd00:10:2::100]:81"} {
		waitForEcho(t, w.web2.Guest, "udp", vip)
		w.checkUnmarkedBypassIsBlocked(t, func() bool {
			client := netip.AddrPortFrom(w.web1.addr(f), w.nextPort())
			require.False(t, w.reachesBackend(t, w.web1, client.Port(), vip))
			reply := w.app1.viaRouter(w.newUDPToEndpoint(w.app1.addr(f), echoPort, client.String()))
			return w.countCaptured(t, w.app1, w.web1, w.web1, matchPayload(reply.Payload[udpHeaderLen:]), reply.Frame()) > 0
		}, func() {
			w.disableRows(t, "ACL", fmt.Sprintf("loadbalancer/shop/api%d/early-drop/_members", f))
		})
	}
}

// testMemberHealthChecks checks that a closed member answers health checks, and that this needs the probe-reply rows.
func (w *wireLab) testMemberHealthChecks(t *testing.T) {
	testflag.LongOnly(t)
	const spec = `scheme: internal, tier: app, listeners: [{port: 80}], backends: [app-2],
		healthCheck: {interval: 1, timeout: 1, healthyThreshold: 1, unhealthyThreshold: 1}, address: `
	w.applyMembers(t, memberships{w.app2: "closed"},
		resourceYAML("LoadBalancer", "checked4, vpc: shop", spec+"10.10.2.101"),
		resourceYAML("LoadBalancer", "checked6, vpc: shop", spec+`"fd00:10:2::101"`))
	for _, name := range []string{"checked4", "checked6"} {
		waitForHealth := func(want model.Health) {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				require.Equal(c, want, w.readStatus(t, model.KindLoadBalancer, name).(*model.LoadBalancerStatus).Backends[0].Health)
			}, waitTimeout, 100*time.Millisecond, name)
		}
		waitForHealth(model.Healthy)
		w.disableRows(t, "ACL", "loadbalancer/shop/"+name+"/probe-reply/app")
		waitForHealth(model.Unhealthy)
	}
}
