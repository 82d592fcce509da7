package analysis_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func acl(vpc, name, rules string) string {
	return document("ACL", vpc, name, "rules: ["+rules+"]")
}

// shopSpec returns a VPC in which tier db allows TCP port 5432 from tier app.
func shopSpec() string {
	return vpc("shop", "10.0.0.0/16") + acl("shop", "db", "{number: 10, protocol: tcp, ports: [5432], tiers: [app]}") +
		acl("shop", "app", "") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: app") + tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: db")
}

func (f *fixture) reach(set *model.Set, o api.ReachOptions) *api.ReachReport {
	f.t.Helper()
	r, err := f.Analyzer().Reach(f.ctx, set, o)
	require.NoError(f.t, err)
	return r
}

func TestPlanListsOnlyTheRemovedRule(t *testing.T) {
	f := newFixture(t)
	f.apply(shopSpec())
	f.apply(acl("shop", "db", "{number: 10, protocol: tcp, ports: [5432], tiers: [app]}, {number: 20, protocol: udp}"))
	p, err := f.Plan(f.ctx, loadSpec(t, acl("shop", "db", "{number: 10, protocol: tcp, ports: [5432], tiers: [app]}")), false)
	require.NoError(t, err)
	for _, field := range p.VPCs[0].Changes[0].Fields {
		require.Contains(t, field.Field, "spec.rules[number=20]")
	}
}

func TestReachSelectsVPCsAndEndpoints(t *testing.T) {
	f := newFixture(t)
	f.apply(shopSpec() + vpc("lab", "10.0.0.0/16") + tier("lab", "web", "10.0.1.0/24"))
	before := f.dump()
	r := f.reach(nil, api.ReachOptions{})
	require.Len(t, r.VPCs, 2)
	require.Equal(t, "lab", r.VPCs[0].VPC)
	app, db := api.Endpoint{Kind: api.EndpointTier, Name: "app"}, api.Endpoint{Kind: api.EndpointTier, Name: "db"}
	require.Equal(t, "tcp 5432", r.VPCs[1].Find(app, db).Traffic)

	// With an input, the query covers the planned state of the input's VPC.
	set := loadSpec(t, acl("shop", "db", "{number: 10, protocol: tcp, ports: [22, 5432], tiers: [app]}"))
	r = f.reach(set, api.ReachOptions{Rules: true})
	require.Len(t, r.VPCs, 1)
	path := r.VPCs[0].Find(app, db)
	require.Equal(t, "tcp 22, 5432", path.Traffic)
	require.Equal(t, "db/rule 10 (spec.yaml:2)", path.Parts[0].Ingress.String())
	r = f.reach(set, api.ReachOptions{VPC: "lab"})
	require.Equal(t, "lab", r.VPCs[0].VPC)
	require.Equal(t, before, f.dump(), "a query must not change the database")

	// A bare name may be a tier or an attachment. VPCs without it are skipped, but at least one
	// VPC must have it.
	f.apply(attachment("shop", "app-1", "app"))
	r = f.reach(nil, api.ReachOptions{From: []api.Endpoint{{Name: "app-1"}}, To: []api.Endpoint{{Name: "db"}}})
	require.Len(t, r.VPCs, 1)
	require.Equal(t, "app-1", r.VPCs[0].Paths[0].From.Name)
	r = f.reach(nil, api.ReachOptions{VPC: "shop", By: api.EndpointAttachment})
	require.Equal(t, api.EndpointAttachment, r.VPCs[0].By)
	ssh, err := traffic.Parse("tcp/22")
	require.NoError(t, err)
	query := api.ReachOptions{VPC: "shop", To: []api.Endpoint{{Name: "db"}}, From: []api.Endpoint{{Name: "app"}}, Traffic: &ssh}
	require.Empty(t, f.reach(nil, query).VPCs[0].Paths)
	for want, o := range map[string]api.ReachOptions{
		"VPC nosuch not found":           {VPC: "nosuch"},
		"Tier shop/nosuch not found":     {VPC: "shop", From: []api.Endpoint{{Name: "nosuch"}}},
		"Attachment shop/app not found":  {VPC: "shop", To: []api.Endpoint{{Kind: api.EndpointAttachment, Name: "app"}}},
		"Tier nosuch not found":          {To: []api.Endpoint{{Name: "nosuch"}}},
		"Attachment nosuch not found":    {By: api.EndpointAttachment, To: []api.Endpoint{{Name: "nosuch"}}},
		"Attachment shop/none not found": {VPC: "shop", By: api.EndpointAttachment, To: []api.Endpoint{{Name: "none"}}},
	} {
		_, err := f.Analyzer().Reach(f.ctx, nil, o)
		var missing *api.NotFoundError
		require.ErrorAs(t, err, &missing)
		require.EqualError(t, err, want)
	}
	_, err = f.Analyzer().Reach(f.ctx, loadSpec(t, tierWith("shop", "app", "cidrs: [10.9.1.0/24]")), api.ReachOptions{})
	var invalid *api.InvalidError
	require.ErrorAs(t, err, &invalid)
}

