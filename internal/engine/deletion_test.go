package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// fakeNorthd advances sb_cfg only when the engine waits for it.
type fakeNorthd struct {
	waits   []int // the awaited values of nb_cfg
	stopped bool
}

// newFakeNorthdFixture returns shop and the VPCs v0 to v9 in a database that ovn-northd seems to have connected to.
func newFakeNorthdFixture(t *testing.T) (*fixture, *fakeNorthd) {
	f := newFixture(t, shop)
	f.storeEachKind()
	f.nbctl("set", "NB_Global", ".", "options:northd_internal_version=test")
	northd := &fakeNorthd{}
	f.db.beforeWait = func(_ context.Context, target int) {
		northd.waits = append(northd.waits, target)
		if !northd.stopped {
			f.nbctl("set", "NB_Global", ".", "sb_cfg="+strconv.Itoa(target))
		}
	}
	for i := range 10 {
		f.apply(vpc(fmt.Sprint("v", i), "10.0.0.0/16"))
	}
	return f, northd
}

func (f *fixture) nbCfg() int { return f.rows(nbdb.NBGlobalTable)[0].(*nbdb.NBGlobal).NbCfg }

func TestCreationWaitsForDeletionAfterPlanning(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	f.nbctl("ls-del", "shop/db")
	for i, creation := range []action{
		func(f *fixture) error { return errorOf(f.Drift(f.ctx, "shop", true, api.WaitNone)) },
		applying(labVPC),
		applying(webTier),
		applying(corpNetwork),
		editing(create(vpc("new", "10.0.0.0/16"))),
	} {
		northd.waits = nil
		f.intercept(f.preempt(deleting(fmt.Sprint("VPC v", i))))
		require.NoError(t, creation(f), i)
		require.Equal(t, []int{f.nbCfg()}, northd.waits, i)
		require.EqualValues(t, 2, f.db.sent.Load(), i)
	}
	f.requireConsistent()
}

func TestCreationWaitsOnlyForDeletions(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	bump := func(f *fixture) error { return errorOf(f.Bump(f.ctx)) }
	f.delete("VPC v0")
	require.Empty(t, northd.waits, "a deletion does not wait")
	deletion := f.nbCfg()

	require.NoError(t, bump(f))
	f.intercept(f.preempt(bump))
	f.apply(webTier)
	require.EqualValues(t, 1, f.db.sent.Load())
	f.apply(labVPC)
	require.Equal(t, []int{deletion}, northd.waits)
}

func TestTransactionCanWaitForDeletionAndDelete(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	const group = "\n---\n{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: %s, vpc: v0}, spec: {}}\n"
	replaceGroups := func(name string) { require.NoError(t, f.tryPrune(vpc("v0", "10.0.0.0/16")+fmt.Sprintf(group, name))) }
	replaceGroups("a")
	replaceGroups("b")
	require.Empty(t, northd.waits)

	for _, name := range []string{"a", "b"} {
		northd.waits = nil
		deletion := f.nbCfg()
		replaceGroups(name)
		require.Equal(t, []int{deletion}, northd.waits)
	}
}

func TestCreationWaitsForDeletionWithoutRecordedNumber(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	f.intercept(pass, loseRequest)
	f.delete("VPC v0")
	f.apply(webTier)
	require.Equal(t, []int{f.nbCfg()}, northd.waits)
}

func TestDeletionsDoNotStarveCreation(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	observer := &recordingObserver{}
	f.Observer = observer
	peer := f.newPeer()
	deleted := 0
	deleteFirst := func(commit func() error) error {
		peer.delete(fmt.Sprint("VPC v", deleted))
		deleted++
		return commit()
	}
	f.intercept(slices.Repeat([]hook{deleteFirst}, 4)...)
	f.apply(webTier)
	require.NotContains(t, observer.calls, "plan 1")
	require.Len(t, northd.waits, 2)
	require.EqualValues(t, 4, f.db.sent.Load())
}

