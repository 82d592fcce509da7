package wire_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func resourceYAML(kind, metadata, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n", kind, metadata, spec)
}

// externalLab adds an untagged public network and its upstream router to a wireLab.
type externalLab struct {
	*wireLab
	internet *lab.Guest
}

const listenersYAML = ", listeners: [{protocol: tcp, port: 81, targetPort: 80}, {protocol: udp, port: 81, targetPort: 80}], backends: [app-1]"

func TestExternal(t *testing.T) {
	w := newExternalLab(t)
	t.Run("Paths", w.testPaths)
	t.Run("Guard", w.testGuard)
	t.Run("PathMTU", w.testPathMTU)
	t.Run("PrivateGateways", w.testPrivateGateways)
	t.Run("VPNGuest", w.testVPNGuest)
	t.Run("FirstLoadBalancer", w.testFirstLoadBalancer)
	t.Run("HealthChecks", w.testHealthChecks)
	t.Run("VIPObeysACLs", w.testVIPObeysACLs)
	t.Run("NoBypassByMulticastMAC", w.testNoBypassByMulticastMAC)
	t.Run("NoBypassByConntrack", func(t *testing.T) { w.checkConntrackBypass(t, map[family]string{ipv4: "62", ipv6: "60"}) })
	t.Run("NoBypassByMLD", w.testNoBypassByMLD)
	t.Run("InfrastructureBypassesACLs", w.testInfrastructureBypassesACLs)
	t.Run("DistributedRoutingPath", w.testDistributedRoutingPath)
	t.Run("Failover", w.testFailover)
	require.Empty(t, w.fatalLogLines(t))
}

func newExternalLab(t *testing.T) *externalLab {
	w := &externalLab{wireLab: newWireLab(t, "physnet1")}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "192.0.2.7/32", "2001:db8::1/64")
	addHostRoute(t, w.internet, "fd00:10::/32", "2001:db8::10")
	addHostRoute(t, w.internet, "10.10.0.0/16", "203.0.113.10")
	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+tierACLsYAML("mirror", allowAll(), allowAll(), allowAll())+
		resourceYAML("ExternalNetwork", "public", `physicalNetwork: physnet1, cidrs: [203.0.113.0/24, "2001:db8::/64"],
			chassis: [hv2, hv3], routablePrefixes: ["fd00:10::/32"]`)+
		resourceYAML("Gateway", "internet, vpc: shop", `network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web]`)+
		resourceYAML("Gateway", "internet, vpc: mirror", "network: public, addresses: [203.0.113.11]")+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1")+
		resourceYAML("PortForward", "ssh, vpc: shop", "ports: [2222], attachment: app-1, targetPorts: [80]")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.50"+listenersYAML)+
		resourceYAML("LoadBalancer", "api, vpc: shop", "scheme: internal, tier: app, address: 10.10.2.100"+listenersYAML))
	waitForEcho(t, w.internet, "tcp", "203.0.113.21:80")
	return w
}

// addHost starts an external host with echo services.
func (w *externalLab) addHost(t *testing.T, vlan int, addresses ...string) *lab.Guest {
	spec := lab.GuestSpec{Name: fmt.Sprint("vlan", vlan), MAC: fmt.Sprintf("02:00:00:00:ff:%02x", vlan)}
	for _, address := range addresses {
		spec.Addresses = append(spec.Addresses, netip.MustParsePrefix(address))
	}
	host, err := w.lab.PlugExternal(t.Context(), vlan, spec)
	require.NoError(t, err)
	for _, network := range []string{"tcp", "udp"} {
		_, err = host.Listen(network, echoPort)
		require.NoError(t, err)
	}
	return host
}

func addHostRoute(t *testing.T, host *lab.Guest, destination, via string) {
	require.NoError(t, host.AddRoute(lab.GuestRoute{Destination: netip.MustParsePrefix(destination), Via: netip.MustParseAddr(via)}))
}

