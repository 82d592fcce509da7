package engine_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func (f *fixture) provisional() *fixture { return f.with(engine.Options{ConfirmWithin: time.Hour}) }

func provisionally(text string) action {
	return func(f *fixture) error { return f.provisional().tryApply(text) }
}

func (f *fixture) applyProvisional(text string) *api.Unconfirmed {
	f.t.Helper()
	result := f.provisional().apply(text)
	require.Len(f.t, result.Unconfirmed, 1)
	return &result.Unconfirmed[0]
}

// passDeadline advances the engine's clock until all provisional changes have expired.
func (f *fixture) passDeadline() {
	now := f.Now
	f.Now = func() time.Time { return now().Add(2 * time.Hour) }
}

func confirm(f *fixture) error { return errorOf(f.Confirm(f.ctx, "shop")) }

func TestUnconfirmedChangeBlocksOnlyItsStructure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	requireError[*api.ConflictError](t, confirm(f), "no change awaits confirmation")
	require.EqualError(t, errorOf(f.Confirm(f.ctx, "none")), "VPC none not found")
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	f.Now = func() time.Time { return now }
	u := f.applyProvisional(webTier)
	require.Equal(t, u, f.history().Unconfirmed)

	const message = "revision 2 by cli awaits confirmation until 2030-01-01T01:00:00Z"
	other := acl("other")
	p := f.plan(other)
	require.Contains(t, p.Diagnostics.String(), message)
	for _, err := range []error{f.tryApply(other), provisionally(other)(f), editing(put(other))(f), f.tryCascade("VPC shop")} {
		requireError[*api.ConflictError](t, err, message)
	}
	f.apply(shop + attachment("a", "app") + vpc("lab", "10.0.0.0/8"))
	f.requireRejected(attachment("b", "web"), "a rollback would delete Tier shop/web")
	f.nbctl("lr-del", "shop")
	f.repair()

	confirmed, err := f.Confirm(f.ctx, "shop")
	require.NoError(t, err)
	require.Equal(t, u, confirmed)
	f.passDeadline()
	f.apply(other + attachment("b", "web"))
	require.Nil(t, f.history().Unconfirmed)
	require.False(t, f.history().RolledBack(u))
	f.requireConsistent()
}

func TestLateConfirmationRollsBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	u := f.applyProvisional(shop + vpnGateway)
	f.passDeadline()
	requireError[*api.ConflictError](t, confirm(f), "too late: revision 1 was rolled back")
	f.requireEmpty()
	f.apply(shop)
	require.True(t, f.history().RolledBack(u), "also in a new VPC of the same name")

	f.applyProvisional(webTier + attachment("a", "web") + leakyACL)
	f.passDeadline()
	requireError[*api.ConflictError](t, confirm(f), "too late: revision 2 was rolled back")
	requireError[*api.ConflictError](t, confirm(f), "the last one expired")
	require.Equal(t, f.state(1), f.structure())
	f.requireConsistent()
}

func TestNextWriteRollsBackExpiredChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, next := range map[string]string{"structure": acl("more"), "no change": shop, "attachment to restored tier": attachment("a", "web")} {
		f.runFromEachSource(name, shop+webTier, func(t *testing.T, f *fixture) {
			require.NoError(t, f.provisional().tryPrune(shop))
			f.passDeadline()
			require.Contains(t, f.plan(shop).Diagnostics.String(), "it will be rolled back first")
			require.NotNil(t, f.history().Unconfirmed)
			require.Contains(t, f.with(engine.Options{Manager: "other"}).apply(next).Diagnostics.String(), "was rolled back first")
			require.Contains(t, f.historyLines(), "3 cli expiry: +1 tier (to 1)")
			f.requireConsistent()
		})
	}
	f.run("rejected write", shop, func(t *testing.T, f *fixture) {
		f.applyProvisional(webTier)
		f.passDeadline()
		invalid := requireError[*api.InvalidError](t, f.tryApply(attachment("a", "web")), "Tier shop/web not found")
		require.Contains(t, invalid.Diagnostics.String(), "was rolled back first")
	})
}

