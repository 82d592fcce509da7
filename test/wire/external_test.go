package wire_test

import (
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

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func resourceYAML(kind, metadata, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n", kind, metadata, spec)
}

// externalLab adds an untagged public network and two tagged private networks to a wireLab.
type externalLab struct {
	*wireLab
	internet, office, partner *lab.Guest // the upstream routers
	edge                      *guest     // in tier web on hv1, with a distributed floating IP
	// routed is set if the public network is routed. The host internet is then behind the lab's upstream router.
	routed bool
}

const listenersYAML = ", listeners: [{protocol: tcp, port: 81, targetPort: 80}, {protocol: udp, port: 81, targetPort: 80}]" +
	", backends: [app-1]"

// TestExternal runs all subtests on one lab. Each starts with ACLs that allow everything.
func TestExternal(t *testing.T) {
	adoptDaemons(t)
	w := newExternalLab(t)
	t.Run("SNATKeepsSourcePorts", w.testSNATKeepsSourcePorts)
	t.Run("FirstLoadBalancer", w.testFirstLoadBalancer)
	w.addServices(t)
	w.runSubtests(t, []subtest{
		{"NATPaths", w.testNATPaths},
		{"ServicePaths", w.testServicePaths},
		{"DistributedFloatingIP", w.testDistributedFloatingIP},
		{"MovingFloatingIP", runAtFullLevel(w.testMovingFloatingIP)},
		{"SecondSubnet", runInLongMode(w.testSecondSubnet)},
		{"PrivateGateways", w.testPrivateGateways},
		{"NoAccessToPrivateAddresses", w.testNoAccessToPrivateAddresses},
		{"NoTransit", w.testNoTransit},
		{"NoSpoofingFromOutside", w.testNoSpoofingFromOutside},
		{"NoLeaks", w.testNoLeaks},
		{"NoLinkLocalServices", w.testNoLinkLocalServices},
		{"BlockedPrefixes", w.testBlockedPrefixes},
		{"VPNGuest", w.testVPNGuest},
		{"HealthChecks", runAtFullLevel(w.testHealthChecks)},
		{"VIPObeysACLs", w.testVIPObeysACLs},
		{"NoBypassFromStatelessTier", w.testNoBypassFromStatelessTier},
		{"NoReturnPathThroughVIP", w.testNoReturnPathThroughVIP},
		{"SourcePolicies", runAtFullLevel(w.testSourcePolicies)},
		{"NoBypassByMulticastMAC", runAtFullLevel(w.testNoBypassByMulticastMAC)},
		{"NoBypassByConntrack", runAtFullLevel(w.checkTrackedConntrackBypass)},
		{"NoBypassByMLD", runAtFullLevel(w.testNoBypassByMLD)},
		{"NoBypassByFragmentation", runAtFullLevel(w.testNoBypassByFragmentation)},
		{"NoBypassByTranslatedFragments", w.testNoBypassByTranslatedFragments},
		{"InfrastructureBypassesACLs", runAtFullLevel(w.testInfrastructureBypassesACLs)},
		{"DistributedRoutingPath", w.testDistributedRoutingPath},
		{"PortForwardConnections", runAtFullLevel(w.testPortForwardConnections)},
		{"FormerBackendsFinish", runAtFullLevel(w.testFormerBackendsFinish)},
		{"UDPServiceSendsFirst", runAtFullLevel(w.testUDPServiceSendsFirst)},
		{"FragmentedReplies", w.testFragmentedReplies},
		{"UpgradeLosesNoPacket", runAtFullLevel(w.testUpgradeLosesNoPacket)},
		{"LoadBalancerConnections", runInLongMode(w.testLoadBalancerConnections)},
		{"FloatingIPConnections", runAtFullLevel(w.testFloatingIPConnections)},
		{"DistributedConnections", runInLongMode(w.testDistributedConnections)},
		{"SwitchingDistributed", runInLongMode(w.testSwitchingDistributed)},
		{"GatewayConnections", runInLongMode(w.testGatewayConnections)},
		{"IPv6AddressChangesVPC", runInLongMode(w.testIPv6AddressChangesVPC)},
		{"PublicTrafficDuringMigration", runInLongMode(w.testPublicTrafficDuringMigration)},
		{"SNATForRoutedPrefix", runInLongMode(w.testSNATForRoutedPrefix)},
		{"FloatingIPFollowsHolder", runAtFullLevel(w.testFloatingIPFollowsHolder)},
		{"SharedGatewayAddress", runAtFullLevel(w.testSharedGatewayAddress)},
		{"SharedAddresses", runInLongMode(w.testSharedAddresses)},
		{"SessionAffinity", runAtFullLevel(w.testSessionAffinity)},
		{"BackendGroup", runAtFullLevel(w.testBackendGroup)},
		{"Failover", runAtFullLevel(w.testFailover)},
	})
}

type subtest struct {
	name string
	test func(*testing.T)
}

// runSubtests starts each subtest without connections, and with ACLs that allow everything.
func (w *externalLab) runSubtests(t *testing.T, subtests []subtest) {
	for _, subtest := range subtests {
		t.Run(subtest.name, func(t *testing.T) {
			w.flushConntrack(t)
			w.applyACLs(t, allowAll(), allowAll(), allowAll())
			subtest.test(t)
		})
		w.requireNoAbort(t)
	}
}

func runAtFullLevel(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		testflag.FullOnly(t)
		test(t)
	}
}

