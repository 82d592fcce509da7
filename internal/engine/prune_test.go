package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// listKept returns the list in the warning about the resources that an apply keeps. The plan must have the same warning.
func (f *fixture) listKept(text string, prune bool) []string {
	p, err := f.Plan(f.ctx, load(text), prune)
	require.NoError(f.t, err)
	result, err := f.Apply(f.ctx, load(text), prune, api.WaitNone)
	require.NoError(f.t, err)

	warnings := result.Diagnostics.FilterByCode(diag.CodeNotPruned)
	require.Equal(f.t, warnings, p.Diagnostics.FilterByCode(diag.CodeNotPruned))
	require.Len(f.t, warnings, 1)
	_, list, _ := strings.Cut(warnings[0].Problem, ": ")
	return strings.Split(list, ", ")
}

func TestWarningsAboutKeptResourcesNeverHideAPublicService(t *testing.T) {
	t.Parallel()
	files := shop + gateway("g")
	removed := attachments("a", "app", 6) + attachment("web", "app") + acl("spare") + portForward("ssh", "22", "web")
	var public []string
	for i := range 6 {
		removed += floatingIP(fmt.Sprint("f", i))
		public = append(public, fmt.Sprint("FloatingIP shop/f", i))
	}
	public = append(public, "PortForward shop/ssh")
	f := newFixture(t, publicNetwork(10, 29)+files+removed)

	kept := f.listKept(files, false)
	require.Greater(t, len(kept), len(public))
	require.Equal(t, public, kept[:len(public)])
	require.Contains(t, kept[len(kept)-1], "and 3 more")

	// For another manager, only the resources that expose the VPC need attention.
	var want []string
	for _, resource := range public {
		want = append(want, resource+" of cli")
	}
	require.Equal(t, want, f.with(engine.Options{Manager: "git"}).listKept(files, true))
}

func TestPruneNamesOnlyWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	f := newFixture(t, publicNetwork(10, 29)+shop+acl("kept")+opsVPC+link("shop", "ops"))
	guest := attachment("web", "app")
	f.apply(guest)
	f.as("net").apply(gateway("g"))
	f.apply(portForward("by-hand", "22", "web") + portForward("deleted", "23", "web"))
	require.NoError(t, editing(put(floatingIP("ordered")))(f.as("portal")))

	git := f.as("git")
	git.pruneOnce(acl("shared"))
	f.as("net").pruneOnce(gateway("g") + acl("shared"))

	git.ChangeOptions.Delete = []model.ID{id("PortForward deleted")}
	stray := []string{"Peering shop/ops of cli", "PortForward shop/by-hand of cli"}
	require.Equal(t, append(stray, "ACL shop/shared of net"), git.listKept(acl("own"), true))
	require.Equal(t, stray, git.listKept(acl("own"), true))
}

func (f *fixture) as(manager string) *fixture { return f.with(engine.Options{Manager: manager}) }

// pruneOnce applies files with prune. Doing so again must change nothing.
func (f *fixture) pruneOnce(text string) {
	f.t.Helper()
	require.NoError(f.t, f.tryPrune(text))
	p, err := f.Plan(f.ctx, load(text), true)
	require.NoError(f.t, err)
	require.True(f.t, p.Empty())
}

func pruning(manager, text string) action {
	return func(f *fixture) error { return f.as(manager).tryPrune(text) }
}

func (f *fixture) listManagers(resource string) []string {
	return f.get(id(resource)).Resource.Ownership.ListedBy
}

func TestPruneDeletesWhatNoManagerListsAnyMore(t *testing.T) {
	t.Parallel()
	guest := attachment("a", "app")
	other := acl("other")
	f := newFixture(t, "")

	f.run("handed over", shop+guest, func(t *testing.T, f *fixture) {
		f.pruneOnce(shop + guest)
		f.as("app").pruneOnce(guest + other)
		f.pruneOnce(shop)
		require.Equal(t, []string{"app"}, f.listManagers("Attachment a"))
		require.Equal(t, "cli", f.get(id("Attachment a")).Resource.Manager, "the creator stays")

		f.as("app").pruneOnce(other)
		require.Empty(t, f.attachmentNames())
	})

	f.run("moved into the files", shop, func(t *testing.T, f *fixture) {
		require.NoError(t, attaching("a", "app")(f))
		f.pruneOnce(shop)
		require.Len(t, f.attachmentNames(), 1, "the creator has never listed it")

		f.pruneOnce(shop + guest)
		f.pruneOnce(shop)
		require.Empty(t, f.attachmentNames())
	})

	f.run("applied once without prune", shop+guest, func(t *testing.T, f *fixture) {
		admin := f.as("admin")
		require.False(t, admin.apply(guest).Changed())
		admin.apply(attachment("a", "app", "hostname: fixed"))
		admin.pruneOnce(other)
		require.Len(t, f.attachmentNames(), 1)

		f.pruneOnce(shop)
		require.Empty(t, f.attachmentNames())
	})

	f.run("refers to a pruned resource", shop+guest, func(t *testing.T, f *fixture) {
		remaining := attachment("b", "app")
		balancer := virtualIP("v", "app", "a, b")
		f.pruneOnce(shop + guest + remaining + balancer)
		f.as("app").pruneOnce(balancer)

		f.pruneOnce(shop + remaining)
		require.Equal(t, []string{"b"}, f.attachmentNames())
		require.Equal(t, []string{"app"}, f.listManagers("VirtualIP v"))
	})
}

