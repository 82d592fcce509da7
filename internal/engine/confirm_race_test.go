package engine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// A VPC is not deleted from under a change that waits for its confirmation, also
// where that comes between the deletion's plan and its transaction; once the change
// is taken back the VPC goes, with nothing left that waits.
func TestDeletionIsOvertakenByAProvisionalChange(t *testing.T) {
	whole := guarded() + expectation("shop", "served", "from: app, to: db, traffic: tcp/5432, expect: allow")
	for name, c := range map[string]struct{ there, comes string }{
		"a VPC's mtu":             {whole, strings.Replace(guarded(), "[10.0.0.0/16]}", "[10.0.0.0/16], mtu: 1400}", 1)},
		"a tier":                  {whole, tier("shop", "web", "10.0.3.0/24")},
		"a list":                  {whole, acl("shop", "more", "")},
		"a list's rules":          {whole, acl("shop", "app", "{number: 7, protocol: udp}")},
		"an expectation":          {whole, expectation("shop", "closed", "from: outside, to: db, expect: deny")},
		"what one expects":        {whole, expectation("shop", "served", "from: app, to: db, traffic: tcp/5432, expect: allow, description: x")},
		"an empty VPC's mtu":      {vpc("shop", "10.0.0.0/16"), strings.Replace(vpc("shop", "10.0.0.0/16"), "]}", "], mtu: 1400}", 1)},
		"an empty VPC's tier":     {vpc("shop", "10.0.0.0/16"), tier("shop", "web", "10.0.3.0/24")},
		"an empty VPC's list":     {vpc("shop", "10.0.0.0/16"), acl("shop", "more", "")},
		"an empty VPC's prefixes": {vpc("shop", "10.0.0.0/16"), vpc("shop", "10.0.0.0/16, 10.1.0.0/16")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, false)
			f.apply(c.there)
			slow := connect(t, f.sandbox, "default")
			store := &meanwhile{Store: slow.NB, commits: []func(){func() { f.provisional(c.comes) }}}
			slow.NB = store
			ids := []model.ID{{Kind: model.KindVPC, Name: "shop"}}
			_, err := slow.Delete(slow.ctx, ids, true, engine.WaitNone)
			conflicts(t, err, "waits for its confirmation until ")
			require.Empty(t, store.commits)
			_, _, err = f.Edit(f.ctx, []engine.Edit{remove(ids[0], true)}, false)
			conflicts(t, err, "waits for its confirmation until ")
			f.noDrift()

			slow.later(time.Hour)
			r, err := slow.Delete(slow.ctx, ids, true, engine.WaitNone)
			require.NoError(t, err)
			require.Contains(t, r.Diagnostics.String(), "it was taken back before this one")
			require.NotContains(t, f.nbctl("list", "NB_Global"), "unconfirmed")
			require.NotContains(t, f.dump(), "shop")
		})
	}
}

// Where somebody else has deleted the VPC's rows, the note of the change that waits
// is all there is: a confirmation takes it out, or the end of its time does, and
// nothing comes back.
func TestNoteOfAVPCThatIsGone(t *testing.T) {
	f := newFixture(t, false)
	vanish := func() {
		t.Helper()
		for _, table := range []string{"Logical_Router", "Logical_Switch", "Port_Group", "DHCP_Options"} {
			f.nbctl("--all", "destroy", table)
		}
	}
	gone := func() {
		t.Helper()
		require.NotContains(t, f.dump(), "shop")
	}
	for _, change := range []string{tier("shop", "web", "10.0.3.0/24"), acl("shop", "app", "{number: 7, protocol: udp}")} {
		f.apply(guarded())
		f.provisional(change)
		vanish()
		_, err := f.Apply(f.ctx, load(t, guarded()), false, engine.WaitNone)
		conflicts(t, err, "waits for its confirmation until ")
		_, err = f.Confirm(f.ctx, "shop")
		require.NoError(t, err)
		gone()

		f.apply(guarded())
		f.provisional(change)
		vanish()
		late := connect(t, f.sandbox, "default")
		late.later(time.Hour)
		_, err = late.Confirm(late.ctx, "shop")
		conflicts(t, err, "the confirmation comes too late")
		gone()

		f.provisional(guarded())
		vanish()
		r, err := late.Apply(late.ctx, load(t, guarded()), false, engine.WaitNone)
		require.NoError(t, err)
		require.Contains(t, r.Diagnostics.String(), "it was taken back before this one")
		require.Equal(t, []string{"1 cli apply: +1 vpc +2 acls +2 tiers"}, lines(f.history("shop")))
		f.noDrift()
		vanish()
		gone()
	}
}

