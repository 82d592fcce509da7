package wire_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestTierRoutes sends the public traffic of some tiers through a stateful firewall, and keeps another tier private.
func TestTierRoutes(t *testing.T) {
	w := populateFirewallLab(t, &externalLab{wireLab: newEmptyWireLab(t, 3, "physnet1")}, 0)
	w.runSubtests(t, []subtest{
		{"Filtering", w.testFiltering},
		{"Blackhole", w.testBlackhole},
		{"NextHopDown", w.testNextHopDown},
		{"Translating", runAtFullLevel(w.testTranslating)},
		{"OwnFloatingIPs", runInLongMode(w.testOwnFloatingIPs)},
		{"BlockedPort", runAtFullLevel(w.testBlockedPort)},
		{"ForgedSources", runAtFullLevel(w.testForgedSources)},
		{"UntranslatedCall", runInLongMode(w.testUntranslatedCall)},
		{"NextHopUnusable", runInLongMode(w.testNextHopUnusable)},
		{"VirtualIP", runAtFullLevel(w.testFirewallFailover)},
		{"PathMTU", runAtFullLevel(w.testPathMTU)},
		// The first service turns on the validation of sources, for all later subtests.
		{"Services", runAtFullLevel(w.testServices)},
		{"ForgedSourcesWithValidation", runInLongMode(w.testForgedSourcesWithValidation)},
		{"StatefulACLs", runInLongMode(w.testStatefulACLs)},
		{"OtherDestinations", runInLongMode(w.testOtherDestinations)},
		{"HostsBehindRoute", runInLongMode(w.testHostsBehindRoute)},
		{"ChangesLoseNothing", runInLongMode(w.testChangesLoseNothing)},
		{"ChangesLeakNothing", runInLongMode(w.testChangesLeakNothing)},
		{"SecurityGroups", runInLongMode(w.testSecurityGroups)},
	})
}

