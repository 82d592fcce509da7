package engine_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// publicOn and corpOn return the two networks with a list of chassis, such as "a, b".
func publicOn(chassis string) string {
	return strings.Replace(publicNetwork(10, 250), "[a, b]", "["+chassis+"]", 1)
}

func corpOn(chassis string) string { return strings.Replace(corpNetwork, "[a, b]", "["+chassis+"]", 1) }

// pinned has two gateways that prefer the chassis a.
var pinned = publicOn("a, b, c") + labVPC + gateway("g", "chassis: [a, b]") + gateway("lab/g", "chassis: [a, c]")

// manyGateways returns the VPCs with some numbers, each with a gateway.
func manyGateways(first, count int) (text string) {
	for i := range count {
		name := fmt.Sprint("v", first+i)
		text += vpc(name, "10.0.0.0/16") + gateway(name+"/g")
	}
	return text
}

func draining(chassis string) action {
	return func(f *fixture) error { return errorOf(f.Drain(f.ctx, chassis, api.WaitNone)) }
}

func undraining(chassis string) action {
	return func(f *fixture) error { return errorOf(f.Undrain(f.ctx, chassis, api.WaitNone)) }
}

func failingUplinks(chassis ...string) action {
	return func(f *fixture) error {
		networks, err := f.ListNetworkChassis(f.ctx)
		if err != nil {
			return err
		}
		public := networks[slices.IndexFunc(networks, func(n model.NetworkChassis) bool { return n.Name() == "public" })]
		decision := drain.Decision{Network: "public", Present: public.AutomaticDrains(), Next: model.AutomaticDrains{UplinkDown: chassis}}
		return errorOf(f.SetAutomaticDrains(f.ctx, decision))
	}
}

func (f *fixture) do(actions ...action) {
	f.t.Helper()
	for _, act := range actions {
		require.NoError(f.t, act(f))
	}
}

// chassisOrders returns the members of each HA_Chassis_Group by descending priority, by the gateway's VPC and name.
func (f *fixture) chassisOrders() map[string][]string {
	members := nbdb.NewState(f.rows(nbdb.HAChassisTable)...)
	orders := map[string][]string{}
	for _, row := range f.rows(nbdb.HAChassisGroupTable) {
		var chassis []*nbdb.HAChassis
		for _, edge := range nbdb.EdgesOf(row) {
			chassis = append(chassis, members.Get(nbdb.HAChassisTable, edge.Target).(*nbdb.HAChassis))
		}
		slices.SortFunc(chassis, func(a, b *nbdb.HAChassis) int { return cmp.Compare(b.Priority, a.Priority) })
		name := strings.Replace(nbdb.NameOf(row), "gateway.", "", 1)
		for _, c := range chassis {
			orders[name] = append(orders[name], c.ChassisName)
		}
	}
	return orders
}

func (f *fixture) requireOrder(gateway string, chassis ...string) {
	f.t.Helper()
	require.Equal(f.t, chassis, f.chassisOrders()[gateway])
}

func (f *fixture) firstChassis() map[string]string {
	first := map[string]string{}
	for gateway, order := range f.chassisOrders() {
		first[gateway] = order[0]
	}
	return first
}

func (f *fixture) drainsOf(network string) string {
	return model.DescribeDrains(f.get(model.NetworkID(network)).Status.(*model.ExternalNetworkStatus).Drains)
}

