package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
)

func TestApplyCommitsOnceAndIsIdempotent(t *testing.T) {
	t.Parallel()
	text := shop + vpnGateway + expectClosed
	f := newFixture(t, text)
	require.True(t, f.plan(text).Empty())
	require.False(t, f.apply(text).Changed())
	require.EqualValues(t, 1, f.db.sent.Load())

	// The first prune records that it lists the resources.
	for range 2 {
		require.NoError(t, f.tryPrune(text))
		require.EqualValues(t, 2, f.db.sent.Load())
	}
	f.requireConsistent()
}

func TestApplyRejectsConflictsWithStoredResources(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app", `addresses: [10.0.1.10], mac: "02:00:00:00:00:01", interfaceID: one`)+
		document("VPCOffering basic", "capabilities: {distributedRouting: false}")+vpc("lab", "10.0.0.0/16")+tier("lab/t", "10.0.0.0/24"))
	f.nbctl("ls-add", "theirs", "--", "lsp-add", "theirs", "foreign", "--", "lr-add", "taken", "--", "pg-add", "ovnvpc.shop.theirs")
	for _, c := range []struct {
		text           string
		code           diag.Code
		field, message string
	}{
		{tier("x", "10.0.1.128/25"), diag.CodeTaken, "spec.cidrs[0]", "shop/app"},
		{tier("x", "10.1.0.0/24"), "", "spec.cidrs[0]", "VPC shop"},
		{tier("x", "10.0.5.0/24", "acl: ap"), "", "spec.acl", "app"},
		{tier("x", "10.0.5.0/24", "acl: default-permit"), "", "spec.acl", "default-allow"},
		{tier("shpo/x", "10.0.5.0/24"), "", "metadata.vpc", "shpo"},
		{tier("app", "10.0.5.0/24"), diag.CodeInUse, "spec.cidrs", "no longer fit: a"},
		{tier("app", "10.0.1.0/24", "gatewayAddresses: [10.0.1.10]"), diag.CodeTaken, "spec.gatewayAddresses", "shop/a"},
		{attachment("b", "app", "addresses: [10.0.1.10]"), diag.CodeTaken, "spec.addresses[0]", "shop/a"},
		{attachment("b", "app", "addresses: [10.0.1.1]"), diag.CodeTaken, "spec.addresses[0]", "gateway"},
		{attachment("b", "app", `mac: "02:00:00:00:00:01"`), diag.CodeTaken, "spec.mac", "shop/a"},
		{attachment("b", "app", "interfaceID: one"), diag.CodeTaken, "spec.interfaceID", "shop/a"},
		{attachment("lab/b", "t", "interfaceID: one"), diag.CodeTaken, "spec.interfaceID", "VPC shop"},
		{attachment("b", "app", "interfaceID: foreign"), diag.CodeTaken, "spec.interfaceID", "another tool"},
		{attachment("b", "ap"), "", "spec.tier", "app"},
		{attachment("a", "db", "addresses: [10.0.1.10]"), "", "spec.addresses[0]", "remove spec.addresses"},
		{acl("theirs"), diag.CodeTaken, "metadata.name", "another tool"},
		{vpc("taken", "10.0.0.0/8"), diag.CodeTaken, "metadata.name", "another tool"},
		{vpc("shop", "10.0.1.0/24"), diag.CodeInUse, "spec.cidrs", "db"},
		{shopWith("offering: x"), "", "spec.offering", "VPCOffering x"},
	} {
		requireCode(t, f.requireRejected(c.text, "spec.yaml:2:", c.field, c.message), c.code)
	}
	f.requireRejected(shopWith("offering: basic"), "distributedRouting")
}

func TestApplyReconnectsAfterOutage(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	require.NoError(t, f.sandbox.Stop(f.ctx, "nb"))
	requireError[*nbdb.UnreachableError](t, f.tryApply(webTier))
	require.NoError(t, f.sandbox.Start(f.ctx))
	f.apply(webTier)
	f.requireConsistent()
}