// TestRoutedTierRoutes uses a routed public network. It has a VLAN, which changes the MTU of the gateway's port.
func TestRoutedTierRoutes(t *testing.T) {
	testflag.LongOnly(t)
	empty := newRoutedLab(t, lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1"})
	w := populateFirewallLab(t, empty.externalLab, 102)
	w.runSubtests(t, []subtest{
		{"Filtering", w.testFiltering},
		{"ForgedSources", w.testForgedSources},
		{"Services", w.testServices},
		{"PathMTU", w.testPathMTU},
	})
}

// listOutboundPaths returns connections from the listed tiers, with the sources that a filtering firewall leaves.
func (w *firewallLab) listOutboundPaths() []echoPath {
	return []echoPath{
		{w.app2.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.app2.Guest, "203.0.113.1:80", w.internet, "203.0.113.10"},
		{w.app2.Guest, "[2001:db8:7::7]:80", w.internet, "fd00:10:2::12"},
		{w.app2.Guest, "[2001:db8::1]:80", w.internet, "fd00:10:2::12"},
		{w.app1.Guest, "192.0.2.7:80", w.internet, "203.0.113.22"},
		{w.direct.Guest, "192.0.2.7:80", w.internet, "172.22.4.11"},
		{w.app2.Guest, "203.0.113.21:80", w.web1.Guest, "203.0.113.10"},
	}
}

// listInboundPaths returns connections into the listed tiers, whose sources no firewall changes.
func (w *firewallLab) listInboundPaths() []echoPath {
	return []echoPath{
		{w.internet, "203.0.113.22:80", w.app1.Guest, "203.0.113.1"},
		{w.internet, "172.22.4.11:80", w.direct.Guest, "203.0.113.1"},
		{w.internet, "[fd00:10:2::11]:80", w.app1.Guest, "2001:db8::1"},
		{w.web1.Guest, "203.0.113.22:80", w.app1.Guest, "203.0.113.21"},
	}
}

func (w *firewallLab) testFiltering(t *testing.T) {
	w.checkInspected(t, w.fw1, w.listOutboundPaths()...)
	w.checkInspected(t, w.fw1, w.listInboundPaths()...)
	w.checkUninspected(t,
		echoPath{w.web1.Guest, "192.0.2.7:80", w.internet, "203.0.113.21"},
		echoPath{w.internet, "[fd00:10:1::11]:80", w.web1.Guest, "2001:db8::1"},
		echoPath{w.app1.Guest, "10.10.1.11:80", w.web1.Guest, "10.10.2.11"},
		echoPath{w.app1.Guest, "[fd00:10:4::11]:80", w.direct.Guest, "fd00:10:2::11"})
}

// testTranslating checks that outgoing connections get the public address of the firewall.
func (w *firewallLab) testTranslating(t *testing.T) {
	w.fw1.setMode(t, translating)
	for _, path := range w.listOutboundPaths() {
		path.source = "203.0.113.10"
		if netip.MustParseAddrPort(path.endpoint).Addr().Is6() {
			path.source = w.fw1.v6.String()
		}
		w.checkInspected(t, w.fw1, path)
	}
	w.checkInspected(t, w.fw1, w.listInboundPaths()...)
}

// testOwnFloatingIPs calls a floating IP in a listed tier from a listed tier, which passes the firewall twice.
//
// A caller without a floating IP has the gateway's address the second time. OVN drops a packet from a
// guest whose source is an address of the router, so the firewall must translate that source.
func (w *firewallLab) testOwnFloatingIPs(t *testing.T) {
	w.checkInspected(t, w.fw1, echoPath{w.app1.Guest, "203.0.113.22:80", w.app1.Guest, "203.0.113.22"})
	for _, caller := range []*guest{w.app2, w.fw2.guest} {
		w.fw1.setMode(t, filtering)
		w.requireArrival(t, datagram{caller.Guest, "203.0.113.22:80", w.fw1.Guest})
		w.requireDrop(t, datagram{caller.Guest, "203.0.113.22:80", w.app1.Guest})
		w.fw1.setMode(t, firewallMode{forward: allowEcho, postrouting: "ip saddr 203.0.113.10 masquerade"})
		w.checkInspected(t, w.fw1, echoPath{caller.Guest, "203.0.113.22:80", w.app1.Guest, w.fw1.v4.String()})
	}
}

func (w *firewallLab) testBlackhole(t *testing.T) {
	w.requireDrop(t, w.listPrivateDatagrams()...)
	w.checkPaths(t, []echoPath{
		{w.db1.Guest, "10.10.2.11:80", w.app1.Guest, "172.22.3.11"},
		{w.web1.Guest, "[fd00:10:3::11]:80", w.db1.Guest, "fd00:10:1::11"},
	})
}

// testNextHopDown takes the firewall's port away from its hypervisor, as if the VM had stopped.
func (w *firewallLab) testNextHopDown(t *testing.T) {
	require.NoError(t, w.fw1.SetInterfaceID(t.Context(), "unbound"))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Empty(c, w.readStatus(t, model.KindAttachment, "fw-1").(*model.AttachmentStatus).Chassis)
	}, waitTimeout, 20*time.Millisecond)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)
	w.requireDrop(t, w.listInspectedDatagrams()...)

	require.NoError(t, w.fw1.SetInterfaceID(t.Context(), w.fw1.port))
	w.requireArrival(t, w.listInspectedDatagrams()...)
}

func (w *firewallLab) testNextHopUnusable(t *testing.T) {
	w.apply(t, firewallYAML(1, withoutPortSecurity+", enabled: false"))
	w.requireDrop(t, w.listInspectedDatagrams()...)
	w.apply(t, firewallYAML(1, withoutPortSecurity+", enabled: true"))
	w.requireArrival(t, w.listInspectedDatagrams()...)

	// ovn-northd omits a policy whose next hop is in no subnet of the router.
	var commands []string
	for _, uuid := range w.findPolicies(t, "action=reroute") {
		commands = append(commands, "--", "set", "Logical_Router_Policy", uuid, "nexthops=100.64.0.1")
	}
	w.injectDrift(t, commands...)
	w.requireDrop(t, w.listInspectedDatagrams()...)
	w.repairDrift(t)
	w.requireArrival(t, w.listInspectedDatagrams()...)
}