func TestDrainMovesAllGatewaysInOneTransaction(t *testing.T) {
	t.Parallel()
	count := testflag.Size(12, 200)
	f := newFixture(t, shop+pinned+corpNetwork+privateGateway("c", "chassis: [a]")+manyGateways(0, count))
	f.apply(attachment("vm", "app") + tier("lab/app", "10.0.1.0/24") + attachment("lab/vm", "app"))
	f.setPortsUp(true)
	rows := f.rows(translate.Tables()...)
	records := f.entries("record/Gateway/*/*")
	exported := encode(t, f.export())
	history := f.history()

	f.intercept()
	result, err := f.Drain(f.ctx, "a", api.WaitNone)
	require.NoError(t, err)
	require.EqualValues(t, 1, f.db.sent.Load())
	require.Contains(t, result.Diagnostics.String(), `Gateway lab/g: moves from chassis "a" to "c", which pauses its traffic`)
	require.Contains(t, result.Diagnostics.String(), `Gateway shop/c: moves from chassis "a" to "b", which pauses its traffic`,
		"a private gateway has no SNAT")
	require.NotContains(t, result.Diagnostics.String(), "Gateway v", "these VPCs have no running guests")
	for gateway, order := range f.chassisOrders() {
		require.Equal(t, "a", order[len(order)-1], gateway)
	}
	f.requireOrder("shop/g", "b", "c", "a")
	f.requireOrder("shop/c", "b", "a")
	require.Equal(t, "a (maintenance)", f.drainsOf("corp"))
	require.Equal(t, "a (maintenance)", model.DescribeDrains(f.get(id("Gateway g")).Status.(*model.GatewayStatus).Drains))
	require.Equal(t, records, f.entries("record/Gateway/*/*"))
	require.Equal(t, exported, encode(t, f.export()))
	require.Equal(t, history, f.history())
	f.requireConsistent()

	f.intercept()
	f.do(draining("a"), undraining("a"), undraining("a"))
	require.EqualValues(t, 1, f.db.sent.Load(), "a repeated command writes nothing")
	require.Equal(t, rows, f.rows(translate.Tables()...))
}

func TestOtherWritesDoNotUndoADrain(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+pinned)
	f.apply(gateway("g", "chassis: [a, b], snat: false"))
	f.applyProvisional(gateway("g", "chassis: [a]"))
	f.do(draining("a"))
	for _, act := range []action{
		func(f *fixture) error { f.passDeadline(); return f.tryApply(webTier) },
		func(f *fixture) error { f.rollBack(1); return nil },
		applying(pinned),
		applying(publicOn("c, b, a, d")),
		editing(put(publicOn("a, b, c"))),
		func(f *fixture) error {
			f.nbctl("ha-chassis-group-add-chassis", "shop/gateway.g", "a", "99")
			f.repair()
			return nil
		},
		func(f *fixture) error {
			f.setEntry("record/ExternalNetwork/public", "spec", "{")
			return f.with(engine.Options{OverwriteCorrupt: true}).tryApply(publicOn("a, b, c"))
		},
	} {
		f.do(act)
		require.Equal(t, "b", f.chassisOrders()["shop/g"][0])
		require.Equal(t, "a (maintenance)", f.drainsOf("public"))
		f.requireConsistent()
	}
}

func TestReasonsOfADrainAreIndependent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicOn("a, b, c")+gateway("g", "chassis: [a, b, c]"))
	f.do(draining("a"), failingUplinks("a", "unknown"))
	require.Equal(t, "a (maintenance), a (uplink-down)", f.drainsOf("public"))
	f.do(undraining("a"))
	f.requireOrder("shop/g", "b", "c", "a")
	f.do(draining("b"), failingUplinks("c", "a"))
	f.requireOrder("shop/g", "b", "a", "c") // only the chassis in maintenance still works

	f.intercept()
	f.do(failingUplinks("a", "c"))
	_, err := f.SetAutomaticDrains(f.ctx, drain.Decision{
		Network: "public",
		Present: model.AutomaticDrains{UplinkDown: []string{"a"}},
		Next:    model.AutomaticDrains{UplinkDown: []string{"b"}},
	})
	require.NoError(t, err)
	require.Zero(t, f.db.sent.Load(), "neither an equal nor an outdated decision is written")
	f.do(failingUplinks())
	f.requireOrder("shop/g", "a", "c", "b")
	f.requireConsistent()

	networks, err := f.ListNetworkChassis(f.ctx)
	require.NoError(t, err)
	require.Len(t, networks, 1)
	require.Equal(t, []string{"b"}, networks[0].Drained(model.DrainMaintenance))
	requireError[*api.NotFoundError](t, errorOf(f.SetAutomaticDrains(f.ctx, drain.Decision{Network: "none"})))
}

func TestDrainKeepsAUsableChassis(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+pinned+corpOn("a, b"))
	f.do(draining("a"), failingUplinks("c"))
	before := f.rows(store.Table)
	requireError[*api.InvalidError](t, draining("x")(f), `no external network names the chassis "x"`)
	requireError[*api.InvalidError](t, undraining("x")(f), `no external network names the chassis "x"`)
	requireError[*api.InvalidError](t, draining("b")(f), `ExternalNetwork corp: spec.chassis: cannot drain "b", the last usable chassis`,
		"already drained: a (maintenance), c (uplink-down)")
	requireCode(t, f.requireRejected(corpOn("a")), diag.CodeInUse, "spec.yaml:", "has only drained chassis: a (maintenance)")
	found, err := f.Validate(f.ctx, load(corpOn("a")))
	require.NoError(t, err)
	require.Contains(t, found.Errors().String(), "has only drained chassis")
	require.Equal(t, before, f.rows(store.Table))
}

