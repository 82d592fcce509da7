package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// publicTierSpec has a tier db in which only db-2 admits SSH. No guest has a public address.
// gateway has more fields for the gateway.
func publicTierSpec(gateway string) string {
	return `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, chassis: [hv1],
  cidrs: [198.18.0.0/20, "2001:db8:ffff::/64"], routablePrefixes: ["2001:db8::/48"]}}
` + vpc("v", `10.0.0.0/16, "2001:db8::/48"`) +
		document("Gateway", "v", "out", `network: public, addresses: [198.18.0.10, "2001:db8:ffff::10"], `+gateway) +
		tierWith("v", "db", `cidrs: [10.0.0.0/20, "2001:db8:0:1::/64"], acl: default-allow`) +
		tierWith("v", "web", `cidrs: [10.0.16.0/24, "2001:db8:0:2::/64"], acl: default-allow`) +
		document("SecurityGroup", "v", "ssh", "rules: [{protocol: tcp, ports: [22]}]") +
		document("SecurityGroup", "v", "sql", "rules: [{protocol: tcp, ports: [5432]}]") +
		document("Attachment", "v", "db-1", "tier: db, securityGroups: [sql]") +
		document("Attachment", "v", "db-2", "tier: db, securityGroups: [ssh]") +
		document("Attachment", "v", "db-3", "tier: db, securityGroups: [sql]") +
		attachment("v", "web-1", "web")
}

// summarizePaths returns a line such as "FloatingIP f>db-2 delivered x1" for each path.
func summarizePaths(r *api.TraceReport) (lines []string) {
	for _, p := range r.Paths {
		receiver := p.To.Attachment
		if p.Target != nil {
			receiver = p.Target.Attachment
		}
		lines = append(lines, fmt.Sprintf("%s>%s %s x%d", p.To.Resource, receiver, p.Outcome, p.Pairs))
	}
	return lines
}

func TestTraceToATierFollowsPublicAddresses(t *testing.T) {
	const (
		ipv4    = "198.51.100.7"
		ipv6    = "3fff::1"
		private = ">db-1 dropped x2"
		balance = "scheme: public, listeners: [{port: 2222, targetPort: 22}], "
	)
	floatingIP := document("FloatingIP", "v", "f", "attachment: db-2")
	for name, test := range map[string]struct {
		from, gateway, extra string
		want                 []string
	}{
		"no public address": {from: ipv4, want: []string{">db-1 dropped x3"}},
		"floating IP":       {from: ipv4, extra: floatingIP, want: []string{"FloatingIP f>db-2 delivered x1", private}},
		"other family":      {from: ipv6, extra: floatingIP, want: []string{">db-1 dropped x3"}},
		"only the rules":    {from: "outside", extra: floatingIP, want: []string{">db-1 dropped x4", ">db-2 delivered x2"}},
		"routed tier":       {from: ipv6, gateway: "routedTiers: [db]", want: []string{">db-2 delivered x1", private}},
		"port forward": {
			from:  ipv4,
			extra: document("PortForward", "v", "p", "attachment: db-2, protocol: tcp, ports: [22]"),
			want:  []string{"PortForward p>db-2 delivered x1", private},
		},
		"load balancer": {
			from:  ipv4,
			extra: document("LoadBalancer", "v", "l", balance+"backends: [db-1, db-2, db-3, web-1]"),
			want:  []string{"LoadBalancer l>db-2 delivered x1", "LoadBalancer l>db-1 dropped x2"},
		},
		"IPv6 load balancer": {
			from:  ipv6,
			extra: document("LoadBalancer", "v", "l", balance+`address: "2001:db8:ffff::50", backends: [db-2]`),
			want:  []string{"LoadBalancer l>db-2 delivered x1", private},
		},
		"load balancer of another tier": {
			from:  ipv4,
			extra: document("LoadBalancer", "v", "l", balance+"backends: [web-1]"),
			want:  []string{">db-1 dropped x3"},
		},
		"virtual IP": {
			from: ipv4,
			extra: document("VirtualIP", "v", "pair", "tier: db, attachments: [db-1, db-2]") +
				document("FloatingIP", "v", "f", "virtualIP: pair"),
			want: []string{"FloatingIP f>db-2 delivered x1", ">db-3 dropped x1", "FloatingIP f>db-1 dropped x1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			set := loadSpec(t, publicTierSpec(test.gateway)+test.extra)
			r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: test.from, To: "db", Traffic: "22", Set: set})
			require.NoError(t, err)
			require.Equal(t, test.want, summarizePaths(r))
		})
	}
}

func TestTraceToATierFollowsTierRoutes(t *testing.T) {
	requireTracedPaths(t, buildTracedFirewallSpec("attachment: fw-1", firewallAttachment("fw-1", "")), map[string][]string{
		"198.51.100.7 app tcp/80": {`^>fw-1 forwarded.*FloatingIP app`, `^>fw-1 forwarded.*LoadBalancer www`, `^fw-1> delivered`},
	})
}

func TestTraceToATierGroupsItsFloatingIPs(t *testing.T) {
	var spec strings.Builder
	spec.WriteString(publicTierSpec("") + document("FloatingIP", "v", "open", "attachment: db-2"))
	for i := range 300 {
		name := fmt.Sprintf("closed-%03d", i)
		spec.WriteString(document("Attachment", "v", name, "tier: db, securityGroups: [sql]"))
		spec.WriteString(document("FloatingIP", "v", name, "attachment: "+name))
	}

	query := api.TraceQuery{From: "198.51.100.7", To: "db", Traffic: "22", Set: loadSpec(t, spec.String())}
	r, err := offlineAnalyzer().Trace(t.Context(), query)
	require.NoError(t, err)
	want := []string{"FloatingIP open>db-2 delivered x1", ">db-1 dropped x2", "FloatingIP closed-000>closed-000 dropped x300"}
	require.Equal(t, want, summarizePaths(r))

	query.Traffic = "ipv4 tcp 1-16"
	_, err = offlineAnalyzer().Trace(t.Context(), query)
	require.ErrorContains(t, err, "query too large")
}