// findPolicies returns the UUIDs of the router policies that satisfy a condition of ovn-nbctl.
func (w *firewallLab) findPolicies(t *testing.T, condition string) []string {
	t.Helper()
	out, err := w.lab.Sandbox().NBCtl(t.Context(), "--bare", "--columns=_uuid", "find", "Logical_Router_Policy", condition)
	require.NoError(t, err)
	require.NotEmpty(t, strings.Fields(out), condition)
	return strings.Fields(out)
}

func (w *firewallLab) testBlockedPort(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		for _, server := range []*lab.Guest{w.internet, w.app1.Guest} {
			_, err := server.Listen(network, blockedPort)
			require.NoError(t, err)
		}
		for client, endpoints := range map[*lab.Guest][]string{
			w.app2.Guest: {"192.0.2.7:23", "[2001:db8::1]:23"},
			w.internet:   {"203.0.113.22:23", "[fd00:10:2::11]:23"},
		} {
			for _, endpoint := range endpoints {
				w.fw1.setMode(t, filtering)
				deadline := w.limitWait(t)
				for denied := 0; denied == 0; denied = w.fw1.takeCounters(t)["denied"] {
					require.NoError(t, deadline.Err(), "the firewall saw nothing for %s %s", network, endpoint)
					requireNoResponse(t, client, network, endpoint)
				}
				w.fw1.setMode(t, forwardAll)
				waitForEcho(t, client, network, endpoint)
			}
		}
	}
}

// internetAddresses are the addresses of the host internet that are behind the upstream router.
var internetAddresses = []netip.Addr{netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("2001:db8:7::7")}

// forgery is a packet with a source that its sender does not own. The packet, or the router's reply, is for the internet.
type forgery struct {
	sender *guest
	packet lab.Packet
}

// The places at which a forgery can appear.
const (
	nowhere    = ""
	atFirewall = "firewall"
	atInternet = "internet"
)

// checkForgeries checks how far each forgery gets. The firewall must forward nothing.
func (w *firewallLab) checkForgeries(t *testing.T, want string, forgeries ...forgery) {
	t.Helper()
	for _, f := range forgeries {
		description := fmt.Sprintf("%s: %s -> %s", f.sender.Spec.Name, f.packet.Src, f.packet.Dst)
		data := f.packet.Payload[8:] // after the UDP or ICMP header
		isOutbound := func(p lab.Packet) bool {
			return slices.Contains(internetAddresses, p.Dst) && bytes.Contains(p.Payload, data)
		}
		captures := map[string]*lab.Capture{}
		for place, watcher := range map[string]*lab.Guest{atFirewall: w.fw1.Guest, atInternet: w.internet} {
			capture, err := watcher.Capture(matchIncoming(isOutbound))
			require.NoError(t, err)
			captures[place] = capture
		}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.NoError(c, f.sender.Send(f.sender.viaRouter(f.packet).Frame()))
			if want != nowhere {
				require.NotEmpty(c, captures[want].Frames())
			}
		}, waitTimeout, 10*time.Millisecond, "%s must reach the %s", description, want)
		w.sendMarker(t, f.sender, w.fw1.guest)
		w.waitForPacketsInFlight(t)
		for place, capture := range captures {
			assert.Equal(t, place == want, len(stopCapture(t, capture)) > 0, "%s at the %s", description, place)
		}
	}
}

