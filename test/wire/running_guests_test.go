package wire_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// configuringScript replaces dhclient's own script, which would change the host's files. Unlike that script,
// it also applies the routes and the MTU of a renewal, as systemd-networkd does.
const configuringScript = `#!/bin/sh
case $reason in
BOUND | RENEW | REBIND | REBOOT)
	[ "$old_ip_address" = "$new_ip_address" ] || ip -4 address flush dev eth0
	ip link set eth0 mtu "$new_interface_mtu"
	ip address replace "$new_ip_address/$new_subnet_mask" dev eth0
	ip route flush default
	[ -z "$new_routers" ] || ip route add default via "$new_routers" ;;
EXPIRE | RELEASE | STOP) ip -4 address flush dev eth0 ;;
PREINIT6) until ip -6 address show dev eth0 scope link | grep -q inet6; do sleep 0.1; done ;;
BOUND6 | RENEW6 | REBIND6) ip address replace "$new_ip6_address/128" dev eth0 ;;
EXPIRE6 | RELEASE6 | STOP6) ip address delete "$old_ip6_address/128" dev eth0 ;;
esac
exit 0
`

// dhclientWrapper runs a private copy of dhclient (see runDhclient), with the files in its directory.
const dhclientWrapper = `#!/bin/sh
dir=$(dirname "$0")
family=4
[ "$1" != -6 ] || family=6
touch "$dir/dhclient$family.leases"
exec "$dir/program" -cf "$dir/config" -sf "$dir/script" -lf "$dir/dhclient$family.leases" -pf "$dir/pid$family" "$@"
`

// The endpoints of the server that a leasingGuest talks to, in another tier.
const (
	leasingServer4 = "10.0.9.9:80"
	leasingServer6 = "[fd00:0:0:9::9]:80"
)

// leasingGuest is a guest that dhclient and router advertisements keep configured. It has a VPC of its own.
type leasingGuest struct {
	bareGuest
	w      *wireLab
	server *guest
	dir    string
}

// TestChangesUnderRunningGuests checks that the warnings about running guests are true, and runs their remedies.
func TestChangesUnderRunningGuests(t *testing.T) {
	testflag.FullOnly(t)
	w := newEmptyWireLab(t, 1, "")
	t.Run("Addresses", w.testNewAddresses)
	t.Run("ExpiredLease", runInLongMode(w.testExpiredLease))
	t.Run("Gateway", runInLongMode(w.testNewTierGateway))
	t.Run("LargerPrefixes", runInLongMode(w.testLargerPrefixes))
	t.Run("AddedIPv6Prefix", runInLongMode(w.testAddedIPv6Prefix))
	t.Run("SLAAC", runInLongMode(w.testSwitchToSLAAC))
	t.Run("MTU", runInLongMode(w.testLargerMTU))
	t.Run("NoDefaultRoute", runInLongMode(w.testLostDefaultRoute))
	t.Run("NoDHCP", runInLongMode(w.testLostDHCP))
	t.Run("HarmlessChanges", runInLongMode(w.testHarmlessChanges))
}

const (
	leasingTier      = `cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"], acl: default-allow, `
	leasingAddresses = `addresses: [10.0.1.11, "fd00:0:0:1::11"]`
	changedAddresses = `addresses: [10.0.1.21, "fd00:0:0:1::21"]`
)

