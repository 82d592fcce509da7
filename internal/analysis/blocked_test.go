package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// routedNetwork returns a routed network that blocks some prefixes.
func routedNetwork(blocked string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: fabric}, spec: {mode: routed, physicalNetwork: p, " +
		"cidrs: [203.0.113.0/24], chassis: [hv1, hv2], distributedFloatingIPs: true, dnsServers: [198.51.100.53], " +
		"blockedPrefixes: [" + blocked + "]}}\n"
}

// vpcOnRoutedNetwork returns a VPC with a central floating IP at 203.0.113.N1, and a distributed one at 203.0.113.N2.
func vpcOnRoutedNetwork(name string, n int) string {
	return vpc(name, "10.0.0.0/16") + tierWith(name, "web", "cidrs: [10.0.1.0/24], acl: default-allow") +
		document("Gateway", name, "out", fmt.Sprintf("network: fabric, addresses: [203.0.113.%d0]", n)) +
		document("Attachment", name, "a", "tier: web, addresses: [10.0.1.11]") +
		document("Attachment", name, "b", "tier: web, addresses: [10.0.1.12]") +
		document("FloatingIP", name, "a", fmt.Sprintf("address: 203.0.113.%d1, attachment: a", n)) +
		document("FloatingIP", name, "b", fmt.Sprintf("address: 203.0.113.%d2, attachment: b, distributed: true", n))
}

// traceOnePath returns the only path of a query such as "a b tcp/80", and a summary of its hops.
func traceOnePath(t *testing.T, a *analysis.Analyzer, query string) (api.TracePath, string) {
	words := strings.Fields(query)
	r, err := a.Trace(t.Context(), api.TraceQuery{VPC: "shop", From: words[0], To: words[1], Traffic: words[2]})
	require.NoError(t, err, query)
	require.Len(t, r.Paths, 1, query)
	text := string(r.Paths[0].Outcome)
	for _, h := range r.Paths[0].Hops {
		text += fmt.Sprintf("; %s %s %s", h.Location, h.Verdict, h.Text)
	}
	return r.Paths[0], text
}

func TestTraceNamesTheBlockedPrefix(t *testing.T) {
	f := newFixture(t)
	f.apply(routedNetwork("10.0.0.0/8, 192.0.2.0/24") + vpcOnRoutedNetwork("shop", 1))
	const blocked = "gateway out deny blocked by ExternalNetwork fabric: %s is in its blockedPrefixes$"
	for query, want := range map[string]string{
		"a 192.0.2.11 tcp/22":              "^dropped.*" + fmt.Sprintf(blocked, "192.0.2.0/24"),
		"b 10.9.0.1 icmp/3":                "^dropped.*" + fmt.Sprintf(blocked, "10.0.0.0/8"),
		"192.0.2.11 203.0.113.11 tcp/22":   "^dropped; " + fmt.Sprintf(blocked, "192.0.2.0/24"),
		"192.0.2.11 203.0.113.11 icmp/8":   "^dropped; " + fmt.Sprintf(blocked, "192.0.2.0/24"),
		"192.0.2.11 203.0.113.11 icmp/3/4": "^delivered",
		"192.0.2.11 10.0.1.11 icmp/3/4":    "^dropped; gateway out deny the destination is neither",
		"192.0.2.11 203.0.113.99 icmp/3/4": "^dropped; gateway out deny the destination is neither",
		"10.0.9.9 203.0.113.11 icmp/3/4":   "^dropped; gateway out deny the source is not behind",
		"outside 203.0.113.11 tcp/22":      "^delivered",
		"a b tcp/22":                       "^delivered",
	} {
		_, text := traceOnePath(t, f.Analyzer(), query)
		require.Regexp(t, want, text, query)
	}

	path, _ := traceOnePath(t, f.Analyzer(), "192.0.2.11 203.0.113.11 tcp/22")
	found, err := f.Analyzer().Explain(f.ctx, model.AllVPCs, path.Hops[0].Row, nil)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, "ExternalNetwork fabric", found[0].Resource)
	require.Contains(t, found[0].Description, "deny: the source is in the network's blockedPrefixes")

	f.apply(routedNetwork("0.0.0.0/0"))
	_, text := traceOnePath(t, f.Analyzer(), "outside 203.0.113.11 tcp/22")
	require.Regexp(t, fmt.Sprintf(blocked, "0.0.0.0/0"), text)
	f.requireNoDrift()
}