func TestApplyPlansAgainIfAnotherVPCIsDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	f, _ := newFakeNorthdFixture(t)
	f.intercept(f.preempt(applying(tier("half", "10.0.3.0/25")), deleting("VPC v0")))
	requireError[*api.InvalidError](t, f.tryApply(webTier), "overlaps")
	require.EqualValues(t, 2, f.db.sent.Load())
}

func TestDeletionDoesNotHideUnknownOutcome(t *testing.T) {
	t.Parallel()
	f, _ := newFakeNorthdFixture(t)
	f.intercept(f.followWith(conflictWithItself, deleting("VPC v0")))

	edited, err := f.Edit(f.ctx, create(vpc("new", "10.0.0.0/16")))
	require.NoError(t, err)
	require.False(t, edited.Existed)
	require.EqualValues(t, 1, f.db.sent.Load())
}

func TestCreationProceedsWithoutNorthd(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	northd.stopped = true
	f.SetNorthdTimeout(time.Millisecond)
	f.delete("VPC v0")
	f.apply(webTier + labVPC)
	require.Len(t, northd.waits, 1, "an operation gives up only once")
	f.requireConsistent()
}

func TestWaitsForDeletionsShareOneTimeout(t *testing.T) {
	t.Parallel()
	f, northd := newFakeNorthdFixture(t)
	f.SetNorthdTimeout(time.Minute)
	now := time.Now()
	f.Now = func() time.Time { return now }
	process := f.db.beforeWait
	f.db.beforeWait = func(ctx context.Context, target int) {
		now = now.Add(time.Minute)
		process(ctx, target)
	}
	f.delete("VPC v0")
	f.intercept(f.preempt(deleting("VPC v1")), f.preempt(deleting("VPC v2")))
	f.apply(webTier)
	require.Len(t, northd.waits, 1)
	require.EqualValues(t, 2, f.db.sent.Load(), "the second transaction has no precondition on the deletion token")
}

func TestWaitForDeletionLeavesTimeToCommit(t *testing.T) {
	t.Parallel()
	f, _ := newFakeNorthdFixture(t)
	f.SetNorthdTimeout(time.Hour)
	var endOfWait time.Time
	process := f.db.beforeWait
	f.db.beforeWait = func(ctx context.Context, target int) {
		endOfWait, _ = ctx.Deadline()
		process(ctx, target)
	}
	f.delete("VPC v0")
	f.apply(webTier)
	endOfRequest, _ := f.ctx.Deadline()
	require.NotZero(t, endOfWait)
	require.Less(t, endOfWait, endOfRequest)
}

func TestRecordingNumberOfDeletionKeepsPreconditionValid(t *testing.T) {
	t.Parallel()
	f, _ := newFakeNorthdFixture(t)
	var record func() error
	peer := f.newPeer()
	peer.intercept(pass, func(commit func() error) error {
		record = commit
		return errLost
	})
	peer.delete("VPC v0")
	f.intercept(func(commit func() error) error {
		require.NoError(t, record())
		return commit()
	})
	f.apply(webTier)
	require.EqualValues(t, 1, f.db.sent.Load())
}

func TestLostReplyForDeletionRowIsNoUnknownOutcome(t *testing.T) {
	t.Parallel()
	f, _ := newFakeNorthdFixture(t)
	removeRow := func() { f.nbctl("--all", "destroy", "Chassis_Template_Var") }
	for i, lose := range []hook{loseReply, loseRequest} {
		removeRow()
		observer := &recordingObserver{}
		f.Observer = observer
		f.intercept(lose)
		f.apply(vpc(fmt.Sprint("new", i), "10.0.0.0/16"))
		require.NotContains(t, observer.calls, "plan 1")
	}

	removeRow()
	f.intercept(loseRequest, loseRequest)
	err := f.tryApply(webTier)
	require.ErrorContains(t, err, "the change was not sent")
	require.False(t, hasErrorType[*nbdb.UnknownOutcomeError](err), err)
	require.Zero(t, f.db.committed.Load())
}