func TestDrainFollowsTheChassisOfNetworks(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicOn("a, b, c"))
	f.do(draining("a"), failingUplinks("b"))
	f.requireRejected(corpOn("a"), "has only drained chassis")
	f.apply(corpOn("a, b") + privateGateway("c", "chassis: [a, b]"))
	require.Equal(t, "a (maintenance)", f.drainsOf("corp"), "an uplink belongs to one network")
	f.requireOrder("shop/c", "b", "a")

	f.apply(publicOn("c"))
	require.Empty(t, f.drainsOf("public"))
	f.apply(publicOn("a, b, c"))
	require.Equal(t, "a (maintenance)", f.drainsOf("public"))
	f.delete("ExternalNetwork public", "ExternalNetwork corp")
	f.apply(publicOn("a, b"))
	require.Empty(t, f.drainsOf("public"))
}

func TestDrainRacesWithOtherWriters(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, "")
	for name, other := range map[string]action{
		"new gateway":     applying(vpc("new", "10.0.0.0/16") + gateway("new/g", "chassis: [a]")),
		"edited gateway":  editing(put(gateway("g", "chassis: [a, c]"))),
		"deleted gateway": deleting("Gateway g"),
		"rollback":        func(f *fixture) error { return f.tryRollback(api.RollbackOptions{}) },
		"new chassis":     applying(publicOn("a, b, c, d")),
		"new network":     applying(corpOn("a, b") + privateGateway("c", "chassis: [a, b]")),
		"failed uplink":   failingUplinks("b"),
	} {
		for order, pair := range map[string][2]action{"drain first": {other, draining("a")}, "drain second": {draining("a"), other}} {
			f.run(name+"/"+order, shop+pinned, func(t *testing.T, f *fixture) {
				f.apply(gateway("g", "chassis: [a]"))
				f.storeEachKind()
				f.intercept(f.preempt(pair[1]))
				f.do(pair[0])
				for gateway, chassis := range f.firstChassis() {
					require.NotEqual(t, "a", chassis, gateway)
				}
				f.requireConsistent()
			})
		}
	}
}

func TestConcurrentChangesCannotTakeTheLastChassis(t *testing.T) {
	t.Parallel()
	stored := publicOn("a, b") + gateway("g")
	runRaces(t, map[string]race{
		"two drains":      {stored, draining("a"), draining("b")},
		"removed chassis": {stored, draining("a"), applying(publicOn("a"))},
	}, rejectedWith("chassis"))
}

func TestTenantsCannotStarveADrain(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+pinned)
	f.storeEachKind()
	tenant := f.newPeer()
	created := 0
	interfere := func(commit func() error) error {
		if tenant.tryWithoutWaiting(applying(manyGateways(created, 1))) {
			created++
		}
		return commit()
	}
	f.db.hooks = slices.Repeat([]hook{interfere}, 100) // more than any operation sends
	f.do(draining("a"))
	f.db.hooks = nil
	require.Equal(t, 2, created, "one during the first attempt, and one before the pause")
	f.requireConsistent()
}

func TestFailedUplinkDoesNotWaitForAPause(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+pinned)
	f.pause(store.PauseOfAll(), f.Now().Add(30*time.Second))
	require.True(t, f.tryWithoutWaiting(failingUplinks("a")))
	f.requireOrder("shop/g", "b", "c", "a")
}

func TestDrainSurvivesLostMessages(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, lose := range map[string]hook{"request": loseRequest, "reply": loseReply} {
		f.run(name, shop+pinned, func(t *testing.T, f *fixture) {
			f.intercept(lose)
			result, err := f.Drain(f.ctx, "a", api.WaitNone)
			require.NoError(t, err)
			require.True(t, result.Changed())
			require.EqualValues(t, 1, f.db.committed.Load())
			f.requireOrder("shop/g", "b", "c", "a")
		})
	}
}

