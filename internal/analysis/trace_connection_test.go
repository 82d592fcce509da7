package analysis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// tracePlanned traces a query such as "a b tcp/80" in a spec that is not stored.
func tracePlanned(t *testing.T, spec, query string) *api.TraceReport {
	t.Helper()
	words := strings.Fields(query)
	r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: words[0], To: words[1], Traffic: words[2], Set: loadSpec(t, spec)})
	require.NoError(t, err, query)
	return r
}

func TestTraceOfAHandshakeNeedsTheReply(t *testing.T) {
	spec := func(egress string) string {
		return vpc("v", "10.0.0.0/16") + tierWith("v", "web", "cidrs: [10.0.1.0/24], acl: default-allow") +
			document("ACL", "v", "db", "stateless: true, defaults: {ingress: allow, egress: "+egress+"}") +
			tierWith("v", "db", "cidrs: [10.0.2.0/24], acl: db") + attachment("v", "db-1", "db") +
			document("Attachment", "v", "web-1", "tier: web, addresses: [10.0.1.11]") +
			document("Attachment", "v", "forger", "tier: web, portSecurity: false")
	}

	for traffic, reachable := range map[string]bool{"tcp/5432": false, "sctp/5432": false, "udp/514": true} {
		r := tracePlanned(t, spec("deny"), "web-1 db-1 "+traffic)
		require.Equal(t, reachable, r.Reachable, traffic)
		require.True(t, r.Paths[0].Passes, "the request arrives")
	}

	r := tracePlanned(t, spec("allow"), "10.0.1.11 db-1 tcp/5432")
	require.Len(t, r.Paths, 2)
	require.True(t, r.Reachable, "the forger gets no reply, but web-1 does")
}

// announcingSpec returns a VPC in which DHCP announces a firewall as the router of the tier web, except for 10.0.3.0/24.
func announcingSpec(firewall string) string {
	return vpc("v", "10.0.0.0/16") +
		tierWith("v", "web", "cidrs: [10.0.1.0/24], acl: default-allow, dhcp: {defaultRoute: false, "+
			"routes: [{destination: 0.0.0.0/0, nextHop: 10.0.1.9}, {destination: 10.0.3.0/24}]}") +
		tierWith("v", "db", "cidrs: [10.0.2.0/24], acl: default-allow") + attachment("v", "sql", "db") +
		tierWith("v", "ops", "cidrs: [10.0.3.0/24], acl: default-allow") + attachment("v", "log", "ops") +
		document("Attachment", "v", "a-firewall", "tier: web, "+firewall) + attachment("v", "client", "web")
}

const workingFirewall = "addresses: [10.0.1.9], allowedAddresses: [0.0.0.0/0]"

func TestTraceFollowsTheAnnouncedRouter(t *testing.T) {
	for firewall, outcome := range map[string]api.Outcome{
		workingFirewall:                      api.OutcomeForwarded,
		workingFirewall + ", enabled: false": api.OutcomeNoHost,
		"addresses: [10.0.1.8]":              api.OutcomeNoHost,
		"addresses: [10.0.1.9]":              api.OutcomeDropped, // by port security
	} {
		r := tracePlanned(t, announcingSpec(firewall), "client sql tcp/5432")
		require.Len(t, r.Paths, 2, firewall)
		require.Equal(t, outcome, r.Paths[0].Outcome, firewall)
		require.Equal(t, "DHCP announces the route 0.0.0.0/0 via 10.0.1.9", r.Paths[0].Hops[0].Text)
		require.Equal(t, api.OutcomeDelivered, r.Paths[1].Outcome, "a guest can ignore the route")
		require.Equal(t, outcome == api.OutcomeForwarded, r.Reachable, firewall)

		reverse := tracePlanned(t, announcingSpec(firewall), "sql client tcp/22")
		require.True(t, reverse.Paths[0].Passes, firewall)
		require.Equal(t, r.Reachable, reverse.Reachable, "the replies need the router: %s", firewall)
	}

	guarded := tracePlanned(t, announcingSpec("addresses: [10.0.1.9]"), "client sql tcp/5432")
	require.Equal(t, "port security", guarded.Paths[0].Hops[1].Text)

	spec := announcingSpec(workingFirewall)
	require.Equal(t, "client", tracePlanned(t, spec, "tier/web sql tcp/5432").Paths[1].From.Attachment, "the firewall does not stand for it")
	require.Contains(t, strings.Join(tracePlanned(t, spec, "sql client tcp/22").Notes, "\n"), "so the replies go to that next hop first")
}

func TestTraceIgnoresAnAnnouncedRouteThatDoesNotApply(t *testing.T) {
	for _, query := range []string{"client log tcp/22", "client a-firewall tcp/22", "a-firewall sql tcp/22"} {
		r := tracePlanned(t, announcingSpec(workingFirewall), query)
		require.Len(t, r.Paths, 1, query)
		require.Empty(t, r.Notes, query)
	}
}
