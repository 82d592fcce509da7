package analysis_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func member(name, tier, address, groups string) string {
	return document("Attachment", "shop", name, "tier: "+tier+", addresses: ["+address+"], securityGroups: ["+groups+"]")
}

func shopWithGroups() string {
	return vpc("shop", "10.0.0.0/16") + acl("shop", "db", "{protocol: tcp, ports: [22, 5432]}") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") + tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: db") +
		document("SecurityGroup", "shop", "admin", "") + document("SecurityGroup", "shop", "client", "") +
		document("SecurityGroup", "shop", "sql",
			"rules: [{protocol: tcp, ports: [5432]}, {protocol: tcp, ports: [22], securityGroups: [admin]}]") +
		member("app-1", "app", "10.0.1.11", "client") + member("db-1", "db", "10.0.2.11", "sql")
}

func TestHarmlessNewMemberDoesNotReadOtherMembers(t *testing.T) {
	stored := shopWithGroups() + expectation("shop", "sql", "from: app, to: db, traffic: tcp 5432, expect: allow") +
		expectation("shop", "no-udp", "from: app, to: db, traffic: udp, expect: deny") +
		expectation("shop", "no-ssh", "from: app, to: db-1, traffic: tcp 22, expect: deny")
	c, reads := newChange(t, stored, member("new", "app", "10.0.1.12", "client"))
	require.Empty(t, analysis.CheckExpectations(context.Background(), c))
	for _, read := range []string{"Attachment", string(model.IndexMembers), "Attachment shop/app-1"} {
		require.NotContains(t, *reads, read)
	}
	c, _ = newChange(t, stored, member("new", "app", "10.0.1.12", "admin"))
	require.Regexp(t, `app\[admin\] -> db-1 tcp 22 is allowed by .*group sql/rule 2`, analysis.CheckExpectations(context.Background(), c).Errors().String())
}

func TestMembershipChangeNeedsOpening(t *testing.T) {
	c, _ := newChange(t, shopWithGroups(), member("app-1", "app", "10.0.1.11", "client, admin"))
	diff, _ := analysis.DiffReach(context.Background(), c)
	require.Regexp(t, `^\+ shop: group/admin -> group/sql tcp 22 +by db/rule 1 .*, group sql/rule 2 .*\n$`, diff.String())
	for text, uncovered := range map[string]int{
		"app -> db": 0, "app[client+admin] -> db[sql]": 0, "group/admin -> group/sql": 0, "outside, group/client -> app, db": 0,
		"app[client] -> db": 1, "app[no groups] -> db": 1, "app -> db[no groups]": 1, "group/sql -> db": 1, "group/app -> db": 1,
	} {
		require.Len(t, checkOpenings(t, c, text+" tcp 22"), uncovered, text)
	}
	c, _ = newChange(t, shopWithGroups(), document("Attachment", "shop", "db-1", "tier: db, addresses: [10.0.2.11]"))
	diff, _ = analysis.DiffReach(context.Background(), c)
	require.Contains(t, diff.String(), "+ shop: outside -> db tcp 22 to 10.0.2.11 ")
}

func TestReleasingMemberIsNeverBlocked(t *testing.T) {
	stored := shopWithGroups() + expectation("shop", "no-ssh", "from: app, to: 10.0.2.12, traffic: tcp 22, expect: deny")
	c, _ := newChange(t, stored, member("db-2", "db", "10.0.2.12", "sql"))
	c.Before, c.After = c.After, c.Before
	diff, _ := analysis.DiffReach(context.Background(), c)
	require.True(t, diff.Empty(), "db-1 has the same groups")
	found := analysis.CheckExpectations(context.Background(), c)
	require.Len(t, found, 1)
	require.False(t, found.HasErrors())
}

func TestDiffNamesReleasedMemberIfAnotherTakesItsPlace(t *testing.T) {
	_, before := previewPolicy(t, shopWithGroups()+member("db-2", "db", "10.0.2.12", "admin")+member("db-3", "db", "10.0.2.13", "client, sql"))
	_, after := previewPolicy(t, shopWithGroups()+member("db-2", "db", "10.0.2.12", "client, sql"))
	diff := describeDiff(t, before, after)
	require.Contains(t, diff, "+ app -> db[client+sql] tcp 5432 ")
	require.Contains(t, diff, "- app, db[no groups], db[sql] -> db[client+sql] tcp 5432 to 10.0.2.13")
}

func TestRouterDropsSpoofedMemberAddress(t *testing.T) {
	for tier, holds := range map[string]bool{"app": false, "db": false, "edge": true} {
		g, policy := previewPolicy(t, shopWithGroups()+tierWith("shop", "edge", "cidrs: [10.0.3.0/24], acl: default-allow")+
			member("admin", "app", "10.0.1.12", "admin")+document("Attachment", "shop", "vpn", "allowedAddresses: [0.0.0.0/0], tier: "+tier)+
			expectation("shop", "no-ssh", "from: vpn, to: db-1, traffic: tcp 22, expect: deny"))
		require.Equal(t, holds, must(policy.Verify(context.Background(), g.All()))[0].Holds, tier)
	}
}