func runInLongMode(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		testflag.LongOnly(t)
		test(t)
	}
}

func newExternalLab(t *testing.T) *externalLab {
	w := &externalLab{wireLab: newWireLab(t, "physnet1")}
	w.addGateways(t)
	return w
}

// addGateways connects the VPCs of addVPCs to the public and the private networks.
func (w *externalLab) addGateways(t *testing.T) {
	w.edge = w.addGuest(t, 0, "shop", "web", "edge", "10.10.1.15", "fd00:10:1::15", "")
	w.addInternet(t, 0, "203.0.113.1/24", "198.51.100.1/24", "192.0.2.7/32", "2001:db8::1/64")
	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+tierACLsYAML("mirror", allowAll(), allowAll(), allowAll())+
		w.sharedNetworkYAML(nothingBlocked)+
		resourceYAML("Gateway", "internet, vpc: shop", `network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web]`)+
		resourceYAML("Gateway", "internet, vpc: mirror", "network: public, addresses: [203.0.113.11]")+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1")+
		resourceYAML("FloatingIP", "web, vpc: mirror", "address: 203.0.113.31, attachment: web-1")+
		resourceYAML("FloatingIP", "edge, vpc: shop", "address: 203.0.113.25, attachment: edge, distributed: true"))
	w.addPrivateGateways(t)
	waitForEcho(t, w.internet, "tcp", "203.0.113.21:80", "203.0.113.25:80")
}

const nothingBlocked = ""

// sharedNetworkYAML returns the public network of addGateways. See modeFields for blocked.
func (w *externalLab) sharedNetworkYAML(blocked string) string {
	return resourceYAML("ExternalNetwork", "public", w.modeFields(blocked)+`, cidrs: [203.0.113.0/24, 198.51.100.0/24, "2001:db8::/64"],
		chassis: [hv2, hv3], routablePrefixes: ["fd00:10::/32", 172.22.0.0/16, "fd00:22::/32"], distributedFloatingIPs: true`)
}

// modeFields returns the fields of the public network that depend on its mode. blocked is the list
// of blocked prefixes without its brackets. Only a routed network can state that it is empty.
func (w *externalLab) modeFields(blocked string) string {
	switch {
	case w.routed:
		return fmt.Sprintf("mode: routed, physicalNetwork: %s, blockedPrefixes: [%s]", routedPhysicalNetwork, blocked)
	case blocked != nothingBlocked:
		return fmt.Sprintf("physicalNetwork: physnet1, blockedPrefixes: [%s]", blocked)
	}
	return "physicalNetwork: physnet1"
}

