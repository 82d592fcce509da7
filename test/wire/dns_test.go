package wire_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// TestDNS runs all subtests on one lab. Each leaves the VPCs shop and twin with working resolvers.
func TestDNS(t *testing.T) {
	d := newDNSLab(t)
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Dig", d.testDig},
		{"Libraries", d.testLibraries},
		{"IPv6Only", d.testIPv6Only},
		{"WithoutDefaultRoute", d.testWithoutDefaultRoute},
		{"ClosedPolicies", runAtFullLevel(d.testClosedPolicies)},
		{"CentralizedRouting", d.testCentralizedRouting},
		{"Forwarding", d.testForwarding},
		{"WithoutResolver", d.testWithoutResolver},
		{"OnlyPort53", d.testOnlyPort53},
		{"OutsidersGetNothing", d.testOutsidersGetNothing},
		{"NoBypassByForgedSource", d.testNoBypassByForgedSource},
		{"NoLeakByUnknownMAC", d.testNoLeakByUnknownMAC},
		{"Flood", runAtFullLevel(d.testFlood)},
		{"OtherVPCStartsAndStops", runAtFullLevel(d.testOtherVPCStartsAndStops)},
		{"Migration", runAtFullLevel(d.testMigration)},
		{"LastGuestLeaves", runInLongMode(d.testLastGuestLeaves)},
		{"SouthboundDown", runAtFullLevel(d.testSouthboundDown)},
		{"ChassisDeleted", runAtFullLevel(d.testChassisDeleted)},
		{"InterfaceDeleted", runAtFullLevel(d.testInterfaceDeleted)},
		{"AgentRestart", runAtFullLevel(d.testAgentRestart)},
		{"VSwitchRestart", runInLongMode(d.testVSwitchRestart)},
	} {
		t.Run(subtest.name, subtest.test)
		d.requireNoAbort(t)
		d.flushConntrack(t)
	}
}

func runDig(t *testing.T, g *guest, arguments string) string {
	t.Helper()
	out, err := g.Exec(t.Context(), "dig", strings.Fields("-r +timeout=20 "+arguments)...)
	require.NoError(t, err, out)
	return out
}

func (d *dnsLab) testDig(t *testing.T) {
	for _, options := range []string{"@" + resolver4, "@" + resolver6, "+tcp @" + resolver4, "+tcp @" + resolver6} {
		out := runDig(t, d.client, options+` +short APP-1.shop.internal app-1.shop.internal AAAA -x 10.10.2.11 -x fd00:10:2::11
			db.shop.internal git.example.com old.shop.internal`)
		require.Equal(t, []string{
			"10.10.2.11", "fd00:10:2::11", "app-1.shop.internal.", "app-1.shop.internal.", "10.10.2.50", "192.0.2.7", "10.10.2.13",
		}, strings.Fields(out), options)
	}
	const server = "@" + resolver4
	require.Regexp(t, `status: NOERROR.*\n.* aa .*ANSWER: 0,`, runDig(t, d.client, server+" db.shop.internal AAAA"))
	require.Regexp(t, `(?s)status: NXDOMAIN.*status: NXDOMAIN`, runDig(t, d.client, server+" nope.shop.internal -x 10.10.9.9"))

	require.Regexp(t, `flags:.* tc `, runDig(t, d.client, server+" +ignore large.example.org"))
	require.Len(t, strings.Fields(runDig(t, d.client, server+" +short large.example.org")), largeAnswer)

	waitForAnswer(t, d.twin, "app-1.shop.internal", "10.10.2.99")
	waitForAnswer(t, d.twin, "db.shop.internal", "NXDOMAIN")
}

// stubResolver runs programs in a guest, in a private mount namespace whose /etc has only a resolv.conf.
type stubResolver struct {
	guest *lab.Guest
	etc   string
}

// newStubResolver lets libraries wait for longer than run does, so that run fails if they ignore an answer.
func newStubResolver(t *testing.T, g *lab.Guest, server, domain string) stubResolver {
	s := stubResolver{guest: g, etc: t.TempDir()}
	config := fmt.Sprintf("nameserver %s\nsearch %s\noptions timeout:30 attempts:1\n", server, domain)
	require.NoError(t, os.WriteFile(filepath.Join(s.etc, "resolv.conf"), []byte(config), 0o644))
	return s
}

func (s stubResolver) run(t *testing.T, command string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	out, err := s.guest.Exec(ctx, "unshare", "--mount", "sh", "-ec", `mount --bind "$0" /etc; exec `+command, s.etc)
	require.NoError(t, ctx.Err(), command)
	return out, err
}

func (s stubResolver) requireOutput(t *testing.T, command string, want ...string) {
	t.Helper()
	out, err := s.run(t, command)
	require.NoError(t, err, out)
	require.Subset(t, strings.Fields(out), want, command)
}

