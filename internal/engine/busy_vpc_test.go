package engine_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// busyShop has an expectation and members of a group, so that the gate of a rule reads all members.
var busyShop = securityGroup("base", "protocol: tcp") + member("first", "app", "base") + expectClosed

var changeRule = applying(securityGroup("base", "protocol: tcp, ports: [5432]"))

func keepingClosed(act action) action {
	return func(f *fixture) error {
		return act(f.with(engine.Options{ChangeOptions: api.ChangeOptions{Openings: &[]api.Opening{}}}))
	}
}

func joining(name string) action { return attaching(name, "app", "securityGroups: [base]") }

// churnMembers lets another process create or delete a member before each transaction. It returns their number.
func (f *fixture) churnMembers(change action) (writes int) {
	return f.churn(change, func(i int) action {
		if i%2 == 0 {
			return joining("job")
		}
		return deleting("Attachment job")
	})
}

// churn lets another process try its next write before each transaction of a change. It returns the number of committed writes.
func (f *fixture) churn(change action, write func(i int) action) (writes int) {
	now := time.Now()
	f.Now = func() time.Time { return now } // the pause must not expire on a slow machine
	autoscaler := f.newPeer()
	autoscaler.Now = f.Now
	interfere := func(commit func() error) error {
		if autoscaler.tryWithoutWaiting(write(writes)) {
			writes++
		}
		return commit()
	}

	f.intercept()
	f.db.hooks = slices.Repeat([]hook{interfere}, 100) // more than any operation sends
	require.NoError(f.t, change(f))
	f.db.hooks = nil

	require.True(f.t, autoscaler.tryWithoutWaiting(write(writes)), "the autoscaler must continue afterwards")
	return writes
}

func TestGuestsCannotStarveAChangeOfTheStructure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, change := range map[string]action{
		"apply":                   changeRule,
		"edit":                    editing(put(securityGroup("base", "protocol: tcp, ports: [5432]"))),
		"keep closed":             keepingClosed(changeRule),
		"attach with keep closed": keepingClosed(joining("second")),
		"expectation":             applying(expectation("other", "outside", "app", "udp", "deny")),
		"rollback":                func(f *fixture) error { return f.tryRollback(api.RollbackOptions{}) },
	} {
		f.runFromEachSource(name, shop+busyShop, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			f.apply(securityGroup("base", "protocol: tcp, ports: [80, 5432]"))

			require.Equal(t, 2, f.churnMembers(change), "one during the first attempt, and one before the pause")
			require.EqualValues(t, 2, f.db.sent.Load())
			f.requireConsistent()
		})
	}
}

// The backends of a load balancer are part of the structure, so the rule conflicts on the head of the history.
func TestNewBackendsCannotStarveARule(t *testing.T) {
	t.Parallel()
	withBackend := func(i int) string { return internalBalancer("www", "app", fmt.Sprintf("backends: [vm%d]", i%2)) }
	stored := shop + securityGroup("base") + attachment("vm0", "app") + attachment("vm1", "app") + internalBalancer("www", "app")

	f := newFixture(t, "")
	for name, c := range map[string]struct {
		change       action
		lostAttempts int
	}{
		"apply": {changeRule, 1},
		"edit":  {editing(put(securityGroup("base", "protocol: tcp, ports: [5432]"))), 3},
	} {
		f.runFromEachSource(name, stored, func(t *testing.T, f *fixture) {
			f.storeEachKind()

			writes := f.churn(c.change, func(i int) action { return editing(put(withBackend(i))) })
			require.Equal(t, c.lostAttempts+1, writes, "one during each lost attempt, and one before the pause")
			require.EqualValues(t, c.lostAttempts+1, f.db.sent.Load())
			f.requireConsistent()
		})
	}
}

func TestGuestsCannotStarveTheFirstMemberOfAGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop+securityGroup("sql")+expectation("private", "group/base", "group/sql", "tcp/22", "deny"))
	f.storeEachKind()

	require.Equal(t, 4, f.churnMembers(attaching("db-1", "db", "securityGroups: [sql]")), "three attempts, and one before the pause")
	f.requireConsistent()
}

func TestGuestsCannotDelayARejection(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("base", "protocol: tcp, ports: [80]")+member("a", "app", "base")+member("b", "app", "base")+
		expectation("no-ssh", "group/base", "group/base", "tcp/22", "deny"))
	f.storeEachKind()

	autoscaler := f.newPeer()
	jobs := 0
	f.db.beforeSelect = func() {
		jobs++
		require.NoError(t, joining(fmt.Sprint("job", jobs))(autoscaler))
	}
	err := f.tryApply(securityGroup("base", "protocol: tcp, ports: [22]"))
	f.db.beforeSelect = nil

	require.ErrorContains(t, err, "will not hold")
}

