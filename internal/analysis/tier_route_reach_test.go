package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// shopWithFirewall returns a VPC without routes. The ACL of dmz lets TCP ports 22, 80 and 443 in, and
// 22 and 443 out. The ACL of app lets ports 80 and 443 in. IPv6 is routed.
func shopWithFirewall(firewall string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, " +
		`cidrs: [203.0.113.0/24, "2001:db8:f::/64"], chassis: [a, b], routablePrefixes: ["2001:db8::/48"], ` +
		"blockedPrefixes: [192.0.2.0/24]}}\n" +
		vpc("shop", `10.0.0.0/16, "2001:db8::/56"`) +
		document("Gateway", "shop", "out", "network: public, routedTiers: [app, db]") +
		document("ACL", "shop", "dmz", "defaults: {egress: deny}, rules: [{number: 1, direction: ingress, protocol: tcp, ports: [22, 80, 443]}, "+
			"{number: 2, direction: egress, protocol: tcp, ports: [22, 443]}]") +
		document("ACL", "shop", "app", "rules: [{number: 1, direction: ingress, protocol: tcp, ports: [80, 443]}]") +
		tierWith("shop", "dmz", `cidrs: [10.0.9.0/24, "2001:db8:0:9::/64"], acl: dmz`) +
		tierWith("shop", "app", `cidrs: [10.0.1.0/24, "2001:db8:0:1::/64"], acl: app`) +
		tierWith("shop", "db", `cidrs: [10.0.2.0/24, "2001:db8:0:2::/64"], acl: default-allow`) +
		tierWith("shop", "ops", "cidrs: [10.0.3.0/24], acl: default-allow") +
		document("Attachment", "shop", "fw", `tier: dmz, allowedAddresses: [0.0.0.0/0, "::/0"]`+firewall) +
		document("Attachment", "shop", "app-1", `tier: app, addresses: [10.0.1.11, "2001:db8:0:1::11"]`) +
		attachment("shop", "db-1", "db") + attachment("shop", "ops-1", "ops") +
		document("FloatingIP", "shop", "web", "address: 203.0.113.21, attachment: app-1") +
		document("PortForward", "shop", "tls", "address: 203.0.113.22, attachment: app-1, protocol: tcp, ports: [8443], targetPorts: [443]")
}

func inspectRoutes() string {
	return document("Route", "shop", "inspect", "destination: 0.0.0.0/0, tiers: [app], nextHops: [{attachment: fw}]") +
		document("Route", "shop", "inspect6", `destination: "::/0", tiers: [app], nextHops: [{attachment: fw}]`)
}

func privateRoutes() string {
	return document("Route", "shop", "private", "destination: 0.0.0.0/0, tiers: [db], blackhole: true") +
		document("Route", "shop", "private6", `destination: "::/0", tiers: [db], blackhole: true`)
}

// explainVerdict returns the reasons why an expectation such as "allow a b tcp/80" fails, or "holds".
func explainVerdict(t *testing.T, spec, query string) string {
	words := strings.Fields(query)
	fields := fmt.Sprintf("expect: %s, from: %q, to: %q, traffic: %s", words[0], words[1], words[2], strings.ReplaceAll(words[3], "/", " "))
	g, p := previewPolicy(t, spec+expectation("shop", "e", fields))
	verdict := must(p.Verify(t.Context(), g.All()))[0]
	if verdict.Holds {
		return "holds"
	}
	return strings.Join(verdict.Reasons(), "; ")
}