// planVPC plans text, which must change exactly one VPC.
func (f *fixture) planVPC(text string) api.VPCPlan {
	f.t.Helper()
	p, err := f.Plan(f.ctx, loadSpec(f.t, text), false)
	require.NoError(f.t, err)
	require.Len(f.t, p.VPCs, 1)
	return p.VPCs[0]
}

func TestPlanReportsOpenedTraffic(t *testing.T) {
	f := newFixture(t)
	require.Contains(t, f.planVPC(shopSpec()).Reach.String(), "+ shop: app -> db tcp 5432   by db/rule 10 (spec.yaml:4)\n")
	f.apply(shopSpec())
	part := f.planVPC(acl("shop", "db", "{number: 10, protocol: tcp, ports: [22], cidrs: [10.0.1.0/24, 192.0.2.0/24]}"))
	require.Equal(t, ""+
		"+ shop: outside -> db tcp 22 from 192.0.2.0/24   by db/rule 10 (spec.yaml:2)   OUTSIDE\n"+
		"+ shop: app -> db tcp 22   by db/rule 10\n"+
		"- shop: app -> db tcp 5432   by db/ingress default (spec.yaml:2)\n"+noGatewayNote, part.Reach.String())

	// Changes that cannot affect traffic have no diff.
	require.Nil(t, f.planVPC(attachment("shop", "app-1", "app")).Reach)
	require.Nil(t, f.planVPC(strings.Replace(vpc("shop", "10.0.0.0/16"), "name: shop", "name: shop, labels: {a: b}", 1)).Reach)
	// An attachment's allowedAddresses become source addresses of its tier.
	part = f.planVPC(document("Attachment", "shop", "vpn", "tier: app, allowedAddresses: [192.0.2.0/24]"))
	require.Contains(t, part.Reach.String(), "+ shop: app -> outside all from 192.0.2.0/24")
}

// Protocol 58 has ICMP types only in IPv6, and protocol 1 only in IPv4. A type of one family must not
// split that protocol in the other, where no line could describe the parts.
func TestPlanKeepsICMPTypesInTheirFamily(t *testing.T) {
	const office = `cidrs: [192.0.2.0/24, "2001:db8::/32"]`
	pings := map[string]string{
		"icmp echo":   "protocol: icmp, icmp: {type: 8}",
		"icmpv6 echo": "protocol: icmpv6, icmp: {type: 128}",
	}

	for text, ping := range pings {
		t.Run(text, func(t *testing.T) {
			f := newFixture(t)
			f.apply(vpc("shop", `10.0.0.0/16, "fd00::/48"`) + tierWith("shop", "db", `cidrs: [10.0.2.0/24, "fd00::/64"], acl: db`) +
				acl("shop", "db", "{number: 10, "+ping+"}"))

			rules := acl("shop", "db", "{number: 10, "+ping+"}, {number: 20, "+office+"}")
			line := "+ shop: outside -> db all except " + text + " from 192.0.2.0/24, 2001:db8::/32   by db/rule 20 (spec.yaml:2)   OUTSIDE"
			require.Equal(t, line+"\n"+noGatewayNote, f.planVPC(rules).Reach.String())
			require.NoError(t, f.applyWithOpenings(rules, line))
		})
	}
}