// testForgedSources also removes the policies that drop the packets, to show that nothing else does.
func (w *firewallLab) testForgedSources(t *testing.T) {
	w.fw1.setMode(t, forwardNone)
	// A stateful tier would drop an echo reply without a request.
	w.apply(t, aclYAML("shop", "dmz", aclSpec{ingress: "allow", egress: "allow", stateless: true}))
	defer w.apply(t, aclYAML("shop", "dmz", allowAll()))
	var asOtherTier, asGateway []forgery
	for _, outside := range internetAddresses {
		w.checkForgeries(t, atFirewall, forgery{w.rogue, w.udpProbe(w.rogue.sourceFor(outside), outside)})
		asOtherTier = append(asOtherTier,
			forgery{w.rogue, w.udpProbe(w.web1.sourceFor(outside), outside)},
			forgery{w.rogue, w.udpProbe(w.fw1.sourceFor(outside), outside)},
			forgery{w.db1, w.udpProbe(w.web1.sourceFor(outside), outside)})
		for _, gateway := range w.rogue.gateways {
			if gateway.Is4() == outside.Is4() {
				asGateway = append(asGateway, forgery{w.rogue, w.newEchoRequest(outside, gateway)})
			}
		}
	}
	asGateway = append(asGateway, forgery{w.rogue, w.udpProbe(w.rogue.gw6, netip.MustParseAddr("2001:db8:7::7"))})
	w.checkForgeries(t, nowhere, asOtherTier...)
	w.checkForgeries(t, nowhere, asGateway...)
	// OVN itself drops an IPv4 packet with the router's address, so this one has no control.
	w.checkForgeries(t, nowhere, forgery{w.rogue, w.udpProbe(w.rogue.gw4, netip.MustParseAddr("192.0.2.7"))})

	w.injectDrift(t, "lr-policy-del", "shop", "31600", "--", "lr-policy-del", "shop", "31602")
	w.checkForgeries(t, atInternet, asOtherTier...)
	w.checkForgeries(t, atFirewall, asGateway...)
}

func (w *firewallLab) testForgedSourcesWithValidation(t *testing.T) {
	w.addServices(t)
	w.findPolicies(t, "priority=31499")
	w.testForgedSources(t)
}

// testUntranslatedCall calls a floating IP from a routed tier. The packet returns from the gateway with a
// source of the VPC, which any guest without port security could have forged.
func (w *firewallLab) testUntranslatedCall(t *testing.T) {
	w.fw1.setMode(t, forwardNone)
	w.apply(t, tierRouteYAML("inspect", "app", viaFirewall1))
	defer w.apply(t, inspectYAML(viaFirewall1))
	call := datagram{w.direct.Guest, "203.0.113.22:80", w.fw1.Guest}
	w.requireArrival(t, datagram{w.web1.Guest, call.endpoint, w.fw1.Guest})
	w.requireDrop(t, call)
	w.injectDrift(t, "lr-policy-del", "shop", "31602")
	w.requireArrival(t, call)
}

// testFirewallFailover uses a virtual IP that first has no holder, and then moves between the firewalls.
func (w *firewallLab) testFirewallFailover(t *testing.T) {
	w.apply(t, inspectYAML(viaVirtualIP)+resourceYAML("VirtualIP", "firewall, vpc: shop",
		fmt.Sprintf("tier: dmz, addresses: [%s, %q], attachments: [fw-1, fw-2]", firewall4, firewall6)))
	w.requireDrop(t, w.listInspectedDatagrams()...)

	paths := []echoPath{
		{w.app2.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.app2.Guest, "[2001:db8:7::7]:80", w.internet, "fd00:10:2::12"},
		{w.internet, "203.0.113.22:80", w.app1.Guest, "203.0.113.1"},
		{w.internet, "[fd00:10:2::11]:80", w.app1.Guest, "2001:db8::1"},
	}
	w.takeVirtualIP(t, w.fw1)
	w.checkInspected(t, w.fw1, paths...)
	var pulses []*pulse
	for _, path := range paths {
		pulses = append(pulses, startPulse(t, path.client, path.endpoint))
	}
	w.fw1.setMode(t, forwardNone)
	w.fw1.run(t, "sh", "-ec", fmt.Sprintf("ip address delete %s/32 dev eth0; ip address delete %s/128 dev eth0", firewall4, firewall6))
	w.takeVirtualIP(t, w.fw2)
	waitForPulses(t, pulses...)
	w.checkInspected(t, w.fw2, paths...)
}