func (w *externalLab) testPaths(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		waitForEcho(t, w.internet, network, "203.0.113.21:80", "203.0.113.50:81", "[fd00:10:1::11]:80")
		waitForEcho(t, w.web1.Guest, network, "[2001:db8::1]:80")
		waitForEcho(t, w.mirrorApp.Guest, network, "192.0.2.7:80", "203.0.113.21:80", "203.0.113.50:81")
		for _, g := range []*guest{w.web1, w.app1, w.app2} {
			waitForEcho(t, g.Guest, network, "192.0.2.7:80", "10.10.2.100:81", "203.0.113.50:81")
		}
	}
	for _, g := range []*lab.Guest{w.internet, w.app1.Guest, w.app2.Guest} {
		waitForEcho(t, g, "tcp", "203.0.113.10:2222", "203.0.113.21:80")
	}
	for i, name := range []string{"web-2", "web-3"} {
		_, err := []*guest{w.web2, w.web3}[i].Listen("tcp", uint16(90+i))
		require.NoError(t, err)
		w.apply(t, resourceYAML("FloatingIP", "moving, vpc: shop", "address: 203.0.113.22, attachment: "+name))
		waitForEcho(t, w.internet, "tcp", fmt.Sprint("203.0.113.22:", 90+i))
	}
}

// testGuard checks that each attack is blocked, and succeeds when its guard row is disabled.
func (w *externalLab) testGuard(t *testing.T) {
	hostMAC, err := net.ParseMAC(w.internet.Spec.MAC)
	require.NoError(t, err)
	gatewayMAC, err := net.ParseMAC(string(translate.ExternalMAC(netip.MustParseAddr("203.0.113.10"))))
	require.NoError(t, err)
	for _, attack := range []struct{ from, to, priority string }{
		{"192.0.2.7:5000", "10.10.1.11:99", "1000"},
		{"10.10.200.1:5000", "203.0.113.21:99", "1002"},
		{"[fd00:10:200::1]:5000", "[fd00:10:1::11]:99", "1002"},
	} {
		isDelivered := func() bool {
			payload := w.uniquePayload()
			capture, err := w.web1.Capture(func(f lab.Frame) bool { return bytes.Contains(f.Data, payload) })
			require.NoError(t, err)
			p := lab.UDP(netip.MustParseAddrPort(attack.from), netip.MustParseAddrPort(attack.to), payload)
			require.NoError(t, w.internet.Send(p.WithMACs(hostMAC, gatewayMAC).Frame()))
			waitForEcho(t, w.internet, "tcp", "203.0.113.21:80") // serves as the marker
			frames, err := capture.Stop()
			require.NoError(t, err)
			return len(frames) > 0
		}
		require.False(t, isDelivered(), attack)
		w.injectDrift(t, "set", "ACL", w.findRow(t, "ACL", "gateway/shop/internet/guard/to-lport/"+attack.priority), `match="0"`)
		require.True(t, isDelivered(), attack)
		w.repairDrift(t)
	}
}

func (w *externalLab) testPathMTU(t *testing.T) {
	for _, to := range []string{"203.0.113.21", "fd00:10:1::11"} {
		out, err := w.internet.Exec(t.Context(), "ping", "-n", "-c1", "-w5", "-Mdo", "-s1450", to)
		require.Error(t, err)
		require.Regexp(t, `mtu ?= ?14\d\d`, out)
	}
}