func TestRollbackEndsWaitForConfirmation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for to := 1; to <= 3; to++ {
		f.run(fmt.Sprint("to ", to), shop, func(t *testing.T, f *fixture) {
			f.apply(webTier)
			u := f.applyProvisional(leakyACL)
			f.rollBack(to)
			require.Equal(t, f.state(to), f.structure())
			require.Equal(t, to < u.Number, f.history().RolledBack(u))
			requireError[*api.ConflictError](t, f.tryRollback(api.RollbackOptions{Unconfirmed: u.Number}), "does not await confirmation")
		})
	}
}

func TestProvisionalApplyRejectsChangesOutsideHistory(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+offering("o", "")).provisional()
	require.Empty(t, f.apply(attachment("a", "app")).Unconfirmed)
	f.requireRejected(offering("o", "tiers: 8"), "VPCOffering o: this change cannot be rolled back")
	f.requireRejected(attachment("a", "app", "hostname: h"), "Attachment shop/a: this change cannot be rolled back")
	require.ErrorContains(t, f.tryPrune(shop+webTier), "Attachment shop/a: this change cannot be rolled back")
}

func TestAttachmentsMustNotPreventRollback(t *testing.T) {
	t.Parallel()
	const message = "it would prevent a rollback"
	f := newFixture(t, shopWith("")+tier("app", "10.0.1.0/24", "dhcp: {enabled: false}")+attachment("old", "app"))
	grown := dualStackVPC + tier("app", "10.0.1.0/24, 10.0.2.0/24, fd00::/64", "gatewayAddresses: [10.0.1.254]", "reserved: [10.0.1.1-10.0.1.254]")
	const fixedIPv6 = `addresses: [10.0.1.8, "fd00::8"]` // a rollback releases only allocated addresses
	f.provisional().requireRejected(grown+attachment("new", "app", fixedIPv6), message)
	f.intercept(f.preempt(provisionally(grown)))
	for _, fields := range []string{"", fixedIPv6, "addresses: [10.0.2.7]", "addresses: [10.0.1.1]"} {
		f.requireRejected(attachment("new", "app", fields), message)
	}
	f.requireRejected(attachment("old", "app", fixedIPv6), message)
	f.apply(attachment("old", "app"))
	outcomes := f.editTogether(create(attachment("new", "app", fixedIPv6)), create(attachment("fixed", "app", "addresses: [10.0.1.7]")))
	require.ErrorContains(t, outcomes[0].err, message)
	require.NoError(t, outcomes[1].err)
	f.rollBack(0)
	require.Len(t, f.attachment("old").Addresses, 1)

	f.applyProvisional(grown)
	require.NoError(t, confirm(f))
	f.apply(attachment("old", "app"))
	require.Len(t, f.attachment("old").Addresses, 2)
	f.requireConsistent()
}

func TestAttachmentsStayWithinQuotaThatRollbackRestores(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway)
	f.apply(offering("small", "attachments: 2") + shopWith("offering: small"))
	f.apply(offering("large", "attachments: 9"))
	f.applyProvisional(shopWith("offering: large"))
	f.intercept(f.preempt(attaching("a", "app")))
	f.requireRejected(attachment("b", "db"), "it would prevent a rollback", "permits 2")
	f.rollBack(0)
}

func TestExpiryDropsExpectationsOfDeletedAttachments(t *testing.T) {
	t.Parallel()
	deny := func(name, from string) string { return expectation(name, from, "db", "udp", "deny") }
	f := newFixture(t, shop+attachments("a", "app", 2)+deny("x", "attachment/a0")+deny("y", "a1"))
	f.applyProvisional(leakyACL + deny("x", "app") + deny("y", "app"))
	f.delete("Attachment a0", "Attachment a1")
	f.passDeadline()
	requireError[*api.ConflictError](t, confirm(f), "too late")
	require.Equal(t, "3 cli expiry: ~1 acl -2 expectations (to 1)", f.historyLines()[0])
	f.requireConsistent()
}