// shopWithPendingPeer has "secret" in the names of all resources of ops.
func shopWithPendingPeer() string {
	return shopWithGroups() + document("Peering", "shop", "ops", "peer: ops") + vpc("ops", "10.1.0.0/16") +
		acl("ops", "secret", "{protocol: tcp, ports: [80]}, {protocol: tcp, ports: [443]}") +
		tierWith("ops", "secret", "cidrs: [10.1.1.0/24], acl: secret") + document("SecurityGroup", "ops", "secret", "rules: [{protocol: tcp}]") +
		document("Attachment", "ops", "secret", "tier: secret, addresses: [10.1.1.11], securityGroups: [secret]")
}

func opsPeering(cidr string) string {
	return document("Peering", "ops", "secret", "peer: shop, cidrs: ["+cidr+"]")
}

func TestPeerRulesAreRedacted(t *testing.T) {
	f, stored := newFixture(t), shopWithPendingPeer()+opsPeering("10.1.0.0/16")
	f.apply(stored)
	put := tierWith("shop", "new", "cidrs: [10.0.3.0/24], acl: default-allow") +
		expectation("shop", "web", "from: app, to: 10.1.1.11, expect: deny")
	for _, visible := range []bool{true, false} {
		a := f.Analyzer()
		a.CanView = func(string) bool { return visible }
		reachable, err := a.Reach(f.ctx, nil, api.ReachOptions{VPC: "shop", Rules: true})
		require.NoError(t, err)
		verified, err := a.Verify(f.ctx, loadSpec(t, put), "shop")
		require.NoError(t, err)
		c, _ := newChange(t, stored, put)
		c.CanView = a.CanView
		diff, _ := analysis.DiffReach(context.Background(), c)
		traced, err := a.Trace(f.ctx, api.TraceQuery{Set: loadSpec(t, put), From: "db-1", To: "outside"})
		require.NoError(t, err)
		for _, report := range []any{reachable, verified, diff, traced.Diagnostics, analysis.CheckExpectations(context.Background(), c)} {
			text, err := json.Marshal(report)
			require.NoError(t, err)
			require.Contains(t, string(text), "ops")
			require.Equal(t, visible, strings.Contains(string(text), "secret"), "%s", text)
		}
		path := reachable.VPCs[0].Find(api.Endpoint{Kind: api.EndpointTier, Name: "app"}, api.Endpoint{Kind: api.EndpointPeer, Name: "ops"})
		require.Equal(t, "tcp 80, 443 to 10.1.1.0/24", path.Traffic)
		require.Equal(t, visible, len(path.Parts) > 1, "the parts must not reveal the peer's rules and classes")
	}
}

func TestPeerIsCheckedOnlyWhenItsOfferGrows(t *testing.T) {
	deny := expectation("shop", "e", "from: 10.1.1.11, to: db-1, expect: deny")
	allow := expectation("shop", "e", "from: 10.1.1.11, to: db-1, traffic: tcp 5432, expect: allow")
	for name, test := range map[string]struct {
		stored, offer string
		rejected      bool
	}{
		"activation":      {deny, "10.1.0.0/16", true},
		"harmless growth": {deny + opsPeering("10.1.2.0/24"), "10.1.2.0/23", false},
		"growth":          {deny + opsPeering("10.1.2.0/24"), "10.1.0.0/16", true},
		"withdrawal":      {allow + opsPeering("10.1.0.0/16"), "10.1.2.0/24", false},
	} {
		c, _ := newChange(t, shopWithPendingPeer()+test.stored, opsPeering(test.offer))
		require.Equal(t, test.rejected, analysis.CheckExpectations(context.Background(), c).HasErrors(), name)
	}
}

func TestCorruptPeerDoesNotBlockChanges(t *testing.T) {
	stored := shopWithPendingPeer() + opsPeering("10.1.0.0/16") + tierWith("ops", "broken", "cidrs: [10.1.2.0/24], acl: missing") +
		expectation("shop", "web", "from: app, to: 10.1.1.11, traffic: tcp 80, expect: allow")
	c, _ := newChange(t, stored, acl("shop", "db", "{protocol: tcp, ports: [22, 23, 5432]}"))
	require.Empty(t, analysis.CheckExpectations(context.Background(), c))
	diff, skipped := analysis.DiffReach(context.Background(), c)
	require.Empty(t, skipped)
	require.Contains(t, listSummaries(diff.Opens), "peer/ops -> db tcp 23")
}