// addInternet starts the host internet, which reaches the routed tiers in fd00:10::/32. It needs an address in
// 2001:db8::/64. A routed network uses its VLAN only inside the hypervisors.
func (w *externalLab) addInternet(t *testing.T, vlan int, addresses ...string) {
	if !w.routed {
		w.internet = w.addHost(t, vlan, addresses...)
		addHostRoute(t, w.internet, "fd00:10::/32", "2001:db8::10")
		return
	}
	spec := lab.GuestSpec{Name: "internet", MAC: "02:00:00:00:fe:02"}
	for _, text := range addresses {
		address := netip.MustParsePrefix(text).Addr()
		spec.Addresses = append(spec.Addresses, netip.PrefixFrom(address, address.BitLen()))
	}
	var err error
	w.internet, err = w.lab.PlugUpstream(t.Context(), spec)
	require.NoError(t, err)
	startEchoServices(t, w.internet)
}

// addPrivateGateways adds a routed gateway to the office, and one with SNAT to the partner.
func (w *externalLab) addPrivateGateways(t *testing.T) {
	w.office, w.partner = w.addHost(t, 100, "172.20.0.1/24", "172.30.0.1/32"), w.addHost(t, 101, "172.21.0.1/24")
	addHostRoute(t, w.office, "10.10.0.0/16", "172.20.0.10")
	const network, gateway = "physicalNetwork: physnet1, chassis: [hv2, hv3], ", "type: private, network: "
	w.apply(t, resourceYAML("ExternalNetwork", "office", network+"vlan: 100, cidrs: [172.20.0.0/24], routablePrefixes: [10.10.0.0/16]")+
		resourceYAML("ExternalNetwork", "partner", network+"vlan: 101, cidrs: [172.21.0.0/24]")+
		resourceYAML("Gateway", "office, vpc: shop", gateway+"office, addresses: [172.20.0.10], routes: [{destination: 172.30.0.0/16}]")+
		resourceYAML("Gateway", "partner, vpc: shop", gateway+"partner, addresses: [172.21.0.10], snat: true"))
}

// addServices adds port forwards and load balancers, which all lead to the echo services of app1.
func (w *externalLab) addServices(t *testing.T) {
	w.apply(t, resourceYAML("PortForward", "tcp, vpc: shop", "ports: [2222], attachment: app-1, targetPorts: [80]")+
		resourceYAML("PortForward", "udp, vpc: shop", "protocol: udp, ports: [2222], attachment: app-1, targetPorts: [80]")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.50"+listenersYAML)+
		resourceYAML("LoadBalancer", "www6, vpc: shop", `scheme: public, address: "2001:db8::50"`+listenersYAML)+
		resourceYAML("LoadBalancer", "api, vpc: shop", "scheme: internal, tier: app, address: 10.10.2.100"+listenersYAML))
}

// addHost starts an external host with echo services.
func (w *externalLab) addHost(t *testing.T, vlan int, addresses ...string) *lab.Guest {
	spec := lab.GuestSpec{Name: fmt.Sprint("vlan", vlan), MAC: fmt.Sprintf("02:00:00:00:ff:%02x", vlan)}
	for _, address := range addresses {
		spec.Addresses = append(spec.Addresses, netip.MustParsePrefix(address))
	}
	host, err := w.lab.PlugExternal(t.Context(), vlan, spec)
	require.NoError(t, err)
	startEchoServices(t, host)
	return host
}

func startEchoServices(t *testing.T, host *lab.Guest) {
	for _, network := range []string{"tcp", "udp"} {
		_, err := host.Listen(network, echoPort)
		require.NoError(t, err)
	}
}

