package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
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

	// For another manager, the same resources are those that its prune keeps.
	var want []string
	for _, resource := range append(public, "ACL shop/spare") {
		want = append(want, resource+" of cli")
	}
	require.Equal(t, want, f.with(engine.Options{Manager: "git"}).listKept(files, true))
}

func TestPruneNamesOnlyWhatItLeavesInItsVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+acl("kept")+acl("listed")+opsVPC+link("shop", "ops"))
	git := f.with(engine.Options{Manager: "git"})
	git.apply(acl("own"))

	// The input lacks the VPC itself, which no prune deletes.
	input := acl("app") + acl("db", allowSQL) + tier("app", "10.0.1.0/24", "acl: app") + tier("db", "10.0.2.0/24", "acl: db")
	git.ChangeOptions.Delete = append(git.ChangeOptions.Delete, id("ACL listed"))
	require.Equal(t, []string{"Peering shop/ops of cli", "ACL shop/kept of cli"}, git.listKept(input, true))
}
