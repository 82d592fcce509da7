package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func withThirdChassis(network string) string {
	return strings.Replace(network, "[a, b]", "[a, b, c]", 1)
}

// pause makes the database look as if a process had died during a pause.
func (f *fixture) pause(p store.Pause, until time.Time) {
	change := store.Store{DB: f.NB, Owner: f.Owner}.BeginPause(p, until)
	require.NoError(f.t, errorOf(f.NB.Commit(f.ctx, txn.Transaction{Entries: []txn.EntryChange{change}}, false)))
}

func TestNetworkGrowsWithoutConflictingWithAllocations(t *testing.T) {
	t.Parallel()
	stored := publicNetwork(10, 29, "vpcs: [shop, lab]") + labVPC + gateway("g") + attachment("a", "app") + floatingIP("old") + expectClosed
	allocations := []action{
		applying(floatingIP("f", "attachment: a")),
		deleting("FloatingIP old"),
		attaching("b", "app"),
	}
	// New chassis change the rows of all gateways, which depend on their public services. That needs the pause.
	services := applying(publicBalancer("b", "backends: [a]") + portForward("p", "22", "a"))
	withGateway := append(slices.Clone(allocations), services, applying(gateway("lab/g")))
	runInterleavings(t, map[string]interleaving{
		"larger pool":      {stored, applying(publicNetwork(5, 99, "vpcs: [shop, lab]")), withGateway},
		"by an edit":       {stored, editing(put(publicNetwork(5, 99, "vpcs: [shop, lab]"))), withGateway},
		"more VPCs":        {stored, applying(publicNetwork(10, 29, "vpcs: [shop, lab, zoo]")), withGateway},
		"all VPCs":         {stored, applying(publicNetwork(10, 29)), withGateway},
		"distributed":      {stored, applying(publicNetwork(10, 29, "distributedFloatingIPs: true")), withGateway},
		"chassis":          {stored, applying(withThirdChassis(publicNetwork(10, 29))), allocations},
		"chassis and pool": {stored, applying(withThirdChassis(publicNetwork(10, 99))), allocations},
	}, 1)
}

func TestNetworkThatGrowsAndShrinksChecksItsUsers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicNetwork(10, 29, "vpcs: [shop], distributedFloatingIPs: true")+gateway("g", "addresses: [203.0.113.20]")+
		attachment("a", "app")+floatingIP("f", "address: 203.0.113.10, attachment: a, distributed: true"))
	f.requireRejected(publicNetwork(11, 99, "distributedFloatingIPs: true"), "no longer include 203.0.113.10")
	f.requireRejected(withThirdChassis(publicNetwork(11, 99, "distributedFloatingIPs: true")), "no longer include 203.0.113.10")
	f.requireRejected(publicNetwork(10, 99, "vpcs: [lab, zoo], distributedFloatingIPs: true"), "does not admit VPC shop")
	f.requireRejected(publicNetwork(10, 99), "distributed")
}