func TestNamedManagerTakesOverWhatWasOnlyAppliedByHand(t *testing.T) {
	t.Parallel()
	guest := attachment("a", "app")
	f := newFixture(t, "")
	adoptAndDrop := func(f *fixture) {
		f.as("app").pruneOnce(guest + acl("other"))
		f.as("app").pruneOnce(acl("other"))
	}

	f.run("applied", shop+guest, func(t *testing.T, f *fixture) {
		adoptAndDrop(f)
		require.Empty(t, f.attachmentNames())
	})

	f.run("restored from an export", shop+guest, func(t *testing.T, f *fixture) {
		export := encodeExport(t, f.export()...)
		f.clear()
		f.apply(export)
		adoptAndDrop(f)
		require.Empty(t, f.attachmentNames())
	})

	f.run("listed by a prune without other changes", shop+guest, func(t *testing.T, f *fixture) {
		p, err := f.Plan(f.ctx, load(shop+guest), true)
		require.NoError(t, err)
		for _, c := range p.VPCs[0].Changes {
			require.Equal(t, []api.FieldChange{{Field: "metadata.managers.tentative", Old: true, New: false}}, c.Fields)
		}

		f.pruneOnce(shop + guest)
		adoptAndDrop(f)
		require.Equal(t, []string{"cli"}, f.listManagers("Attachment a"))
	})

	f.run("listed by a prune with other changes", shop+guest, func(t *testing.T, f *fixture) {
		files := strings.Replace(shop, acl("app"), acl("app", "number: 10, protocol: tcp, ports: [80]"), 1) + guest
		p, err := f.Plan(f.ctx, load(files), true)
		require.NoError(t, err)
		require.Len(t, p.VPCs[0].Changes, len(f.plan(files).VPCs[0].Changes))

		f.pruneOnce(files)
		adoptAndDrop(f)
		require.Equal(t, []string{"cli"}, f.listManagers("Attachment a"))
	})
}

func TestPruneWarnsAboutValuesThatNoFileHas(t *testing.T) {
	t.Parallel()
	files := shop + gateway("g")
	f := newFixture(t, publicNetwork(10, 29)+files+attachment("plain", "app", "chassis: hv1")+attachment("bound", "app", "chassis: hv1"))
	require.NoError(t, editing(put(attachment("bound", "app", "chassis: hv1", "interfaceID: vm-7")))(f))
	require.NoError(t, editing(put(floatingIP("ordered", "attachment: bound")))(f.as("portal")))

	p, err := f.Plan(f.ctx, load(files), true)
	require.NoError(t, err)
	text := p.Diagnostics.String()
	require.Equal(t, 1, strings.Count(text, "a revert will not restore"), text)
	require.Regexp(t, `Attachment shop/bound: .* will not restore: interfaceID: "vm-7", its use by FloatingIP shop/ordered \(`, text)
}

func TestPruneNeedsTheVPCThatItsManagerDeclared(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	f.pruneOnce(shop + opsVPC)
	requireError[*api.InvalidError](t, f.tryPrune(acl("app")), "lacks VPC shop", `"cli"`)
	requireError[*api.InvalidError](t, errorOf(f.Plan(f.ctx, load(opsVPC+acl("app")), true)), "lacks VPC shop")

	f.pruneOnce(opsVPC)
	f.as("app").pruneOnce(acl("app"))
	require.Len(t, f.names(api.Filter{Kind: model.KindTier, VPC: "shop"}), 2)

	// It does not matter who has created the VPC.
	f.as("app").pruneOnce(shopWith(""))
	requireError[*api.InvalidError](t, f.as("app").tryPrune(acl("app")), "lacks VPC shop", `"app"`)
}