func (w *wireLab) startLeasingGuest(t *testing.T, dhcp string) *leasingGuest {
	t.Helper()
	g := &leasingGuest{bareGuest: w.bootGuest(t, leasingTier+"dhcp: {"+dhcp+"}", leasingAddresses), w: w, dir: t.TempDir()}
	w.apply(t, resourceYAML("Tier", "b, vpc: "+g.vpc, `cidrs: [10.0.9.0/24, "fd00:0:0:9::/64"], acl: default-allow`))
	g.server = w.addGuest(t, 0, g.vpc, "b", "server", "10.0.9.9", "fd00:0:0:9::9", "")
	for name, text := range map[string]string{"dhclient": dhclientWrapper, "script": configuringScript, "config": "also request interface-mtu;"} {
		require.NoError(t, os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o755))
	}
	g.solicitRouter(t)
	t.Cleanup(func() { g.run(t, "dhclient -x eth0; dhclient -6 -x eth0") })
	g.run(t, fmt.Sprintf(`cp "$(PATH=${PATH#*:} command -v dhclient)" %s/program; dhclient eth0; dhclient -6 eth0`, g.dir))
	waitForEcho(t, g.Guest, "tcp", leasingServer4, leasingServer6)
	return g
}

// run runs shell commands in the guest. It also works in a cleanup function.
func (g *leasingGuest) run(t *testing.T, commands string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), clientTimeout)
	defer cancel()
	out, err := g.Exec(ctx, "sh", "-ec", fmt.Sprintf("PATH=%s:$PATH; %s", g.dir, commands))
	require.NoError(t, err, out)
}

func (g *leasingGuest) tierYAML(fields string) string {
	return resourceYAML("Tier", "a, vpc: "+g.vpc, leasingTier+fields)
}

func (g *leasingGuest) attachmentYAML(fields string) string {
	return resourceYAML("Attachment", "x, vpc: "+g.vpc, "tier: a, "+fields)
}

// change applies documents, and returns the only warning, which must match a regular expression.
func (g *leasingGuest) change(t *testing.T, yaml, pattern string) diag.Diagnostic {
	t.Helper()
	warnings := g.w.applyUnderTraffic(t, yaml)
	require.Len(t, warnings, 1, warnings.String())
	require.Regexp(t, pattern, warnings[0].Problem)
	require.NoError(t, g.WaitInstalled(t.Context())) // a new first address replaces the port
	return warnings[0]
}

// requireCutOff checks that endpoints do not answer, whether or not the guest has a route to them.
func (g *leasingGuest) requireCutOff(t require.TestingT, endpoints ...string) {
	for _, to := range endpoints {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		outcome, _ := g.Probe(ctx, "tcp", netip.MustParseAddrPort(to))
		cancel()
		require.NotEqual(t, lab.Answered, outcome, to)
	}
}

// runRemedy runs the commands that a warning gives for dhclient, and checks that they reconnect the guest.
func (g *leasingGuest) runRemedy(t *testing.T, warning diag.Diagnostic) {
	t.Helper()
	_, commands, found := strings.Cut(warning.Fix, "with dhclient: ")
	require.True(t, found, warning.Fix)
	const leaseDir = "/var/lib/dhcp"
	require.Contains(t, commands, "rm -f "+leaseDir, "the test must not remove the host's files")
	g.run(t, strings.NewReplacer(leaseDir, g.dir, "for DHCPv6 also ", "").Replace(commands))
	waitForEcho(t, g.Guest, "tcp", leasingServer4, leasingServer6)
}

func (w *wireLab) testNewAddresses(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	warning := g.change(t, g.attachmentYAML(changedAddresses), "cuts off 1 running guest: IPv4 for up to 1h, IPv6 indefinitely$")
	g.requireCutOff(t, leasingServer4, leasingServer6)
	g.runRemedy(t, warning)
	addresses, err := g.Exec(t.Context(), "ip", "address", "show", "dev", "eth0")
	require.NoError(t, err)
	require.NotRegexp(t, `(10\.0\.1\.11|::11)/`, addresses, "the guest could still choose an old address as its source")
}

func (w *wireLab) testExpiredLease(t *testing.T) {
	g := w.startLeasingGuest(t, "leaseTime: 10")
	// The guest has the old lease time, however long the new one is.
	warning := g.change(t, g.attachmentYAML(changedAddresses)+g.tierYAML(""), "IPv4 for up to 10s, IPv6 indefinitely$")
	waitForEcho(t, g.Guest, "tcp", leasingServer4)
	g.requireCutOff(t, leasingServer6)

	// OVN confirms the lease that the client has saved, so even a reboot can keep the old address.
	g.run(t, "dhclient -6 -x eth0; dhclient -6 eth0")
	g.waitIPv6(t, "address show dev eth0", "fd00:0:0:1::11/")
	g.requireCutOff(t, leasingServer6)
	g.runRemedy(t, warning)
}

