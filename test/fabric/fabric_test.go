// Package fabric_test runs the BGP guide: FRR with the example's configuration, two racks, agents and a server.
package fabric_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The prefixes that the fabric must learn. The held floating IP, the internal load balancer and the tier "private" are not among them.
var (
	shopPrefixes = []string{
		"203.0.113.10/32", "203.0.113.40/32", "203.0.113.42/32", "203.0.113.128/28",
		"2001:db8:e::10/128", "2001:db8:e::40/128", "2001:db8:1:2::/64",
	}
	blogPrefixes        = []string{"203.0.113.11/32", "2001:db8:e::11/128", "2001:db8:1:101::/64"}
	distributedPrefixes = []string{"203.0.113.43/32"}
)

// mainPaths are measured during each event.
var mainPaths = []path{
	{"SNAT", "plain", "198.51.100.7"},
	{"floating IP", "internet", "203.0.113.42"},
	{"distributed floating IP", "internet", "203.0.113.43"},
	{"load balancer", "internet", "203.0.113.40"},
	{"IPv6 load balancer", "internet", "2001:db8:e::40"},
	{"routed tier", "internet", "203.0.113.139"},
	{"IPv6 routed tier", "internet", "2001:db8:1:2::11"},
	{"port forward", "internet", "203.0.113.11"},
	{"between VPCs", "writer", "203.0.113.42"},
	{"IPv6 between VPCs", "writer", "2001:db8:1:2::11"},
}

var allPaths = slices.Concat(mainPaths, []path{
	{"from a floating IP", "central", "198.51.100.7"},
	{"from a distributed floating IP", "distributed", "198.51.100.7"},
	{"from a routed tier", "routed", "198.51.100.7"},
	{"IPv6 from a routed tier", "routed", "2001:db8:f::7"},
	{"to the distributed floating IP of another VPC", "writer", "203.0.113.43"},
	{"to the load balancer of another VPC", "writer", "203.0.113.40"},
	{"to the IPv6 load balancer of another VPC", "writer", "2001:db8:e::40"},
	{"to the port forward of another VPC", "plain", "203.0.113.11"},
	{"to a floating IP of the same VPC", "plain", "203.0.113.42"},
	{"to a distributed floating IP of the same VPC", "plain", "203.0.113.43"},
})

// TestFabric runs all subtests on one lab. Each starts and ends with the gateway of shop on hv3, and that of blog on hv2.
func TestFabric(t *testing.T) {
	testflag.FullOnly(t)
	f := newFabric(t)
	f.addVPCs(t)
	for _, h := range f.listHosts() {
		f.waitForUplink(t, h, sbdb.UplinkUp)
	}
	f.waitForGateways(t, f.hv3, f.hv2)
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"AnnouncesNoOtherRoutes", f.testAnnouncesNoOtherRoutes},
		{"HostDoctor", f.testHostDoctor},
		{"Drain", f.testDrain},
		{"OneOfTwoLinksFails", runInLongMode(f.testOneOfTwoLinksFails)},
		{"ChassisIsCutOff", runInLongMode(f.testChassisIsCutOff)},
		{"BGPDaemonDies", runInLongMode(f.testBGPDaemonDies)},
		{"LastLinkFails", runInLongMode(f.testLastLinkFails)},
		{"ChassisDies", runInLongMode(f.testChassisDies)},
		{"ChassisRebootsWithoutAgent", runInLongMode(f.testChassisRebootsWithoutAgent)},
	} {
		f.waitForPaths(t, allPaths)
		if !t.Run(subtest.name, subtest.test) {
			return // the later subtests would start from a wrong state
		}
	}
	f.waitForPaths(t, allPaths)
}

func runInLongMode(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		testflag.LongOnly(t)
		test(t)
	}
}

