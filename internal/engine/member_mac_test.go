package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	firstMAC  = "02:00:00:00:00:01"
	secondMAC = "02:00:00:00:00:02"
	sharedMAC = "00:00:5e:00:01:07"

	inGroup      = "securityGroups: [closed]"
	allowsShared = `allowedAddresses: ["` + sharedMAC + ` 10.0.1.77"]`
	memberMACSet = "ovnvpc.shop._macs.app"
)

func closedGroup() string { return securityGroup("closed", "direction: egress, protocol: tcp") }

// withMAC returns an attachment in tier app.
func withMAC(name, mac string, fields ...string) string {
	return attachment(name, "app", append(fields, fmt.Sprintf("mac: %q", mac))...)
}

// editingAttachment writes one attachment, or deletes it if the document is empty. Unlike an apply, it
// reports no traffic, and so does not depend on the other members.
func editingAttachment(name, document string) action {
	return editing(engine.Edit{ID: id("Attachment " + name), Change: func(*model.Resource) (r *model.Resource, _ error) {
		if document != "" {
			r = load(document).Resources[0]
		}
		return r, nil
	}})
}

// findMemberMACs returns the address set of tier app, or nil.
func (f *fixture) findMemberMACs() *nbdb.AddressSet {
	state := nbdb.NewState(f.rows(nbdb.AddressSetTable)...)
	return nbdb.Lookup[*nbdb.AddressSet](state, translate.MemberMACsUUID(f.Owner, id("Tier app")))
}

func (f *fixture) listDriftFindings() []api.DriftFinding {
	f.t.Helper()
	report, err := f.Drift(f.ctx, "", false, api.WaitNone)
	require.NoError(f.t, err)
	return report.Findings
}

// requireMemberMACs checks the address set of tier app, and that drift detection agrees with it.
func (f *fixture) requireMemberMACs(want ...string) {
	f.t.Helper()
	set := f.findMemberMACs()
	require.NotNil(f.t, set)
	require.ElementsMatch(f.t, want, set.Addresses)
	require.Empty(f.t, f.listDriftFindings())
}

func TestTierReservesTheMACsOfPresentAndFormerMembers(t *testing.T) {
	t.Parallel()
	guest := withMAC("a", firstMAC, inGroup)
	sharingGuest := withMAC("a", firstMAC, inGroup, allowsShared)
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		states []string // the attachments after each apply
		want   []string
	}{
		"member":                     {[]string{guest}, []string{firstMAC}},
		"no member":                  {[]string{withMAC("a", firstMAC), ""}, nil},
		"joining":                    {[]string{withMAC("a", firstMAC), guest}, []string{firstMAC}},
		"leaving":                    {[]string{guest, withMAC("a", firstMAC)}, nil},
		"deletion":                   {[]string{sharingGuest, ""}, []string{firstMAC, sharedMAC}},
		"new MAC":                    {[]string{guest, withMAC("a", secondMAC, inGroup)}, []string{firstMAC, secondMAC}},
		"leaving with a new MAC":     {[]string{guest, withMAC("a", secondMAC)}, []string{firstMAC}},
		"allowed MAC is removed":     {[]string{sharingGuest, guest}, []string{firstMAC, sharedMAC}},
		"reuse without groups":       {[]string{guest, "", withMAC("b", firstMAC), ""}, nil},
		"reuse in the same change":   {[]string{guest, withMAC("b", firstMAC)}, nil},
		"reuse in another tier":      {[]string{guest, attachment("b", "db", "mac: '"+firstMAC+"'")}, []string{firstMAC}},
		"reuse as an allowed MAC":    {[]string{sharingGuest, "", withMAC("b", secondMAC, allowsShared)}, []string{firstMAC}},
		"shared without groups":      {[]string{sharingGuest, sharingGuest + withMAC("b", secondMAC, allowsShared)}, []string{firstMAC}},
		"shared without port filter": {[]string{sharingGuest + withMAC("b", secondMAC, allowsShared, "portSecurity: false")}, []string{firstMAC}},
		"no longer shared":           {[]string{sharingGuest + withMAC("b", secondMAC, allowsShared), sharingGuest}, []string{firstMAC, sharedMAC}},
	} {
		f.run(name, "", func(t *testing.T, f *fixture) {
			for _, state := range c.states {
				require.NoError(t, f.tryPrune(shop+closedGroup()+state))
			}
			f.requireMemberMACs(c.want...)
			require.NoError(t, f.tryCascade("VPC shop"))
			f.requireEmpty()
		})
	}
}

func TestReleasedMACsOutliveTheLastGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+closedGroup()+withMAC("a", firstMAC, inGroup))
	require.NoError(t, f.tryCascade("SecurityGroup closed"))
	f.requireMemberMACs(firstMAC)
	const tierSets = 2 // one for each family
	require.Len(t, f.rows(nbdb.AddressSetTable), tierSets+1, "the other tiers had no members")

	for range 2 { // with and without the group
		require.NoError(t, errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)))
		f.requireMemberMACs(firstMAC)
	}
	f.apply(withMAC("b", firstMAC))
	f.requireMemberMACs()
}

func TestTierForgetsOnlyOldMACs(t *testing.T) {
	t.Parallel()
	const remembered, deleted = 64, 100
	var members strings.Builder
	var macs []string
	for i := range deleted {
		macs = append(macs, fmt.Sprintf("02:00:00:00:01:%02x", i))
		members.WriteString(withMAC(fmt.Sprint("m", i), macs[i], inGroup))
	}
	others := shop + closedGroup() + withMAC("a", firstMAC, inGroup) + withMAC("b", secondMAC, inGroup)
	f := newFixture(t, others+members.String())
	now := time.Now()
	f.Now = func() time.Time { return now }
	require.NoError(t, f.tryPrune(others))
	now = now.Add(time.Minute)
	f.delete("Attachment a")
	f.requireMemberMACs(append(slices.Clone(macs), firstMAC, secondMAC)...)

	// A plan must not forget a MAC that a member has taken since.
	now = now.Add(time.Hour)
	f.intercept(f.preempt(applying(withMAC("c", macs[0], inGroup))))
	f.delete("Attachment b")
	f.requireMemberMACs(append(slices.Clone(macs[deleted-remembered+2:]), firstMAC, secondMAC, macs[0])...)
}

