package agent_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestHostDoctorChecksRoutedNetwork plants one fault at a time on a healthy hypervisor, and repairs it.
func TestHostDoctorChecksRoutedNetwork(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1, RoutedNetwork: "physnet1"})
	hv := f.hypervisor(1)
	run := func(commands ...string) func() {
		return func() {
			for _, command := range commands {
				args := strings.Fields(command)
				if args[0] == "ovs-vsctl" {
					args = append([]string{args[0], "--db=" + hv.DB()}, args[1:]...)
				}
				_, err := hv.Run(t.Context(), args[0], args[1:]...)
				require.NoError(t, err)
			}
		}
	}
	set := func(setting string) func() { return run("ovs-vsctl set Open_vSwitch . external_ids:" + setting) }
	setForwarding := func(path string, value int) func() {
		return func() {
			_, err := hv.Run(t.Context(), "sh", "-c", fmt.Sprintf("echo %d >/proc/sys/net/%s", value, path))
			require.NoError(t, err)
		}
	}
	const allBlocked = `198.18.0.0/24, 100.64.0.0/10, "fc00::/7"`
	applyNetwork := func(chassis, blocked string) func() {
		return func() {
			f.apply(t, externalNetworkYAML("public", fmt.Sprintf(
				`mode: routed, cidrs: [203.0.113.0/29, "2001:db8:e::/64"], chassis: [%s], blockedPrefixes: [%s]`, chassis, blocked)))
		}
	}
	restoreNetwork := applyNetwork("hv1", allBlocked)
	restoreMapping := set("ovn-bridge-mappings=physnet1:br-routed")
	// Without uplink checks, a repair does not wait for the recovery time.
	startAgent := func() { f.startAgent(t, 1, "--services", "routes") }

	// Each pattern matches all findings, so that no other check can give advice for a bridged network.
	for _, fault := range []struct {
		findings      string
		plant, repair func()
	}{
		{`warning uplinks: bridge br-routed has no NIC.*fix: for a routed network, the bridge needs no NIC.*`,
			func() {}, applyNetwork("hv2", allBlocked)},
		{`failed routes: the agent is not running, but must keep the routes of network "public".*\nfailed routes: the nftables table ovn-vpc.*`,
			restoreNetwork, startAgent},
		{`failed routes: the agent is not running.*\nfailed routes: the nftables table ovn-vpc.*`, func() {
			f.agents[hv.Name].kill(t)
			// hv.Run would look for nft next to the OVN under test, which can be in another root directory.
			require.NoError(t, hv.Do(exec.CommandContext(t.Context(), "nft", "flush chain inet ovn-vpc host").Run))
		}, startAgent},
		{`failed routes: the agent lacks the routes service.*(\nfailed routes: the nftables table ovn-vpc.*)?`,
			func() { f.startAgent(t, 1, "--services", "plugs") }, startAgent},
		{`failed routes: the host does not forward IPv4; fix: run sysctl -w net.ipv4.ip_forward=1.*`,
			setForwarding("ipv4/ip_forward", 0), setForwarding("ipv4/ip_forward", 1)},
		{`failed routes: the host does not forward IPv6.*accept_ra=2.*`,
			setForwarding("ipv6/conf/all/forwarding", 0), setForwarding("ipv6/conf/all/forwarding", 1)},
		{`failed routes: bridge br-routed of routed network "public" has the NIC eth9.*`,
			run("ip link add eth9 type veth peer eth10", "ovs-vsctl add-port br-routed eth9"), run("ovs-vsctl del-port eth9")},
		{`failed routes: routed network "public" uses this host, but no bridge is mapped.*`,
			run("ovs-vsctl remove Open_vSwitch . external_ids ovn-bridge-mappings"), restoreMapping},
		{`failed uplinks: bridge br-typo .* datapath_type=netdev(\nfailed routes: the nftables table.*)?`,
			set("ovn-bridge-mappings=physnet1:br-typo"), restoreMapping},
		{`failed routes: up0 has an address in 2001:db8:e::/64, so the agent refuses.*/128.*`,
			run("ip address add 2001:db8:e::2/64 dev up0"), run("ip address del 2001:db8:e::2/64 dev up0", "ip address add 2001:db8:e::2/128 dev up0")},
		{`warning routes: guests can reach 198.18.0.0/24, the network of this host's interface br-phy.*\n` +
			`warning routes: guests can reach fd64:1::/64, the network of this host's interface up0.*`,
			applyNetwork("hv1", "198.18.0.0/25, 100.64.0.0/10"), restoreNetwork},
		{`warning routes: the IPv4 default route on up0 does not come from BGP.*\nwarning routes: the IPv6 default route on up0 .*\n` +
			`warning routes: guests can reach 2001:db8:e::2/128.*`,
			applyNetwork("hv1, hv2", allBlocked),
			run("ip address del 2001:db8:e::2/128 dev up0",
				"ip route replace default via 100.64.1.1 proto bgp", "ip route replace default via fd64:1::1 proto bird")},
		{`warning routes: the IPv4 default route on br-phy does not come from BGP.*`,
			run("ip route add default via 198.18.0.1 metric 100 proto dhcp"), run("ip route del default metric 100")},
		{`failed routes: the host has no working IPv6 default route.*`, run("ip -6 route del default"), run("ip route add default via fd64:1::1 proto bgp")},
	} {
		t.Log(fault.findings)
		fault.plant()
		f.waitForFinding(t, `\A`+fault.findings+`\n\z`)
		fault.repair()
		f.waitForFinding(t, noFindings)
	}

	run("ip route del default")()
	f.startAgent(t, 1)
	const uplinkDown = `failed uplinks: .* "public" is down: no default route; fix: see the routes check.*\n`
	f.waitForFinding(t, `\A`+uplinkDown+`failed routes: the host has no working IPv4 default route.*\n\z`)

	t.Log("without the southbound database, the agent's port shows that the network is routed")
	set("ovn-remote=tcp:127.0.0.1:1")()
	f.waitForFinding(t, `\A(failed chassis: .*\n)+`+uplinkDown+`\z`)
}