func TestExpectationsFollowTierRoutes(t *testing.T) {
	spec := shopWithFirewall("") + inspectRoutes() + privateRoutes()
	for query, want := range map[string]string{
		"allow app-1 198.51.100.7 tcp/80":  "holds",
		"allow app-1 198.51.100.7 tcp/25":  "via Route inspect (to fw) is blocked by dmz/ingress default",
		"deny app-1 198.51.100.7 tcp/25":   "holds",
		"deny app-1 203.0.113.1 tcp/80":    "via Route inspect (to fw) is allowed",
		"deny app-1 192.0.2.1 tcp/80":      "via Route inspect (to fw) is allowed",
		"deny app-1 2001:db8:e::1 tcp/80":  "via Route inspect6 (to fw) is allowed",
		"allow ops-1 198.51.100.7 tcp/25":  "holds",
		"deny db-1 198.51.100.7 all":       "holds",
		"deny db-1 203.0.113.21 all":       "holds",
		"allow db-1 203.0.113.1 tcp/80":    "blackhole route private drops all IPv4 traffic between tier db and the public gateway",
		"allow db-1 203.0.113.22 tcp/8443": "holds", // the switch balances the call
		"allow db-1 app-1 tcp/80":          "holds",
		"allow app-1 203.0.113.22 tcp/80":  "does not forward tcp 80 to any attachment",

		"allow 198.51.100.7 203.0.113.21 tcp/443": "holds",
		"allow outside 203.0.113.22 tcp/8443":     "holds",
		"allow outside 203.0.113.21 tcp/25":       "and Route inspect (to fw) is blocked by dmz/ingress default",
		"allow outside 203.0.113.21 tcp/80":       "via Route inspect (from fw) is blocked by dmz/egress default",
		"allow outside 203.0.113.21 tcp/22":       "via Route inspect (from fw) is blocked by app/ingress default",
		"allow ops-1 203.0.113.21 tcp/443":        "the router does not accept that source from the next hop",
		"deny outside 203.0.113.21 tcp/22":        "via FloatingIP web (203.0.113.21 to 10.0.1.11) and Route inspect (to fw) is allowed",
		"deny outside 203.0.113.21 tcp/25":        "holds",
		"deny 198.51.100.7 app-1 tcp/80":          "holds",
		"deny 198.51.100.7 app-1 tcp/443":         "if attachment fw forges an address",
		"deny 198.51.100.7 fw tcp/80":             "and Route inspect (to fw) is allowed",
		"allow 2001:db8:e::1 app-1 tcp/443":       "holds",
		"allow 2001:db8:e::1 app-1 tcp/80":        "via Route inspect6 (from fw) is blocked",
		"deny 2001:db8:e::1 app-1 tcp/22":         "holds",
		"deny 2001:db8:e::1 2001:db8:0:1::11 all": "via Route inspect6 (to fw) is allowed",
		"deny 2001:db8:e::1 fw tcp/22":            "to 2001:db8:0:1::/64 via Route inspect6 (to fw) is allowed",
		"deny 2001:db8:e::1 db-1 tcp/25":          "holds",
		"allow 2001:db8:e::1 db-1 tcp/25":         "blackhole route private6 drops",
	} {
		require.Contains(t, explainVerdict(t, spec, query), want, query)
	}
}

func TestTierRouteTakesPacketsForAnInternalLoadBalancer(t *testing.T) {
	spec := shopWithFirewall("") + inspectRoutes() + document("LoadBalancer", "shop", "api",
		`scheme: internal, tier: app, address: "2001:db8:0:1::9", listeners: [{protocol: tcp, port: 80}], backends: [app-1]`)
	require.Contains(t, explainVerdict(t, spec, "deny 2001:db8:e::1 2001:db8:0:1::9 tcp/22"), "via Route inspect6 (to fw) is allowed")
	require.Equal(t, "holds", explainVerdict(t, spec, "deny 2001:db8:e::1 2001:db8:0:1::9 tcp/25"))
}

func TestTierRouteDoesNotTakeCallsToAServiceWithoutBackends(t *testing.T) {
	spec := shopWithFirewall("") + inspectRoutes() +
		document("LoadBalancer", "shop", "empty", "scheme: public, address: 203.0.113.23, listeners: [{protocol: tcp, port: 80}]")
	require.Contains(t, explainVerdict(t, spec, "allow app-1 203.0.113.23 tcp/80"), "does not forward tcp 80 to any attachment")
	require.Equal(t, "holds", explainVerdict(t, spec, "deny app-1 203.0.113.23 tcp/80"))
}