func TestMembersWithDifferentMACsDoNotConflict(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+closedGroup()+withMAC("old", "02:00:00:00:00:03", inGroup))
	f.intercept(f.preempt(
		deleting("Attachment old"),
		applying(withMAC("b", secondMAC, inGroup, "addresses: [10.0.1.12]")),
		applying(attachment("c", "app", "addresses: [10.0.1.13]"))))
	require.NoError(t, editingAttachment("a", withMAC("a", firstMAC, inGroup, allowsShared, "addresses: [10.0.1.11]"))(f))
	require.EqualValues(t, 1, f.db.sent.Load())
	f.requireMemberMACs(firstMAC, secondMAC, sharedMAC, "02:00:00:00:00:03")
}

func TestConcurrentUsersOfOneMACKeepTheSetCorrect(t *testing.T) {
	t.Parallel()
	listStates := func(name, mac, address string) []string {
		address = "addresses: [" + address + "]"
		return []string{
			"", // no attachment
			withMAC(name, sharedMAC, address),
			withMAC(name, sharedMAC, address, inGroup),
			withMAC(name, mac, address, allowsShared),
			withMAC(name, mac, address, allowsShared, inGroup),
		}
	}
	type change struct{ name, from, to string }
	listChanges := func(name string, states []string) (changes []change) {
		for _, from := range states {
			for _, to := range states {
				if from != to {
					changes = append(changes, change{name, from, to})
				}
			}
		}
		return changes
	}
	var races [][2]change
	ownsMAC := func(states ...string) bool { return strings.Contains(strings.Join(states, ""), `mac: "`+sharedMAC) }
	for _, a := range listChanges("a", listStates("a", firstMAC, "10.0.1.11")) {
		for _, b := range listChanges("b", listStates("b", secondMAC, "10.0.1.12")) {
			if !ownsMAC(a.from, a.to) || !ownsMAC(b.from, b.to) {
				races = append(races, [2]change{a, b})
			}
		}
	}
	random := testflag.Rand(t.Name())
	random.Shuffle(len(races), func(i, j int) { races[i], races[j] = races[j], races[i] })

	f := newFixture(t, "")
	for _, race := range races[:min(testflag.Cases(10, len(races)), len(races))] {
		f.clear()
		f.apply(shop + closedGroup() + race[0].from + race[1].from)
		f.intercept(f.preempt(editingAttachment(race[0].name, race[0].to)))
		require.NoError(t, editingAttachment(race[1].name, race[1].to)(f))
		require.Empty(t, f.listDriftFindings(), race)
	}
}

func TestAttachOvertakenByAMemberCanUseItsMAC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, stored := range map[string]string{"first group": shop, "existing group": shop + closedGroup()} {
		f.run(name, stored, func(t *testing.T, f *fixture) {
			f.intercept(f.preempt(applying(closedGroup()+withMAC("member", firstMAC, inGroup)), deleting("Attachment member")))
			require.NoError(t, editingAttachment("a", withMAC("a", firstMAC))(f))
			f.requireMemberMACs()
		})
	}
}

func TestDriftOfMemberMACs(t *testing.T) {
	t.Parallel()
	stored := shop + closedGroup() + withMAC("a", firstMAC, inGroup) + withMAC("b", secondMAC, inGroup)
	f := newFixture(t, "")
	for name, damage := range map[string][]string{
		"missing member":   {"remove", "Address_Set", memberMACSet, "addresses", `"` + firstMAC + `"`},
		"missing released": {"remove", "Address_Set", memberMACSet, "addresses", `"` + secondMAC + `"`},
		"surplus":          {"add", "Address_Set", memberMACSet, "addresses", `"` + sharedMAC + `"`},
		"missing set":      {"destroy", "Address_Set", memberMACSet},
	} {
		f.run(name, stored, func(t *testing.T, f *fixture) {
			f.delete("Attachment b")
			f.nbctl(damage...)
			findings := f.listDriftFindings()
			require.Len(t, findings, 1)
			require.Equal(t, memberMACSet, findings[0].Name)
			f.repair()
			f.requireMemberMACs(firstMAC, secondMAC)
		})
	}
	f.run("apply restores the set with all members", stored, func(_ *testing.T, f *fixture) {
		f.nbctl("destroy", "Address_Set", memberMACSet)
		f.apply(shop)
		f.requireMemberMACs(firstMAC, secondMAC)
	})
	f.run("lost record", stored, func(_ *testing.T, f *fixture) {
		f.destroyEntry("record/Attachment/shop/a")
		_, _ = f.Drift(f.ctx, "", true, api.WaitNone) // the lost record remains a finding
		require.Contains(f.t, f.findMemberMACs().Addresses, firstMAC)
		f.apply(withMAC("a", firstMAC, inGroup))
		f.requireMemberMACs(firstMAC, secondMAC)
	})
	f.run("unmanaged port", stored, func(t *testing.T, f *fixture) {
		f.delete("Attachment b")
		f.nbctl("lsp-add", "shop/app", "other", "--", "lsp-set-addresses", "other", secondMAC)
		findings := f.listDriftFindings()
		require.Len(t, findings, 1)
		require.Contains(t, findings[0].Problem, "cannot send from "+secondMAC)
	})
}