// testLibraries resolves names with the settings from a lease.
func (d *dnsLab) testLibraries(t *testing.T) {
	musl := filepath.Join(t.TempDir(), "lookup")
	out, err := exec.CommandContext(t.Context(), "musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput()
	require.NoError(t, err, "%s", out)
	lease := bareGuest{Guest: d.client.Guest}.runUdhcpc(t)
	require.Equal(t, resolver4, lease["dns"])
	stub := newStubResolver(t, d.client.Guest, lease["dns"], lease["domain"])

	for lookup, unknown := range map[string]string{
		"getent -s dns ahosts": "", // glibc
		musl:                   "Name does not resolve",
		"busybox nslookup":     "NXDOMAIN",
	} {
		stub.requireOutput(t, lookup+" app-1", "10.10.2.11", "fd00:10:2::11")
		stub.requireOutput(t, lookup+" db.shop.internal", "10.10.2.50") // musl needs an empty answer for AAAA
		stub.requireOutput(t, lookup+" www.example.org", upstream1)
		out, err := stub.run(t, lookup+" nope")
		require.Error(t, err, out)
		require.Contains(t, out, unknown)
	}
	stub.requireOutput(t, "getent -s dns hosts 10.10.2.50 fd00:10:1::11", "db.shop.internal", "web-1.shop.internal")

	// Without an upstream server, a public name fails at once.
	refused, err := newStubResolver(t, d.twin.Guest, resolver4, "shop.internal").run(t, "getent -s dns ahosts www.example.org")
	require.Error(t, err, refused)
}

func (d *dnsLab) testIPv6Only(t *testing.T) {
	d.apply(t, resourceYAML("VPC", "six", `cidrs: ["fd00:6::/32"], dns: {enabled: true}`)+
		resourceYAML("Tier", "web, vpc: six", `cidrs: ["fd00:6:1::/64"]`)+
		resourceYAML("Attachment", "web-1, vpc: six", `tier: web, addresses: ["fd00:6:1::11"]`))
	g := d.startGuest(t, 0, "six", "web-1", "six")
	waitForAnswer(t, g, "web-1.six.internal", "NOERROR")
	newStubResolver(t, g.Guest, resolver6, "six.internal").requireOutput(t, "getent -s dns ahosts web-1", "fd00:6:1::11")

	bare := bareGuest{Guest: g.Guest}
	advertisement := bare.expectPacket(t, func(p lab.Packet) bool { return p.ICMPType() == 134 })
	bare.solicitRouter(t)
	require.Contains(t, string(advertisement().Data), string(netip.MustParseAddr(resolver6).AsSlice()))
	require.Equal(t, resolver6, bare.runDhclient(t, "-6")["dhcp6_name_servers"])
}

// testWithoutDefaultRoute reaches the resolver by the routes that the tier announces, and then as an on-link address.
func (d *dnsLab) testWithoutDefaultRoute(t *testing.T) {
	d.apply(t, resourceYAML("Tier", "island, vpc: shop", `cidrs: [10.10.3.0/24, "fd00:10:3::/64"], dhcp: {defaultRoute: false}`))
	g := d.addGuest(t, 0, "shop", "island", "island", "10.10.3.11", "fd00:10:3::11", "")
	require.NoError(t, g.WaitInstalled(t.Context()))
	changeRoutes := func(commands string) {
		out, err := g.Exec(t.Context(), "sh", "-ec", commands)
		require.NoError(t, err, out)
	}
	changeRoutes("ip route del default; ip -6 route del default")

	bare := bareGuest{Guest: g.Guest}
	require.Contains(t, bare.runUdhcpc(t)["staticroutes"], resolver4+"/32 10.10.3.1")
	changeRoutes("ip route add " + resolver4 + " via 10.10.3.1")
	bare.solicitRouter(t)
	require.NoError(t, g.AddAddress(netip.PrefixFrom(g.v6, 64)))
	waitForAnswer(t, g, "db.shop.internal", "10.10.2.50")

	changeRoutes("ip route del " + resolver4 + "; ip route add 169.254.0.0/16 dev eth0")
	waitForAnswer(t, g, "db.shop.internal", "10.10.2.50")
}

// testClosedPolicies checks that a guest can always resolve names, and that this opens port 53 of nothing else.
func (d *dnsLab) testClosedPolicies(t *testing.T) {
	d.apply(t, dnsVPCYAML("closed", "dns: {enabled: true}")+
		resourceYAML("Gateway", "internet, vpc: closed", "network: public, addresses: [203.0.113.11]"))
	client := d.addGuest(t, 0, "closed", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	server := d.addGuest(t, 0, "closed", "app", "app-1", "10.10.2.11", "fd00:10:2::11", "")
	require.NoError(t, server.WaitInstalled(t.Context()))
	stateful, stateless := aclYAML("closed", "web", aclSpec{}), aclYAML("closed", "web", aclSpec{stateless: true})
	group := resourceYAML("SecurityGroup", "markers, vpc: closed", fmt.Sprintf(`defaults: {egress: deny},
		rules: [{protocol: udp, ports: [%[1]d]}, {direction: egress, protocol: udp, ports: [%[1]d]}]`, markerPort))

	// Each step keeps the resources of the earlier ones.
	for _, step := range []struct {
		name, documents string
		open            bool
	}{
		{"open", aclYAML("closed", "web", allowAll()), true},
		{"stateless", stateless, false},
		{"stateful", stateful, false},
		{"floating IP", resourceYAML("FloatingIP", "web, vpc: closed",
			"address: 203.0.113.21, attachment: web-1, distributed: true"), false},
		{"load balancer", resourceYAML("LoadBalancer", "api, vpc: closed",
			"scheme: internal, tier: web, address: 10.10.1.100, listeners: [{port: 53, protocol: udp}], backends: [web-1]"), false},
		{"group", aclYAML("closed", "web", allowAll()) + group +
			resourceYAML("Attachment", "web-1, vpc: closed", "tier: web, securityGroups: [markers]"), false},
		{"group and ACL", stateful, false},
	} {
		d.apply(t, step.documents)
		t.Log(step.name)
		waitForAnswer(t, client, "app-1.closed.internal", "10.10.2.11")
		for _, f := range []family{ipv4, ipv6} {
			d.requireDelivery(t, step.open, client, server, d.newUDP(client, server, f, 53), step.name+": to port 53")
			answer := lab.UDP(netip.AddrPortFrom(server.addr(f), 53), netip.AddrPortFrom(client.addr(f), d.nextPort()), d.uniquePayload())
			d.requireDelivery(t, step.open, server, client, server.viaRouter(answer), step.name+": from port 53")
		}
	}
	waitForAnswer(t, client, "api.closed.internal", "10.10.1.100")
}

// testCentralizedRouting needs the agent of the VPC's chassis, which has none of its guests.
func (d *dnsLab) testCentralizedRouting(t *testing.T) {
	d.apply(t, dnsVPCYAML("central", "dns: {enabled: true}, distributedRouting: false, chassis: hv2"))
	g := d.addGuest(t, 0, "central", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	waitForAnswer(t, g, "web-1.central.internal", "10.10.1.11")
	waitForMetric(t, d.hv2, `dns_queries_total\{result="local",vpc="central"\} \d+`)
}

func (d *dnsLab) testForwarding(t *testing.T) {
	waitForAnswer(t, d.client, "whoami.example.org", "203.0.113.101")
	waitForAnswer(t, d.server, "whoami.example.org", "203.0.113.102")
	waitForAnswer(t, d.twin, "www.example.org", "REFUSED")

	keepResolving(t, d.client, noOutage, "db.shop.internal", "10.10.2.50")
	keepResolving(t, d.client, noOutage, "www.example.org", upstream1, upstream2, "REFUSED")
	for _, step := range []struct{ documents, want string }{
		{publicNetworkYAML(upstream2), upstream2},
		{shopYAML(", forward: false"), "REFUSED"},
		{shopYAML(""), upstream2},
		{publicNetworkYAML(""), "REFUSED"},
		{publicNetworkYAML(upstream1), upstream1},
	} {
		d.apply(t, step.documents)
		waitForAnswer(t, d.client, "www.example.org", step.want)
	}
}

// addPlainVPC adds a VPC with a gateway but without DNS, and returns its guest.
func (d *dnsLab) addPlainVPC(t *testing.T, vpc, cidr, publicAddress string) *guest {
	d.apply(t, resourceYAML("VPC", vpc, "cidrs: ["+cidr+"]")+
		resourceYAML("Tier", "web, vpc: "+vpc, "cidrs: ["+cidr+"], acl: default-allow")+
		resourceYAML("Gateway", "internet, vpc: "+vpc, "network: public, addresses: ["+publicAddress+"]")+
		resourceYAML("Attachment", "web-1, vpc: "+vpc, "tier: web"))
	g := d.startGuest(t, 0, vpc, "web-1", vpc)
	waitForEcho(t, g.Guest, "udp", upstream1+":80")
	return g
}

func (d *dnsLab) testWithoutResolver(t *testing.T) {
	g := d.addPlainVPC(t, "plain", "10.20.0.0/24", "203.0.113.12")
	lease := bareGuest{Guest: g.Guest}.runUdhcpc(t)
	require.Equal(t, upstream1, lease["dns"])
	newStubResolver(t, g.Guest, lease["dns"], ".").requireOutput(t, "getent -s dns ahosts whoami.example.org", "203.0.113.12")
	require.Empty(t, listResolverPorts(t, d.hv1, "plain"))
}