// takeVirtualIP makes a firewall announce the virtual IP until it holds both addresses.
func (w *firewallLab) takeVirtualIP(t *testing.T, f firewall) {
	t.Helper()
	// Newer versions of OVN resolve a virtual IP like an unknown neighbor, so the holder must answer for it.
	require.NoError(t, f.AddAddress(netip.MustParsePrefix(firewall4+"/32")))
	require.NoError(t, f.AddAddress(netip.MustParsePrefix(firewall6+"/128")))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		f.announce(c, netip.MustParseAddr(firewall4), netip.MustParseAddr(firewall6))
		parents, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=virtual_parent", "find", "Port_Binding", "type=virtual")
		require.NoError(c, err)
		require.Equal(c, []string{f.port, f.port}, strings.Fields(parents))
	}, waitTimeout, 100*time.Millisecond)
	require.NoError(t, w.lab.WaitHV(t.Context()))
}

// testPathMTU gives the gateway a smaller MTU than the VPC.
func (w *firewallLab) testPathMTU(t *testing.T) {
	w.apply(t, w.networkYAML(smallMTU))
	for _, mode := range []firewallMode{filtering, translating} {
		w.fw1.setMode(t, mode)
		for client, endpoints := range map[*lab.Guest][]string{
			w.app2.Guest: {"192.0.2.7:80", "[2001:db8:7::7]:80", "203.0.113.21:80"},
			w.internet:   {"203.0.113.22:80", "[fd00:10:2::11]:80"},
		} {
			for _, to := range endpoints {
				waitForEcho(t, client, "tcp", to)
				w.forgetPathMTUs(t)
				assert.NoError(t, echoSegments(t, client, to), "from %s to %s, %+v", client.Spec.Name, to, mode)
			}
		}
	}

	w.fw1.setMode(t, forwardAll)
	for _, to := range []string{"192.0.2.7", "2001:db8:7::7"} {
		w.requireSizePasses(t, w.app2.Guest, to, smallMTU)
		w.requireSizeIsReported(t, sizedPath{w.app2.Guest, to, smallMTU})
	}
	for _, to := range []netip.Addr{w.web1.v4, w.web1.v6, w.direct.v4, w.fw1.v6} {
		w.requireSizePasses(t, w.app2.Guest, to.String(), largeMTU)
	}
	w.apply(t, w.networkYAML(largeMTU))
	w.requireSizePasses(t, w.app2.Guest, "192.0.2.7", largeMTU)
}

// addServices adds the services of an externalLab, which lead to app1, and a load balancer for each
// family with the backends app1 and web1.
func (w *firewallLab) addServices(t *testing.T) {
	w.externalLab.addServices(t)
	const mixed = "scheme: public, listeners: [{protocol: tcp, port: 80}, {protocol: udp, port: 80}], backends: [app-1, web-1], address: "
	w.apply(t, resourceYAML("LoadBalancer", "mixed, vpc: shop", mixed+"203.0.113.51")+
		resourceYAML("LoadBalancer", "mixed6, vpc: shop", mixed+`"2001:db8::51"`))
}

func (w *firewallLab) listServicePaths() []echoPath {
	return []echoPath{
		{w.internet, "203.0.113.10:2222", w.app1.Guest, "203.0.113.1"},
		{w.internet, "203.0.113.50:81", w.app1.Guest, "203.0.113.1"},
		{w.internet, "[2001:db8::50]:81", w.app1.Guest, "2001:db8::1"},
	}
}