// addVPCs keeps all guests off hv3, so that every path can survive its failure.
func (f *fabric) addVPCs(t *testing.T) {
	const allowAll = ", acl: default-allow"
	f.apply(t, readExample(t, "external-network.yaml", "192.0.2.0/24", "198.18.0.0/24")+
		resourceYAML("VPC", "shop", `cidrs: [10.1.0.0/16, 203.0.113.128/28, "2001:db8:1::/56"]`)+
		resourceYAML("Tier", "private, vpc: shop", `cidrs: [10.1.1.0/24, "2001:db8:1:1::/64"]`+allowAll)+
		resourceYAML("Tier", "routed, vpc: shop", `cidrs: [203.0.113.128/28, "2001:db8:1:2::/64"]`+allowAll)+
		resourceYAML("Gateway", "internet, vpc: shop",
			`network: fabric, addresses: [203.0.113.10, "2001:db8:e::10"], routedTiers: [routed], chassis: [hv3, hv2]`)+
		resourceYAML("VPC", "blog", `cidrs: [10.1.0.0/16, "2001:db8:1:100::/56"]`)+
		resourceYAML("Tier", "web, vpc: blog", `cidrs: [10.1.1.0/24, "2001:db8:1:101::/64"]`+allowAll)+
		resourceYAML("Gateway", "internet, vpc: blog",
			`network: fabric, addresses: [203.0.113.11, "2001:db8:e::11"], routedTiers: [web], chassis: [hv2, hv3]`))
	f.addGuest(t, f.hv1, "shop", "private", "plain", "10.1.1.11/24", "2001:db8:1:1::11/64")
	f.addGuest(t, f.hv1, "shop", "private", "central", "10.1.1.12/24", "2001:db8:1:1::12/64")
	f.addGuest(t, f.hv1, "shop", "private", "distributed", "10.1.1.13/24", "2001:db8:1:1::13/64")
	f.addGuest(t, f.hv2, "shop", "routed", "routed", "203.0.113.139/28", "2001:db8:1:2::11/64")
	f.addGuest(t, f.hv1, "blog", "web", "writer", "10.1.1.11/24", "2001:db8:1:101::11/64")

	const listeners = ", listeners: [{port: 8080}, {protocol: udp, port: 8080}], backends: [plain]"
	f.apply(t, resourceYAML("FloatingIP", "central, vpc: shop", "address: 203.0.113.42, attachment: central")+
		resourceYAML("FloatingIP", "distributed, vpc: shop", "address: 203.0.113.43, attachment: distributed, distributed: true")+
		resourceYAML("FloatingIP", "held, vpc: shop", "address: 203.0.113.44")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.40"+listeners)+
		resourceYAML("LoadBalancer", "www6, vpc: shop", `scheme: public, address: "2001:db8:e::40"`+listeners)+
		resourceYAML("LoadBalancer", "internal, vpc: shop", `scheme: internal, tier: private, address: "2001:db8:1:1::100"`+listeners)+
		resourceYAML("PortForward", "tcp, vpc: blog", "ports: [8080], attachment: writer")+
		resourceYAML("PortForward", "udp, vpc: blog", "protocol: udp, ports: [8080], attachment: writer"))
}

// waitForGateways waits until the spine has exactly the expected prefixes, each only from the host that must serve it.
func (f *fabric) waitForGateways(t *testing.T, shop, blog *host) {
	t.Helper()
	want := map[string][]string{f.hv1.asn: distributedPrefixes}
	want[shop.asn] = shopPrefixes
	want[blog.asn] = slices.Concat(want[blog.asn], blogPrefixes)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		announced := f.readAnnouncements(c)
		require.ElementsMatch(c, slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(announced)), "%v", announced)
		for asn, prefixes := range want {
			assert.ElementsMatch(c, prefixes, announced[asn], "AS %s", asn)
		}
	}, waitTimeout, pollInterval)
}

