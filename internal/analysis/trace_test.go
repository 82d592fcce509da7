package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// traceSpec is a dual-stack VPC with a stateful tier a, a stateless tier b and a tier without
// attachments.
const traceSpec = `
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: v}
spec: {cidrs: [10.0.0.0/16, "fd00::/48"]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: a, vpc: v}
spec: {cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"], acl: a}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: b, vpc: v}
spec: {cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"], acl: b}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: empty, vpc: v}
spec: {cidrs: [10.0.3.0/24]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: a, vpc: v}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [80], cidrs: [10.0.2.128/25]}
    - {number: 20, action: reject, protocol: tcp, ports: [81]}
    - {number: 30, protocol: icmp, cidrs: [198.51.100.0/24]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: b, vpc: v}
spec:
  stateless: true
  rules:
    - {number: 1, protocol: tcp, ports: [22]}
    - {number: 2, protocol: tcp, ports: [23]}
    - {number: 3, direction: egress, protocol: tcp, ports: [40000], cidrs: [10.0.1.0/24]}
    - {number: 4, protocol: icmpv6}
  defaults: {ingress: deny, egress: deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: a1, vpc: v}
spec: {tier: a, addresses: [10.0.1.10, "fd00:0:0:1::10"], allowedAddresses: [10.9.0.0/24]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: a2, vpc: v}
spec: {tier: a, addresses: [10.0.1.20, "fd00:0:0:1::20"], enabled: false}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: b1, vpc: v}
spec: {tier: b, addresses: [10.0.2.10, "fd00:0:0:2::10"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: b2, vpc: v}
spec: {tier: b, addresses: [10.0.2.200, "fd00:0:0:2::20"]}
`

// formatPath returns the addresses, outcome and hops of a path on one line.
func formatPath(p api.TracePath) string {
	hops := func(list []api.TraceHop) string {
		var parts []string
		for _, h := range list {
			by := h.Text
			if h.Decision != nil {
				by = h.Decision.String()
			}
			parts = append(parts, fmt.Sprintf("%s %s %s", h.Location, h.Verdict, by))
		}
		return strings.Join(parts, "; ")
	}
	text := fmt.Sprintf("%s %s: %s x%d: %s", p.From.Address, p.To.Address, p.Outcome, p.Pairs, hops(p.Hops))
	if p.Reply != nil {
		text += " | " + hops(p.Reply.Hops)
	}
	return text
}

func TestTraceReportsHops(t *testing.T) {
	set := loadSpec(t, traceSpec)
	for query, want := range map[string][]string{
		"a1 b2 tcp/22": {"10.0.1.10 10.0.2.200: delivered x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v routed tier a to tier b; tier b allow b/rule 1 (spec.yaml:37)" +
			" | tier b allow b/rule 3 (spec.yaml:39); tier a allow established connection",
			"fd00:0:0:1::10 fd00:0:0:2::20: delivered x1: tier a allow a/egress default (spec.yaml:26); " +
				"router v routed tier a to tier b; tier b allow b/rule 1 (spec.yaml:37)" +
				" | tier b deny b/egress default (spec.yaml:41)"},
		"a1 10.0.2.10 udp/53": {"10.0.1.10 10.0.2.10: dropped x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v routed tier a to tier b; tier b deny b/ingress default (spec.yaml:41)"},
		"tier/b a1 ipv4 tcp 80":  {"10.0.2.10 10.0.1.10: dropped x2: tier b deny b/egress default (spec.yaml:41)"},
		"outside a1 ipv4 tcp 81": {"192.0.2.1 10.0.1.10: rejected x2: router v routed outside to tier a; tier a reject a/rule 20 (spec.yaml:28)"},
		"outside a1 icmp": {
			"192.0.2.1 10.0.1.10: dropped x1: router v routed outside to tier a; tier a deny a/ingress default (spec.yaml:26)",
			"198.51.100.1 10.0.1.10: delivered x1: " +
				"router v routed outside to tier a; tier a allow a/rule 30 (spec.yaml:29) | tier a allow established connection"},
		"a1 203.0.113.9 udp/53": {"10.0.1.10 203.0.113.9: no-route x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v no-route to 203.0.113.9"},
		"a1 a2 ipv4 udp 1": {"10.0.1.10 10.0.1.20: dropped x1: tier a dropped the port is disabled"},
		"a2 b1 ipv4 udp 1": {"10.0.1.20 10.0.2.10: dropped x1: tier a dropped the port is disabled"},
		"a1 10.0.1.1":      {"10.0.1.10 10.0.1.1: answered x1: tier a allow built-in tier rule; router v answered by the router itself"},
		"b1 10.0.1.1 tcp/40000": {"10.0.2.10 10.0.1.1: dropped x1: tier b allow b/rule 3 (spec.yaml:39); " +
			"router v routed the router's own reply to tier b; tier b deny b/ingress default (spec.yaml:41)"},
		"outside 10.0.1.1 udp/53": {"192.0.2.1 10.0.1.1: dropped x2: router v dropped no route for the router's reply"},
		"a1 10.0.3.7": {"10.0.1.10 10.0.3.7: no-host x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v no-host no attachment has address 10.0.3.7"},
		"10.9.0.1 b1 ipv4 tcp 23": {"10.9.0.1 10.0.2.10: delivered x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v routed tier a to tier b; tier b allow b/rule 2 (spec.yaml:38)" +
			" | tier b deny b/egress default (spec.yaml:41)"},
		"a1 tier/b icmpv6 128/0": {"fd00:0:0:1::10 fd00:0:0:2::10: delivered x2: tier a allow a/egress default (spec.yaml:26); " +
			"router v routed tier a to tier b; tier b allow b/rule 4 (spec.yaml:40)" +
			" | tier b deny b/egress default (spec.yaml:41)"},
		"tier/b tier/b tcp/22":  {"10.0.2.10 10.0.2.200: delivered x4: tier b delivered same tier: no ACL applies"},
		"b1 tier/b ipv6 tcp 22": {"fd00:0:0:2::10 fd00:0:0:2::20: delivered x1: tier b delivered same tier: no ACL applies"},
		"a1 b1 ipv6 tcp fragments": {"fd00:0:0:1::10 fd00:0:0:2::10: dropped x1: tier a allow a/egress default (spec.yaml:26); " +
			"router v routed tier a to tier b; tier b deny b/ingress default (spec.yaml:41)"},
	} {
		t.Run(strings.ReplaceAll(query, "/", "_"), func(t *testing.T) {
			words := append(strings.SplitN(query, " ", 3), "")
			r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: words[0], To: words[1], Traffic: words[2], Set: set})
			require.NoError(t, err)
			var got []string
			reachable := true
			for _, p := range r.Paths {
				got = append(got, formatPath(p))
				reachable = reachable && p.IsReachable()
			}
			require.Equal(t, want, got)
			require.Equal(t, reachable, r.Reachable)
		})
	}
}