func TestPauseOfAVPCInvalidatesEarlierPlansOfItsGuests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, act := range map[string]action{"attach": joining("job"), "detach": deleting("Attachment first")} {
		f.run(name, shop+busyShop, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			f.intercept(f.preempt(func(other *fixture) error {
				other.pause(store.PauseOfVPC("shop"), time.Now().Add(store.PauseLifetime))
				return nil
			}))
			require.False(t, f.tryWithoutWaiting(act))
			require.Equal(t, []string{"first"}, f.attachmentNames())
		})
	}
}

func TestPauseOfAVPCDelaysNoOtherVPC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+publicNetwork(10, 29)+gateway("g")+gateway("ops/g")+link("shop", "ops"))
	f.storeEachKind()
	f.applyProvisional(acl("app", "protocol: tcp"))
	pause := func(f *fixture) error {
		f.pause(store.PauseOfVPC("shop"), time.Now().Add(2*store.PauseLifetime))
		return nil
	}
	require.NoError(t, pause(f))
	require.False(t, f.tryWithoutWaiting(attaching("a", "app")))
	require.True(t, f.tryWithoutWaiting(func(f *fixture) error { return errorOf(f.Confirm(f.ctx, "shop")) }))

	for name, act := range map[string]action{
		"guest of a peer":  attaching("ops/a", "t"),
		"route of a peer":  applying(blackhole("ops/r", "172.16.0.0/16")),
		"offer of a peer":  applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]")),
		"external network": applying(withThirdChassis(publicNetwork(10, 29))),
	} {
		f.intercept(f.preempt(pause))
		require.True(t, f.tryWithoutWaiting(act), name)
	}

	unchanged := gateway("g")
	require.True(t, f.tryWithoutWaiting(applying(unchanged+attachment("ops/b", "t"))), "an input that only names the paused VPC")
	require.True(t, f.tryWithoutWaiting(func(f *fixture) error { return errorOf(f.Drift(f.ctx, "shop", true, api.WaitNone)) }), "a repair")
}

// An orchestrator may send its whole configuration with every new guest.
func TestInputWithSeveralScopesWaitsForThePause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+publicNetwork(10, 29))
	f.storeEachKind()
	f.pause(store.PauseOfVPC("shop"), time.Now().Add(2*store.PauseLifetime))

	for name, rest := range map[string]string{
		"unchanged external network": publicNetwork(10, 29),
		"unchanged VPC":              opsVPC,
		"guest of another VPC":       attachment("ops/b", "t"),
	} {
		require.False(t, f.tryWithoutWaiting(applying(attachment("a", "app")+rest)), name)
		require.NotContains(t, f.attachmentNames(), "a", name)
	}
}

func TestConflictWithAPeerDoesNotPauseTheGuests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+publicNetwork(10, 29)+link("shop", "ops"))
	f.storeEachKind()
	guest := f.newPeer()

	f.intercept(f.preempt(applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]"))), func(commit func() error) error {
		err := commit()
		require.True(t, guest.tryWithoutWaiting(attaching("a", "app")))
		return err
	})
	f.apply(gateway("g"))
}

func TestConflictWithAPeerEndsThePause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop+opsVPC+publicNetwork(10, 29)+link("shop", "ops"))
	f.storeEachKind()
	guest := f.newPeer()
	narrowOffer := applying(peering("ops", "shop", "cidrs: [10.1.1.0/24]"))

	// The first attempt, the pause, the second attempt, the end of the pause, and the third attempt.
	f.intercept(f.preempt(joining("a")), pass, f.preempt(narrowOffer), pass, func(commit func() error) error {
		require.True(t, guest.tryWithoutWaiting(attaching("b", "db")))
		return commit()
	})
	f.apply(gateway("g"))
}

// Otherwise several changes could take turns, and the guests would wait for all of them.
func TestChangeThatLosesToAPauseDoesNotBeginTheNext(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop)
	f.storeEachKind()
	guest := f.newPeer()
	expiredPause := func(other *fixture) error {
		other.pause(store.PauseOfVPC("shop"), time.Now().Add(-time.Second))
		return nil
	}

	// The first attempt, the pause that is refused, and the second attempt.
	f.intercept(f.preempt(expiredPause), pass, func(commit func() error) error {
		require.True(t, guest.tryWithoutWaiting(attaching("a", "db")))
		return commit()
	})
	require.NoError(t, changeRule(f))
}

// Suppose that two changes both concern ops and shop, and that each has paused one of these VPCs.
// If they kept their pauses while waiting, each would wait for the other.
func TestWaitingChangeEndsItsOwnPauses(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop+opsVPC)
	f.storeEachKind()
	now := time.Now()
	f.Now = func() time.Time { return now } // no pause expires
	other := f.newPeer()
	other.Now = f.Now
	changeBoth := applying(acl("ops/l", "protocol: tcp") + securityGroup("base", "protocol: udp"))

	// The change commits ops first, so let it lose in shop. While it pauses shop, its work in ops is undone, and ops is paused.
	pauseOps := func(other *fixture) error {
		other.delete("ACL ops/l")
		other.pause(store.PauseOfVPC("ops"), now.Add(store.PauseLifetime))
		return nil
	}
	requirePaused := func(*fixture) error {
		require.False(t, other.tryWithoutWaiting(joining("early")), "the change must have paused shop")
		return nil
	}
	f.intercept(pass, f.preempt(joining("a")), f.followWith(pass, requirePaused, pauseOps))

	// Check while the change waits, because every change ends its pauses when it returns.
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	waiting := f.with(f.Options)
	waiting.ctx = ctx
	waiting.Log = onLog("another change of VPC ops", func() {
		require.True(t, other.tryWithoutWaiting(joining("b")), "shop is still paused")
		cancel()
	})

	require.ErrorIs(t, changeBoth(waiting), context.Canceled)
	require.Contains(t, f.attachmentNames(), "b")
}