func TestPlanDiffsReachAtTheTierLimit(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t)
	text := vpc("big", "10.0.0.0/8")
	for i := range model.MaxTiers {
		aclName := "default-deny"
		if i == 0 {
			aclName = "default-allow"
		}
		text += tierWith("big", fmt.Sprintf("t%d", i), fmt.Sprintf("cidrs: [10.%d.%d.0/24], acl: %s", i/256, i%256, aclName))
	}
	// Replacing every tier doubles the number of tiers to compare.
	f.apply(strings.ReplaceAll(text, "name: t", "name: old"))
	plan, err := f.Plan(f.ctx, loadSpec(t, text), true)
	require.NoError(t, err)
	require.Contains(t, plan.VPCs[0].Reach.String(), "+ big: t0 -> outside all")
}

func TestReachLimitsEndpointPairs(t *testing.T) {
	f := newFixture(t)
	var text strings.Builder
	text.WriteString(vpc("big", "10.0.0.0/8") + tier("big", "t0", "10.0.0.0/16") + tier("big", "t1", "10.1.0.0/16"))
	for i := range 2100 {
		text.WriteString(attachment("big", fmt.Sprintf("a%d", i), fmt.Sprintf("t%d", i%2)))
	}
	set := loadSpec(t, text.String())
	all := api.ReachOptions{VPC: "big", By: api.EndpointAttachment}
	_, err := f.Analyzer().Reach(f.ctx, set, all)
	require.ErrorContains(t, err, "VPC big: query too large: 2101 sources and 2101 destinations exceed the limit of 4194304 pairs (narrow the query")
	all.From = []api.Endpoint{{Kind: api.EndpointAttachment, Name: "a7"}}
	r, err := f.Analyzer().Reach(f.ctx, set, all)
	require.NoError(t, err)
	require.Len(t, r.VPCs[0].Paths, 1049, "want a path to each other attachment in the tier")
}

func (f *fixture) applyWithOpenings(text string, allowed ...string) error {
	f.t.Helper()
	var openings []api.Opening
	for _, n := range allowed {
		o, err := api.ParseOpening(n)
		require.NoError(f.t, err)
		openings = append(openings, o)
	}
	_, err := f.With(engine.Options{Manager: f.Manager, ChangeOptions: api.ChangeOptions{Openings: &openings}}).Apply(f.ctx, loadSpec(f.t, text), false, api.WaitNone)
	return err
}

func (f *fixture) requireOpeningRejected(text string, allowed []string, substrings ...string) {
	f.t.Helper()
	before := f.dump()
	err := f.applyWithOpenings(text, allowed...)
	var invalid *api.InvalidError
	require.ErrorAs(f.t, err, &invalid)
	for _, w := range substrings {
		require.Contains(f.t, err.Error(), w)
	}
	require.Equal(f.t, before, f.dump(), "a rejected plan must not change the database")
}

func TestApplyRejectsUnconfirmedOpenings(t *testing.T) {
	f := newFixture(t)
	f.requireOpeningRejected(shopSpec(), nil, "the plan opens app -> db tcp 5432")
	f.apply(shopSpec())
	opens := acl("shop", "db", "{number: 10, protocol: tcp, ports: [22, 5432, 8080], cidrs: [10.0.1.0/24, 192.0.2.0/24]}")
	f.requireOpeningRejected(opens, []string{"app -> db tcp 22", "db -> app all"},
		`spec.yaml:2:85: error: ACL shop/db: spec.rules[0]: the plan opens app -> db tcp 8080 `+
			`(allow it with --allow-open 'shop: app -> db tcp 22, 8080', or change the spec)`,
		"the plan opens outside -> db tcp 22, 5432, 8080 from 192.0.2.0/24, which crosses the VPC boundary")
	require.NoError(t, f.applyWithOpenings(opens, "app -> db tcp 22, 8080", "outside -> db tcp"))
	// Changes that open nothing need no confirmation.
	require.NoError(t, f.applyWithOpenings(acl("shop", "db", "")+attachment("shop", "app-1", "app")))
	f.requireNoDrift()
}

