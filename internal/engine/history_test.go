package engine_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func (f *fixture) history() *api.History {
	f.t.Helper()
	h, err := f.History(f.ctx, "shop")
	require.NoError(f.t, err)
	return h
}

func (f *fixture) historyLines() (lines []string) {
	for _, e := range f.history().Entries {
		line := fmt.Sprintf("%d %s %s: %s", e.Number, e.Manager, e.Operation, e.Summary)
		if e.To != nil {
			line += fmt.Sprintf(" (to %d)", *e.To)
		}
		lines = append(lines, line)
	}
	return lines
}

func (f *fixture) structure() []*model.Resource {
	return withoutCreationTimes(model.Structure(model.NewGraph(f.export()...), "shop"))
}

// withoutCreationTimes returns copies that compare as the history does.
func withoutCreationTimes(resources []*model.Resource) (copies []*model.Resource) {
	for _, r := range resources {
		recorded := *r
		recorded.CreationTime = time.Time{}
		copies = append(copies, &recorded)
	}
	return copies
}

func (f *fixture) state(number int) []*model.Resource {
	f.t.Helper()
	state, err := f.HistoryState(f.ctx, "shop", number)
	require.NoError(f.t, err)
	return withoutCreationTimes(state)
}

func (f *fixture) tryRollback(o api.RollbackOptions) error {
	return errorOf(f.Rollback(f.ctx, "shop", o, api.WaitNone))
}

// rollBack restores a state of shop, or the previous one for 0.
func (f *fixture) rollBack(to int) {
	f.t.Helper()
	require.NoError(f.t, f.tryRollback(api.RollbackOptions{To: to}))
}

func TestRollbackRestoresEachStateWithItsManagers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	var states [][]*model.Resource
	for i, change := range []action{
		applying(shop), applying(webTier + expectClosed), editing(appendRule("db", "tiers: [app]")),
		func(f *fixture) error { return f.replaceACL("web", "default-allow") },
		editing(put(shopWith("mtu: 1400"))), cascading("Tier db"),
	} {
		require.NoError(t, change(f.with(engine.Options{Manager: []string{"ops", "ci"}[i%2]})))
		f.apply(attachment(fmt.Sprint("a", i), "app"))
		states = append(states, f.structure())
	}
	require.Equal(t, []string{
		"6 ci delete: -1 tier -1 expectation", "5 ops edit: ~1 vpc", "4 ci edit: ~1 tier",
		"3 ops edit: ~1 acl", "2 ci apply: +1 tier +1 expectation", "1 ops apply: +1 vpc +2 acls +2 tiers",
	}, f.historyLines())
	for _, to := range []int{2, 5, 1, 6, 3, 4} {
		require.Equal(t, states[to-1], f.state(to))
		f.rollBack(to)
		require.Equal(t, states[to-1], f.structure())
		f.requireConsistent()
	}
	require.Contains(t, f.historyLines()[0], "cli rollback: ~1 tier (to 4)")
	require.Len(t, f.attachmentNames(), 6)
	f.delete("VPC shop")
	require.EqualError(t, errorOf(f.History(f.ctx, "shop")), "VPC shop not found")
	f.requireEmpty()
}

// The slow writer's revision number is used and dropped again before it commits.
func TestHistoryKeepsTwentyChangesInCommitOrder(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for _, loseHead := range []bool{false, true} {
		f.run(fmt.Sprint("lost head ", loseHead), shop, func(t *testing.T, f *fixture) {
			if loseHead {
				f.destroyEntry("head/shop")
				f.destroyEntry("revision/shop/*/1")
			}
			f.intercept(f.preempt(applying(tier("db", "10.0.2.0/24", "acl: app")),
				repeat(24, func(i int) action { return applying(acl(fmt.Sprint("l", i))) })))
			f.edit(appendRule("app", "protocol: tcp"))
			require.Equal(t, "27 cli edit: ~1 acl", f.historyLines()[0])
			require.Len(t, f.history().Entries, 20)
			require.Len(t, f.entries("revision/shop/*/*"), 20)
			require.Len(t, f.state(7), 10)
			for _, number := range []int{-1, 0, 6, 28} {
				require.ErrorContains(t, errorOf(f.HistoryState(f.ctx, "shop", number)), fmt.Sprintf("revision %d not found", number))
			}
			f.requireConsistent()
		})
	}
}

func TestHistoryOrdersConcurrentWriters(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shopWith(""))
	writer := func(prefix string) action {
		return repeat(3, func(i int) action { return applying(acl(fmt.Sprint(prefix, i))) })
	}
	require.NoError(t, errors.Join(f.runConcurrently(writer("a"), writer("b"), writer("c"), writer("d"))...))
	for number := 1; number <= 13; number++ {
		require.Len(t, f.state(number), number)
	}
}

func TestHistoryRestartsWithoutValidHead(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	before := f.structure()
	for _, head := range []string{"junk", `{"number":-3}`, fmt.Sprintf(`{"number":%d}`, math.MaxInt)} {
		f.setEntry("head/shop", "data", head)
		require.ErrorContains(t, f.tryRollback(api.RollbackOptions{}), "its history is empty")
		f.apply(webTier)
		f.rollBack(0)
		require.Equal(t, before, f.structure())
		require.Equal(t, []string{"3 cli rollback: -1 tier (to 1)", "2 cli apply: +1 tier"}, f.historyLines())
	}
}