func addHostRoute(t *testing.T, host *lab.Guest, destination, via string) {
	require.NoError(t, host.AddRoute(lab.GuestRoute{Destination: netip.MustParsePrefix(destination), Via: netip.MustParseAddr(via)}))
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

// testUDPServiceSendsFirst lets a backend send to its client while the gateway knows no connection, as after
// a drain. That packet leaves through SNAT. On the kernel datapath, it must not lock out the client.
func (w *externalLab) testUDPServiceSendsFirst(t *testing.T) {
	const backendPort = 51820
	const clientAddress = "192.0.2.7"
	w.apply(t, resourceYAML("PortForward", "stream, vpc: shop", fmt.Sprintf("protocol: udp, ports: [%d], attachment: app-1", backendPort))+
		resourceYAML("LoadBalancer", "stream, vpc: shop", fmt.Sprintf(
			"scheme: public, address: 203.0.113.54, listeners: [{protocol: udp, port: %d}], backends: [app-1]", backendPort)))
	listen := func(g *lab.Guest, address string) (socket net.PacketConn) {
		require.NoError(t, g.Do(func() (err error) {
			socket, err = net.ListenPacket("udp4", address)
			return err
		}))
		t.Cleanup(func() { assert.NoError(t, socket.Close()) })
		return socket
	}
	// send returns the source that the receiver sees. A locked-out client recovers after 30 seconds, so it gives up earlier.
	send := func(from, to net.PacketConn, destination net.Addr) (source net.Addr) {
		payload := w.uniquePayload()
		for range 10 {
			_, err := from.WriteTo(payload, destination)
			require.NoError(t, err)
			require.NoError(t, to.SetReadDeadline(time.Now().Add(2*time.Second)))

			buffer := make([]byte, len(payload))
			for err == nil && !slices.Equal(buffer, payload) { // skip the repetitions of earlier packets
				_, source, err = to.ReadFrom(buffer)
			}
			if err == nil {
				return source
			}
		}
		require.FailNow(t, "no packet arrives", "%s -> %s", from.LocalAddr(), destination)
		return nil
	}

	backend := listen(w.app1.Guest, fmt.Sprint(":", backendPort))
	for _, address := range []string{snatAddress, "203.0.113.54"} {
		client := listen(w.internet, clientAddress+":0")
		service := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(address), backendPort))

		send(backend, client, client.LocalAddr())
		peer := send(client, backend, service).(*net.UDPAddr)
		require.Equal(t, clientAddress, peer.IP.String())
		// OVN 23.03 tracks SNAT and DNAT in one conntrack zone, where the backend's packet has taken the client's port.
		if w.ovnVersion > "23.03" {
			require.Equal(t, client.LocalAddr().String(), peer.String())
		}

		require.Equal(t, service.String(), send(backend, client, peer).String())
	}

	w.deleteUnderTraffic(t, model.KindPortForward, "stream")
	w.deleteUnderTraffic(t, model.KindLoadBalancer, "stream")
}

func (w *externalLab) testFailover(t *testing.T) {
	active := w.findActiveGateway(t)
	require.NoError(t, active.Disconnect())
	waitForEcho(t, w.internet, "tcp", "203.0.113.25:80", "203.0.113.21:80", "203.0.113.50:81", "203.0.113.10:2222")
	w.reconnectGateway(t, active)
}

// reconnectGateway restores the links of the gateway's preferred chassis, and waits until the gateway works there again.
func (w *externalLab) reconnectGateway(t *testing.T, preferred *lab.Hypervisor) {
	t.Helper()
	setControllerOption(t, preferred, "garp-max-timeout-sec", "2")
	require.NoError(t, preferred.Reconnect())
	// Two chassis claim the gateway until BFD is up between them.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, h := range w.lab.Hypervisors {
			down, err := h.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", "bfd:enable=true", "bfd_status:state!=up")
			require.NoError(c, err)
			require.Empty(c, down, "tunnels of %s", h.Name)
		}
	}, waitTimeout, 100*time.Millisecond)
	w.waitForReconnectedControllers(t)
	// The chassis may not announce the gateway again by itself. The guide's setting must suffice where OVN has it.
	if w.ovnVersion >= "23.09" {
		waitForEcho(t, w.internet, "tcp", floatingHost)
	}
	// Otherwise the outgoing connection of this check updates the physical switch.
	w.waitForGatewayOn(t, preferred.Name)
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