func TestTierRouteTakesPacketsForAnAddressWithoutAGuest(t *testing.T) {
	spec := shopWithFirewall("") + inspectRoutes() +
		document("VirtualIP", "shop", "spare", `tier: app, addresses: [10.0.1.8, "2001:db8:0:1::8"]`) +
		document("FloatingIP", "shop", "spare", "address: 203.0.113.23, virtualIP: spare")
	for query, want := range map[string]string{
		"deny 2001:db8:e::1 2001:db8:0:1::8 tcp/443":  "via Route inspect6 (to fw) is allowed",
		"deny db-1 2001:db8:0:1::8 tcp/443":           "holds",
		"allow 2001:db8:e::1 2001:db8:0:1::8 tcp/443": "has no attachments",
		"deny outside 203.0.113.23 tcp/443":           "and Route inspect (to fw) is allowed",
		"allow outside 203.0.113.23 tcp/443":          "does not forward tcp 443 to any attachment",
	} {
		require.Contains(t, explainVerdict(t, spec, query), want, query)
	}
}

func TestTierRouteDoesNotTakePacketsFromAPeer(t *testing.T) {
	shop := shopWithFirewall("") + inspectRoutes() +
		document("VirtualIP", "shop", "spare", `tier: app, addresses: [10.0.1.8, "2001:db8:0:1::8"]`) +
		document("Peering", "shop", "office", "peer: office")
	office := vpc("office", `"fd00::/48"`) + tierWith("office", "desks", `cidrs: ["fd00::/64"], acl: default-allow`) +
		document("Peering", "office", "shop", "peer: shop") +
		expectation("office", "e", `expect: deny, from: desks, to: "2001:db8:0:1::8", traffic: tcp 443`)
	g, p := previewPolicy(t, shop+office)
	verdict := must(must(reach.New("office", g.All())).Verify(t.Context(), g.All()))[0]
	require.True(t, verdict.Holds, "no guest has the address: %s", verdict.Reasons())

	at := func(address string) []api.Endpoint { return []api.Endpoint{{Kind: api.EndpointAddress, Name: address}} }
	require.NotEmpty(t, must(p.Reach(t.Context(), reach.Options{From: at("fd00::5"), To: at("2001:db8:0:1::11")})).Paths)
	require.Empty(t, must(p.Reach(t.Context(), reach.Options{From: at("fd00::5"), To: at("2001:db8:0:1::8")})).Paths)
}

func TestTierRouteWithDisabledNextHopPassesNothing(t *testing.T) {
	spec := shopWithFirewall(", enabled: false") + inspectRoutes()
	for _, pair := range []string{"app-1 198.51.100.7", "outside 203.0.113.21", "2001:db8:e::1 app-1"} {
		require.Contains(t, explainVerdict(t, spec, "allow "+pair+" tcp/443"), "next hop fw of route inspect", pair)
		require.Equal(t, "holds", explainVerdict(t, spec, "deny "+pair+" all"), pair)
	}
	_, p := previewPolicy(t, spec+privateRoutes())
	require.Empty(t, must(p.Exposure(t.Context())))
}

func TestDeletedTierRouteOpensTrafficThroughANewGateway(t *testing.T) {
	stored := shopSpec() + externalNetwork("old", "203.0.113.0/24") + externalNetwork("new", "198.51.100.0/24") +
		tierWith("shop", "vault", "cidrs: [10.0.8.0/24], acl: default-allow")
	private := document("Route", "shop", "private", "destination: 0.0.0.0/0, tiers: [vault], blackhole: true")
	_, before := previewPolicy(t, stored+private+document("Gateway", "shop", "old", "network: old"))
	moved := stored + document("Gateway", "shop", "new", "network: new")
	_, after := previewPolicy(t, moved)
	text := describeDiff(t, before, after)
	require.Regexp(t, `\+ vault -> outside all to 0.0.0.0/0 .* via gateway new `, text)
	require.NotContains(t, text, "- vault")

	_, after = previewPolicy(t, moved+private)
	require.NotContains(t, describeDiff(t, before, after), "vault")
}