func TestCorruptRevisionBlocksOnlyEarlierStates(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(leakyACL)
	const revision = "revision/shop/*/2"
	before, data := f.structure(), f.entry(revision).IDs()["data"]
	for _, member := range []string{
		`junk`, `"number":4`, `"changes":null`, `"previous":"AAAA"`,
		`"changes":[{"action":"create","kind":"Attachment"}]`, `"changes":[{"action":"create","vpc":"lab"}]`, `"changes":[{"name":"app"}]`,
	} {
		f.setEntry(revision, "data", strings.TrimSuffix(data, "}")+","+member+"}")
		require.ErrorContains(t, f.tryRollback(api.RollbackOptions{}), "revision 2 cannot be undone", member)
	}
	f.destroyEntry(revision)
	f.apply(webTier)
	require.ErrorContains(t, f.tryRollback(api.RollbackOptions{To: 1}), "revision 1 not found")
	f.rollBack(0)
	require.Equal(t, before, f.structure())
	f.requireConsistent()
}

func TestHistoryReadsRevisionsOfFormatOne(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(leakyACL)
	f.setEntry("revision/shop/*/2", "data", `{"number":2,"manager":"ops","operation":"edit","summary":"~1 acl",`+
		`"changes":[{"action":"update","kind":"ACL","vpc":"shop","name":"db"}],"previous":"`+
		`H4sIAAAAAAACAz2MQQoCMQxFryJ/XVBwNztx6w3ERWzjWGib0nYUGXp3G2TcvYT334rT+bKrT8l7d8e0ojYp7JQiN3LUSDlRZEwYisEr24E6QTeoma0ajh+0`+
		`hFaVfZoL16oDTp8x4e2mEOSts7IEHo/rSC/xzgXT8WBAtnlJf8/A+cLbb6sa5CJNrISfiH7roxgp0awh2ODR+xc8+lK02gAAAA=="}`)
	require.Equal(t, "2 ops edit: ~1 acl", f.historyLines()[0])
	f.rollBack(0)
	require.Equal(t, 30, f.rules("db")[0].Number)
}

func TestOversizedChangeCannotBeUndone(t *testing.T) {
	t.Parallel()
	testflag.LongOnly(t)
	var text strings.Builder
	random := testflag.Rand(t.Name())
	for i := range 5 {
		rules := make([]string, 1000)
		for k := range rules {
			rules[k] = "description: x"
			for range 15 {
				rules[k] += fmt.Sprintf("%x", random.Uint64()) // incompressible
			}
		}
		text.WriteString(acl(fmt.Sprint("l", i), rules...))
	}
	f := newFixture(t, shop+text.String())
	require.ErrorContains(t, f.provisional().tryPrune(shop), "cannot be rolled back")
	require.NoError(t, f.tryPrune(shop))
	require.Equal(t, "2 cli apply: -5 acls", f.historyLines()[0])
	require.ErrorContains(t, f.tryRollback(api.RollbackOptions{}), "too large to keep")
	f.apply(webTier)
	f.rollBack(0)
}

func TestRollbackNeedsCascadeToDeleteAttachments(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(webTier + attachment("a", "web") + attachment("b", "app"))
	p, err := f.PlanRollback(f.ctx, "shop", api.RollbackOptions{Cascade: true})
	require.NoError(t, err)
	require.Equal(t, "delete Tier shop/web", p.VPCs[0].Changes[0].String())
	requireCode(t, f.tryRollback(api.RollbackOptions{}), diag.CodeInUse, "Attachment shop/a")
	require.NoError(t, f.tryRollback(api.RollbackOptions{Cascade: true}))
	require.Equal(t, []string{"b"}, f.attachmentNames())
	f.requireConsistent()
}

func TestRollbackChecksOpeningsAndExpectations(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	overriding := f.with(engine.Options{OverrideExpectations: true})
	f.apply(acl("db") + expectation("closed", "app", "db", "all", "deny"))
	strict := f.with(engine.Options{ChangeOptions: api.ChangeOptions{Openings: &[]api.Opening{}}})
	require.ErrorContains(t, strict.tryRollback(api.RollbackOptions{}), "the plan opens app -> db tcp 5432")
	overriding.apply(shop)
	f.rollBack(2)
	requireCode(t, f.tryRollback(api.RollbackOptions{To: 3}), diag.CodeExpectation)
	overriding.rollBack(3)
	f.rollBack(2)
	f.rollBack(1) // deletes the expectation too
}

func TestRollbackUndoesConcurrentChangeOnlyWithExplicitTarget(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(acl("one"))

	// The first rollback, its pause, the end of that pause, and the second rollback.
	f.intercept(f.preempt(applying(acl("two"))), pass, pass, f.preempt(applying(acl("three"))))
	requireError[*api.ConflictError](t, f.tryRollback(api.RollbackOptions{}), "to revision 3")
	require.Zero(t, f.db.committed.Load())
	f.rollBack(1)
	require.Equal(t, f.state(1), f.structure())
}
