package wire_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/httpapi"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/routes"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	// routedPhysicalNetwork is mapped to a bridge without a NIC.
	routedPhysicalNetwork = "routed"
	// routedPortPrefix starts the name of a hypervisor's port on that bridge.
	routedPortPrefix = "vpcr-"
)

// routedLab has a routed public network. All hypervisors run a real agent, and the upstream router
// learns their routes.
type routedLab struct {
	*externalLab
	program string
	agents  map[*lab.Hypervisor]*lab.Service
}

// newRoutedLab returns a lab without resources and guests.
func newRoutedLab(t *testing.T, options lab.Options) *routedLab {
	options.RoutedNetwork = routedPhysicalNetwork
	w := &routedLab{
		program: program.Build(t, "../.."),
		agents:  map[*lab.Hypervisor]*lab.Service{},
	}
	w.externalLab = &externalLab{wireLab: startWireLab(t, options), routed: true}
	w.engine.SkipAgents = true // They are reachable only inside the lab.
	for _, h := range w.lab.Hypervisors {
		w.startAgent(t, h)
	}
	t.Cleanup(func() { printAgentLogs(t, w.agents) })
	return w
}

func (w *routedLab) startAgent(t *testing.T, h *lab.Hypervisor) {
	agent, err := h.StartAgent(w.program, "--owner=wire", "--api-allow-http", "--metrics-listen=127.0.0.1:9476", quickRecovery)
	require.NoError(t, err)
	w.agents[h] = agent
}

// TestRouted checks the paths and the boundaries of a routed public network. It repeats only those subtests of TestExternal
// in which the host's routes take part. The private networks stay bridged, because a chassis has only one routed network.
func TestRouted(t *testing.T) {
	adoptDaemons(t)
	w := newRoutedLab(t, lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1"})
	w.addVPCs(t)
	w.addGateways(t)
	w.addServices(t)
	w.runSubtests(t, []subtest{
		{"OnlyPublicAddressesAreRouted", w.testOnlyPublicAddressesAreRouted}, // first, because others add addresses
		{"NATPaths", w.testNATPaths},
		{"ServicePaths", w.testServicePaths},
		{"DistributedFloatingIP", w.testDistributedFloatingIP},
		{"HostsAreUnreachable", w.testHostsAreUnreachable},
		{"NoLoops", runAtFullLevel(w.testNoLoops)},
		{"WholeBlock", runAtFullLevel(w.testWholeBlock)},
		{"RoutedPrivateGateway", runAtFullLevel(w.testRoutedPrivateGateway)},
		{"OverlapIsRefused", runAtFullLevel(w.testOverlapIsRefused)},
		{"MovingFloatingIP", runAtFullLevel(w.testMovingFloatingIP)},
		{"NoSpoofingFromOutside", runAtFullLevel(w.testNoSpoofingFromOutside)},
		{"NoLeaks", runAtFullLevel(w.testNoLeaks)},
		{"NoLinkLocalServices", runAtFullLevel(w.testNoLinkLocalServices)},
		{"BlockedPrefixes", runAtFullLevel(w.testBlockedPrefixes)},
		{"NoBypassByTranslatedFragments", runAtFullLevel(w.testNoBypassByTranslatedFragments)},
		{"SecondSubnet", runInLongMode(w.testSecondSubnet)},
		{"SharedAddresses", runInLongMode(w.testSharedAddresses)},
	})
}

// testNoLoops sends to ports of services that have no listener. The host would route such a packet back to the gateway.
func (w *routedLab) testNoLoops(t *testing.T) {
	const datagrams = 10 // each would pass the host about 30 times
	countReceived := func() (sum uint64) {
		for _, h := range w.lab.Hypervisors {
			require.NoError(t, h.Do(func() error {
				link, err := netlink.LinkByName(routes.PortName)
				if err == nil {
					sum += link.Attrs().Statistics.RxPackets
				}
				return err
			}))
		}
		return sum
	}
	for _, from := range []*guest{w.web1, w.app1, w.edge} {
		for _, to := range []string{"203.0.113.50:9", "[2001:db8::50]:9", "203.0.113.10:9"} {
			before := countReceived()
			for range datagrams {
				conn, err := from.Dial(t.Context(), "udp", netip.MustParseAddrPort(to))
				require.NoError(t, err)
				_, err = conn.Write([]byte("x"))
				require.NoError(t, errors.Join(err, conn.Close()))
			}
			waitForEcho(t, from.Guest, "tcp", "192.0.2.7:80") // follows the datagrams through the host
			require.Less(t, countReceived()-before, uint64(10*datagrams), "%s -> %s", from.Spec.Name, to)
		}
	}
}

// TestRoutedSingleAddress runs a VPC on one server that has only one public address.
func TestRoutedSingleAddress(t *testing.T) {
	testflag.FullOnly(t)
	w := newRoutedLab(t, lab.Options{Hypervisors: 1})
	w.addInternet(t, 0, "192.0.2.7/32")
	w.apply(t, resourceYAML("ExternalNetwork", "public", w.modeFields(hostNetworks)+", cidrs: [203.0.113.7/32], chassis: [hv1]")+
		resourceYAML("VPC", "shop", "cidrs: [10.10.0.0/16]")+
		resourceYAML("Tier", "web, vpc: shop", "cidrs: [10.10.1.0/24], acl: default-allow")+
		resourceYAML("Attachment", "web-1, vpc: shop", "tier: web")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public")+
		sharedForwardsYAML("ssh", "address: 203.0.113.7", 2222, "web-1"))
	web := w.startGuest(t, 0, "shop", "web-1", "web-1").Guest
	w.requireDatapath(t)
	w.waitForAnnouncements(t, announcements{"hv1": {"203.0.113.7/32"}})
	w.checkPaths(t, []echoPath{
		{web, "192.0.2.7:80", w.internet, "203.0.113.7"},
		{w.internet, "203.0.113.7:2222", web, "192.0.2.7"},
		{web, "203.0.113.7:2222", web, "192.0.0.8"},
	})
}

// announcements holds prefixes by the name of the hypervisor that announces them.
type announcements map[string][]string

func (a announcements) add(chassis string, prefixes ...string) {
	a[chassis] = append(a[chassis], prefixes...)
}

// waitForAnnouncements waits until the upstream router has exactly these routes.
func (w *routedLab) waitForAnnouncements(t *testing.T, want announcements) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { w.checkAnnouncements(c, want) }, changeTimeout, 20*time.Millisecond)
}