func TestDamageDoesNotBlockADrain(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	corrupt := func(record string) func(*fixture) {
		return func(f *fixture) { f.setEntry("record/"+record, "spec", "{") }
	}
	for name, c := range map[string]struct {
		damage  func(*fixture)
		skipped string // the warning, if the gateway of shop cannot move
	}{
		"lost tier":       {damage: func(f *fixture) { f.destroyEntry("record/Tier/shop/app") }},
		"lost VPC":        {damage: func(f *fixture) { f.destroyEntry("record/VPC/shop") }},
		"corrupt VPC":     {damage: corrupt("VPC/shop")},
		"corrupt network": {damage: corrupt("ExternalNetwork/corp")},
		"missing router":  {damage: func(f *fixture) { f.nbctl("lr-del", "shop") }},
		"missing member":  {damage: func(f *fixture) { f.nbctl("ha-chassis-group-remove-chassis", "shop/gateway.g", "b") }},
		"corrupt gateway": {corrupt("Gateway/shop/g"), "Gateway shop/g: is skipped, because its record is corrupt"},
		"missing group": {func(f *fixture) {
			f.nbctl("clear", "Logical_Router_Port", "shop/gateway.g/gw", "ha_chassis_group", "--", "ha-chassis-group-del", "shop/gateway.g")
		}, "Gateway shop/g: is skipped, because its HA_Chassis_Group is missing"},
	} {
		f.run(name, shop+pinned+corpNetwork, func(t *testing.T, f *fixture) {
			f.apply(gateway("g", "chassis: [a, b], routedTiers: [app]"))
			c.damage(f)
			result, err := f.Drain(f.ctx, "a", api.WaitNone)
			require.NoError(t, err)
			f.requireOrder("lab/g", "c", "b", "a")
			require.Contains(t, result.Diagnostics.String(), c.skipped)
			if c.skipped == "" {
				f.requireOrder("shop/g", "b", "c", "a")
			}
		})
	}
}

func TestGatewaysKeepTheirChassis(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, publicOn("a, b")+manyGateways(0, 12))
	first := f.firstChassis()
	requireKept := func() {
		t.Helper()
		require.Subset(t, f.firstChassis(), first)
		f.requireConsistent()
	}
	for _, chassis := range []string{"a, b, c", "d, c, b, a", "a, b, d", "a, b, c, d, e, f, g", "a, b, e, f, g"} {
		require.Empty(t, f.apply(publicOn(chassis)).Diagnostics)
		requireKept()
	}

	f.apply(publicOn("a, b, e, f, g, h") + manyGateways(12, 30))
	requireKept()
	first = f.firstChassis()
	used := map[string]bool{}
	for _, chassis := range first {
		used[chassis] = true
	}
	require.Len(t, used, 6, "new gateways use all chassis")

	f.do(draining("a"), applying(publicOn("a, b, e, f, g, h, i")), undraining("a"))
	f.apply(strings.ReplaceAll(manyGateways(0, 42), "network: public", "network: public, snat: false"))
	f.nbctl("ha-chassis-group-remove-chassis", "v0/gateway.g", first["v0/g"])
	f.repair()
	requireKept()
}

func TestPlanNamesTheGatewaysThatMove(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicOn("a, b, c")+gateway("g", "chassis: [b, a]")+manyGateways(0, 9))
	guests := attachment("vm", "app")
	for i := range 9 {
		guests += tier(fmt.Sprintf("v%d/app", i), "10.0.1.0/24") + attachment(fmt.Sprintf("v%d/vm", i), "app")
	}
	f.apply(guests)
	requireDisruptions(t, f.plan(publicOn("a, b")).Diagnostics)
	f.setPortsUp(true)
	warnings := f.plan(publicOn("a, b")).Diagnostics.FilterByCode(diag.CodeDisruption).String()
	require.Contains(t, warnings, `moves from chassis "c"`)
	for gateway, order := range f.chassisOrders() {
		require.Equal(t, order[0] == "c", strings.Contains(warnings, "Gateway "+gateway), gateway)
	}
	require.Contains(t, f.plan(gateway("g", "chassis: [c, b]")).Diagnostics.String(),
		`Gateway shop/g: spec.chassis: moves from chassis "b" to "c"`)
	requireDisruptions(t, f.plan(gateway("g", "chassis: [b, c]")).Diagnostics)

	f.apply(gateway("g", "chassis: [b]"))
	require.Contains(t, f.plan(gateway("g", "chassis: [b, c]")).Diagnostics.String(), "gets its first standby chassis can pause")

	found, err := f.Validate(f.ctx, load(publicOn("a, b, c, d, e")+manyGateways(0, 9)))
	require.NoError(t, err)
	require.Empty(t, found)
}