func (w *firewallLab) testServices(t *testing.T) {
	w.addServices(t)
	for _, mode := range []firewallMode{translating, filtering} {
		w.fw1.setMode(t, mode)
		w.checkInspected(t, w.fw1, w.listServicePaths()...)
	}
	w.checkInspected(t, w.fw1, w.listOutboundPaths()...)
	w.checkInspected(t, w.fw1, w.listInboundPaths()...)
	// A guest's switch balances its calls, so they do not reach the gateway.
	w.checkUninspected(t,
		echoPath{w.app2.Guest, "203.0.113.10:2222", w.app1.Guest, "10.10.2.12"},
		echoPath{w.db1.Guest, "203.0.113.50:81", w.app1.Guest, "172.22.3.11"},
		echoPath{w.web1.Guest, "[2001:db8::50]:81", w.app1.Guest, "fd00:10:1::11"})
	for _, vip := range []string{"203.0.113.51:80", "[2001:db8::51]:80"} {
		w.checkMixedBackends(t, vip)
	}
}

// checkMixedBackends checks that the firewall gets exactly the connections that are balanced to the listed tier.
func (w *firewallLab) checkMixedBackends(t *testing.T, vip string) {
	t.Helper()
	for _, network := range []string{"tcp", "udp"} {
		var reachedListed, reachedOther bool
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			payload := w.uniquePayload()
			captures := map[*guest]*lab.Capture{}
			for _, g := range []*guest{w.app1, w.web1, w.fw1.guest} {
				capture, err := g.Capture(matchPayload(payload))
				require.NoError(c, err)
				defer stopCapture(c, capture)
				captures[g] = capture
			}
			conn, err := w.internet.Dial(t.Context(), network, netip.MustParseAddrPort(vip))
			require.NoError(c, err)
			defer conn.Close()
			exchangeData(t.Context(), c, conn)
			_, err = conn.Write(payload)
			require.NoError(c, err)
			exchangeData(t.Context(), c, conn)
			saw := func(g *guest) bool { return len(stopCapture(c, captures[g])) > 0 }
			require.True(c, saw(w.app1) || saw(w.web1), "the payload was lost")
			assert.Equal(t, saw(w.app1), saw(w.fw1.guest), "%s %s", network, vip)
			reachedListed = reachedListed || saw(w.app1)
			reachedOther = reachedOther || saw(w.web1)
			require.True(c, reachedListed && reachedOther, "both backends must get a connection")
		}, waitTimeout, time.Millisecond, "%s %s", network, vip)
	}
}

// testStatefulACLs allows only the first packet of a connection. The firewall's port sees each packet twice.
func (w *firewallLab) testStatefulACLs(t *testing.T) {
	w.addServices(t)
	defer w.apply(t, aclYAML("shop", "app", allowAll())+aclYAML("shop", "dmz", allowAll()))
	acl := aclSpec{rules: []string{
		"{number: 10, protocol: tcp, ports: [80]}", "{number: 11, direction: egress, protocol: tcp, ports: [80]}",
		"{number: 20, protocol: udp, ports: [80]}", "{number: 21, direction: egress, protocol: udp, ports: [80]}",
	}}
	w.apply(t, aclYAML("shop", "app", acl)+aclYAML("shop", "dmz", acl))
	w.checkBothFirewalls(t)

	// The firewall's tier must allow both the way in and the way out.
	w.fw1.setMode(t, forwardAll)
	for _, dmz := range []aclSpec{{ingress: "allow"}, {egress: "allow"}} {
		w.apply(t, aclYAML("shop", "dmz", dmz))
		w.requireDrop(t, w.listInspectedDatagrams()...)
	}
}

