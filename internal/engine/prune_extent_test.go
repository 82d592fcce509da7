package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The manager "net" has the VPCs shop and mall, and the manager "app" has one guest in each.
var (
	mallVPC   = vpc("mall", "10.9.0.0/16")
	mallTier  = tier("mall/web", "10.9.1.0/24")
	shopGuest = attachment("in-shop", "app")
	mallGuest = attachment("mall/in-mall", "web")
)

const noFiles = "items: []"

func (f *fixture) runWithTwoTeams(name string, test func(*testing.T, *fixture)) {
	f.run(name, "", func(t *testing.T, f *fixture) {
		f.as("net").pruneOnce(shop + mallVPC + mallTier)
		f.as("app").pruneOnce(shopGuest + mallGuest)
		test(t, f)
	})
}

func loadCompleteIn(text string, patterns ...string) *model.Set {
	set := load(text)
	set.PruneIn = patterns
	set.AnalyzeWithPrune = true
	return set
}

func (f *fixture) tryPruneIn(text string, patterns ...string) (*api.Result, error) {
	return f.Apply(f.ctx, loadCompleteIn(text, patterns...), true, api.WaitNone)
}

// pruneInOnce applies files with patterns, and returns the warnings. Doing so again must change nothing.
func (f *fixture) pruneInOnce(text string, patterns ...string) string {
	f.t.Helper()
	result, err := f.tryPruneIn(text, patterns...)
	require.NoError(f.t, err)

	p, err := f.Plan(f.ctx, loadCompleteIn(text, patterns...), true)
	require.NoError(f.t, err)
	require.True(f.t, p.Empty())
	return result.Diagnostics.FilterByCode(diag.CodeNotPruned).String()
}

func TestRemovalFromTheFilesTakesEffectOrFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")

	f.runWithTwoTeams("last resource in a VPC", func(t *testing.T, f *fixture) {
		app := f.as("app")
		for _, files := range []string{shopGuest, noFiles} {
			err := app.tryPrune(files)
			requireCode(t, err, diag.CodeNotPruned, "Attachment mall/in-mall", "--prune-in")
			require.NotContains(t, err.Error(), "*")
		}

		require.Empty(t, app.pruneInOnce(shopGuest, "shop"))
		require.Len(t, f.attachmentNames(), 2)
		require.Empty(t, app.pruneInOnce(shopGuest, "m*"))
		require.Equal(t, []string{"in-shop"}, f.attachmentNames())
		app.pruneOnce(shopGuest)
	})

	f.runWithTwoTeams("default manager", func(t *testing.T, f *fixture) {
		f.pruneOnce(acl("by-hand") + attachment("mall/by-hand", "web"))
		f.pruneOnce(acl("by-hand"))
		require.Len(t, f.attachmentNames(), 3)
		f.pruneInOnce(acl("by-hand"), "mall")
		require.Len(t, f.attachmentNames(), 2)
	})

	f.runWithTwoTeams("renamed and retired manager", func(t *testing.T, f *fixture) {
		f.as("web").pruneInOnce(shopGuest+mallGuest, "*")
		require.Contains(t, f.as("app").pruneInOnce(noFiles, "*"), "Attachment mall/in-mall of web")
		require.Equal(t, []string{"web"}, f.listManagers("Attachment mall/in-mall"))

		f.as("web").pruneInOnce(noFiles, "shop", "mall")
		require.Empty(t, f.attachmentNames())
	})

	f.runWithTwoTeams("mistaken patterns", func(t *testing.T, f *fixture) {
		for _, pattern := range []string{"", "[", "Mall", "mall/web", "shop mall"} {
			requireError[*api.InvalidError](t, errorOf(f.as("app").tryPruneIn(shopGuest, pattern)), "not a pattern")
		}
		require.Contains(t, f.as("app").pruneInOnce(shopGuest, "shop", "mal"), "match no VPC that you may view: mal ")
		require.Contains(t, f.as("new").pruneInOnce(acl("mall/new"), "shop"), "no pattern matches them: mall ")
	})
}

