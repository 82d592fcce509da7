package engine_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// shopWithTier returns shop with a third tier, and resources of each kind that refer to it.
// Pruning to another name deletes one switch and creates another, which takes two transactions.
func shopWithTier(name string) string {
	return shop + tier(name, "10.0.3.0/24", "acl: mixed") + acl("mixed", "tiers: [app, "+name+"]", "tiers: ["+name+"]") +
		expectation("closed", "outside", "tier/"+name, "all", "deny")
}

func TestTierRenameIsConsistentBetweenTransactions(t *testing.T) {
	const claims = "addresses: [10.0.3.9], interfaceID: i"
	f := newFixture(t, "")
	renamed := shopWithTier("new") + attachment("b", "new", claims)
	for name, hooks := range map[string][]hook{
		"undisturbed": nil, "conflict": {pass, failWith(errConflict)}, "lost replies": {loseReply, loseReply},
	} {
		f.runFromEachSource(name, shopWithTier("old")+attachment("a", "old", claims), func(t *testing.T, f *fixture) {
			peer := f.newPeer()
			f.afterEachCommit(func() {
				peer.requireConsistent()
				peer.requireExpectationsHold()
			})
			f.intercept(hooks...)
			require.NoError(t, f.tryPrune(renamed))
			require.EqualValues(t, 2, f.db.committed.Load())
			require.True(t, f.plan(renamed).Empty())

			// Both transactions count as one change, and so do those of the rollback.
			for _, state := range []int{1, 3} {
				f.intercept(hooks...)
				require.NoError(t, f.tryRollback(api.RollbackOptions{Cascade: true}))
				require.Equal(t, f.state(state), f.structure())
			}
		})
	}
}

func TestInterruptedTierRenameKeepsDenyRules(t *testing.T) {
	guard := func(name string) string {
		return shopWithTier(name) + acl("guard", "action: deny, tiers: ["+name+"]", "protocol: icmpv6, tiers: ["+name+"]")
	}
	f := newFixture(t, guard("old"))
	prefixes := f.get(id("Tier old")).Resource.Spec.(*model.TierSpec).CIDRs
	f.intercept(pass, failWith(errInjected))
	require.ErrorIs(t, f.tryPrune(guard("new")), errInjected)
	require.Equal(t, prefixes, f.rules("guard")[0].CIDRs)
	f.requireConsistent()
}

func TestTierRenameSeesChangeBetweenTransactions(t *testing.T) {
	f := newFixture(t, shopWithTier("old"))
	f.intercept(pass, f.preempt(applying(acl("more"))))
	require.NoError(t, f.tryPrune(shopWithTier("new")))
	require.Zero(t, f.history().Entries[0].Part, "a rollback must not undo the other writer's change")

	f.intercept(pass, f.preempt(applying(webTier)))
	requireCode(t, f.tryPrune(shopWithTier("newer")), diag.CodeTaken, "only partly committed", "overlaps")
	f.requireConsistent()
}

func TestInterruptedProvisionalRenameIsRolledBack(t *testing.T) {
	f := newFixture(t, "")
	for injected, want := range map[error]error{errInjected: errInjected, errConflict: nil} {
		f.run(injected.Error(), shopWithTier("old"), func(t *testing.T, f *fixture) {
			f.intercept(pass, failWith(injected))
			result, err := f.provisional().Apply(f.ctx, load(shopWithTier("new")+attachment("a", "new")), true, api.WaitNone)
			require.ErrorIs(t, err, want)
			require.Len(t, result.Unconfirmed, 1)
			f.passDeadline()
			f.apply(attachment("b", "old"))
			require.Equal(t, f.state(1), f.structure())
			f.requireConsistent()
		})
	}
}

func TestOversizedChangeIsChunkedAndResumed(t *testing.T) {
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
	require.Len(t, f.attachmentNames(), count-1000)
	f.requireConsistent()

	f.intercept(loseReply, failWith(errConflict))
	edited = f.edit(deletion)
	require.True(t, edited.Existed)
	require.Positive(t, edited.NBCfg)
	require.Equal(t, edited.Result.VPCs[0].Planned, edited.Result.VPCs[0].Committed)
	f.requireEmpty()
}

// ovn-northd 26.03 aborts if it sees deleted and inserted switches at once.
func TestNorthdSurvivesReplacedDatapaths(t *testing.T) {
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