func TestTraceRejectsInvalidQueries(t *testing.T) {
	set := loadSpec(t, traceSpec+"---\napiVersion: ovn-vpc/v1\nkind: Attachment\nmetadata: {name: a, vpc: v}\nspec: {tier: a}\n")
	e := offlineAnalyzer()
	for query, want := range map[string]string{
		"a b tcp/22":              `"a" is ambiguous: both a tier and an attachment have this name`,
		"nic/a1 b tcp/22":         `invalid endpoint "nic/a1"`,
		"v/a1 b tcp/22":           "select the VPC with --vpc",
		" b tcp/22":               "source and destination are required",
		"a1 b tcp":                `"tcp" covers more than 16 different packets`,
		"a1 b nonsense":           "unknown protocol",
		"tier/a empty tcp/22":     "tier empty has no attachments",
		"10.0.3.7 b tcp/22":       "no attachment in tier empty has the source address 10.0.3.7",
		"a1 10.0.2.10 icmpv6":     "cannot send icmpv6 echo from a1 to 10.0.2.10",
		"a1 a1 tcp/22":            "cannot send tcp 22",
		"b1 b1 tcp/22":            "source and destination must differ",
		"outside 192.0.2.7 udp/1": "both endpoints are outside the VPC",
		"a1 224.0.0.1 udp/1":      "224.0.0.1 is not a routable address",
		"127.0.0.1 b1 udp/1":      "127.0.0.1 is not a routable address",
		"fe80::1 b1 udp/1":        "fe80::1 is not a routable address",
	} {
		words := strings.SplitN(query, " ", 3)
		_, err := e.Trace(t.Context(), api.TraceQuery{From: words[0], To: words[1], Traffic: words[2], Set: set})
		var invalid *api.InvalidError
		require.ErrorAs(t, err, &invalid, query)
		require.ErrorContains(t, err, want, query)
	}
	var missing *api.NotFoundError
	for endpoint, want := range map[string]model.ID{
		"x":                {Kind: model.KindAttachment, VPC: "v", Name: "x"},
		"attachment/empty": {Kind: model.KindAttachment, VPC: "v", Name: "empty"},
		"tier/a1":          {Kind: model.KindTier, VPC: "v", Name: "a1"},
	} {
		_, err := e.Trace(t.Context(), api.TraceQuery{From: "b1", To: endpoint, Traffic: "tcp/22", Set: set})
		require.ErrorAs(t, err, &missing, endpoint)
		require.Equal(t, want, missing.ID)
	}
	_, err := e.Trace(t.Context(), api.TraceQuery{VPC: "other", From: "a1", To: "b", Set: set})
	require.ErrorContains(t, err, "the input has no resources in VPC other")
	_, err = e.Trace(t.Context(), api.TraceQuery{VPC: "other", From: "a1", To: "b"})
	require.ErrorAs(t, err, &missing)
	_, err = e.Trace(t.Context(), api.TraceQuery{From: "a1", To: "b"})
	require.ErrorContains(t, err, "no VPCs found")
}

