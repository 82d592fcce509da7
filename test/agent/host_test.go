package agent_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/internal/lab"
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

// onHost runs a shell script on hv1.
func (r *rig) onHost(t *testing.T, script string) string {
	t.Helper()
	out, err := r.hv(1).Run(t.Context(), "sh", "-ec", script)
	require.NoError(t, err, out)
	return out
}

func (r *rig) hostRoutes(t *testing.T) string {
	t.Helper()
	return r.onHost(t, "ip route; ip -6 route | sed /^fe80/d")
}

// waitStatus waits until hv1 reports a state and an error for an attachment.
func (r *rig) waitStatus(t *testing.T, attachment, state, message string) {
	t.Helper()
	var all []agent.Status
	ok := waits(func() bool {
		all = r.saidOfAll(t, 1)
		return slices.ContainsFunc(all, func(s agent.Status) bool {
			return s.Attachment == attachment && s.State == state && strings.Contains(s.Error, message) && (message != "" || s.Error == "")
		})
	})
	require.True(t, ok, "%s is not %s with error %q: %+v", attachment, state, message, all)
}

func (r *rig) internalNeedsOptIn(t *testing.T) {
	r.agent(t, 1)
	r.apply(t, attachment("opt", "web", "hv1", "plug: {type: internal}"))
	r.waitStatus(t, "shop/opt", "failed", allowInternal)
	require.Empty(t, r.interfaces(t, 1))
	r.agent(t, 1, allowInternal)
	r.plugged(t, 1, "opt")
	r.agent(t, 1)
	r.gone(t, 1, "opt")
	r.delete(t, "opt")
}

func (r *rig) internalPrefixConflicts(t *testing.T) {
	r.onHost(t, `ip route add default via 198.18.0.1; ip route add 172.21.0.0/16 via 198.18.0.1
		ip route add blackhole 172.22.0.0/24 table 9; ip route add blackhole fd00:21::/48`)
	defer r.onHost(t, "ip route del default; ip route del 172.21.0.0/16; ip route flush table 9; ip route del fd00:21::/48")
	sbctl := func(args ...string) {
		_, err := r.lab.Sandbox().SBCtl(t.Context(), args...)
		require.NoError(t, err)
	}
	sbctl("chassis-add", "far", "vxlan", "172.23.0.9")
	defer sbctl("chassis-del", "far")
	initial := r.hostRoutes(t)
	r.agent(t, 1, allowInternal, "--sb", r.lab.SB()+",tcp:[fd00:24::9]:6642", "--nb", "tcp:172.24.0.9:6641")
	const vpc, tier = `172.20.0.0/16, "fd00:20::/48"`, `172.20.1.0/24, "fd00:20::/64"`
	r.apply(t, internalVPC("red", vpc, tier))
	r.waitStatus(t, "red/host", "plugged", "")
	plugged := r.hostRoutes(t)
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
		r.apply(t, internalVPC("red", fmt.Sprintf("%s, %q", vpc, c.prefix), tier))
		r.waitStatus(t, "red/host", "plugged", "prefix "+c.prefix+" overlaps "+c.conflict)
		require.Equal(t, plugged, r.hostRoutes(t), c.prefix)
	}

	// The administrator's route survives the agent's route to the same prefix.
	const manual = "172.25.0.0/16 via 172.20.1.1 dev red"
	r.onHost(t, "ip route add "+manual)
	r.apply(t, internalVPC("red", vpc+`, 172.25.0.0/16, "fd00:25::/48"`, tier))
	r.waitStatus(t, "red/host", "plugged", "")
	require.Contains(t, r.hostRoutes(t), manual+" proto 158")
	r.apply(t, internalVPC("red", vpc, tier))
	require.True(t, waits(func() bool { return !strings.Contains(r.hostRoutes(t), "fd00:25::") }))
	r.onHost(t, "ip route del "+manual+" proto boot")
	require.Equal(t, plugged, r.hostRoutes(t))

	// The connected prefix of another VPC conflicts with red's route.
	r.apply(t, internalVPC("blue", "172.20.2.0/24", "172.20.2.0/24"))
	r.waitStatus(t, "blue/host", "failed", "prefix 172.20.2.0/24 overlaps host route 172.20.0.0/16 on red")
	r.deleteVPC(t, "blue")
	r.deleteVPC(t, "red")
	require.True(t, waits(func() bool { return r.hostRoutes(t) == initial }))
}

// internalIgnoresGuests sends a router advertisement to an internal plug
// from a guest without port security.
func (r *rig) internalIgnoresGuests(t *testing.T) {
	r.agent(t, 1, allowInternal)
	mac, hostMAC := net.HardwareAddr{2, 0, 0, 0, 0, 0x66}, net.HardwareAddr{2, 0, 0, 0, 0, 0x65}
	r.apply(t, attachment("victim", "web", "hv1", `mac: "02:00:00:00:00:65", addresses: ["fd00:10:1::65"], plug: {type: internal, name: victim}`)+
		attachment("rogue", "web", "hv2", `mac: "02:00:00:00:00:66", addresses: ["fd00:10:1::66"], portSecurity: false`))
	r.plugged(t, 1, "victim")
	rogue, err := r.hv(2).Plug(t.Context(), lab.GuestSpec{Name: "rogue", InterfaceID: "shop/rogue", MAC: mac.String(),
		Addresses: []netip.Prefix{netip.MustParsePrefix("fd00:10:1::66/64")}})
	require.NoError(t, err)
	before := r.hostRoutes(t)
	ra := lab.ICMP(netip.MustParseAddr("fe80::66"), netip.IPv6LinkLocalAllNodes(), 134, 0, []byte{64, 0, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0})
	ra.TTL = 255
	require.NoError(t, rogue.WaitPing(t.Context(), r.address(t, "victim")))
	require.NoError(t, rogue.Send(ra.Via(mac, hostMAC).Frame()))
	require.NoError(t, rogue.WaitPing(t.Context(), r.address(t, "victim")))
	require.Regexp(t, `Icmp6InRouterAdvertisements\s+[1-9]`, r.onHost(t, "cat /proc/net/dev_snmp6/victim"))
	require.Equal(t, before, r.hostRoutes(t))
	settings := r.onHost(t, "cd /proc/sys/net; cat ipv?/conf/victim/accept_redirects ipv4/conf/victim/forwarding ipv4/conf/victim/rp_filter")
	require.Equal(t, []string{"0", "0", "0", "1"}, strings.Fields(settings))
	require.NoError(t, rogue.Unplug(t.Context()))
	r.delete(t, "victim", "rogue")
	r.gone(t, 1, "victim")
}