func TestPruneLeavesAVPCOnlyToANamedManager(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")

	f.runWithTwoTeams("all files are gone", func(t *testing.T, f *fixture) {
		net := f.as("net")
		net.pruneOnce(shop + acl("spare") + mallVPC + mallTier)
		f.pruneOnce(mallVPC)

		require.Contains(t, net.pruneInOnce(shop, "*"), "VPC mall: is not in the input, but stays")
		require.NotContains(t, f.names(api.Filter{Kind: model.KindACL, VPC: "shop"}), "spare")
		require.Equal(t, []string{"net"}, f.listManagers("Tier mall/web"))
		requireError[*api.InvalidError](t, errorOf(net.tryPruneIn(shop+mallTier, "*")), "lacks VPC mall")
	})

	f.runWithTwoTeams("handed over", func(t *testing.T, f *fixture) {
		f.as("app").pruneOnce(shopGuest + mallGuest + mallVPC)
		requireError[*api.InvalidError](t, f.as("net").tryPrune(shop+mallTier), "lacks VPC mall", "--prune-in mall")

		f.as("net").pruneInOnce(shop+mallTier, "mall")
		require.Equal(t, []string{"app"}, f.listManagers("VPC mall"))
		f.as("net").pruneOnce(shop + mallTier)
	})

	f.runWithTwoTeams("both managers leave at once", func(t *testing.T, f *fixture) {
		f.as("other").pruneOnce(mallVPC + acl("mall/other"))
		f.storeEachKind()
		f.intercept(f.preempt(func(f *fixture) error { return errorOf(f.as("net").tryPruneIn(shop+mallTier, "mall")) }))

		requireError[*api.InvalidError](t, errorOf(f.as("other").tryPruneIn(noFiles, "mall")), "lacks VPC mall")
		require.Equal(t, []string{"other"}, f.listManagers("ACL mall/other"))
	})
}

func TestVPCOutsideTheInputGetsTheChecksOfAnyOther(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")

	f.runWithTwoTeams("deletion protection", func(t *testing.T, f *fixture) {
		f.as("net").apply(vpc("mall", "10.9.0.0/16", "deletionProtection: true"))
		requireCode(t, errorOf(f.as("app").tryPruneIn(shopGuest, "*")), diag.CodeProtected, "Attachment mall/in-mall")

		f.with(engine.Options{Manager: "app", ChangeOptions: api.ChangeOptions{ApprovePrune: true}}).pruneInOnce(shopGuest, "*")
		require.Equal(t, []string{"in-shop"}, f.attachmentNames())
	})

	f.runWithTwoTeams("expectations", func(t *testing.T, f *fixture) {
		f.as("net").apply(expectClosed)
		report, err := f.as("app").VerifyApply(f.ctx, loadCompleteIn(mallGuest, "*"), model.AllVPCs)
		require.NoError(t, err)
		require.Len(t, report.Expectations, 1)
	})

	f.runWithTwoTeams("concurrent adoption", func(t *testing.T, f *fixture) {
		f.storeEachKind()
		f.intercept(f.preempt(pruning("web", mallGuest)))
		f.as("app").pruneInOnce(shopGuest, "*")
		require.Equal(t, []string{"web"}, f.listManagers("Attachment mall/in-mall"))
	})

	f.runWithTwoTeams("corrupt record", func(t *testing.T, f *fixture) {
		spec := f.entry("record/VPC/mall").IDs()["spec"]
		f.setEntry("record/VPC/mall", "spec", "corrupt")
		requireError[*api.CorruptError](t, errorOf(f.as("app").tryPruneIn(noFiles, "*")), "VPC mall")

		f.setEntry("record/VPC/mall", "spec", spec)
		require.Equal(t, []string{"in-mall"}, f.attachmentNames())
	})
}