func (w *wireLab) testNewTierGateway(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	warning := g.change(t, g.tierYAML("gatewayAddresses: [10.0.1.254]"), "gateway 10.0.1.1 cuts off .*: IPv4 indefinitely, IPv6 for up to 10m$")
	g.requireCutOff(t, leasingServer4, leasingServer6)
	g.runRemedy(t, warning)
}

// growTier gives the guest's tier other prefixes, and an ACL that denies routed connections. It then starts a new guest with
// two addresses, and returns the warning.
func (g *leasingGuest) growTier(t *testing.T, prefixes, v4, v6, pattern string) diag.Diagnostic {
	t.Helper()
	acl := aclSpec{rules: []string{"{number: 10, direction: egress, tiers: [b]}"}}
	warning := g.change(t, aclYAML(g.vpc, "to-server", acl)+resourceYAML("Tier", "a, vpc: "+g.vpc, "acl: to-server, "+prefixes), pattern)

	young := g.w.addGuest(t, 0, g.vpc, "a", "young", v4, v6, "")
	require.NoError(t, young.WaitInstalled(t.Context()))
	require.NoError(t, young.WaitPing(g.w.limitWait(t), young.gw4))
	return warning
}

func (w *wireLab) testLargerPrefixes(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	warning := g.growTier(t, `cidrs: [10.0.0.0/23, "fd00::/63"]`, "10.0.0.7", "fd00::7",
		"1 running guest cannot reach the tier's new addresses: IPv4 for up to 1h, IPv6 for up to 10m$")
	young := []string{"10.0.0.7:80", "[fd00::7]:80"}
	g.requireCutOff(t, young...)
	waitForEcho(t, g.Guest, "tcp", leasingServer4, leasingServer6)

	g.runRemedy(t, warning)
	waitForEcho(t, g.Guest, "tcp", young...)
}

// testAddedIPv6Prefix checks that the next periodic router advertisement is enough for IPv6.
func (w *wireLab) testAddedIPv6Prefix(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	g.growTier(t, `cidrs: [10.0.1.0/24, "fd00:0:0:1::/64", "fd00:0:0:2::/64"]`, "10.0.1.7", "fd00:0:0:2::7", "addresses: IPv6 for up to 10m$")
	const young = "[fd00:0:0:2::7]:80"
	g.requireCutOff(t, young)

	_, err := w.lab.Sandbox().NBCtl(t.Context(), "--wait=hv", "set", "Logical_Router_Port", g.vpc+"/a/gw",
		"ipv6_ra_configs:min_interval=3", "ipv6_ra_configs:max_interval=4")
	require.NoError(t, err)

	// ovn-controller notices the shorter interval only when a packet wakes it, such as a neighbor solicitation.
	g.run(t, "ip -6 neighbor flush dev eth0")
	waitForEcho(t, g.Guest, "tcp", leasingServer6)
	g.waitIPv6(t, "route", "fd00:0:0:2::/64 dev eth0")
	waitForEcho(t, g.Guest, "tcp", young)
}

func (w *wireLab) testSwitchToSLAAC(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	warning := g.change(t, g.tierYAML("dhcp: {ipv6Mode: slaac}")+g.attachmentYAML(""), "cut off 1 running guest: IPv6 indefinitely$")
	g.requireCutOff(t, leasingServer6)
	waitForEcho(t, g.Guest, "tcp", leasingServer4)
	warning.Fix, _, _ = strings.Cut(warning.Fix, "; for DHCPv6 also")
	g.runRemedy(t, warning)
}