// testPrivateGateways adds two gateways on tagged networks, one routed and one with SNAT.
func (w *externalLab) testPrivateGateways(t *testing.T) {
	office, partner := w.addHost(t, 100, "172.20.0.1/24", "172.30.0.1/32"), w.addHost(t, 101, "172.21.0.1/24")
	addHostRoute(t, office, "10.10.0.0/16", "172.20.0.10")
	const network, gateway = "physicalNetwork: physnet1, chassis: [hv2, hv3], ", "type: private, network: "
	w.apply(t, resourceYAML("ExternalNetwork", "office", network+"vlan: 100, cidrs: [172.20.0.0/24], routablePrefixes: [10.10.0.0/16]")+
		resourceYAML("ExternalNetwork", "partner", network+"vlan: 101, cidrs: [172.21.0.0/24]")+
		resourceYAML("Gateway", "office, vpc: shop", gateway+"office, addresses: [172.20.0.10], routes: [{destination: 172.30.0.0/16}]")+
		resourceYAML("Gateway", "partner, vpc: shop", gateway+"partner, addresses: [172.21.0.10], snat: true"))
	for _, protocol := range []string{"tcp", "udp"} {
		waitForEcho(t, w.app1.Guest, protocol, "172.30.0.1:80", "172.21.0.1:80")
		waitForEcho(t, office, protocol, "10.10.1.11:80", "10.10.2.11:80", "10.10.2.100:81")
	}
	addHostRoute(t, partner, "10.10.0.0/16", "172.21.0.10")
	requireNoResponse(t, partner, "udp", "10.10.2.11:80")
}

// testVPNGuest checks both sides of a tunnel endpoint: its floating IP, and the prefix routed to it.
func (w *externalLab) testVPNGuest(t *testing.T) {
	vpn := w.addGuest(t, 0, "shop", "db", "vpn", "10.10.3.20", "fd00:10:3::20", ", allowedAddresses: [172.16.0.0/16]")
	require.NoError(t, vpn.AddAddress(netip.MustParsePrefix("172.16.0.1/32")))
	w.apply(t, resourceYAML("FloatingIP", "vpn, vpc: shop", "address: 203.0.113.23, attachment: vpn")+
		resourceYAML("Route", "remote, vpc: shop", "destination: 172.16.0.0/16, nextHops: [{attachment: vpn}]"))
	waitForEcho(t, w.internet, "udp", "203.0.113.23:80")
	waitForEcho(t, vpn.Guest, "udp", "192.0.2.7:80")
	require.NoError(t, w.app2.WaitPing(t.Context(), netip.MustParseAddr("172.16.0.1")))
}

// testFirstLoadBalancer checks that open connections survive the change of a VPC's ACL rows.
func (w *externalLab) testFirstLoadBalancer(t *testing.T) {
	neighbor := w.addGuest(t, 0, "mirror", "web", "web-2", "10.10.1.12", "fd00:10:1::12", "")
	var conns []net.Conn
	for _, to := range []string{"10.10.1.11:80", "10.10.2.11:80", "192.0.2.7:80"} {
		waitForEcho(t, neighbor.Guest, "tcp", to)
		conn, err := neighbor.Dial(t.Context(), "tcp", netip.MustParseAddrPort(to))
		require.NoError(t, err)
		conns = append(conns, conn)
	}
	w.apply(t, resourceYAML("LoadBalancer", "api, vpc: mirror", "scheme: internal, tier: app, address: 10.10.2.100"+listenersYAML))
	for _, conn := range conns {
		outcome, err := lab.Echo(t.Context(), conn)
		require.NoError(t, err)
		require.Equal(t, lab.Answered, outcome, conn.RemoteAddr())
		require.NoError(t, conn.Close())
	}
	waitForEcho(t, neighbor.Guest, "tcp", "10.10.2.100:81")
}