// testAnnouncesNoOtherRoutes checks the filters of the hypervisor alone, because those of the switch would hide a leak from the spine.
func (f *fabric) testAnnouncesNoOtherRoutes(t *testing.T) {
	// FRR gets the routes in order, so it has seen the private ones when it announces the last two.
	private := []string{"10.99.0.0/16", "fd00:99::/64"}
	public := []string{"203.0.113.99/32", "2001:db8:e::99/128"}
	for _, prefix := range slices.Concat(private, public) {
		runOn(t, f.hv2.router, "ip", "route", "add", prefix, "dev", "eth1")
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var announced []string
		for _, family := range []string{"ipv4", "ipv6"} {
			var table struct{ AdvertisedRoutes map[string]any }
			out := runOn(c, f.hv2.router, "vtysh", "-c", "show bgp "+family+" unicast neighbors eth2 advertised-routes json")
			require.NoError(c, json.Unmarshal([]byte(out), &table))
			announced = slices.AppendSeq(announced, maps.Keys(table.AdvertisedRoutes))
		}
		assert.ElementsMatch(c, slices.Concat(blogPrefixes, public), announced)
	}, waitTimeout, pollInterval)
	for _, prefix := range slices.Concat(private, public) {
		runOn(t, f.hv2.router, "ip", "route", "delete", prefix, "dev", "eth1")
	}
	f.waitForGateways(t, f.hv3, f.hv2)
}

// testHostDoctor checks that the default routes of FRR satisfy "doctor --host".
func (f *fabric) testHostDoctor(t *testing.T) {
	dir := filepath.Join(f.lab.Dir(), f.hv2.Name)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var out strings.Builder
		cmd := exec.CommandContext(t.Context(), f.program, "doctor", "--host", "--ovs", f.hv2.DB(), "--netns-dir", filepath.Join(dir, "netns"))
		cmd.Env = append(os.Environ(), "OVN_RUNDIR="+dir)
		cmd.Stdout = &out
		assert.NoError(c, f.hv2.Do(cmd.Run))
		assert.Regexp(c, `ok +routes +fabric through eth1, eth2;`, out.String())
	}, waitTimeout, pollInterval)
}

// testDrain also checks that a connection to a floating IP survives.
func (f *fabric) testDrain(t *testing.T) {
	conn, err := f.guests["internet"].Dial(t.Context(), "tcp", netip.AddrPortFrom(netip.MustParseAddr("203.0.113.42"), echoPort))
	require.NoError(t, err)
	defer conn.Close()
	waitForEcho := func() {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			outcome, err := lab.Echo(t.Context(), conn)
			require.NoError(c, err)
			require.Equal(c, lab.Answered, outcome)
		}, waitTimeout, pollInterval)
	}
	waitForEcho()
	f.measure(t, "drain", func() {
		f.run(t, "drain", "hv3")
		f.waitForGateways(t, f.hv2, f.hv2)
	})
	waitForEcho()
	f.waitForPaths(t, allPaths)
	f.measure(t, "undrain", func() {
		f.run(t, "undrain", "hv3")
		f.waitForGateways(t, f.hv3, f.hv2)
	})
	waitForEcho()
}

func (f *fabric) testOneOfTwoLinksFails(t *testing.T) {
	waitForLinks := func(want ...string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			for _, family := range []string{"-4", "-6"} {
				routes := runOn(c, f.hv2.router, "ip", family, "route", "show", "default")
				used := slices.DeleteFunc([]string{"eth1", "eth2"}, func(link string) bool { return !strings.Contains(routes, link) })
				assert.Equal(c, want, used, routes)
			}
		}, waitTimeout, pollInterval)
	}
	waitForLinks("eth1", "eth2")
	f.measure(t, "one of two links fails", func() {
		require.NoError(t, f.hv2.uplinks[0].Cut(t.Context()))
		waitForLinks("eth2")
	})
	f.waitForGateways(t, f.hv3, f.hv2)
	require.NoError(t, f.hv2.uplinks[0].Restore(t.Context()))
	waitForLinks("eth1", "eth2")
}

