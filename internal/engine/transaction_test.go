package engine_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// shopWithTier returns shop with a third tier, and resources of each kind that refer to it.
// Pruning to another name deletes one switch and creates another.
func shopWithTier(name string) string {
	return shop + tier(name, "10.0.3.0/24", "acl: mixed") + acl("mixed", "tiers: [app, "+name+"]", "tiers: ["+name+"]") +
		expectation("closed", "outside", "tier/"+name, "all", "deny")
}

func TestTierRenameIsOneTransaction(t *testing.T) {
	t.Parallel()
	const claims = "addresses: [10.0.3.9], interfaceID: i"
	f := newFixture(t, "")
	renamed := shopWithTier("new") + attachment("b", "new", claims)
	for name, hooks := range map[string][]hook{"undisturbed": nil, "conflict": {failWith(errConflict)}, "lost reply": {loseReply}} {
		f.runFromEachSource(name, shopWithTier("old")+attachment("a", "old", claims), func(t *testing.T, f *fixture) {
			f.pruneOnce(shopWithTier("old") + attachment("a", "old", claims)) // a rollback does not undo a listing
			f.intercept(hooks...)
			require.NoError(t, f.tryPrune(renamed))
			require.EqualValues(t, 1, f.db.committed.Load())
			require.True(t, f.plan(renamed).Empty())
			f.requireConsistent()
			f.requireExpectationsHold()

			require.NoError(t, f.tryRollback(api.RollbackOptions{Cascade: true}))
			require.Equal(t, f.state(1), f.structure())
		})
	}
}

// Each of these attachments has one row, so together they exceed the limit of one transaction.
const oversizedCount = 10_001

func TestOversizedChangeKeepsPublicAddressAndReportsItsParts(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	withAddress := func(name string) string {
		return shop + tier("big", "10.0.128.0/17") + gateway("g") + floatingIP(name, "address: 203.0.113.20")
	}
	f := newFixture(t, "")
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=16711680")
	f.apply(publicNetwork(10, 29) + withAddress("old"))

	f.intercept(pass, failWith(errInjected))
	result, err := f.Apply(f.ctx, load(withAddress("new")+attachments("a", "big", oversizedCount)), true, api.WaitNone)
	require.ErrorIs(t, err, errInjected)
	require.Len(t, result.VPCs[0].Changes, oversizedCount+2)
	var committed []string
	for _, c := range result.VPCs[0].CommittedChanges() {
		committed = append(committed, c.String())
	}
	require.ElementsMatch(t, []string{"delete FloatingIP shop/old", "create FloatingIP shop/new"}, committed)
	f.requireRejected(labVPC+gateway("lab/g")+floatingIP("lab/f", "address: 203.0.113.20"), "203.0.113.20")
}

func TestOversizedChangeIsChunkedAndResumed(t *testing.T) {
	t.Parallel()
	testflag.LongOnly(t)
	const count = 11_500
	f := newFixture(t, "")
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=16711680")
	text := shop + tier("big", "10.0.128.0/17") + attachments("a", "big", count)
	require.Equal(t, 13, f.apply(text).VPCs[0].Committed)
	require.True(t, f.plan(text).Empty())

	deletion := ifStored(f.get(id("VPC shop")).Resource, remove("VPC shop"))
	deletion.Cascade, deletion.Bump = true, true
	f.intercept(pass, failWith(errInjected))
	edited, err := f.Edit(f.ctx, deletion)
	require.ErrorIs(t, err, errInjected)
	require.Equal(t, 1, edited.Result.VPCs[0].Committed)
	require.Len(t, edited.Result.VPCs[0].CommittedChanges(), 1000)
	require.Len(t, f.attachmentNames(), count-1000)
	f.requireConsistent()

	f.intercept(loseReply, failWith(errConflict))
	edited = f.edit(deletion)
	require.True(t, edited.Existed)
	require.Positive(t, edited.NBCfg)
	require.Equal(t, edited.Result.VPCs[0].Planned, edited.Result.VPCs[0].Committed)
	deleted := slices.DeleteFunc(edited.Result.VPCs[0].CommittedChanges(), func(c api.ResourceChange) bool {
		return c.Kind != model.KindAttachment
	})
	require.Len(t, deleted, count-1000, "each change is listed once, whatever the number of attempts")
	f.requireEmpty()
}

// ovn-northd 26.03 aborts if it sees deleted and inserted switches at once.
func TestNorthdSurvivesReplacedDatapaths(t *testing.T) {
	t.Parallel()
	f := newNorthdFixture(t)
	for i := range 12 {
		text := shop
		for k := range 3 {
			name := fmt.Sprintf("t%d-%d", i, k)
			text += tier(name, fmt.Sprintf("10.0.%d.0/24", 10+k)) + attachment(name, name)
		}
		require.NoError(t, f.tryPrune(text))
	}
	for i := range 6 {
		f.delete("VPC shop")
		f.applyAndWait(shopWithTier(fmt.Sprint("t", i)))
	}
	running, err := f.sandbox.Running()
	require.NoError(t, err)
	require.True(t, running)
}