func (w *externalLab) testHealthChecks(t *testing.T) {
	vips := []string{"10.10.2.101:95", "10.10.2.102:95", "[fd00:10:2::101]:95"}
	for i, vip := range vips {
		w.apply(t, resourceYAML("LoadBalancer", fmt.Sprintf("checked-%d, vpc: shop", i), fmt.Sprintf(
			`scheme: internal, tier: app, address: "%s", listeners: [{port: 95}], backends: [app-1, app-2],
			healthCheck: {interval: 1, timeout: 1, healthyThreshold: 1, unhealthyThreshold: 1}`, netip.MustParseAddrPort(vip).Addr())))
	}
	waitForOffline := func(want int) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			out, err := w.lab.Sandbox().SBCtl(t.Context(), "--columns=ip,status", "list", "Service_Monitor")
			require.NoError(c, err)
			require.Equal(c, want, strings.Count(out, "offline"), out)
		}, waitTimeout, 100*time.Millisecond)
		require.NoError(t, w.lab.WaitHV(t.Context()))
	}
	waitForOffline(4)
	waitForOutcome(t, lab.Refused, w.web1.Guest, "tcp", vips...)
	_, err := w.app2.Listen("tcp", 95)
	require.NoError(t, err)
	waitForOffline(2)
	for i := range vips {
		backends := w.readStatus(t, model.KindLoadBalancer, fmt.Sprint("checked-", i)).(*model.LoadBalancerStatus).Backends
		require.Equal(t, []model.Health{model.Unhealthy, model.Healthy}, []model.Health{backends[0].Health, backends[1].Health})
	}
	waitForEcho(t, w.web1.Guest, "tcp", vips...)
	for _, vip := range slices.Repeat(vips, 8) {
		outcome, err := w.web1.Probe(t.Context(), "tcp", netip.MustParseAddrPort(vip))
		require.NoError(t, err)
		require.Equal(t, lab.Answered, outcome, vip)
	}
}

func (w *externalLab) testVIPObeysACLs(t *testing.T) {
	stateless, denied := allowAll(), allowAll()
	stateless.stateless, denied.rules = true, []string{"{number: 10, direction: egress, action: deny, protocol: all, cidrs: [10.10.2.11/32]}"}
	w.applyACLs(t, denied, allowAll(), stateless)
	for _, network := range []string{"tcp", "udp"} {
		for _, g := range []*guest{w.web1, w.db1} {
			waitForEcho(t, g.Guest, network, "192.0.2.7:80")
			requireNoResponse(t, g.Guest, network, "203.0.113.50:81")
		}
	}
	w.applyACLs(t, allowAll(), stateless, allowAll())
	waitForEcho(t, w.internet, "tcp", "203.0.113.50:81")
	waitForEcho(t, w.web1.Guest, "tcp", "10.10.2.100:81")
}

func (w *externalLab) testFailover(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), allowAll())
	active := w.findActiveGateway(t)
	require.NoError(t, active.Disconnect())
	waitForEcho(t, w.internet, "tcp", "203.0.113.21:80", "203.0.113.50:81", "203.0.113.10:2222")
	require.NoError(t, active.Reconnect())
	require.NoError(t, w.lab.WaitHV(t.Context()))
}

func requireNoResponse(t *testing.T, from *lab.Guest, network, to string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
	defer cancel()
	outcome, err := from.Probe(ctx, network, netip.MustParseAddrPort(to))
	require.NoError(t, err)
	require.Equal(t, lab.TimedOut, outcome, "%s -> %s %s", from.Spec.Name, network, to)
}

func (w *wireLab) readStatus(t *testing.T, kind model.Kind, name string) any {
	t.Helper()
	objects, err := w.engine.Get(t.Context(), api.Filter{Kind: kind, VPC: "shop", Name: name})
	require.NoError(t, err)
	require.Len(t, objects, 1)
	return objects[0].Status
}

func (w *wireLab) findActiveGateway(t *testing.T) *lab.Hypervisor {
	t.Helper()
	name := w.readStatus(t, model.KindGateway, "internet").(*model.GatewayStatus).ActiveChassis
	for _, h := range w.lab.Hypervisors {
		if h.Name == name {
			return h
		}
	}
	t.Fatalf("unknown chassis %q", name)
	return nil
}

// waitForEcho waits until each endpoint echoes data on a new connection.
func waitForEcho(t *testing.T, from *lab.Guest, network string, endpoints ...string) {
	t.Helper()
	waitForOutcome(t, lab.Answered, from, network, endpoints...)
}

func waitForOutcome(t *testing.T, want lab.Outcome, from *lab.Guest, network string, endpoints ...string) {
	t.Helper()
	for _, to := range endpoints {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			outcome, err := from.Probe(ctx, network, netip.MustParseAddrPort(to))
			require.NoError(c, err)
			require.Equal(c, want, outcome)
		}, waitTimeout, 10*time.Millisecond, "%s -> %s %s", from.Spec.Name, network, to)
	}
}