func TestChangeThatCannotBeRolledBackStaysConfirmable(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	renumber := func(number int) func(*fixture) {
		return func(f *fixture) {
			f.setEntry("pending/shop", "data", fmt.Sprintf(`{"vpc":"shop","number":%d,"id":"x"}`, number))
		}
	}
	for name, corrupt := range map[string]func(*fixture){
		"lost revision": func(f *fixture) { f.destroyEntry("revision/shop/*/4") },
		"lost head":     func(f *fixture) { f.destroyEntry("head/shop") },
		"older number":  renumber(1),
		"future number": renumber(math.MaxInt),
	} {
		f.run(name, shop, func(t *testing.T, f *fixture) {
			f.apply(webTier)
			f.rollBack(0)
			f.applyProvisional(leakyACL)
			before := f.structure()
			corrupt(f)
			f.passDeadline()
			requireError[*api.ConflictError](t, f.tryApply(webTier), "confirm it")
			f.apply(vpnGateway)
			require.NoError(t, confirm(f))
			require.Equal(t, before, f.structure())
			f.apply(webTier)
		})
	}
}

func TestCorruptPendingEntryBlocksNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.applyProvisional(leakyACL)
	f.setEntry("pending/shop", "data", "junk")
	f.applyProvisional(webTier)
	require.NoError(t, confirm(f))
}

func TestUnconfirmedChangeSurvivesLossOfOVNRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, change := range map[string]string{"tier": webTier, "rules": leakyACL} {
		f.run(name, shop, func(t *testing.T, f *fixture) {
			f.applyProvisional(change)
			for _, table := range []string{"Logical_Router", "Logical_Switch", "Port_Group", "DHCP_Options"} {
				f.nbctl("--all", "destroy", table)
			}
			f.passDeadline()
			f.repair()
			requireError[*api.ConflictError](t, confirm(f), "too late")
			require.Equal(t, f.state(1), f.structure())
			f.requireConsistent()
		})
	}
}

func TestProvisionalChangeBlocksTransactionInFlight(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, change := range map[string]string{
		"VPC": shopWith("mtu: 1400"), "tier": webTier, "ACL": acl("more"), "rules": leakyACL, "expectation": expectClosed,
	} {
		for slowName, slow := range map[string]action{"deletion": cascading("VPC shop"), "rule edit": editing(appendRule("app", "protocol: tcp"))} {
			f.run(name+"/"+slowName, shop+expectServed, func(t *testing.T, f *fixture) {
				f.intercept(f.preempt(provisionally(change)))
				requireError[*api.ConflictError](t, slow(f), "awaits confirmation")
				f.passDeadline()
				f.delete("VPC shop")
				f.requireEmpty()
			})
		}
	}
}

func TestOnlyOneOfConfirmationAndExpiryCommits(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	expire := func(f *fixture) error {
		f.passDeadline()
		return f.tryRollback(api.RollbackOptions{Unconfirmed: 2})
	}
	for name, c := range map[string]struct {
		fast, slow action
		entries    int
	}{"confirmation wins": {confirm, expire, 2}, "expiry wins": {expire, confirm, 3}, "two expiries": {expire, expire, 3}} {
		f.runFromEachSource(name, shop, func(t *testing.T, f *fixture) {
			f.applyProvisional(leakyACL)
			f.intercept(f.preempt(c.fast))
			requireError[*api.ConflictError](t, c.slow(f))
			require.Len(t, f.history().Entries, c.entries)
			require.Nil(t, f.history().Unconfirmed)
		})
	}
}

func TestRollBackExpiredActsOnceAmongServers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.applyProvisional(leakyACL)
	f.with(engine.Options{ConfirmWithin: 3 * time.Hour}).apply(vpc("lab", "10.0.0.0/8"))
	ctx, stop := context.WithCancel(f.ctx)
	var servers sync.WaitGroup
	for range 3 {
		server := f.newPeer()
		server.passDeadline()
		server.startCache()
		servers.Go(func() { server.RollBackExpired(ctx) })
	}
	f.waitUntil(func() bool { return f.history().Unconfirmed == nil })
	stop()
	servers.Wait()
	require.Equal(t, "3 cli expiry: ~1 acl (to 1)", f.historyLines()[0])
	require.NoError(t, errorOf(f.Confirm(f.ctx, "lab")))
}

func TestStuckRollbackDoesNotDelayOtherVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+labVPC)
	f.applyProvisional(acl("new"))
	f.applyProvisional(acl("lab/new"))
	server := f.newPeer()
	server.passDeadline()
	release := make(chan struct{})
	defer close(release)
	server.intercept(func(commit func() error) error {
		<-release
		return commit()
	})
	countPending := func() (count int) {
		for _, vpc := range []string{"lab", "shop"} {
			h, err := f.History(f.ctx, vpc)
			require.NoError(t, err)
			if h.Unconfirmed != nil {
				count++
			}
		}
		return count
	}

	server.runInBackground(server.RollBackExpired)
	f.waitUntil(func() bool { return countPending() == 1 })

	// The other VPC's next change expires while the first rollback is still stuck.
	for _, name := range []string{"lab/next", "next"} {
		_ = f.provisional().tryApply(acl(name)) // the stuck VPC rejects it
	}
	f.waitUntil(func() bool { return countPending() == 1 })
	require.EqualValues(t, 3, server.db.sent.Load(), "the stuck rollback must not start again")
}

func TestExpiryDoesNotEvaluateOwnExpectations(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(acl("db") + expectation("closed", "app", "db", "all", "deny"))
	f.with(engine.Options{OverrideExpectations: true}).apply(shop)
	f.applyProvisional(acl("db"))
	f.passDeadline()

	f.RunExpiryRound(f.ctx)
	newest := f.history().Entries[0]
	require.Equal(t, api.OperationExpiry, newest.Operation)
	require.False(t, newest.Overridden)
}

func TestRetryDoesNotUndoRollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+labVPC)
	peer := f.newPeer()
	rollBackLab := func(func() error) error {
		require.NoError(t, errorOf(peer.Rollback(f.ctx, "lab", api.RollbackOptions{}, api.WaitNone)))
		return errConflict
	}
	f.intercept(pass, rollBackLab) // "lab" commits before "shop"
	_, err := f.provisional().Apply(f.ctx, load(acl("lab/new")+acl("new")), false, api.WaitNone)
	requireError[*api.ConflictError](t, err, "only partly committed", "VPC lab has changed again")
	require.NotContains(t, f.names(api.Filter{Kind: model.KindACL, VPC: "lab"}), "new")
}

func TestConfirmAndRollbackSurviveLostReplies(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.intercept(slices.Repeat([]hook{loseReply}, 5)...)
	f.applyProvisional(leakyACL)
	require.NoError(t, confirm(f))
	f.rollBack(0)
	require.NoError(t, f.tryRollback(api.RollbackOptions{Unconfirmed: f.applyProvisional(leakyACL).Number}))
	require.Equal(t, f.state(1), f.structure())
	require.Len(t, f.history().Entries, 5)
}

// runEachWayToRollBack runs a test once for the CLI's rollback of an unconfirmed change, and once for that of a server.
func runEachWayToRollBack(t *testing.T, text string, test func(t *testing.T, f *fixture, rollBack func(*api.Unconfirmed))) {
	f := newFixture(t, "")
	for name, way := range waysToRollBack {
		f.run(name, text, func(t *testing.T, f *fixture) {
			test(t, f, func(u *api.Unconfirmed) { way(f, *u) })
			f.requireConsistent()
		})
	}
}

func TestEnlargedTierRollsBack(t *testing.T) {
	t.Parallel()
	balancer := func(fields ...string) string {
		return internalBalancer("lb", "app", append(fields, "backends: [a]")...)
	}
	runEachWayToRollBack(t, leasing+balancer()+virtualIP("v", "app", "a"), func(t *testing.T, f *fixture, rollBack func(*api.Unconfirmed)) {
		enlarged := tier("app", `10.0.0.0/23, "fd00::/63"`, `gatewayAddresses: [10.0.0.1, "fd00::1"]`)
		sharing := attachment("new", "app", `addresses: [10.0.1.99, "fd00:0:0:1::99"]`, "allowedAddresses: [10.0.0.77]")
		f.provisional().requireRejected(enlarged+sharing, "it would prevent a rollback")

		u := f.applyProvisional(enlarged)
		f.requireRejected(sharing, "it would prevent a rollback")
		for _, address := range []string{"10.0.0.9", "10.0.1.0", "10.0.1.1", "fd00::9", "fd00:0:0:1::"} {
			f.requireRejected(attachment("new", "app", `addresses: ["`+address+`"]`), "it would prevent a rollback")
		}
		f.apply(attachment("new", "app", `addresses: [10.0.1.99, "fd00:0:0:1::99"]`))
		rollBack(u)
		require.Equal(t, f.state(1), f.structure())
	})
}