func TestTraceNamesTheChassisThatRoutes(t *testing.T) {
	f := newFixture(t)
	f.apply(routedNetwork("192.0.2.0/24") + vpcOnRoutedNetwork("shop", 1))
	placed := f.Analyzer()
	placed.Source = placedSource{Source: placed.Source}
	for _, test := range []struct{ query, known, unknown string }{
		{"a 198.51.100.7 tcp/80", "chassis out", "the gateway's chassis"},
		{"a 203.0.113.99 tcp/80", "chassis out", "the gateway's chassis"},
		{"a 203.0.113.12 tcp/80", "chassis out", "the gateway's chassis"},
		{"b 198.51.100.7 tcp/80", "chassis b", "the guest's chassis"},
	} {
		_, text := traceOnePath(t, placed, test.query)
		require.Contains(t, text, "tier web to gateway out, routed by "+test.known+";", test.query)
		_, text = traceOnePath(t, f.Analyzer(), test.query)
		require.Contains(t, text, "tier web to gateway out, routed by "+test.unknown+";", test.query)
	}
}

func TestChangeOfBlockedPrefixesPassesTheGatesOfEachVPC(t *testing.T) {
	f := newFixture(t)
	f.apply(routedNetwork("192.0.2.0/24, 198.18.0.0/15") + vpcOnRoutedNetwork("shop", 1) + vpcOnRoutedNetwork("blog", 2) +
		expectation("blog", "no-hypervisor", "from: a, to: 192.0.2.11, traffic: tcp 22, expect: deny") +
		expectation("shop", "no-caller", "from: 198.18.0.1, to: a, expect: deny") +
		expectation("shop", "unused", "from: outside, to: 203.0.113.99, expect: deny") +
		expectation("shop", "updates", "from: a, to: 198.51.100.7, traffic: tcp 443, expect: allow") +
		expectation("shop", "monitor", "from: 198.51.100.130, to: 203.0.113.11, traffic: tcp 443, expect: allow") +
		expectation("blog", "public", "from: outside, to: 203.0.113.21, traffic: tcp 443, expect: allow"))

	f.requireRejected(routedNetwork("198.18.0.0/15"), "Expectation blog/no-hypervisor")
	f.requireRejected(routedNetwork("192.0.2.0/24"), "Expectation shop/no-caller")
	f.requireRejected(routedNetwork("192.0.2.0/24, 198.18.0.0/15, 198.51.100.0/25"),
		"Expectation shop/updates", "blocked by ExternalNetwork fabric: 198.51.100.0/25 is in its blockedPrefixes")
	f.requireRejected(routedNetwork("192.0.2.0/24, 198.18.0.0/15, 198.51.100.128/25"),
		"Expectation shop/monitor", "blocked by ExternalNetwork fabric: 198.51.100.128/25 is in its blockedPrefixes")
	f.requireRejected(routedNetwork("0.0.0.0/0"), "Expectation blog/public", "cover all clients of 203.0.113.21")
	f.apply(routedNetwork("192.0.2.0/24, 198.18.0.0/15, 203.0.113.96/27")) // the expectation unused still holds
}

func TestRemovedBlockedPrefixOpensTraffic(t *testing.T) {
	f := newFixture(t)
	f.apply(routedNetwork("192.0.2.0/24, 198.18.0.0/15") + vpcOnRoutedNetwork("shop", 1) + vpcOnRoutedNetwork("blog", 2))
	p, err := f.Plan(f.ctx, loadSpec(t, routedNetwork("192.0.2.0/24, 198.18.0.0/16")), false)
	require.NoError(t, err)
	opened := map[string]string{}
	for _, part := range p.VPCs {
		for _, impact := range part.Impacts() {
			if impact.Reach != nil {
				opened[impact.VPC] = impact.Reach.Exposure.String() + impact.Reach.String()
			}
		}
	}
	for _, name := range []string{"shop", "blog"} {
		require.Contains(t, opened[name], "+ "+name+": web -> outside all to 198.19.0.0/16 via gateway out")
		require.Contains(t, opened[name], "+ "+name+": outside -> web all from 198.19.0.0/16 via FloatingIP a")
	}
}

func TestBlockedDNSServersCauseAWarning(t *testing.T) {
	f := newFixture(t)
	f.apply(routedNetwork("192.0.2.0/24") + vpcOnRoutedNetwork("shop", 1))
	result := f.apply(routedNetwork("192.0.2.0/24, 198.51.100.0/24"))
	require.Contains(t, result.Diagnostics.String(), "blockedPrefixes keeps the guests from the DNS servers")
}