func TestTenantsCannotStarveChangesOfSharedResources(t *testing.T) {
	t.Parallel()
	stored := publicNetwork(10, 99) + gateway("g") + expectClosed + offering("o", "attachments: 50") + shopWith("offering: o")
	newGateway := func(i int) action {
		name := fmt.Sprint("v", i)
		return applying(vpc(name, "10.0.0.0/16") + gateway(name+"/g"))
	}
	newAddress := func(i int) action { return editing(create(floatingIP(fmt.Sprint("f", i)))) }
	newService := func(i int) action { return applying(publicBalancer(fmt.Sprint("b", i))) }
	newAttachment := func(i int) action { return attaching(fmt.Sprint("a", i), "app") }
	secondSubnet := strings.Replace(publicNetwork(10, 99), "cidrs: [", "cidrs: [198.51.100.0/24, ", 1)
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		change action
		churn  func(i int) action
	}{
		"chassis":              {applying(withThirdChassis(publicNetwork(10, 99))), newGateway},
		"chassis and services": {applying(withThirdChassis(publicNetwork(10, 99))), newService},
		"second subnet":        {applying(secondSubnet), newGateway},
		"fewer VPCs":           {editing(put(publicNetwork(10, 99, "vpcs: [shop]"))), newAddress},
		"offering":             {applying(offering("o", "attachments: 40")), newAttachment},
	} {
		f.runFromEachSource(name, shop, func(t *testing.T, f *fixture) {
			f.apply(stored)
			f.storeEachKind()
			tenant := f.newPeer()
			writes := 0
			interfere := func(commit func() error) error {
				if tenant.tryWithoutWaiting(c.churn(writes)) {
					writes++
				}
				return commit()
			}
			f.db.hooks = slices.Repeat([]hook{interfere}, 100) // more than any operation sends
			require.NoError(t, c.change(f))
			f.db.hooks = nil
			require.Equal(t, 2, writes, "one during the first attempt, and one before the pause")
			f.requireConsistent()
			require.True(t, tenant.tryWithoutWaiting(c.churn(writes)), "the tenant must continue afterwards")
		})
	}
}

func TestPauseEndsWithTheSharedChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicNetwork(10, 29)+gateway("g"))
	tenant := f.newPeer()

	// The conflict, the pause, the network, the end of the pause, and the VPC.
	f.intercept(failWith(errConflict), pass, pass, pass, func(commit func() error) error {
		require.True(t, tenant.tryWithoutWaiting(attaching("a", "app")))
		return commit()
	})
	f.apply(withThirdChassis(publicNetwork(10, 29)) + labVPC)

	f.intercept(failWith(errConflict), pass, failWith(errInjected))
	require.ErrorIs(t, f.tryApply(publicNetwork(10, 29)), errInjected)
	require.True(t, tenant.tryWithoutWaiting(attaching("b", "app")), "a failed change ends the pause too")
}

func TestLateConflictsBeginAndEndThePause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicNetwork(10, 29)+gateway("g"))
	tenant := f.newPeer()

	// A true conflict, the pause with a false one, and the network.
	f.intercept(failWith(errLateConflict), conflictWithItself, func(commit func() error) error {
		require.False(t, tenant.tryWithoutWaiting(attaching("a", "app")))
		return commit()
	})
	f.apply(withThirdChassis(publicNetwork(10, 29)))
	require.True(t, tenant.tryWithoutWaiting(attaching("a", "app")))
}

func TestPauseInvalidatesEarlierPlans(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.storeEachKind()
	f.intercept(f.preempt(func(admin *fixture) error {
		admin.pause(store.PauseOfAll(), time.Now().Add(20*time.Second))
		return nil
	}))
	require.False(t, f.tryWithoutWaiting(attaching("a", "app")))
	require.Empty(t, f.attachmentNames())
}

func TestPauseDelaysOnlyWritesThatCanWait(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.applyProvisional(webTier)
	now := time.Now()
	f.Now = func() time.Time { return now }

	f.pause(store.PauseOfAll(), now.Add(10*time.Second))
	require.False(t, f.tryWithoutWaiting(attaching("a", "app")))
	f.plan(attachment("a", "app"))
	require.NoError(t, errorOf(f.Confirm(f.ctx, "shop")))

	f.pause(store.PauseOfAll(), now.Add(-time.Second))
	require.True(t, f.tryWithoutWaiting(attaching("a", "app")), "the pause has expired")
	f.pause(store.PauseOfAll(), now.Add(time.Hour))
	require.True(t, f.tryWithoutWaiting(attaching("b", "app")), "the pause is from a wrong clock")
}

func TestWaitingForAPauseUsesNoAttempts(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, shop)
	now := time.Now()
	f.pause(store.PauseOfAll(), now.Add(14*time.Second))
	f.Now = func() time.Time { // more readings until the pause expires than an operation has attempts
		now = now.Add(time.Second)
		return now
	}
	f.apply(webTier)
}
