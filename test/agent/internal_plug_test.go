package agent_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/plug"
)

const allowInternal = "--allow-internal-plugs"

// internalVPC returns a VPC with one tier and the internal plug "host" on hv1.
func internalVPC(name, vpcCIDRs, tierCIDRs string) string {
	return fmt.Sprintf(`---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %[1]s}, spec: {cidrs: [%[2]s]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: a, vpc: %[1]s}, spec: {cidrs: [%[3]s]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: host, vpc: %[1]s}, spec: {tier: a, chassis: hv1, plug: {type: internal, name: %[1]s}}}
`, name, vpcCIDRs, tierCIDRs)
}

// runOnHost runs a shell script on hv1.
func (f *fixture) runOnHost(t *testing.T, script string) string {
	t.Helper()
	out, err := f.hypervisor(1).Run(t.Context(), "sh", "-ec", script)
	require.NoError(t, err, out)
	return out
}

func (f *fixture) hostRoutes(t *testing.T) string {
	t.Helper()
	return f.runOnHost(t, "ip route; ip -6 route | sed /^fe80/d")
}

// waitStatus waits until hv1 reports a state and an error for an attachment.
func (f *fixture) waitStatus(t *testing.T, attachment, state, message string) {
	t.Helper()
	var all []plug.Status
	ok := pollUntil(func() bool {
		all = f.listStatus(t, 1)
		return slices.ContainsFunc(all, func(s plug.Status) bool {
			return s.Attachment == attachment && s.State == state && strings.Contains(s.Error, message) && (message != "" || s.Error == "")
		})
	})
	require.True(t, ok, "%s is not %s with error %q: %+v", attachment, state, message, all)
}

func (f *fixture) testInternalNeedsOptIn(t *testing.T) {
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("opt", "web", "hv1", "plug: {type: internal}"))
	f.waitStatus(t, "shop/opt", "failed", allowInternal)
	require.Empty(t, f.managedInterfaces(t, 1))
	f.startAgent(t, 1, allowInternal)
	f.waitPlugged(t, 1, "opt")
	f.startAgent(t, 1)
	f.waitUnplugged(t, 1, "opt")
	f.deleteAttachments(t, "opt")
}

func (f *fixture) testInternalRejectsPrefixConflicts(t *testing.T) {
	f.runOnHost(t, `ip route add default via 198.18.0.1; ip route add 172.21.0.0/16 via 198.18.0.1
		ip route add blackhole 172.22.0.0/24 table 9; ip route add blackhole fd00:21::/48`)
	defer f.runOnHost(t, "ip route del default; ip route del 172.21.0.0/16; ip route flush table 9; ip route del fd00:21::/48")
	sbctl := func(args ...string) {
		_, err := f.lab.Sandbox().SBCtl(t.Context(), args...)
		require.NoError(t, err)
	}
	sbctl("chassis-add", "far", "vxlan", "172.23.0.9")
	defer sbctl("chassis-del", "far")
	initial := f.hostRoutes(t)
	f.startAgent(t, 1, allowInternal, "--sb", f.lab.SB()+",tcp:[fd00:24::9]:6642", "--nb", "tcp:172.24.0.9:6641")
	const vpc, tier = `172.20.0.0/16, "fd00:20::/48"`, `172.20.1.0/24, "fd00:20::/64"`
	f.apply(t, internalVPC("red", vpc, tier))
	f.waitStatus(t, "red/host", "plugged", "")
	plugged := f.hostRoutes(t)
	for _, c := range []struct{ prefix, conflict string }{
		{"198.18.0.128/25", "host route 198.18.0.0/24"},
		{"198.18.0.0/24", "next hop 198.18.0.1"},
		{"172.21.0.0/16", "host route 172.21.0.0/16"},
		{"172.22.0.0/16", "host route 172.22.0.0/24"},
		{"fd00:21::/56", "host route fd00:21::/48"},
		{"172.23.0.0/16", "tunnel address 172.23.0.9"},
		{"172.24.0.0/16", "database address 172.24.0.9"},
		{"fd00:24::/48", "database address fd00:24::9"},
	} {
		f.apply(t, internalVPC("red", fmt.Sprintf("%s, %q", vpc, c.prefix), tier))
		f.waitStatus(t, "red/host", "plugged", "prefix "+c.prefix+" overlaps "+c.conflict)
		require.Equal(t, plugged, f.hostRoutes(t), c.prefix)
	}

	// The administrator's route survives the agent's route to the same prefix.
	const manual = "172.25.0.0/16 via 172.20.1.1 dev red"
	f.runOnHost(t, "ip route add "+manual)
	f.apply(t, internalVPC("red", vpc+`, 172.25.0.0/16, "fd00:25::/48"`, tier))
	f.waitStatus(t, "red/host", "plugged", "")
	require.Contains(t, f.hostRoutes(t), manual+" proto 158")
	f.apply(t, internalVPC("red", vpc, tier))
	require.True(t, pollUntil(func() bool { return !strings.Contains(f.hostRoutes(t), "fd00:25::") }))
	f.runOnHost(t, "ip route del "+manual+" proto boot")
	require.Equal(t, plugged, f.hostRoutes(t))

	// The connected prefix of another VPC conflicts with red's route.
	f.apply(t, internalVPC("blue", "172.20.2.0/24", "172.20.2.0/24"))
	f.waitStatus(t, "blue/host", "failed", "prefix 172.20.2.0/24 overlaps host route 172.20.0.0/16 on red")
	f.deleteVPC(t, "blue")
	f.deleteVPC(t, "red")
	require.True(t, pollUntil(func() bool { return f.hostRoutes(t) == initial }))
}