func (w *routedLab) checkAnnouncements(t assert.TestingT, want announcements) {
	have := w.lab.ListAnnouncements()
	for _, h := range w.lab.Hypervisors {
		var prefixes []string
		for _, prefix := range have[h.Name] {
			prefixes = append(prefixes, prefix.String())
		}
		assert.ElementsMatch(t, want[h.Name], prefixes, "routes of %s", h.Name)
	}
}

// findRoutedPort returns the hypervisor's port on the routed network, or false if it has none.
func findRoutedPort(t require.TestingT, h *lab.Hypervisor) (net.Interface, bool) {
	var links []net.Interface
	require.NoError(t, h.Do(func() (err error) {
		links, err = net.Interfaces()
		return err
	}))
	i := slices.IndexFunc(links, func(link net.Interface) bool { return strings.HasPrefix(link.Name, routedPortPrefix) })
	if i < 0 {
		return net.Interface{}, false
	}
	return links[i], true
}

func requireRoutedPort(t require.TestingT, h *lab.Hypervisor) net.Interface {
	port, ok := findRoutedPort(t, h)
	require.True(t, ok, "%s has no port on the routed network", h.Name)
	return port
}

// readAgentRoute returns the entry for a prefix from the API of a hypervisor's agent.
func readAgentRoute(t require.TestingT, h *lab.Hypervisor, prefix string) api.AgentRoute {
	url := fmt.Sprintf("http://%s:%d%s", h.TunnelAddress(), httpapi.DefaultPort, api.AgentRoutesPath)
	out := runOnHost(t, h, "curl", "-sS", "--noproxy", "*", url)
	var routes api.AgentRoutes
	require.NoError(t, json.Unmarshal([]byte(out), &routes), out)
	i := slices.IndexFunc(routes.Items, func(route api.AgentRoute) bool { return route.Prefix.String() == prefix })
	require.GreaterOrEqual(t, i, 0, "no route to %s in %s", prefix, out)
	return routes.Items[i]
}

// testOnlyPublicAddressesAreRouted checks all routes. The VPCs also have tiers that are not routed, an
// internal load balancer, and a floating IP that leads nowhere.
//
// The VPC "thief" has a private gateway on the public network. It gives an internal load balancer the
// address of a guest in the routed tier of "shop".
func (w *routedLab) testOnlyPublicAddressesAreRouted(t *testing.T) {
	stolen := w.web1.v6.String()
	w.apply(t, resourceYAML("FloatingIP", "held, vpc: shop", "address: 203.0.113.60")+
		resourceYAML("VPC", "thief", `cidrs: [10.20.0.0/16, "fd00:10::/32"]`)+
		resourceYAML("Tier", "main, vpc: thief", `cidrs: [10.20.1.0/24, "fd00:10:1::/64"], acl: default-allow`)+
		resourceYAML("Attachment", "app-1, vpc: thief", "tier: main")+
		resourceYAML("LoadBalancer", "bait, vpc: thief", fmt.Sprintf("scheme: internal, tier: main, address: %q", stolen)+listenersYAML)+
		resourceYAML("Gateway", "internet, vpc: thief", `type: private, network: public, addresses: [203.0.113.13], snat: true`))

	// The agent learns the public addresses from this column, and ovn-controller announces them on a bridged network.
	listed, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=nat_addresses", "list", "Port_Binding")
	require.NoError(t, err)
	require.Contains(t, listed, "203.0.113.50")
	require.NotContains(t, listed, stolen)

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		gateways, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway, Name: "internet"})
		require.NoError(c, err)
		active := map[string]string{}
		for _, gateway := range gateways {
			active[gateway.Resource.Metadata.VPC] = gateway.Status.(*model.GatewayStatus).ActiveChassis
		}
		want := announcements{"hv1": {"203.0.113.25/32"}}
		want.add(active["shop"], "203.0.113.10/32", "203.0.113.21/32", "203.0.113.50/32", "2001:db8::10/128", "2001:db8::50/128", "fd00:10:1::/64")
		want.add(active["mirror"], "203.0.113.11/32", "203.0.113.31/32")
		want.add(active["thief"], "203.0.113.13/32")
		require.NotContains(c, want, "", "a gateway is not active")
		w.checkAnnouncements(c, want)
	}, changeTimeout, 100*time.Millisecond)
	w.checkPaths(t, []echoPath{{w.internet, "[" + stolen + "]:80", w.web1.Guest, "2001:db8::1"}})
}

