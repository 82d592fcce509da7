package analysis_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func route(name, spec string) string { return document("Route", "shop", name, spec) }

// shopWithAppliances has a tier edge that admits only HTTP and sends only SSH.
func shopWithAppliances() string {
	return vpc("shop", "10.0.0.0/16") + tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") +
		tierWith("shop", "edge", "cidrs: [10.0.9.0/24], acl: edge") + attachment("shop", "client", "app") +
		document("ACL", "shop", "edge", "defaults: {egress: deny}, rules: [{protocol: tcp, ports: [80]}, {direction: egress, protocol: tcp, ports: [22]}]") +
		document("Attachment", "shop", "a", "tier: edge, addresses: [10.0.9.11], allowedAddresses: [172.16.0.0/16]") +
		document("Attachment", "shop", "b", "tier: edge, addresses: [10.0.9.12], portSecurity: false")
}

var (
	officeRoute     = route("office", "destination: 172.16.0.0/16, nextHops: [{attachment: a}, {attachment: b}]")
	quarantineRoute = route("quarantine", "destination: 172.16.66.0/24, blackhole: true")
)

func TestTraceAndVerifyFollowRoutes(t *testing.T) {
	specs := shopWithAppliances() + officeRoute + quarantineRoute + route("rest", "destination: 0.0.0.0/0, blackhole: true")
	for _, c := range []struct {
		from, to, traffic string
		passes            bool
		hops              string // regular expression
	}{
		{"client", "172.16.0.5", "tcp/80", true, "route office: 172.16.0.0/16 via 10.0.9.11.*via 10.0.9.12"},
		{"client", "172.16.0.5", "tcp/22", false, "route office.*tier edge deny"},
		{"client", "172.16.66.5", "tcp/80", false, "dropped route quarantine: 172.16.66.0/24 is a blackhole$"},
		{"172.16.0.5", "client", "tcp/22", true, "tier edge to tier app"},
		{"172.16.0.5", "client", "tcp/80", false, "^tier edge deny"},
		{"172.16.66.5", "client", "tcp/22", true, "established connection.*is a blackhole .*forged its address$"}, // a lists the address, b forges it
		{"client", "outside", "tcp/22", true, "no-route"},
	} {
		query := "from: " + c.from + ", to: " + c.to + ", traffic: " + c.traffic
		set := loadSpec(t, specs+expectation("shop", "allow", query+", expect: allow")+expectation("shop", "deny", query+", expect: deny"))
		traced, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: c.from, To: c.to, Traffic: c.traffic, Set: set})
		require.NoError(t, err)
		var hops []string
		for _, p := range traced.Paths {
			for _, h := range p.AllHops() {
				hops = append(hops, h.Location, h.Verdict, h.Text)
			}
		}
		assert.Regexp(t, c.hops, strings.Join(hops, " "), query)
		assert.Equal(t, c.passes, traced.Paths[0].Passes, query)
		losesReplies := c.from == "172.16.66.5" // to the blackhole
		assert.Equal(t, c.passes && !losesReplies, traced.Reachable, query)
		verified, err := offlineAnalyzer().Verify(t.Context(), set, "")
		require.NoError(t, err)
		assert.Equal(t, c.passes && !losesReplies, verified.Expectations[0].Holds, query)
		assert.Equal(t, !c.passes, verified.Expectations[1].Holds, query)
	}
}

func TestDiffReachAccountsForRoutes(t *testing.T) {
	fromApp := func(changes []api.ReachChange) (text string) {
		for _, c := range changes {
			if c.FromEndpoint.Name == "app" {
				text += c.ToEndpoint.String() + " " + c.Traffic + " to " + c.To.String()
			}
		}
		return text
	}
	for _, c := range []struct{ stored, put, opens, closes string }{
		{quarantineRoute, officeRoute, "edge tcp 80 to 172.16.0.0/16 (except 172.16.66.0/24)", ""},
		{officeRoute, quarantineRoute, "", "edge tcp 80 to 172.16.66.0/24"},
		{officeRoute, route("office", "destination: 172.16.0.0/16, nextHops: [{attachment: a}]"), "", ""},
		{route("all", "destination: 0.0.0.0/0, nextHops: [{attachment: b}]"),
			document("Attachment", "shop", "b", "tier: edge, portSecurity: false, enabled: false"), "", "edge tcp 80 to 0.0.0.0/0"},
	} {
		change, _ := newChange(t, shopWithAppliances()+c.stored, c.put)
		diff, skipped := analysis.DiffReach(context.Background(), change)
		require.NotNil(t, diff, skipped)
		assert.Equal(t, c.opens, fromApp(diff.Opens), c.put)
		assert.Equal(t, c.closes, fromApp(diff.Closes), c.put)
	}
}

func TestStoredRouteFollowsItsNextHops(t *testing.T) {
	f := newFixture(t)
	f.apply(shopWithAppliances() + officeRoute + route("spare", "destination: 10.0.5.0/24, blackhole: true") +
		expectation("shop", "http", "from: app, to: 172.16.66.5, traffic: tcp/80, expect: allow"))
	f.requireRejected(quarantineRoute, "blackhole route quarantine")
	f.requireRejected(document("Attachment", "shop", "b", "tier: edge, portSecurity: false, enabled: false"), "next hop b of route office is disabled")
	f.requireRejected(attachment("shop", "a", "edge"), "must cover 172.16.0.0/16")
	f.requireRejected(tier("shop", "new", "10.0.4.0/23"), "Route shop/spare")

	nextHops := func() []string {
		f.requireNoDrift()
		static := f.nbctl("--bare", "--columns=nexthop", "find", "Logical_Router_Static_Route", "ip_prefix=172.16.0.0/16")
		rerouted := f.nbctl("--bare", "--columns=nexthops", "find", "Logical_Router_Policy", "action=reroute")
		return slices.Compact(slices.Sorted(strings.FieldsSeq(static + " " + rerouted)))
	}
	f.apply(document("Attachment", "shop", "b", "tier: edge, addresses: [10.0.9.13], portSecurity: false"))
	require.ElementsMatch(t, []string{"10.0.9.11", "10.0.9.13"}, nextHops())
	ids := []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: "a"}}
	_, err := f.Delete(f.ctx, ids, false, api.WaitNone)
	require.ErrorContains(t, err, "in use by Route shop/office")
	_, err = f.Delete(f.ctx, ids, true, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, []string{"10.0.9.13"}, nextHops())
}