func TestConcurrentPrunesAgreeOnTheManagers(t *testing.T) {
	t.Parallel()
	guest := attachment("a", "app")
	f := newFixture(t, "")

	f.run("adopted during a prune", shop+guest, func(t *testing.T, f *fixture) {
		f.storeEachKind()
		f.intercept(f.preempt(pruning("app", guest)))
		f.pruneOnce(shop)
		require.Equal(t, []string{"app"}, f.listManagers("Attachment a"))
	})

	f.run("dropped by both", shop+guest, func(t *testing.T, f *fixture) {
		f.pruneOnce(shop + guest)
		f.as("app").pruneOnce(guest + acl("other"))
		f.storeEachKind()
		f.intercept(f.preempt(pruning("app", acl("other"))))
		f.pruneOnce(shop)
		require.Empty(t, f.attachmentNames())
	})
}

func TestListingIsNoRevision(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+acl("spare"))
	f.pruneOnce(shop + acl("spare"))
	require.NoError(t, attaching("a", "app")(f))

	// The adoption of an attachment does not keep a change from being provisional, and a pending change does not block one.
	require.NoError(t, f.provisional().tryPrune(shop+attachment("a", "app")))
	f.as("app").pruneOnce(acl("app"))
	history, err := f.History(f.ctx, "shop")
	require.NoError(t, err)
	require.Len(t, history.Entries, 2)
	require.NotNil(t, history.Unconfirmed)

	// A rollback does not change the files. A restored resource has the managers that it had.
	f.rollBack(0)
	require.Equal(t, []string{"app", "cli"}, f.listManagers("ACL app"))
	require.Equal(t, []string{"cli"}, f.listManagers("ACL spare"))
}

func TestManagersOfAResourceAreLimited(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.pruneOnce(shop)
	for i := range model.MaxManagers - 1 {
		require.NoError(t, f.as(fmt.Sprint("team-", i)).tryPrune(acl("app")))
	}

	for _, isDryRun := range []bool{true, false} {
		late := f.with(engine.Options{Manager: "late", ChangeOptions: api.ChangeOptions{DryRun: isDryRun}})
		requireCode(t, late.tryPrune(acl("app")), diag.CodeLimit, "too many managers")
	}
}

func TestRecordsWithoutOwnershipAreListedByTheirCreators(t *testing.T) {
	t.Parallel()
	placed := attachment("placed", "app", "chassis: hv1")
	f := newFixture(t, shop+placed+attachment("dropped", "app"))
	f.as("git").apply(attachment("theirs", "app"))
	require.NoError(t, attaching("created", "app")(f.as(model.CreateManager)))
	require.NoError(t, editing(putWithKey(attachment("posted", "app"), "key digest"))(f))
	records := slices.Concat(f.entries("record/*/*"), f.entries("record/*/*/*"))
	require.NotEmpty(t, records)
	for _, row := range records {
		f.nbctl("remove", store.Table, row.ID(), "external_ids", "ownership")
	}

	require.True(t, f.plan(shop+placed).Empty())
	f.pruneOnce(shop + attachment("placed", "app") + attachment("created", "app") + attachment("theirs", "app"))
	require.Equal(t, []string{"created", "placed", "posted", "theirs"}, f.attachmentNames())
	require.Equal(t, "hv1", f.attachment("placed").Chassis, "an operator may have set the field")

	f.pruneOnce(shop)
	require.Equal(t, []string{"posted", "theirs"}, f.attachmentNames())
}

func encodeExport(t *testing.T, resources ...*model.Resource) string {
	var text strings.Builder
	for _, r := range resources {
		text.WriteString("---\n")
		require.NoError(t, manifest.EncodeYAML(&text, model.NewExportedDocument(r)))
	}
	return text.String()
}

func TestExportedDocumentsRestoreTheirManagers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("own", "app", "chassis: hv1"))
	require.NoError(t, attaching("theirs", "app", "chassis: hv2")(f.as("orchestrator")))
	export := encodeExport(t, f.export()...)

	// The first prune creates the resources, and the second finds them.
	f.clear()
	f.as("admin").pruneOnce(export)
	require.Equal(t, export, encodeExport(t, f.export()...))

	// A document that is copied into the files belongs to them like any other.
	f.pruneOnce(shop + encodeExport(t, f.get(id("Attachment theirs")).Resource))
	f.pruneOnce(shop)
	require.Empty(t, f.attachmentNames())

	// Only an apply restores managers.
	f.apply(attachment("own", "app"))
	document := encodeExport(t, f.get(id("Attachment own")).Resource)
	f.delete("Attachment own")
	require.NoError(t, editing(put(document))(f))
	require.Empty(t, f.listManagers("Attachment own"))
}