func TestPauseOfAVPCIsNotRenewed(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop)
	f.storeEachKind()
	now := time.Now()
	f.Now = func() time.Time { return now }
	guest := f.newPeer()
	guest.Now = f.Now

	jobs := 0
	attach := func(commit func() error) error {
		jobs++
		require.True(t, guest.tryWithoutWaiting(joining(fmt.Sprint("job", jobs))))
		return commit()
	}
	outlastPause := func(commit func() error) error {
		now = now.Add(store.PauseLifetime)
		return attach(commit)
	}

	// The second attempt loses its pause. The guests must get the whole third attempt before the next pause.
	f.intercept(attach, pass, outlastPause, attach, pass, pass)
	require.NoError(t, changeRule(f))
	require.EqualValues(t, 4, f.db.sent.Load())
}

func TestPauseOfAVPCEndsWithItsChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop)
	f.storeEachKind()
	guest := f.newPeer()

	// The conflict, the pause, the VPC shop, the end of the pause, and the other VPC.
	f.intercept(f.preempt(joining("a")), pass, pass, pass, func(commit func() error) error {
		require.True(t, guest.tryWithoutWaiting(joining("b")))
		return commit()
	})
	f.apply(securityGroup("base", "protocol: udp") + zooVPC)

	f.intercept(f.preempt(joining("c")), pass, failWith(errInjected))
	require.ErrorIs(t, changeRule(f), errInjected)
	require.True(t, guest.tryWithoutWaiting(joining("d")), "a failed change ends the pause too")
}

// A process with a wrong clock does not wait, so the pause must not replace the preconditions.
func TestMemberThatJoinsDuringThePauseIsChecked(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("base", "protocol: tcp, ports: [22]")+securityGroup("sql")+member("first", "app", "base")+
		expectation("private", "group/base", "group/sql", "tcp/22", "deny"))
	f.storeEachKind()

	joinWithWrongClock := func(other *fixture) error {
		other = other.with(other.Options)
		other.Now = func() time.Time { return time.Now().Add(time.Hour) }
		return other.tryApply(member("db-1", "app", "sql"))
	}

	f.intercept(f.preempt(joining("a")), pass, f.preempt(joinWithWrongClock))
	require.ErrorContains(t, f.tryApply(securityGroup("sql", "protocol: tcp, ports: [22]")), "will not hold")
	require.True(t, f.newPeer().tryWithoutWaiting(joining("b")), "a rejected change ends the pause")
}

func TestDetachesOfOneGroupDoNotConflict(t *testing.T) {
	t.Parallel()
	stored := securityGroup("base", "protocol: tcp") + member("a1", "app", "base") + member("a2", "app", "base") + member("a3", "app", "base") +
		expectation("mesh", "group/base", "group/base", "tcp/22", "allow")
	runInterleavings(t, map[string]interleaving{"oldest first": {stored, deleting("Attachment a1"), []action{deleting("Attachment a2")}}}, 1)
}

func TestTimeoutBeforeTheCommitSaysThatNothingWasChanged(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop)
	f.storeEachKind()
	tryBriefly := func(act action) error {
		ctx, cancel := context.WithTimeout(f.ctx, 100*time.Millisecond)
		defer cancel()
		impatient := f.with(f.Options)
		impatient.ctx = ctx
		return act(impatient)
	}

	f.pause(store.PauseOfVPC("shop"), time.Now().Add(2*store.PauseLifetime))
	for _, act := range []action{changeRule, joining("job")} {
		err := tryBriefly(act)
		require.ErrorAs(t, err, new(*api.TimeoutError))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "nothing was changed")
	}
}

func TestTimeoutAfterALostRequestDoesNotSayThatNothingWasChanged(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+busyShop)
	f.storeEachKind()
	ctx, expire := context.WithCancel(f.ctx)
	defer expire()
	impatient := f.with(f.Options)
	impatient.ctx = expiringContext{ctx}

	f.intercept(func(func() error) error {
		expire()
		return &nbdb.UnknownOutcomeError{Err: context.DeadlineExceeded}
	})
	err := changeRule(impatient)
	require.ErrorAs(t, err, new(*nbdb.UnknownOutcomeError))
	require.NotErrorAs(t, err, new(*api.TimeoutError))
}

// expiringContext reports its cancellation as a timeout.
type expiringContext struct{ context.Context }

func (c expiringContext) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}