// The openings of a change depend on all tiers and ACLs, so a change to any of them must conflict.
func TestChangeAddsPreconditionsForItsOpenings(t *testing.T) {
	f := newFixture(t)
	f.apply(shopSpec() + acl("shop", "idle", "{number: 1}"))
	set := loadSpec(t, acl("shop", "db", "{number: 10, protocol: tcp, ports: [22]}"))
	f.Openings = &[]api.Opening{}
	_, err := held.Apply(f.ctx, f.Engine, set, false)
	require.ErrorContains(t, err, "the plan opens outside -> db tcp 22")

	app, err := api.ParseOpening("app -> db tcp 22")
	require.NoError(t, err)
	outside, err := api.ParseOpening("outside -> db tcp 22")
	require.NoError(t, err)
	f.Openings = &[]api.Opening{app, outside}
	change, err := held.Apply(f.ctx, f.Engine, set, false)
	require.NoError(t, err)
	f.apply(acl("shop", "idle", "{number: 2}"))
	require.ErrorIs(t, change.Commit(f.ctx), held.ErrStale)
}

// Two concurrent changes open a port only in combination. The second must be replanned and
// rejected.
func TestOpeningsAreCheckedAfterConflict(t *testing.T) {
	f := newFixture(t)
	closed := document("ACL", "shop", "app", "defaults: {egress: deny}")
	f.apply(shopSpec())
	f.apply(closed)
	other := connectFixture(t, f.sandbox)
	raced := false
	f.NB = &commitHook{f.NB, func() {
		raced = true
		other.apply(acl("shop", "app", ""))
	}}
	err := f.applyWithOpenings(acl("shop", "db", "{number: 10, protocol: tcp, ports: [22, 5432], tiers: [app]}"))
	require.True(t, raced)
	var invalid *api.InvalidError
	require.True(t, errors.As(err, &invalid), "%v", err)
	require.Contains(t, err.Error(), "the plan opens app -> db tcp 22")
}

func TestLintWarnsOnlyAboutInput(t *testing.T) {
	f := newFixture(t)
	f.apply(shopSpec() + acl("shop", "idle", ""))
	found, err := f.Analyzer().Lint(f.ctx,
		loadSpec(t, acl("shop", "db", "{number: 10, protocol: tcp, tiers: [app]}, {number: 20, protocol: tcp, ports: [22], tiers: [app]}")))
	require.NoError(t, err)
	require.Len(t, found, 1, found.String())
	require.Contains(t, found.String(), "spec.yaml:2:128: warning: ACL shop/db: spec.rules[1]: this rule has no effect: rule 10 decides first")
}

func TestTooManyClassesBlameTheVPC(t *testing.T) {
	const header = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: shop}, spec: {%s}}\n"
	var text strings.Builder
	text.WriteString(vpc("shop", "10.0.0.0/8") + tierWith("shop", "web", "cidrs: [10.0.0.0/16], acl: default-allow"))
	for i := range 46 { // 1,035 pairs
		fmt.Fprintf(&text, header, "SecurityGroup", fmt.Sprint("g", i), "")
		for k := range i {
			fmt.Fprintf(&text, header, "Attachment", fmt.Sprintf("a%d-%d", i, k), fmt.Sprintf("tier: web, securityGroups: [g%d, g%d]", i, k))
		}
	}

	f := newFixture(t)
	found, err := f.Analyzer().Lint(f.ctx, loadSpec(t, text.String()))
	require.NoError(t, err)
	require.Contains(t, found.String(), "VPC shop: too complex to analyze: the attachments have more than 1000 combinations")
	require.Contains(t, found.String(), "or split the VPC")
}

func TestTooComplexACLIsStoredButNotAnalyzed(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t)
	var rules strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&rules, "{number: %d, protocol: tcp, ports: [%d-%d], cidrs: [10.%d.%d.0/24]}, ", i+1, i+1, 60000-i, i/256, i%256)
	}
	text := vpc("shop", "10.0.0.0/8") + acl("shop", "nested", rules.String()) + tierWith("shop", "web", "cidrs: [10.99.0.0/24], acl: nested")
	const problem = "ACL shop/nested: spec.rules: too complex to analyze: too many combinations of address and port ranges"
	found, err := f.Analyzer().Lint(f.ctx, loadSpec(t, text))
	require.NoError(t, err)
	require.Contains(t, found.String(), problem)
	require.Contains(t, f.planVPC(text).ReachSkipped, "too complex to analyze")
	f.apply(text)
	_, err = f.Analyzer().Reach(f.ctx, nil, api.ReachOptions{VPC: "shop"})
	require.ErrorContains(t, err, problem)
	f.requireRejected(expectation("shop", "closed", "from: outside, to: web, expect: deny"), "cannot verify expectations: ACL shop/nested")
	f.requireNoDrift()
}