func TestPlanShowsWhatATierRouteOpensAndCloses(t *testing.T) {
	describe := func(before, after string) string {
		_, old := previewPolicy(t, shopWithFirewall("")+before)
		_, current := previewPolicy(t, shopWithFirewall("")+after)
		return describeDiff(t, old, current)
	}
	require.Empty(t, describe(inspectRoutes(), strings.ReplaceAll(inspectRoutes(), "inspect", "renamed")))

	text := describe(privateRoutes(), "")
	require.Contains(t, text, "+ outside -> db all via Gateway out (2001:db8:0:2::/64)")
	require.Contains(t, text, "+ db -> outside all to 0.0.0.0/0 (except 169.254.0.0/16, 192.0.2.0/24) via gateway out")
	require.Equal(t, 3, strings.Count(text, "\n"), "one more line is for IPv6, and other tiers have none:\n%s", text)

	text = describe(inspectRoutes(), "")
	require.Contains(t, text, "+ app -> outside all to ::/0 via gateway out")
	require.Contains(t, text, "+ outside -> app tcp 80, 443 via FloatingIP web (203.0.113.21 tcp 80, 443 to app-1)   by")
	require.Contains(t, text, "- outside -> app tcp 80, 443 via FloatingIP web (203.0.113.21 tcp 80, 443 to app-1), through Route inspect\n")
	require.Contains(t, text, "- app -> dmz tcp 22, 80, 443 to 0.0.0.0/0\n")

	text = describe("", tierWith("shop", "new", "cidrs: [10.0.4.0/24], acl: default-allow")+
		document("Route", "shop", "closed", "destination: 0.0.0.0/0, tiers: [new], blackhole: true"))
	require.Contains(t, text, "+ new -> outside all")
	require.Contains(t, text, "note: blackhole route closed drops all IPv4 traffic between tier new and the public gateway; the lines")

	text = describe("", inspectRoutes())
	require.Contains(t, text,
		"+ outside -> dmz tcp 443 via PortForward tls (203.0.113.22 tcp 8443 to fw), as next hop of Route inspect on the way to 10.0.1.11")
	require.Contains(t, text, "+ app -> dmz tcp 22, 80, 443 to 0.0.0.0/0 ")
	require.Contains(t, text, "- app -> outside all to 0.0.0.0/0")
	require.NotRegexp(t, `\+ outside -> (\S+, )*app`, text, "a next hop cannot add to the exposure of the tier")
}

const fromAppToDMZ = `[+-] app.* -> .*dmz`

func TestPlanOmitsTrafficThatMovesBetweenARouteAndATierRoute(t *testing.T) {
	spec := shopWithFirewall("") + inspectRoutes()
	_, routed := previewPolicy(t, spec+document("Route", "shop", "office", "destination: 172.24.0.0/16, nextHops: [{attachment: fw}]"))
	_, diverted := previewPolicy(t, spec)

	text := describeDiff(t, routed, diverted)
	require.NotRegexp(t, fromAppToDMZ, text, "the firewall gets these packets in both states")
	require.Contains(t, text, "- db, ops -> dmz tcp 22, 80, 443 to 172.24.0.0/16\n")

	text = describeDiff(t, diverted, routed)
	require.NotRegexp(t, fromAppToDMZ, text)
	require.Contains(t, text, "+ db, ops -> dmz tcp 22, 80, 443 to 172.24.0.0/16 ")
}

func TestPlanComparesEachFirewallOfAPairWithItself(t *testing.T) {
	spec := shopWithFirewall("") +
		document("SecurityGroup", "shop", "ssh", "rules: [{direction: ingress, protocol: tcp, ports: [22]}]") +
		document("Attachment", "shop", "fw-2", "tier: dmz, allowedAddresses: [0.0.0.0/0], securityGroups: [ssh]") +
		document("VirtualIP", "shop", "fw", "tier: dmz, attachments: [fw, fw-2]") +
		document("Route", "shop", "inspect", "destination: 0.0.0.0/0, tiers: [app], nextHops: [{virtualIP: fw}]")
	_, routed := previewPolicy(t, spec+document("Route", "shop", "office", "destination: 172.24.0.0/16, nextHops: [{virtualIP: fw}]"))
	_, diverted := previewPolicy(t, spec)

	text := describeDiff(t, routed, diverted)
	require.NotRegexp(t, fromAppToDMZ, text, "each firewall gets the same packets in both states")
	require.Contains(t, text, "- db, dmz, ops -> dmz[ssh] tcp 22 to 172.24.0.0/16\n")

	text = describeDiff(t, diverted, routed)
	require.NotRegexp(t, fromAppToDMZ, text)
	require.Contains(t, text, "+ db, ops -> dmz[ssh] tcp 22 to 172.24.0.0/16 ")
}