func TestPruneDeletesOnlyOwnResourcesInNamedVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+webTier+attachment("mine", "app")+vpc("lab", "10.0.0.0/16")+tier("lab/t", "10.0.0.0/24"))
	rest := f.with(engine.Options{Manager: "rest"})
	rest.apply(attachment("theirs", "app"))
	f.apply(attachment("theirs", "app", "hostname: h")) // does not change the manager
	require.NoError(t, f.tryPrune(shop))
	require.Equal(t, []string{"theirs"}, f.attachmentNames())
	require.ElementsMatch(t, []string{"app", "db", "t"}, f.names(api.Filter{Kind: model.KindTier}))

	f.apply(webTier)
	rest.apply(attachment("guest", "web"))
	f.intercept()
	requireCode(t, f.tryPrune(shop), diag.CodeInUse, "Attachment shop/guest")
	require.NoError(t, f.tryPrune("# nothing\n"))
	require.Zero(t, f.db.sent.Load())
}

func TestDeleteNeedsCascadeForResourcesInUse(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app")+attachment("b", "db")+expectServed+acl("both", "tiers: [app, db]"))
	requireError[*api.NotFoundError](t, f.tryDelete("VPC none"))
	requireCode(t, f.tryDelete("VPC shop"), diag.CodeInUse, "Tier shop/app")
	requireCode(t, f.tryDelete("ACL db"), diag.CodeInUse, "Tier shop/db")
	requireCode(t, f.tryDelete("Tier app"), diag.CodeInUse, "ACL shop/db", "Attachment shop/a", "Expectation shop/served")

	f.delete("Tier app")
	require.Equal(t, []string{"db"}, f.rules("both")[0].Tiers)
	require.Empty(t, f.rules("db"), "a rule without its only tier would match everything")
	require.Equal(t, []string{"b"}, f.attachmentNames())
	require.EqualError(t, f.tryDelete("Expectation served"), "Expectation shop/served not found")
	f.requireConsistent()
	f.delete("VPC shop")
	f.requireEmpty()
}

func TestPlanNamesChangedFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectClosed+acl("l", "number: 2147483646"))
	for text, want := range map[string]api.FieldChange{
		acl("l", "number: 2147483646, action: deny"):          {Field: "spec.rules[number=2147483646].action", Old: "allow", New: "deny"},
		expectation("closed", "outside", "db", "tcp", "deny"): {Field: "spec.traffic", Old: "all", New: "tcp"},
	} {
		require.Equal(t, []api.FieldChange{want}, f.plan(text).VPCs[0].Changes[0].Fields)
	}
}

func TestStaleChangesAreRejected(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	first := f.hold(shop + attachment("a", "app"))
	require.NoError(t, first.Commit(f.ctx))
	require.ErrorIs(t, first.Commit(f.ctx), held.ErrStale)
	for planned, applied := range map[string]string{
		attachment("a", "app", "chassis: h1"): attachment("a", "app", "chassis: h2"),
		acl("one"):                            acl("two"),
	} {
		change := f.hold(planned)
		f.apply(applied)
		require.ErrorIs(t, change.Commit(f.ctx), held.ErrStale)
	}
	f.requireConsistent()
}

func TestProtectingAVPCInvalidatesItsPrune(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	prune, err := held.Apply(f.ctx, f.Engine, load(shop), true)
	require.NoError(t, err)
	f.apply(shopWith("deletionProtection: true"))
	require.ErrorIs(t, prune.Commit(f.ctx), held.ErrStale)
}

func TestResultReportsWhichVPCsCommitted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.intercept(pass, failWith(errInjected))
	result, err := f.Apply(f.ctx, load(vpc("alpha", "10.0.0.0/8")+vpc("beta", "10.0.0.0/8")), false, api.WaitNone)
	require.Error(t, err)
	require.True(t, result.VPCs[0].Done)
	require.False(t, result.VPCs[1].Done)
	require.NotEmpty(t, result.VPCs[1].Error)
	f.get(id("VPC alpha"))
}
