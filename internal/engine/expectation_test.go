package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func TestExpectationBlocksChangeUnlessOverridden(t *testing.T) {
	t.Parallel()
	const message = "Expectation shop/closed: deny outside -> db all will not hold: tcp 22, 5432 is allowed by db/rule 10 (spec.yaml:2)"
	f := newFixture(t, shop+expectClosed+attachment("a", "app"))
	f.requireRejected(expectation("new", "a", "db", "tcp/80", "allow"), "allow a -> db tcp 80 will not hold")
	requireCode(t, f.replaceACL("db", "default-allow"), diag.CodeExpectation)
	p := f.plan(leakyACL)
	require.Equal(t, diag.LevelWarning, p.Diagnostics[0].Severity)
	for _, err := range []error{f.tryApply(leakyACL), editing(put(leakyACL))(f)} {
		requireCode(t, err, diag.CodeExpectation, message)
	}
	require.EqualValues(t, 1, f.db.sent.Load())

	result := f.with(engine.Options{Manager: "ops", OverrideExpectations: true}).apply(leakyACL)
	require.Len(t, result.Diagnostics, 1)
	require.True(t, f.history().Entries[0].Overridden)
	require.Regexp(t, `"manager":"ops".*"expectations":\["closed"\]`, f.entry("override/shop").IDs()["data"])
	f.apply(webTier + expectClosed) // a broken expectation blocks nothing until it holds again
	f.apply(shop)
	f.requireRejected(leakyACL, message)
	f.delete("VPC shop")
	f.requireEmpty()
}

func TestCorruptExpectationStillBlocksChanges(t *testing.T) {
	t.Parallel()
	newFixture(t, "").runFromEachSource("corrupt", shop+expectClosed, func(t *testing.T, f *fixture) {
		f.setEntry("record/Expectation/shop/closed", "spec", "junk")
		for _, err := range []error{f.tryApply(leakyACL), editing(put(leakyACL))(f), errorOf(f.Analyzer().Verify(f.ctx, nil, "shop"))} {
			requireError[*api.CorruptError](t, err, "Expectation shop/closed")
		}
		f.with(engine.Options{OverwriteCorrupt: true}).apply(expectClosed)
		f.requireRejected(leakyACL, "will not hold")
	})
}

func TestExpectationProtectsItsEndpoints(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+webTier+attachment("a", "app")+attachment("web", "app")+expectation("e", "a", "web", "all", "deny"))
	for _, resource := range []string{"Attachment a", "Tier web"} {
		requireCode(t, f.tryDelete(resource), diag.CodeInUse, "Expectation shop/e")
	}
	require.NoError(t, f.tryDelete("Attachment web"), "the name denotes the tier")
}

func TestOpeningsIncludeAllowedAddresses(t *testing.T) {
	t.Parallel()
	newFixture(t, "").runFromEachSource("openings", shop+attachment("a", "app"), func(t *testing.T, f *fixture) {
		outside, err := api.ParseOpening("outside -> db tcp 22")
		require.NoError(t, err)
		f.Openings = &[]api.Opening{outside}
		f.intercept(f.preempt(applying(vpnGateway)))
		rule := appendRule("db", "protocol: tcp, ports: [22], cidrs: [192.0.2.0/24]")
		require.ErrorContains(t, editing(rule)(f), "the plan opens app -> db")
		f.delete("Attachment vpn")
		f.edit(rule)
	})
}

func TestVerifyPreviewsDocuments(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectClosed+expectServed)
	report, err := f.Analyzer().Verify(f.ctx, load(acl("db", "number: 10, protocol: tcp, ports: [22], cidrs: [192.0.2.0/24]")), "")
	require.NoError(t, err)
	require.Equal(t, []string{"tcp 22 from 192.0.2.0/24 is allowed by db/rule 10 (spec.yaml:2)"}, report.Expectations[0].Reasons())
	require.Equal(t, []string{"tcp 5432 is blocked by db/ingress default (spec.yaml:2)"}, report.Expectations[1].Reasons())
	require.Equal(t, &model.VPCStatus{Tiers: 2, ACLs: 2, Expectations: 2, ExpectationsHeld: new(2)}, f.get(id("VPC shop")).Status)
	require.EqualError(t, errorOf(f.Analyzer().Verify(f.ctx, nil, "none")), "VPC none not found")
}