// checkFailure checks that hv2 takes over while hv3 has a failure, and that hv3 gets its gateway back.
func (f *fabric) checkFailure(t *testing.T, title string, fail, repair func()) {
	t.Helper()
	f.run(t, "undrain", "hv3") // resets the count of failures, so that this one causes no hold-down
	f.measure(t, title, func() {
		f.waitForGateways(t, f.hv3, f.hv2)
		fail()
		f.waitForGateways(t, f.hv2, f.hv2)
	})
	f.waitForPaths(t, allPaths)
	f.measure(t, "the chassis returns", func() {
		repair()
		f.waitForUplink(t, f.hv3, sbdb.UplinkUp)
		f.waitForGateways(t, f.hv3, f.hv2)
	})
}

// waitForUplink waits until a host and its Chassis row report a result. Until then, the server can act on the previous one.
func (f *fabric) waitForUplink(t *testing.T, h *host, want sbdb.UplinkResult) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		local, err := h.Vsctl(t.Context(), "get", "Open_vSwitch", ".", "external_ids:"+sbdb.CMSOptions)
		require.NoError(c, err)
		copied, err := f.lab.Sandbox().SBCtl(t.Context(), "get", "Chassis", h.Name, "other_config:"+sbdb.CMSOptions)
		require.NoError(c, err)
		for _, options := range []string{local, copied} {
			assert.Equal(c, want, sbdb.ParseUplinkReport(strings.Trim(options, "\"\n"))["fabric"], options)
		}
	}, waitTimeout, pollInterval)
}

func (f *fabric) testBGPDaemonDies(t *testing.T) {
	f.checkFailure(t, "bgpd is killed", func() {
		require.NoError(t, f.hv3.router.KillBGP())
		f.waitForUplink(t, f.hv3, sbdb.UplinkNoRoute)
	}, func() {
		require.NoError(t, f.hv3.router.StartFRR(t.Context(), f.hv3.frrConfig))
	})
}

func (f *fabric) testLastLinkFails(t *testing.T) {
	f.checkFailure(t, "the last link fails",
		func() { require.NoError(t, f.hv3.uplinks[0].Cut(t.Context())) },
		func() { require.NoError(t, f.hv3.uplinks[0].Restore(t.Context())) })
}

func (f *fabric) testChassisDies(t *testing.T) {
	f.checkFailure(t, "the chassis dies", func() {
		require.NoError(t, f.hv3.uplinks[0].Cut(t.Context()))
		require.NoError(t, f.hv3.Disconnect())
	}, func() {
		require.NoError(t, f.hv3.uplinks[0].Restore(t.Context()))
		require.NoError(t, f.hv3.Reconnect())
	})
}

// testChassisRebootsWithoutAgent removes what a loss of power does: the agent and its routes, but not its last report.
func (f *fabric) testChassisRebootsWithoutAgent(t *testing.T) {
	f.checkFailure(t, "the chassis reboots without its agent", func() {
		require.NoError(t, f.hv3.agent.Kill())
		require.NoError(t, f.hv3.Disconnect())
		for _, family := range []string{"-4", "-6"} {
			runOn(t, f.hv3.router, "ip", family, "route", "flush", "protocol", fmt.Sprint(lab.AgentProtocol))
		}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Contains(c, f.run(c, "get", "externalnetwork", "fabric", "-o", "jsonpath={.status.drains}"), "unresponsive")
		}, waitTimeout, pollInterval)

		require.NoError(t, f.hv3.Reconnect())
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Regexp(c, `(?m)^hv3 .* alive `, f.run(c, "get", "chassis"))
			down, err := f.hv3.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", "bfd:enable=true", "bfd_status:state!=up")
			require.NoError(c, err)
			require.Empty(c, down, "OVN would return the gateway now")
		}, waitTimeout, pollInterval)
	}, func() { f.startAgent(t, f.hv3) })
}

// testChassisIsCutOff leaves the BGP session up, so only the agent can end the announcements of hv3.
func (f *fabric) testChassisIsCutOff(t *testing.T) {
	f.checkFailure(t, "the chassis loses its tunnels and the database",
		func() { require.NoError(t, f.hv3.Disconnect()) },
		func() { require.NoError(t, f.hv3.Reconnect()) })
}