func TestTraceNotesKernelDifferences(t *testing.T) {
	for _, c := range []struct{ to, traffic, want string }{
		{"b1", "udp fragments", "reassembled"},
		{"10.0.2.1", "icmp", "another tier's gateway"},
		{"fd00:0:0:2::1", "icmpv6", "another tier's gateway"},
		{"10.0.2.1", "udp/53", "^$"},
		{"10.0.1.1", "icmp", "^$"},
	} {
		query := api.TraceQuery{From: "a1", To: c.to, Traffic: c.traffic, Set: loadSpec(t, traceSpec)}
		r, err := offlineAnalyzer().Trace(t.Context(), query)
		require.NoError(t, err)
		require.Regexp(t, c.want, strings.Join(r.Notes, "\n"), "%s to %s", c.traffic, c.to)
	}
}

// ovn-trace drops neighbor advertisements regardless of ACLs.
func TestCrossCheckSkipsNeighborAdvertisements(t *testing.T) {
	r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: "a1", To: "b1", Traffic: "icmpv6 135-136", Set: loadSpec(t, traceSpec)})
	require.NoError(t, err)
	require.Len(t, r.Paths, 2)
	require.NoError(t, r.CrossCheck.AskOVN(func(flow string) (string, error) {
		require.NotContains(t, flow, "136")
		return "", nil
	}))
	require.NotNil(t, r.Paths[0].OVN)
	require.Nil(t, r.Paths[1].OVN)
	require.Contains(t, r.Notes[0], "136")
}

func TestTraceIncludesUnmanagedRows(t *testing.T) {
	f := newFixture(t)
	f.apply(traceSpec)
	trace := func(set *model.Set) *api.TraceReport {
		r, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "v", From: "a1", To: "10.0.2.200", Traffic: "tcp/23", Set: set})
		require.NoError(t, err)
		require.Len(t, r.Paths, 1)
		return r
	}
	stored := trace(nil)
	require.True(t, stored.Reachable)
	require.Empty(t, stored.Paths[0].Hops[2].Decision.File)
	require.Equal(t, "b", stored.Paths[0].Hops[2].Decision.ACL)
	_, err := f.sandbox.NBCtl(f.ctx, "--", "acl-add", "v/b", "to-lport", "32000", "tcp.dst == 23", "drop")
	require.NoError(t, err)
	unmanaged := trace(nil)
	require.False(t, unmanaged.Reachable)
	require.Equal(t, "unmanaged ACL row", unmanaged.Paths[0].Hops[2].Text)
	planned := trace(loadSpec(t, strings.Split(traceSpec, "---\n")[4]))
	require.True(t, planned.Planned)
}

func TestTraceRejectsUnsupportedRows(t *testing.T) {
	for name, c := range map[string]struct {
		command []string
		want    string
	}{
		"action": {
			command: []string{"lr-policy-add", "v", "32767", "ip4", "reroute", "10.0.2.200"},
			want:    `cannot trace: unsupported action "reroute" in Logical_Router_Policy `,
		},
		"match": {
			command: []string{"acl-add", "v/a", "from-lport", "32767", "reg0[7] == 1", "drop"},
			want:    "cannot trace: unsupported match in ACL ",
		},
		"address": {
			command: []string{"lsp-add", "v/a", "extra", "--", "lsp-set-port-security", "extra", "nonsense"},
			want:    `cannot trace: switch "v/a": port security of port extra`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.apply(traceSpec)
			f.nbctl(c.command...)
			_, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{From: "a1", To: "b1", Traffic: "tcp/22"})
			var invalid *api.InvalidError
			require.ErrorAs(t, err, &invalid)
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestTraceReportsMissingRows(t *testing.T) {
	f := newFixture(t)
	f.apply(traceSpec)
	query := api.TraceQuery{From: "a1", To: "b1"}
	for command, name := range map[string]string{"lr-del": "v", "ls-del": "v/b", "lrp-del": "v/a/gw", "lsp-del": "v/b1"} {
		f.nbctl(command, name)
		_, err := f.Analyzer().Trace(f.ctx, query)
		require.ErrorContains(t, err, fmt.Sprintf("%q is missing (restore it with ovn-vpc drift --repair)", name))
		_, err = f.Drift(f.ctx, "", true, api.WaitNone)
		require.NoError(t, err)
		_, err = f.Analyzer().Trace(f.ctx, query)
		require.NoError(t, err)
	}
}

func TestTraceWarnsAboutBrokenExpectations(t *testing.T) {
	set := loadSpec(t, traceSpec+expectation("v", "closed", "from: a, to: b, expect: deny"))
	r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: "a1", To: "b1", Set: set})
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(r.Diagnostics.String(), "warning: Expectation v/closed"))
}

// The switch offers frames for an unknown MAC to a guest without port security, which is not the virtual IP's.
func TestTraceFindsNoHostForVirtualIPWithoutAttachments(t *testing.T) {
	set := loadSpec(t, natTraceSpec+
		document("Attachment", "v", "open", "tier: a, portSecurity: false")+
		document("VirtualIP", "v", "unheld", "tier: a, addresses: [10.0.1.50]"))
	r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{VPC: "v", From: "a1", To: "virtualip/unheld", Set: set})
	require.NoError(t, err)
	require.False(t, r.Reachable)
	require.Len(t, r.Paths, 1)
	require.Equal(t, api.OutcomeNoHost, r.Paths[0].Outcome)
}
