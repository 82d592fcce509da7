package wire_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const dnsYAML = `
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"],
  dns: {enabled: true, records: [{name: Git.Example.com, addresses: [192.0.2.7]}, {name: ntp, addresses: [192.0.2.8]}]}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.10.11.0/24, 10.10.1.0/24, "fd00:10:1::/64"], acl: web}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: app, vpc: shop}, spec: {cidrs: [10.10.2.0/24, "fd00:10:2::/64"], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: VirtualIP, metadata: {name: db, vpc: shop}, spec: {tier: app, addresses: [10.10.2.50]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: twin}, spec: {cidrs: [10.20.0.0/16, "fd00:20::/32"], dns: {enabled: true, domain: shop.internal}}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: app, vpc: twin}, spec: {cidrs: [10.20.2.0/24, "fd00:20:2::/64"], acl: default-allow}}
`

// dnsLab has two VPCs with the same domain. Both have an attachment app-1.
type dnsLab struct {
	*wireLab
	client, server, twin *guest
}

func (w *wireLab) testDNS(t *testing.T) {
	documents := dnsYAML + aclYAML("shop", "web", aclSpec{})
	version, err := w.lab.Sandbox().NBCtl(t.Context(), "--version")
	require.NoError(t, err)
	if regexp.MustCompile(`\d\d\.\d\d`).FindString(version) < "25.03" {
		set, _ := manifest.Load(manifest.Input{Name: "dns.yaml", Data: []byte(documents)})
		_, err := w.engine.Apply(t.Context(), set, false, api.WaitNone)
		require.Regexp(t, `dns.yaml:3:\d+: .*spec.dns.enabled: requires OVN 25.03`, fmt.Sprint(err))
		return
	}
	w.apply(t, documents)
	d := dnsLab{
		wireLab: w,
		client:  w.addGuest(t, 0, "shop", "web", "web-1", "10.10.1.11", "fd00:10:1::11", ""),
		server:  w.addGuest(t, 0, "shop", "app", "app-1", "10.10.2.11", "fd00:10:2::11", ""),
		twin:    w.addGuest(t, 0, "twin", "app", "app-1", "10.20.2.11", "fd00:20:2::11", ""),
	}
	for _, g := range []*guest{d.client, d.server, d.twin} {
		require.NoError(t, g.WaitInstalled(t.Context()))
		_, err := g.Listen("udp", 53)
		require.NoError(t, err)
	}
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.purgeDatapathFlows(t)
	t.Run("Dig", d.testDig)
	t.Run("GlibcWithDHCP", d.testGlibcWithDHCP)
	t.Run("NoBypassByAnswer", d.testNoBypassByAnswer)
	t.Run("PeerGetsNoAnswers", d.testPeerGetsNoAnswers)
	t.Run("ClosedPolicies", d.testClosedPolicies)
}

// runDig returns the answers to one or more queries.
func runDig(t *testing.T, g *guest, server netip.Addr, queries string) []string {
	t.Helper()
	out, err := g.Exec(t.Context(), "dig", strings.Fields(fmt.Sprintf("-r +short +timeout=20 @%s %s", server, queries))...)
	require.NoError(t, err, out)
	return strings.Fields(out)
}

func (d dnsLab) testDig(t *testing.T) {
	for _, gateway := range []netip.Addr{d.client.gw4, d.client.gw6} {
		require.Equal(t, []string{"10.10.2.11", "fd00:10:2::11", "app-1.shop.internal.", "app-1.shop.internal.", "10.10.2.50", "192.0.2.7"},
			runDig(t, d.client, gateway, "APP-1.shop.internal app-1.shop.internal AAAA -x 10.10.2.11 -x fd00:10:2::11 db.shop.internal git.example.com"))
	}
	require.Equal(t, []string{"10.20.2.11"}, runDig(t, d.twin, d.twin.gw4, "app-1.shop.internal"))
	require.Equal(t, []string{"10.10.1.11"}, runDig(t, d.server, netip.MustParseAddr("192.0.2.53"), "web-1.shop.internal"), "any server")
	unknown := d.twin.viaRouter(d.newQuery(d.twin.v4, d.twin.gw4, "web-1"))
	require.True(t, d.getsResponse(t, true, d.twin, matchRejection(unknown), unknown.Frame()), "a name of the other VPC")
}

// testGlibcWithDHCP resolves short names with the settings from a lease, in a private mount namespace.
func (d dnsLab) testGlibcWithDHCP(t *testing.T) {
	lease, etc := bareGuest{Guest: d.client.Guest}.runUdhcpc(t), t.TempDir()
	config := fmt.Sprintf("nameserver %s\nsearch %s\noptions edns0 timeout:20\n", lease["dns"], lease["domain"])
	require.NoError(t, os.WriteFile(filepath.Join(etc, "resolv.conf"), []byte(config), 0o644))
	out, err := d.client.Exec(t.Context(), "unshare", "--mount", "sh", "-ec",
		`mount --bind "$0" /etc; getent -s dns ahosts app-1 ntp; getent -s dns hosts 10.10.2.50 fd00:10:1::11`, etc)
	require.NoError(t, err, out)
	for _, want := range []string{"10.10.2.11", "fd00:10:2::11", "192.0.2.8", "db.shop.internal", "web-1.shop.internal"} {
		require.Contains(t, strings.Fields(out), want)
	}
}