// testWholeBlock uses the addresses that a bridged network needs for itself.
func (w *routedLab) testWholeBlock(t *testing.T) {
	w.apply(t, resourceYAML("FloatingIP", "first, vpc: shop", "address: 203.0.113.0, attachment: web-2")+
		resourceYAML("FloatingIP", "last, vpc: shop", "address: 203.0.113.255, attachment: web-3, distributed: true")+
		resourceYAML("LoadBalancer", "first, vpc: shop", `scheme: public, address: "2001:db8::"`+listenersYAML))
	w.checkPaths(t, []echoPath{
		{w.web2.Guest, "192.0.2.7:80", w.internet, "203.0.113.0"},
		{w.web3.Guest, "192.0.2.7:80", w.internet, "203.0.113.255"},
		{w.internet, "203.0.113.0:80", w.web2.Guest, "203.0.113.1"},
		{w.internet, "203.0.113.255:80", w.web3.Guest, "203.0.113.1"},
		{w.internet, "[2001:db8::]:81", w.app1.Guest, "2001:db8::1"},
		{w.web2.Guest, "203.0.113.255:80", w.web3.Guest, "203.0.113.0"},
		{w.mirrorApp.Guest, "203.0.113.0:80", w.web2.Guest, "203.0.113.11"},
		{w.mirrorApp.Guest, "203.0.113.255:80", w.web3.Guest, "203.0.113.11"},
	})
	w.deleteResources(t, model.KindFloatingIP, "first", "last")
	w.deleteResources(t, model.KindLoadBalancer, "first")
}

// testRoutedPrivateGateway connects a VPC without NAT, and with a route to only a part of the internet.
func (w *routedLab) testRoutedPrivateGateway(t *testing.T) {
	w.apply(t, resourceYAML("VPC", "branch", `cidrs: [172.22.0.0/16, "fd00:22::/32"]`)+
		resourceYAML("Tier", "main, vpc: branch", `cidrs: [172.22.1.0/24, "fd00:22:1::/64"], acl: default-allow`)+
		resourceYAML("Gateway", "office, vpc: branch", `type: private, network: public, addresses: [203.0.113.14, "2001:db8::14"],
			routes: [{destination: 192.0.2.0/24}, {destination: "fd00:10:1::/64"}]`))
	branch := w.addGuest(t, 0, "branch", "main", "branch", "172.22.1.11", "fd00:22:1::11", "").Guest
	w.checkPaths(t, []echoPath{
		{branch, "192.0.2.7:80", w.internet, "172.22.1.11"},
		{branch, "[2001:db8::1]:80", w.internet, "fd00:22:1::11"},
		{branch, "203.0.113.21:80", w.web1.Guest, "172.22.1.11"},
		{branch, "[fd00:10:1::11]:80", w.web1.Guest, "fd00:22:1::11"},
		{w.internet, "172.22.1.11:80", branch, "203.0.113.1"},
		{w.web1.Guest, "[fd00:22:1::11]:80", branch, "fd00:10:1::11"},
	})
}

// testOverlapIsRefused gives a hypervisor a network that contains a floating IP. A route would take
// the address away from a neighbor of the hypervisor.
func (w *routedLab) testOverlapIsRefused(t *testing.T) {
	const prefix, network = "203.0.113.100/32", "203.0.113.97/28"
	host := w.app2.Hypervisor()
	runOnHost(t, host, "ip", "address", "add", network, "dev", "up0")
	w.apply(t, resourceYAML("FloatingIP", "overlap, vpc: shop", "address: 203.0.113.100, attachment: app-2, distributed: true"))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Contains(c, readAgentRoute(c, host, prefix).Error, "overlaps")
		routes, err := host.ListAgentRoutes()
		require.NoError(c, err)
		require.NotContains(c, routes, netip.MustParsePrefix(prefix))
		require.Regexp(c, prefix+".*overlaps", runOnHost(c, host, w.program, "agent", "status", "--owner=wire", "--ovs", host.DB()))
	}, waitTimeout, 100*time.Millisecond)

	runOnHost(t, host, "ip", "address", "delete", network, "dev", "up0")
	waitForEcho(t, w.internet, "tcp", "203.0.113.100:80")
	w.deleteResources(t, model.KindFloatingIP, "overlap")
}
