package agent_test

import (
	"encoding/json"
	"net/netip"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

const dhcpTiers = `
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: leased, vpc: shop},
  spec: {cidrs: [10.10.3.0/24, "fd00:10:3::/64"], acl: default-allow, dhcp: {leaseTime: 3600, dnsServers: [192.0.2.53, "2001:db8::53"]}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: brief, vpc: shop}, spec: {cidrs: [10.10.4.0/24], acl: default-allow, dhcp: {leaseTime: 10}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: six, vpc: shop}, spec: {cidrs: ["fd00:10:6::/64"], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: quiet, vpc: shop}, spec: {cidrs: [10.10.5.0/24], acl: default-allow, dhcp: {enabled: false}}}
`

const dhcpPlug = "plug: {type: netns, configure: dhcp}"

func (f *fixture) readLease(t *testing.T, hv int, name string) agent.Lease {
	t.Helper()
	var l agent.Lease
	text := f.managedInterfaces(t, hv)[name].ExternalIDs["ovn-vpc:lease"]
	require.NoError(t, json.Unmarshal([]byte(text), &l), text)
	return l
}

// runGuestIP runs ip(8) in an attachment's network namespace and returns the output.
func (f *fixture) runGuestIP(t *testing.T, hv int, name string, args ...string) string {
	t.Helper()
	out, err := f.runInGuest(t.Context(), hv, name, "ip", args...)
	require.NoError(t, err, out)
	return out
}

// testDHCPConfiguresGuests checks that dual-stack and IPv6-only guests in three tiers can
// communicate with only the configuration that OVN serves.
func (f *fixture) testDHCPConfiguresGuests(t *testing.T) {
	f.startAgent(t, 1)
	f.startAgent(t, 2)
	f.apply(t, dhcpTiers)
	hookLog := f.dir + "/dhcp-seen"
	logScript := f.writeScript(t, "dhcp-note", "nsenter --net="+f.netnsDir(1)+"/shop.p1 ip -4 -o address show eth0 >"+hookLog+"\n")
	f.startAgent(t, 1, "--allowed-programs", logScript)
	f.apply(t, attachmentYAML("p1", "web", "hv1", "plug: {type: netns, configure: dhcp, postCreateExec: ["+logScript+"]}")+
		attachmentYAML("p2", "leased", "hv2", dhcpPlug)+attachmentYAML("p3", "six", "hv1", dhcpPlug))
	f.waitPlugged(t, 1, "p1")
	f.waitPlugged(t, 2, "p2")
	f.waitPlugged(t, 1, "p3")
	f.waitUp(t, "p1", "p2", "p3")
	require.Contains(t, strings.Join(readLines(t, hookLog), " "), f.firstAddress(t, "p1").String()+"/24", "the hook must run after the lease is applied")

	f.waitReachable(t, 1, "p1", f.firstAddress(t, "p2"))
	ipv6Only := f.readLease(t, 1, "p3").Addresses[0].Addr()
	f.waitReachable(t, 2, "p2", ipv6Only)
	require.Equal(t, 3, f.ping(t, 1, "p3", f.readLease(t, 2, "p2").Addresses[1].Addr(), 3))

	require.Contains(t, f.runGuestIP(t, 1, "p1", "-o", "link", "show", "eth0"), "mtu 1400", "option 26")
	routes := f.runGuestIP(t, 1, "p1", "-4", "route")
	require.Contains(t, routes, "default via 10.10.1.1 dev eth0", "option 121 overrides option 3")
	require.Contains(t, routes, "10.10.11.0/24 dev eth0 scope link", "the tier's other prefix")
	require.Contains(t, f.runGuestIP(t, 2, "p2", "-4", "route"), "default via 10.10.3.1 dev eth0", "option 3")
	routes = f.runGuestIP(t, 2, "p2", "-6", "route")
	require.Contains(t, routes, "fd00:10:3::/64 dev eth0 proto kernel", "on-link prefix from the router advertisement")
	require.Regexp(t, `default .*dev eth0 proto ra`, routes)

	lease := f.readLease(t, 2, "p2")
	require.Equal(t, int64(3600), lease.Seconds)
	require.Equal(t, lease.ObtainedAt.Add(30*time.Minute), lease.RenewAt)
	require.Equal(t, "10.10.3.1", lease.Servers[0])
	require.Len(t, lease.DNS, 2)
	require.True(t, new(f.readLease(t, 1, "p3")).IsInfinite())
	f.deleteAttachments(t, "p1", "p2", "p3")
	f.waitUnplugged(t, 1, "p1")
	f.waitUnplugged(t, 2, "p2")
	f.waitUnplugged(t, 1, "p3")
}

// testDHCPRenewsLease checks that a short lease is renewed repeatedly without packet loss, and that
// changed options are applied.
func (f *fixture) testDHCPRenewsLease(t *testing.T) {
	testflag.LongOnly(t)
	f.startAgent(t, 1)
	f.apply(t, dhcpTiers+attachmentYAML("q1", "brief", "hv1", dhcpPlug))
	before := f.waitPlugged(t, 1, "q1")
	first := f.readLease(t, 1, "q1")
	require.Equal(t, int64(10), first.Seconds)
	f.waitReachable(t, 1, "q1", netip.MustParseAddr("10.10.4.1"))
	lost := make(chan int, 1)
	go func() { lost <- 300 - f.ping(t, 1, "q1", netip.MustParseAddr("10.10.4.1"), 300) }()
	require.True(t, pollUntil(func() bool { return f.readLease(t, 1, "q1").ObtainedAt.After(first.RenewAt) }), "renewed twice")
	require.Zero(t, <-lost)

	f.apply(t, strings.ReplaceAll(networkYAML, "mtu: 1400", "mtu: 1300"))
	require.True(t, pollUntil(func() bool { return strings.Contains(f.runGuestIP(t, 1, "q1", "link"), "mtu 1300") }))
	f.apply(t, networkYAML+"---"+strings.ReplaceAll(dhcpTiers, "[10.10.4.0/24]", "[10.10.4.0/24, 10.10.14.0/24]"))
	require.True(t, pollUntil(func() bool { return strings.Contains(f.runGuestIP(t, 1, "q1", "route"), "10.10.14.0/24") }))
	f.apply(t, dhcpTiers)
	require.True(t, pollUntil(func() bool { return !strings.Contains(f.runGuestIP(t, 1, "q1", "route"), "10.10.14.0/24") }))
	require.Contains(t, f.runGuestIP(t, 1, "q1", "route"), "default via 10.10.4.1")
	require.Equal(t, before.UUID, f.waitPlugged(t, 1, "q1").UUID)

	f.apply(t, attachmentYAML("q1", "brief", "hv1", "plug: {type: netns, configure: static}"))
	require.True(t, pollUntil(func() bool {
		i := f.managedInterfaces(t, 1)["q1"]
		return i.UUID != before.UUID && i.ExternalIDs["ovn-vpc:state"] == "plugged" && i.ExternalIDs["ovn-vpc:lease"] == ""
	}), "changing spec.plug.configure must recreate the interface")
	f.deleteAttachments(t, "q1")
	f.waitUnplugged(t, 1, "q1")
}

// testDHCPLeaseSurvivesRestart checks that a restarted agent keeps an existing lease.
func (f *fixture) testDHCPLeaseSurvivesRestart(t *testing.T) {
	p := f.startAgent(t, 1)
	f.apply(t, dhcpTiers+attachmentYAML("v1", "leased", "hv1", dhcpPlug))
	before := f.waitPlugged(t, 1, "v1")
	stopWatching := f.watchNetwork(t, 1, "v1")
	p.kill(t)
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("v2", "leased", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "v2")
	after := f.waitPlugged(t, 1, "v1")
	require.Equal(t, before.UUID, after.UUID)
	require.Equal(t, before.ExternalIDs["ovn-vpc:lease"], after.ExternalIDs["ovn-vpc:lease"])
	// Ignore late kernel notifications about the IPv6 address that was added earlier.
	late := regexp.MustCompile(`(?m)^(\d+: eth0 +inet6 fd00:\S+ scope global nodad|` +
		`\s+valid_lft forever preferred_lft forever|local fd00:\S+ dev eth0 table local proto kernel .*)\s*$`)
	require.Empty(t, strings.TrimSpace(late.ReplaceAllString(stopWatching(), "")), "the guest's network configuration must not change")
	f.deleteAttachments(t, "v1", "v2")
	f.waitUnplugged(t, 1, "v1")
	f.waitUnplugged(t, 1, "v2")
}

// watchNetwork records changes to a guest's links, addresses and routes. The returned function
// stops recording and returns the changes.
func (f *fixture) watchNetwork(t *testing.T, hv int, name string) func() string {
	t.Helper()
	var output syncBuffer
	cmd := exec.CommandContext(t.Context(), "nsenter", "--net="+filepath.Join(f.netnsDir(hv), "shop."+name), "ip", "monitor", "link", "address", "route")
	cmd.Stdout = &output
	require.NoError(t, cmd.Start())
	// Toggle a route until ip monitor reports it, which shows that the monitor is ready.
	for n := 0; output.String() == ""; n++ {
		require.Less(t, n, 100)
		f.runGuestIP(t, hv, name, "route", "add", "192.0.2.0/24", "dev", "eth0")
		f.runGuestIP(t, hv, name, "route", "del", "192.0.2.0/24")
	}
	return func() string {
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait() // killed
		var changes []string
		for line := range strings.Lines(output.String()) {
			if !strings.Contains(line, "192.0.2.0/24") {
				changes = append(changes, line)
			}
		}
		return strings.Join(changes, "")
	}
}

// testDHCPTimeoutIsReported checks that an unresponsive DHCP server is reported, does not block
// other ports, and does not cost a guest the address of its expired lease.
func (f *fixture) testDHCPTimeoutIsReported(t *testing.T) {
	testflag.LongOnly(t)
	ctx := t.Context()
	f.startAgent(t, 1)
	f.apply(t, dhcpTiers+attachmentYAML("u1", "brief", "hv1", dhcpPlug))
	f.waitPlugged(t, 1, "u1")
	require.NoError(t, f.hypervisor(1).Kill(ctx, "controller"))
	f.apply(t, attachmentYAML("u2", "web", "hv1", dhcpPlug)+attachmentYAML("u3", "web", "hv1", "plug: {type: netns}"))
	require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)["u3"].ExternalIDs["ovn-vpc:state"] == "plugged" }))
	timedOut := func(name, state string) bool {
		ids := f.managedInterfaces(t, 1)[name].ExternalIDs
		return ids["ovn-vpc:state"] == state && strings.Contains(ids["ovn-vpc:error"], "no response from DHCP server")
	}
	require.True(t, pollUntil(func() bool { return timedOut("u2", "plugging") && timedOut("u1", "plugged") }))
	expiry := f.readLease(t, 1, "u1").ObtainedAt.Add(10 * time.Second)
	require.True(t, pollUntil(func() bool { return time.Now().After(expiry) }))
	require.Contains(t, f.runGuestIP(t, 1, "u1", "address"), f.firstAddress(t, "u1").String())
	require.NoError(t, f.hypervisor(1).Start(ctx, "controller"))
	for _, name := range []string{"u1", "u2"} {
		f.waitPlugged(t, 1, name)
		require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)[name].ExternalIDs["ovn-vpc:error"] == "" }))
	}
	require.True(t, f.readLease(t, 1, "u1").ObtainedAt.After(expiry))
	f.deleteAttachments(t, "u1", "u2", "u3")
	f.waitUnplugged(t, 1, "u1")
}

// testDHCPMustBeEnabledOnTier checks that a DHCP plug cannot join a tier without DHCP, and that
// DHCP cannot be disabled while such a plug exists.
func (f *fixture) testDHCPMustBeEnabledOnTier(t *testing.T) {
	f.apply(t, dhcpTiers)
	requireRejected := func(yaml, message string) {
		set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(yaml)})
		require.Empty(t, diagnostics)
		_, err := f.engine.Apply(t.Context(), set, false, api.WaitSB)
		var invalid *api.InvalidError
		require.ErrorAs(t, err, &invalid)
		require.Contains(t, invalid.Diagnostics.String(), message)
	}
	requireRejected(attachmentYAML("z1", "quiet", "hv1", dhcpPlug), "spec.plug.configure: Tier shop/quiet has DHCP disabled")
	f.apply(t, attachmentYAML("z2", "brief", "hv1", dhcpPlug))
	requireRejected(strings.ReplaceAll(dhcpTiers, "leaseTime: 10}", "enabled: false}"), "Attachment shop/z2 is configured by DHCP")
	f.deleteAttachments(t, "z2")
}
