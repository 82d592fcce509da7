package engine_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// makeOutdated gives some VPCs another version of the rows, in which the router lacks its policies.
func (f *fixture) makeOutdated(vpcs ...string) {
	for _, name := range vpcs {
		f.nbctl("set", nbdb.CoppTable, translate.VersionRowUUID(f.Owner, name), `external_ids:"`+translate.KeyRowsVersion+`"=earlier`,
			"--", "clear", nbdb.LogicalRouterTable, name, "policies")
	}
}

// listDriftedVPCs returns the sorted VPCs that have drift.
func (f *fixture) listDriftedVPCs() (vpcs []string) {
	report, err := f.Drift(f.ctx, "", false, api.WaitNone)
	require.NoError(f.t, err)
	for _, finding := range report.Findings {
		resource, _ := model.ParseID(finding.Resource)
		vpcs = append(vpcs, resource.Scope())
	}
	slices.Sort(vpcs)
	return slices.Compact(vpcs)
}

// runtimeOnly is an authorizer that forbids every change of a VPC's structure.
type runtimeOnly struct{ plan.Authorizer }

func (runtimeOnly) Authorize(_, after *model.Resource) diag.Diagnostics {
	if after != nil && after.Kind.Lifecycle() != model.Runtime {
		return diag.Diagnostics{after.FieldError("", "forbidden", "").WithCode(diag.CodeForbidden)}
	}
	return nil
}

func TestFirstWriteUpgradesTheWholeVPC(t *testing.T) {
	t.Parallel()
	documents := shop + opsVPC + link("shop", "ops") + shopGateway + attachment("a", "app") + labVPC + gateway("lab/g")
	attachingOnly := func(f *fixture) error {
		authorizer := runtimeOnly{f.asTenant("shop").Authorizer}
		return attaching("b", "app")(f.with(engine.Options{Authorizer: authorizer}))
	}
	withdrawing := func(f *fixture) error {
		result, err := f.asTenant("shop").Edit(f.ctx, remove("Peering ops"))
		for _, part := range result.Result.VPCs {
			for _, change := range part.Changes {
				require.Equal(f.t, "shop", change.ID().Scope(), "the tenant may not view its peer")
			}
		}
		return err
	}

	f := newFixture(t, "")
	for name, test := range map[string]struct {
		change   action
		outdated []string // afterwards
	}{
		"a tier":                      {applying(webTier), []string{"lab", "ops"}},
		"a detach":                    {deleting("Attachment a"), []string{"lab", "ops"}},
		"an attach without any right": {attachingOnly, []string{"lab", "ops"}},
		"a peering":                   {withdrawing, []string{"lab"}},
		"the network of gateways":     {applying(publicNetwork(10, 13, "gatewayAddresses: [203.0.113.254]")), []string{"ops"}},
		"only the network's own rows": {applying(publicNetwork(10, 14)), []string{"lab", "ops", "shop"}},
		"an unchanged attachment":     {applying(attachment("a", "app")), []string{"lab", "ops", "shop"}},
	} {
		f.runFromEachSource(name, documents, func(t *testing.T, f *fixture) {
			f.makeOutdated("lab", "ops", "shop")
			require.NoError(t, test.change(f))
			require.Equal(t, test.outdated, f.listDriftedVPCs())
		})
	}
}

// If the network committed first, the retry of an interrupted change would find nothing to do.
func TestNetworkChangesWithItsOutdatedVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+shopGateway+labVPC+gateway("lab/g"))
	f.makeOutdated("lab", "shop")

	result := f.apply(publicNetwork(10, 13, "gatewayAddresses: [203.0.113.254]"))

	require.Empty(t, f.listDriftedVPCs())
	require.Len(t, result.VPCs, 1)
	for _, change := range result.VPCs[0].Changes {
		require.Zero(t, change.Transaction, change.ID())
	}
}

func TestUnchangedDocumentsUpgradeWithoutPermission(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.makeOutdated("shop")

	authorizer := runtimeOnly{f.asTenant("shop").Authorizer}
	require.NoError(t, applying(shop)(f.with(engine.Options{Authorizer: authorizer})))
	require.Empty(t, f.listDriftedVPCs())
}

func TestUnreadableRecordPreventsAPartialUpgrade(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	f.makeOutdated("shop")
	f.destroyEntry("record/ACL/shop/db")

	requireError[*api.CorruptError](t, attaching("b", "app")(f), "must be upgraded together", "ACL shop/db")
	require.NoError(t, f.tryDelete("Peering ops/shop"), "nothing may keep a peer from ending the link")

	f.apply(acl("db", allowSQL))
	require.Empty(t, f.listDriftedVPCs())
	require.NoError(t, attaching("b", "app")(f))
}

// A new tier would otherwise mark packets for the old tiers, which do not remove the mark.
func TestFirstChangeAfterOVNGainsMarksRepairsTheVPC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	realDatabase := f.NB
	f.NB = databaseWithSchema{realDatabase, "7.0.0"}
	f.apply(shop)
	repairsOldTier := func() bool {
		return slices.ContainsFunc(f.plan(webTier).VPCs[0].Changes, func(c api.ResourceChange) bool {
			return c.Action == api.ActionRepair && c.Kind == model.KindTier && c.Name == "db"
		})
	}
	require.False(t, repairsOldTier())

	f.NB = databaseWithSchema{realDatabase, "7.3.0"}
	require.True(t, repairsOldTier())
}