// testInternalIgnoresRogueRA sends a router advertisement to an internal plug
// from a guest without port security.
func (f *fixture) testInternalIgnoresRogueRA(t *testing.T) {
	f.startAgent(t, 1, allowInternal)
	mac, hostMAC := net.HardwareAddr{2, 0, 0, 0, 0, 0x66}, net.HardwareAddr{2, 0, 0, 0, 0, 0x65}
	f.apply(t, attachmentYAML("victim", "web", "hv1", `mac: "02:00:00:00:00:65", addresses: ["fd00:10:1::65"], plug: {type: internal, name: victim}`)+
		attachmentYAML("rogue", "web", "hv2", `mac: "02:00:00:00:00:66", addresses: ["fd00:10:1::66"], portSecurity: false`))
	f.waitPlugged(t, 1, "victim")
	rogue, err := f.hypervisor(2).Plug(t.Context(), lab.GuestSpec{Name: "rogue", InterfaceID: "shop/rogue", MAC: mac.String(),
		Addresses: []netip.Prefix{netip.MustParsePrefix("fd00:10:1::66/64")}})
	require.NoError(t, err)
	before := f.hostRoutes(t)
	ra := lab.ICMP(netip.MustParseAddr("fe80::66"), netip.IPv6LinkLocalAllNodes(), 134, 0, []byte{64, 0, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0})
	ra.TTL = 255
	require.NoError(t, rogue.WaitPing(t.Context(), f.firstAddress(t, "victim")))
	require.NoError(t, rogue.Send(ra.WithMACs(mac, hostMAC).Frame()))
	require.NoError(t, rogue.WaitPing(t.Context(), f.firstAddress(t, "victim")))
	require.Regexp(t, `Icmp6InRouterAdvertisements\s+[1-9]`, f.runOnHost(t, "cat /proc/net/dev_snmp6/victim"))
	require.Equal(t, before, f.hostRoutes(t))
	settings := f.runOnHost(t, "cd /proc/sys/net; cat ipv?/conf/victim/accept_redirects ipv4/conf/victim/forwarding ipv4/conf/victim/rp_filter")
	require.Equal(t, []string{"0", "0", "0", "1"}, strings.Fields(settings))
	require.NoError(t, rogue.Unplug(t.Context()))
	f.deleteAttachments(t, "victim", "rogue")
	f.waitUnplugged(t, 1, "victim")
}

// testInternalPlug checks that an internal plug connects the host to other tiers without adding a
// default route.
func (f *fixture) testInternalPlug(t *testing.T) {
	f.startAgent(t, 1, allowInternal)
	f.startAgent(t, 2, allowInternal)
	f.apply(t, attachmentYAML("i1", "web", "hv1", "plug: {type: internal, name: vpc-i1}")+attachmentYAML("i2", "db", "hv2", "plug: {type: netns}"))
	require.Equal(t, "vpc-i1", f.waitPlugged(t, 1, "i1").Name)
	f.waitPlugged(t, 2, "i2")
	f.waitUp(t, "i1", "i2")
	to := f.firstAddress(t, "i2").String()
	require.True(t, pollUntil(func() bool {
		_, err := f.hypervisor(1).Run(t.Context(), "ping", "-n", "-c", "1", "-W", "1", to)
		return err == nil
	}))
	routes, err := f.hypervisor(1).Run(t.Context(), "ip", "route")
	require.NoError(t, err)
	require.NotContains(t, routes, "default")
	f.deleteAttachments(t, "i1", "i2")
	f.waitUnplugged(t, 1, "i1")
	f.waitUnplugged(t, 2, "i2")
}