// An attachment that a tier could not go back with waits for the confirmation: one with
// an address in a new prefix or that of the former gateway, or one that asks for DHCP.
func TestAttachmentsThatKeepATierFromGoingBack(t *testing.T) {
	f := newFixture(t, false)
	f.apply(vpc("shop", "10.0.0.0/16") + tierWith("shop", "app", "cidrs: [10.0.1.0/24], dhcp: {enabled: false}") + att("shop", "old", "app"))
	before := f.structure("shop")
	grown := vpc("shop", "10.0.0.0/16, 'fd00::/48'") + tierWith("shop", "app", "cidrs: [10.0.1.0/24, 10.0.2.0/24, 'fd00::/64'], gateways: [10.0.1.254]")
	const hinders = "a change of its tier that has to be confirmed could not be taken back: "
	_, err := f.Provisional(time.Minute).Apply(f.ctx, load(t, grown+att("shop", "new", "app")), false, engine.WaitNone)
	require.ErrorContains(t, err, "Attachment shop/new: "+hinders)

	// Also where the change comes between its plan and its transaction.
	var u engine.Unconfirmed
	nb, other := f.NB, connect(t, f.sandbox, "default")
	f.NB = &meanwhile{Store: nb, commits: []func(){func() { u = other.provisional(grown) }}}
	_, err = f.Apply(f.ctx, load(t, att("shop", "new", "app")), false, engine.WaitNone)
	require.ErrorContains(t, err, "Attachment shop/new: "+hinders)
	f.NB = nb
	for name, spec := range map[string]string{
		"new": "tier: app",
		"old": "tier: app",
		"a":   "tier: app, addresses: [10.0.2.7]",
		"b":   "tier: app, addresses: [10.0.1.1]",
		"c":   "tier: app, addresses: [10.0.1.7], plug: {type: netns, configure: dhcp}",
	} {
		f.refused(document("Attachment", "shop", name, spec), "Attachment shop/"+name+": "+hinders, "attach when that is confirmed")
	}
	// Of several at once it fails alone, also where they are planned in haste.
	f.mirror()
	create := func(name, spec string) engine.Edit {
		r := load(t, document("Attachment", "shop", name, spec)).Resources[0]
		return engine.Edit{ID: r.ID(), Hasty: true, Change: func(*model.Resource) (*model.Resource, error) { return r, nil }}
	}
	edited := f.edit(create("new", "tier: app"), create("fixed", "tier: app, addresses: [10.0.1.7]"))
	require.ErrorContains(t, edited[0].Err, hinders)
	require.NoError(t, edited[1].Err)
	f.rollback("shop", engine.RollbackOptions{Unconfirmed: u.Number})
	require.Equal(t, before, f.structure("shop"))

	// Once it is overdue it is taken back before them.
	f.provisional(grown + tier("shop", "brought", "10.0.3.0/24"))
	f.later(time.Hour)
	f.apply(document("Attachment", "shop", "new", "tier: app, addresses: [10.0.1.8]")) // any other might be the gateway's to come
	require.Equal(t, before, f.structure("shop"))
	f.provisional(tier("shop", "brought", "10.0.3.0/24"))
	f.later(time.Hour)
	_, err = f.Apply(f.ctx, load(t, att("shop", "late", "brought")), false, engine.WaitNone)
	require.ErrorContains(t, err, "there is no Tier shop/brought")
	var invalid *engine.InvalidError
	require.ErrorAs(t, err, &invalid)
	require.Contains(t, invalid.Diagnostics.String(), "it was taken back before this one")

	f.provisional(grown)
	_, err = f.Confirm(f.ctx, "shop")
	require.NoError(t, err)
	f.apply(att("shop", "old", "app"))
	require.Len(t, f.attachments("shop")["old"].Addresses, 2)
	f.noDrift()
}

// An expectation that the change has removed does not come back without the attachment
// that it names, and keeps nothing else from being taken back.
func TestExpectationOfAnAttachmentThatIsGone(t *testing.T) {
	f := newFixture(t, false)
	f.OverrideExpectations = true
	f.apply(guarded() + att("shop", "a", "app") + att("shop", "b", "app"))
	before := f.structure("shop")
	f.apply(expectation("shop", "a", "from: attachment/a, to: db, expect: deny") + expectation("shop", "b", "from: b, to: db, expect: deny"))
	f.provisional(acl("shop", "db", "{number: 7}") + expectation("shop", "a", "from: app, to: db, expect: allow") + expectation("shop", "b", "from: app, to: db, expect: allow"))
	f.delete(false, model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "a"}, model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "b"})
	f.later(time.Hour)
	_, err := f.Confirm(f.ctx, "shop")
	conflicts(t, err, "the confirmation comes too late, the change 3 was taken back")
	require.Equal(t, before, f.structure("shop"))
	require.Equal(t, "4 cli expiry: ~1 acl -2 expectations (to 2)", lines(f.history("shop"))[0])
	f.noDrift()
}

// What is overdue is taken back also before an attachment to a tier that it has removed.
func TestAttachmentToATierThatComesBack(t *testing.T) {
	f := newFixture(t, false)
	f.apply(guarded() + tier("shop", "old", "10.0.9.0/24"))
	before := f.structure("shop")
	_, err := f.Provisional(time.Minute).Apply(f.ctx, load(t, guarded()), true, engine.WaitNone)
	require.NoError(t, err)
	f.refused(att("shop", "a", "old"), "there is no Tier shop/old")
	f.later(time.Hour)
	r := f.apply(att("shop", "a", "old"))
	require.Contains(t, r.Diagnostics.String(), "it was taken back before this one")
	require.Equal(t, before, f.structure("shop"))
}