// checkBothFirewalls checks all paths through a filtering firewall and a translating one. It needs addServices.
func (w *firewallLab) checkBothFirewalls(t *testing.T) {
	t.Helper()
	w.testFiltering(t)
	w.checkInspected(t, w.fw1, w.listServicePaths()...)
	w.testTranslating(t)
	w.checkInspected(t, w.fw1, w.listServicePaths()...)
}

// testSecurityGroups makes the firewall and a guest members of a group. It must be the last subtest.
func (w *firewallLab) testSecurityGroups(t *testing.T) {
	w.addServices(t)
	const everyone = `ports: [80], cidrs: [0.0.0.0/0, "::/0"]}`
	w.apply(t, groupYAML("shop", "echo", "{protocol: tcp, "+everyone, "{protocol: udp, "+everyone,
		"{direction: egress, protocol: tcp, "+everyone, "{direction: egress, protocol: udp, "+everyone)+
		app1YAML("securityGroups: [echo]")+
		firewallYAML(1, "securityGroups: [echo], portSecurity: true, "+withAnySource))
	w.checkBothFirewalls(t)
}

// testOtherDestinations checks that a peer, a private gateway and an ordinary route keep their traffic.
func (w *firewallLab) testOtherDestinations(t *testing.T) {
	w.office = w.addHost(t, 100, "172.20.0.1/24", "172.30.0.1/32", "2001:db8:20::1/64")
	addHostRoute(t, w.office, "10.10.0.0/16", "172.20.0.10")
	addHostRoute(t, w.office, "172.22.0.0/16", "172.20.0.10")
	addHostRoute(t, w.office, "fd00:10::/32", "2001:db8:20::10")
	w.apply(t, resourceYAML("ExternalNetwork", "office", `physicalNetwork: physnet1, chassis: [hv2], vlan: 100,
		cidrs: [172.20.0.0/24, "2001:db8:20::/64"], routablePrefixes: [10.10.0.0/16, 172.22.0.0/16, "fd00:10::/32"]`)+
		resourceYAML("Gateway", "office, vpc: shop",
			`type: private, network: office, addresses: [172.20.0.10, "2001:db8:20::10"], routes: [{destination: 172.30.0.0/16}]`)+
		resourceYAML("VPC", "ops", fmt.Sprintf(`cidrs: [10.20.0.0/16, "fd00:20::/32"], mtu: %d`, largeMTU))+
		resourceYAML("Tier", "web, vpc: ops", `cidrs: [10.20.1.0/24, "fd00:20:1::/64"], acl: default-allow`)+
		resourceYAML("Peering", "ops, vpc: shop", "peer: ops")+resourceYAML("Peering", "shop, vpc: ops", "peer: shop")+
		routeYAML("remote", "192.168.0.0/16", "fd98::/64", viaFirewall2))
	peer := w.addGuest(t, 1, "ops", "web", "peer", "10.20.1.11", "fd00:20:1::11", "")
	for _, address := range []string{"192.168.0.1/32", "fd98::1/128"} {
		require.NoError(t, w.fw2.AddAddress(netip.MustParsePrefix(address)))
	}
	paths := []echoPath{
		{w.app1.Guest, "172.30.0.1:80", w.office, "10.10.2.11"},
		{w.office, "10.10.2.11:80", w.app1.Guest, "172.20.0.1"},
		{w.db1.Guest, "[2001:db8:20::1]:80", w.office, "fd00:10:3::11"},
		{w.office, "172.22.3.11:80", w.db1.Guest, "172.20.0.1"},
	}
	for _, g := range []*guest{w.app1, w.db1} {
		for _, f := range []family{ipv4, ipv6} {
			paths = append(paths,
				echoPath{g.Guest, netip.AddrPortFrom(peer.addr(f), echoPort).String(), peer.Guest, g.addr(f).String()},
				echoPath{peer.Guest, netip.AddrPortFrom(g.addr(f), echoPort).String(), g.Guest, peer.addr(f).String()})
		}
	}
	w.checkUninspected(t, paths...)

	// The public gateway's MTU does not limit them either.
	w.apply(t, w.networkYAML(smallMTU))
	w.fw1.setMode(t, forwardNone)
	for _, to := range []string{"172.30.0.1", "10.20.1.11", "fd00:20:1::11", "192.168.0.1", "fd98::1"} {
		w.requireSizePasses(t, w.app1.Guest, to, largeMTU)
	}
	w.requireSizePasses(t, w.db1.Guest, "192.168.0.1", largeMTU)
}