// testLargerMTU lets the server stand for a guest that has learned the new MTU first.
func (w *wireLab) testLargerMTU(t *testing.T) {
	g := w.startLeasingGuest(t, "")
	ping := func() error {
		_, err := g.server.Exec(t.Context(), "ping", "-n", "-c", "1", "-W", "1", "-s", "1372", "10.0.1.11")
		return err
	}
	setServerMTU := func(mtu string) {
		out, err := g.server.Exec(t.Context(), "ip", "link", "set", "eth0", "mtu", mtu)
		require.NoError(t, err, out)
	}
	setServerMTU("1280")
	require.NoError(t, ping())

	g.change(t, resourceYAML("VPC", g.vpc, `cidrs: [10.0.0.0/16, "fd00::/16"], mtu: 1400`), "2 running guests from large packets")
	setServerMTU("1400")
	require.Error(t, ping())

	g.run(t, "ip link set eth0 mtu 1400")
	_, err := g.Hypervisor().Vsctl(t.Context(), "set", "Interface", g.findInterface(t), "mtu_request=1400")
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) { require.NoError(c, ping()) }, waitTimeout, conversationInterval)
}

// findInterface returns the name of the guest's interface on its hypervisor.
func (g *leasingGuest) findInterface(t *testing.T) string {
	t.Helper()
	name, err := g.Hypervisor().Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface",
		fmt.Sprintf("external_ids:iface-id=%q", g.attachment.InterfaceID))
	require.NoError(t, err)
	return strings.TrimSpace(name)
}

func (w *wireLab) testLostDefaultRoute(t *testing.T) {
	w.checkDelayedCutoff(t, "defaultRoute: false", "will be cut off from its destination: IPv4 within 10s$")
}

func (w *wireLab) testLostDHCP(t *testing.T) {
	w.checkDelayedCutoff(t, "enabled: false", "will be cut off: IPv4 within 10s, IPv6 within 18h12m15s$")
}

// checkDelayedCutoff changes a tier's DHCP settings, and checks that the guest loses IPv4 with its lease.
func (w *wireLab) checkDelayedCutoff(t *testing.T, dhcp, pattern string) {
	g := w.startLeasingGuest(t, "leaseTime: 10")
	g.change(t, g.tierYAML("dhcp: {"+dhcp+"}"), pattern)
	require.EventuallyWithT(t, func(c *assert.CollectT) { g.requireCutOff(c, leasingServer4) }, waitTimeout, conversationInterval)
	waitForEcho(t, g.Guest, "tcp", leasingServer6)
}

func (w *wireLab) testHarmlessChanges(t *testing.T) {
	g := w.startLeasingGuest(t, "dnsServers: [9.9.9.9]")
	for _, yaml := range []string{
		g.tierYAML(`gatewayAddresses: ["fd00:0:0:1::ff"], dhcp: {leaseTime: 60, dnsServers: [1.1.1.1], domain: a.org, routes: [{destination: 172.16.0.0/12}]}`),
		resourceYAML("Tier", "a, vpc: "+g.vpc, `cidrs: [10.0.1.0/25, "fd00:0:0:1::/64"], acl: default-allow, dhcp: {dnsServers: [1.1.1.1]}`),
		g.attachmentYAML(`addresses: [10.0.1.21, 10.0.1.11, "fd00:0:0:1::21", "fd00:0:0:1::11"]`),
		g.attachmentYAML(changedAddresses + `, allowedAddresses: [10.0.1.11, "fd00:0:0:1::11"]`),
		g.attachmentYAML(`addresses: [10.0.1.21, 10.0.1.11, "fd00:0:0:1::21", "fd00:0:0:1::11"]`),
		g.attachmentYAML(changedAddresses + ", portSecurity: false"),
	} {
		require.Empty(t, w.applyUnderTraffic(t, yaml), yaml)
		require.NoError(t, g.WaitInstalled(t.Context()))
		waitForEcho(t, g.Guest, "tcp", leasingServer4, leasingServer6)
	}
}