// newQuery returns a query for the A record of a name in shop.internal (RFC 1035, 4.1).
func (d dnsLab) newQuery(src, server netip.Addr, label string) lab.Packet {
	query := []byte{0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, byte(len(label))}
	query = append(query, label+"\x04shop\x08internal\x00\x00\x01\x00\x01"...)
	return lab.UDP(netip.AddrPortFrom(src, d.nextPort()), netip.AddrPortFrom(server, 53), query)
}

// requireReply checks whether a routed packet gets a reply, either from OVN or from an echo service.
func (d dnsLab) requireReply(t *testing.T, want bool, from *guest, p lab.Packet, description string) {
	t.Helper()
	require.Equal(t, want, d.getsResponse(t, want, from, matchReply(p), from.viaRouter(p).Frame()), description)
}

// requireArrival checks whether a routed packet arrives. A packet to port 53 takes a detour through
// ovn-controller, so the marker must be such a packet too: a query for the gateway.
func (d dnsLab) requireArrival(t *testing.T, want bool, from, to *guest, p lab.Packet, description string) {
	t.Helper()
	capture, err := to.Capture(matchIncoming(matchPackets(p)))
	require.NoError(t, err)
	require.NoError(t, from.Send(from.viaRouter(p).Frame()))
	for _, g := range []*guest{from, to} { // one detour in each switch
		d.requireReply(t, true, g, d.newQuery(g.v4, g.gw4, "app-1"), description)
	}
	if want {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		_, err = capture.Wait(ctx, matchAny)
		require.NoError(t, err, description)
	}
	got, err := capture.Stop()
	require.NoError(t, err)
	require.Equal(t, want, len(got) > 0, description)
}

// testNoBypassByAnswer makes OVN answer in the name of a denied server, with a query that avoids the
// router. OVN tracks its answer as a connection, whose replies would bypass the egress rules.
func (d dnsLab) testNoBypassByAnswer(t *testing.T) {
	attack := func(works bool) {
		for f, mac := range map[family]net.HardwareAddr{ipv4: {0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, ipv6: {0x0a, 0, 0, 0, 0, 1}} {
			query := d.newQuery(d.client.addr(f), d.server.addr(f), "app-1")
			require.Equal(t, works, d.getsResponse(t, works, d.client, matchReply(query), query.WithMACs(d.client.mac, mac).Frame()))
			port, _ := query.Ports()
			data := lab.UDP(netip.AddrPortFrom(query.Src, port), netip.AddrPortFrom(query.Dst, 53), d.uniquePayload())
			d.requireArrival(t, works, d.client, d.server, data, "past the egress rules")
		}
	}
	attack(false)
	d.aclRowRemover(t, "from-lport", "32016")()
	attack(true)
}

func (d dnsLab) testPeerGetsNoAnswers(t *testing.T) {
	d.apply(t, `{apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: twin, vpc: shop}, spec: {peer: twin}}
---
{apiVersion: ovn-vpc/v1, kind: Peering, metadata: {name: shop, vpc: twin}, spec: {peer: shop}}`)
	d.injectDrift(t, "lr-policy-del", "twin", "32001") // the peer's own policy would drop the marked answers too
	d.requireReply(t, true, d.twin, d.newQuery(d.twin.v4, d.server.v4, "unknown"), "a guest's own server")
	for _, f := range []family{ipv4, ipv6} {
		d.requireReply(t, false, d.twin, d.newQuery(d.twin.addr(f), d.client.addr(f), "web-1"), "with the policy")
	}
	d.injectDrift(t, "lr-policy-del", "shop", "32001")
	d.requireReply(t, true, d.twin, d.newQuery(d.twin.v4, d.client.v4, "web-1"), "without the policy")
}

// testClosedPolicies checks that guests can always resolve names, and that port 53 opens nothing else.
func (d dnsLab) testClosedPolicies(t *testing.T) {
	const member = `---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: closed, vpc: shop}, spec: {defaults: {egress: deny}}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: web-1, vpc: shop}, spec: {tier: web, securityGroups: [closed]}}`
	for _, c := range []struct {
		name, documents string
		open            bool
	}{
		{"open", aclYAML("shop", "web", allowAll()), true},
		{"stateful", aclYAML("shop", "web", aclSpec{}), false},
		{"stateless", aclYAML("shop", "web", aclSpec{stateless: true}), false},
		{"member", aclYAML("shop", "web", allowAll()) + member, false},
	} {
		d.apply(t, c.documents)
		for f, gateway := range map[family]netip.Addr{ipv4: d.client.gw4, ipv6: d.client.gw6} {
			d.requireReply(t, true, d.client, d.newQuery(d.client.addr(f), gateway, "app-1"), c.name)
			query := d.newQuery(d.client.addr(f), d.server.addr(f), "unknown")
			d.requireArrival(t, c.open, d.client, d.server, query, c.name+": to port 53")
			forged := lab.UDP(netip.AddrPortFrom(d.server.addr(f), 53), netip.AddrPortFrom(d.client.addr(f), d.nextPort()), d.uniquePayload())
			d.requireArrival(t, c.open, d.server, d.client, forged, c.name+": from port 53")
		}
	}
}