// testHostsBehindRoute checks the hosts that an ordinary route reaches through a guest of a listed tier.
func (w *firewallLab) testHostsBehindRoute(t *testing.T) {
	host := startOffice(t, w.rogue)
	w.apply(t, routeYAML("behind", "172.16.0.0/24", "fd99::/64", "nextHops: [{attachment: rogue}]"))
	w.checkInspected(t, w.fw1, echoPath{host.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"})
	// The gateway does not route the hosts' IPv6 prefix, so they need a firewall that translates.
	w.fw1.setMode(t, translating)
	w.checkInspected(t, w.fw1,
		echoPath{host.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		echoPath{host.Guest, "[2001:db8:7::7]:80", w.internet, w.fw1.v6.String()})

	w.deleteResources(t, model.KindRoute, "behind4", "behind6")
	w.requireDrop(t, datagram{host.Guest, "192.0.2.7:80", w.fw1.Guest}, datagram{host.Guest, "[2001:db8:7::7]:80", w.fw1.Guest})
}

// testChangesLoseNothing changes, removes and adds the route under traffic that both firewalls forward.
func (w *firewallLab) testChangesLoseNothing(t *testing.T) {
	w.fw1.setMode(t, forwardAll)
	w.fw2.setMode(t, forwardAll)
	w.requireArrival(t, w.listInspectedDatagrams()...)
	flows := w.openFlows(t, w.listInspectedDatagrams())
	stop := keepSending(t, flows)
	defer stop()
	for range 3 {
		w.apply(t, inspectYAML(viaFirewall2))
		w.deleteResources(t, model.KindRoute, "inspect4", "inspect6")
		w.apply(t, tierRouteYAML("inspect", "app", viaFirewall1))
		w.apply(t, inspectYAML(viaFirewall1))
	}
	stop()
	for _, flow := range flows {
		assert.Eventually(t, func() bool { return len(flow.capture.Frames()) >= flow.sent }, waitTimeout/4, 10*time.Millisecond)
		assert.Greater(t, flow.sent, 1, "too few datagrams sent")
		assert.Equal(t, flow.sent, flow.stop(t), flow.String())
	}
	t.Logf("%d flows sent about %d datagrams each", len(flows), flows[0].sent)
}

// testChangesLeakNothing moves a tier between next hops and a blackhole, while the firewalls forward nothing.
func (w *firewallLab) testChangesLeakNothing(t *testing.T) {
	w.fw1.setMode(t, forwardNone)
	w.fw2.setMode(t, forwardNone)
	flows := w.openFlows(t, w.listPrivateDatagrams())
	stop := keepSending(t, flows)
	defer stop()
	for range 3 {
		for _, target := range []string{viaFirewall1, viaBlackhole, viaFirewall2, viaFirewall1, viaBlackhole} {
			w.apply(t, tierRouteYAML("private", "db", target))
		}
		// The tier also moves to another route and back.
		w.apply(t, tierRouteYAML("inspect", "app, db", viaFirewall1)+tierRouteYAML("private", "direct", viaBlackhole))
		w.apply(t, tierRoutesYAML())
	}
	stop()
	w.waitForPacketsInFlight(t)
	for _, flow := range flows {
		assert.Zero(t, flow.stop(t), flow.String())
	}
	require.Positive(t, w.fw1.takeCounters(t)["denied"])
	t.Logf("%d flows sent about %d datagrams each", len(flows), flows[0].sent)
}