func TestRollbackDoesNotKeepAddedProbeSources(t *testing.T) {
	t.Parallel()
	stored := shop + attachment("a", "app") + attachment("b", "db") + internalBalancer("lb", "app", "backends: [a], healthCheck: {}")
	runEachWayToRollBack(t, stored, func(t *testing.T, f *fixture, rollBack func(*api.Unconfirmed)) {
		rollBack(f.applyProvisional(tier("db", "10.0.2.0/23") +
			internalBalancer("lb", "app", "backends: [a, b], healthCheck: {sources: [{tier: db, address: 10.0.2.255}]}")))
		require.Equal(t, f.state(1), f.structure())
	})
}

func TestRepairOfExpectationRollsBack(t *testing.T) {
	t.Parallel()
	runEachWayToRollBack(t, shop+expectClosed, func(t *testing.T, f *fixture, rollBack func(*api.Unconfirmed)) {
		f.with(engine.Options{OverrideExpectations: true}).apply(leakyACL)
		rollBack(f.applyProvisional(shop))
		require.Equal(t, f.state(2), f.structure())
		require.False(t, f.history().Entries[0].Overridden)

		// An ordinary rollback still checks the expectations.
		f.apply(shop)
		requireCode(t, f.tryRollback(api.RollbackOptions{}), diag.CodeExpectation)
	})
}

func TestProvisionalChangeIsRejectedIfItsOwnRollbackWouldFail(t *testing.T) {
	t.Parallel()
	gateways := func(ofShop, ofOps string) string {
		return gateway("g", "addresses: [203.0.113."+ofShop+"]") + gateway("ops/g", "addresses: [203.0.113."+ofOps+"]")
	}
	smallerOffer := peering("shop", "ops", "cidrs: [10.0.1.0/24]")
	f := newFixture(t, "")
	for name, c := range map[string]struct{ stored, change, want string }{
		"address moves to another VPC": {change: gateways("12", "10"), want: "203.0.113.10"},
		"peer uses withdrawn prefix":   {change: smallerOffer + blackhole("ops/r", "10.0.0.0/16"), want: "overlaps addresses"},
		"expectation of peer is repaired": {stored: expectation("ops/e", "t", "10.0.2.9", "tcp/80", "allow"), change: smallerOffer,
			want: "expectation of the peer VPC ops"},
	} {
		f.run(name, shop+opsVPC+link("shop", "ops")+publicNetwork(10, 13)+gateways("10", "11"), func(t *testing.T, f *fixture) {
			f.with(engine.Options{OverrideExpectations: true}).apply(c.stored)
			f.provisional().requireRejected(c.change, "cannot be rolled back", c.want)
			f.apply(c.change)
		})
	}
}

func TestRecreatedGuestMustNotPreventRollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app")+virtualIP("v", "app", "a"))
	f.applyProvisional(virtualIP("v", "app", ""))
	f.delete("Attachment a")
	f.requireRejected(attachment("a", "db"), "it would prevent a rollback")
	f.apply(attachment("a", "app"))
	f.rollBack(0)
}

func TestRollbackNamesResourcesThatItDrops(t *testing.T) {
	t.Parallel()
	guests := shop + shopGateway + attachment("x", "app") + attachment("y", "app")
	runEachWayToRollBack(t, guests, func(t *testing.T, f *fixture, rollBack func(*api.Unconfirmed)) {
		for _, change := range []string{guests + portForward("ssh", "22", "y"), guests} { // moves the forward, or deletes it
			f.apply(guests + portForward("ssh", "22", "x"))
			require.NoError(t, f.provisional().tryPrune(change))
			u := f.history().Unconfirmed
			f.delete("Attachment x")

			p, err := f.PlanRollback(f.ctx, "shop", api.RollbackOptions{})
			require.NoError(t, err)
			require.Contains(t, p.Diagnostics.String(), "PortForward shop/ssh: the rollback drops it, because Attachment shop/x has been deleted")

			rollBack(u)
			require.True(t, f.history().RolledBack(u))
			require.Equal(t, []string{"PortForward shop/ssh"}, f.history().Entries[0].Dropped)
		}
	})
}
