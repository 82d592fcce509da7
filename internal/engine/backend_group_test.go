package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// poolNetwork has two open tiers, and two groups that admit HTTP. poolBalancer makes the members of "pool" backends.
var (
	poolNetwork = shopGateway + tier("front", "10.0.3.0/24", "acl: default-allow") + tier("back", "10.0.4.0/24", "acl: default-allow") +
		securityGroup("pool", allowHTTP) + securityGroup("idle", allowHTTP)
	poolBalancer = publicBalancer("www", address12, "backendGroup: pool, healthCheck: {}")
)

const allowHTTP = "protocol: tcp, ports: [80]"

func joiningPool(name, tier string, fields ...string) action {
	return attaching(name, tier, append(fields, "securityGroups: [pool]")...)
}

// listProbedBackends returns the sorted names of the attachments that the rows of the load balancers probe.
func (f *fixture) listProbedBackends() (names []string) {
	for _, row := range f.rows(nbdb.LoadBalancerTable) {
		for _, mapping := range row.(*nbdb.LoadBalancer).IPPortMappings {
			port, _, _ := strings.Cut(mapping, ":")
			names = append(names, strings.TrimPrefix(port, "shop/"))
		}
	}
	slices.Sort(names)
	return names
}

func (f *fixture) getProbeSources() []model.ProbeSource {
	return f.get(id("LoadBalancer www")).Resource.Spec.(*model.LoadBalancerSpec).HealthCheck.Sources
}

func TestBackendsFollowTheirGroup(t *testing.T) {
	t.Parallel()
	const a, b = "10.0.3.11", "10.0.4.12"
	f := newFixture(t, shop+poolNetwork+poolBalancer)
	revisions := f.historyLines()
	requireBackends := func(tiers int, names ...string) {
		t.Helper()
		require.Equal(t, names, f.listProbedBackends())
		require.Len(t, f.get(id("LoadBalancer www")).Status.(*model.LoadBalancerStatus).Backends, len(names))
		require.Len(t, f.getProbeSources(), tiers)
		require.False(t, f.apply(poolBalancer).Changed())
		require.Equal(t, revisions, f.historyLines())
		f.requireConsistent()
	}
	requireBackends(0)

	f.do(joiningPool("a", "front", "addresses: ["+a+"]"), joiningPool("b", "back", "addresses: ["+b+"]"), joiningPool("c", "front"))
	requireBackends(2, "a", "b", "c")
	sources := f.getProbeSources()

	f.setPortsUp(true)
	requireDisruptions(t, f.apply(member("b", "back", "idle")).Diagnostics, "do not leave the removed backend "+b)
	requireBackends(1, "a", "c")
	require.Equal(t, []string{b}, f.listFormerBackends())

	// The file has the unchanged load balancer too.
	f.apply(poolBalancer + member("a", "front", "idle"))
	requireBackends(1, "c")
	require.Equal(t, []string{a, b}, f.listFormerBackends())

	f.apply(member("b", "back", "idle, pool"))
	require.Equal(t, sources, f.getProbeSources(), "the tier gets its source back")

	f.do(deleting("Attachment b"), editing(remove("Attachment c")))
	requireBackends(0)
}

func TestFixedProbeSourceOutlivesTheMembers(t *testing.T) {
	t.Parallel()
	fixed := publicBalancer("www", "backendGroup: pool, healthCheck: {sources: [{tier: front, address: 10.0.3.250}]}")
	f := newFixture(t, shop+poolNetwork+fixed)

	f.do(joiningPool("a", "front"), joiningPool("b", "back"), deleting("Attachment a"), deleting("Attachment b"))
	require.Len(t, f.getProbeSources(), 1)
	require.False(t, f.apply(fixed).Changed())
}

func TestRollbackKeepsTheMembersOfABackendGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer+member("old", "back", "pool"))
	released := f.getProbeSources()[0].Address
	f.apply(publicBalancer("www", address12, "backendGroup: pool, healthCheck: {interval: 9}"))

	// The revision has a source that a guest has taken since, and lacks one for the new backend.
	f.do(joiningPool("new", "front"), deleting("Attachment old"), attaching("other", "back", fmt.Sprintf("addresses: [%s]", released)))
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, []string{"new"}, f.listProbedBackends())
	require.False(t, f.apply(poolBalancer).Changed())

	// Guests come and go while a change awaits confirmation.
	f.applyProvisional(publicBalancer("www", address12, "backendGroup: pool, healthCheck: {interval: 9}"))
	f.do(joiningPool("late", "back"), deleting("Attachment new"))
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, []string{"late"}, f.listProbedBackends())
	f.requireConsistent()
}

func TestGuestsLeaveAnAddressForTheProbesOfARollback(t *testing.T) {
	t.Parallel()
	const noAddress = "it would prevent a rollback: LoadBalancer shop/lb needs an address, but Tier shop/small has no free address left"

	// The tier "small" has five addresses for guests and probes.
	network := shopWith("") + openTier("front", "10.0.1.0/24") + openTier("small", "10.0.2.0/29") +
		securityGroup("pool", "protocol: tcp") + attachment("vm", "front") + attachments("n", "small", 3)
	backends := "backends: [vm], backendGroup: pool"
	stored := network + internalBalancer("lb", "front", backends, "healthCheck: {}")
	unchecked := internalBalancer("lb", "front", backends)
	cases := map[string]struct{ first, second string }{
		"member last":   {attachment("other", "small"), member("new", "small", "pool")},
		"member first":  {member("new", "small", "pool"), attachment("other", "small")},
		"moved backend": {attachment("other", "small"), attachment("vm", "small")},
	}

	f := newFixture(t, "")
	for name, c := range cases {
		f.run(name, stored, func(_ *testing.T, f *fixture) {
			u := f.applyProvisional(unchecked)
			f.apply(c.first)
			f.requireRejected(c.second, noAddress)
			rollBackAsServer(f, *u)
			f.requireConsistent()
		})
	}
	f.run("same change", stored, func(_ *testing.T, f *fixture) {
		f.provisional().requireRejected(unchecked+attachment("other", "small")+member("new", "small", "pool"), noAddress)
	})

	// The probes get an address in the new part of the tier, which the rollback removes.
	f.run("enlarged tier", stored, func(t *testing.T, f *fixture) {
		u := f.applyProvisional(tier("small", "10.0.2.0/24", "acl: default-allow, reserved: [10.0.2.2-10.0.2.7]"))
		var free []string
		for _, last := range []string{"2", "3", "4", "5", "6"} {
			if address := "10.0.2." + last; !strings.Contains(f.encodeSpecs(), `"`+address+`"`) {
				free = append(free, address)
			}
		}
		f.apply(attachment("new", "small", "securityGroups: [pool], addresses: ["+free[0]+"]"))
		f.requireRejected(attachment("other", "small", "addresses: ["+free[1]+"]"), noAddress)

		rollBackAsServer(f, *u)
		require.Equal(t, free[1], f.listSources("lb")[1].Address.String())
		f.requireConsistent()
	})
}

func TestBackendMustFitARollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer)
	f.applyProvisional(publicBalancer("www", address12, "backendGroup: idle"))

	f.requireRejected(member("a", "front", "pool"), "Attachment shop/a: "+rollbackWouldOpen)
	f.requireRejected(attachment("a", "db", `securityGroups: [pool], interfaceID: "a:b"`), "it would prevent a rollback")
}

func TestSwitchingBetweenBackendsAndGroupKeepsTheRows(t *testing.T) {
	t.Parallel()
	listing := publicBalancer("www", address12, "backends: [a, b], healthCheck: {}")
	both := publicBalancer("www", address12, "backends: [a], backendGroup: pool, healthCheck: {}")
	f := newFixture(t, shop+poolNetwork+listing+member("a", "front", "pool")+member("b", "back", "pool"))
	f.setPortsUp(true)
	rows := f.rows(nbdb.LoadBalancerTable, nbdb.NATTable)

	for _, text := range []string{poolBalancer, both, listing} {
		require.Empty(t, f.approving().apply(text).Diagnostics)
		require.Equal(t, rows, f.rows(nbdb.LoadBalancerTable, nbdb.NATTable))
	}
}

func TestDeletingABackendGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer)
	requireCode(t, f.tryDelete("SecurityGroup pool"), diag.CodeInUse, "LoadBalancer shop/www")

	f.apply(attachment("a", "front", "addresses: [10.0.3.11], securityGroups: [pool, idle]") + member("b", "back", "pool"))
	f.delete("SecurityGroup pool")
	require.Empty(t, f.listProbedBackends())
	require.Empty(t, f.getProbeSources())
	require.Equal(t, []string{"10.0.3.11"}, f.listFormerBackends())
	f.requireConsistent()
}

func TestNewMemberIsCheckedLikeAListedBackend(t *testing.T) {
	t.Parallel()
	ports := make([]string, model.MaxListeners)
	for i := range ports {
		ports[i] = fmt.Sprintf("{port: %d}", 1+i)
	}
	members := func(count int) (text string) {
		for i := range count {
			text += member(fmt.Sprint("m", i), "wide", "pool")
		}
		return tier("wide", "10.0.8.0/22") + text
	}
	manyPorts := document("LoadBalancer www", "scheme: public, backendGroup: pool, healthCheck: {}", "listeners: ["+strings.Join(ports, ", ")+"]")
	joins := member("a", "front", "pool")

	f := newFixture(t, "")
	for name, c := range map[string]struct{ stored, write, problem string }{
		"family": {vpc("shop", `10.0.0.0/16, "fd00::/48"`) + tier("six", "fd00::/64"), member("a", "six", "pool"),
			"LoadBalancer shop/www needs an IPv4 address"},
		"interface ID": {"", attachment("a", "front", `securityGroups: [pool], interfaceID: "a:b"`), "contains ':'"},
		"private tier": {tierRoute("private", "front", "blackhole: true"), joins, "would be a blackhole"},
		"distributed floating IP": {publicNetwork(10, 20, "distributedFloatingIPs: true") + member("a", "front", "idle") +
			floatingIP("f", "attachment: a, distributed: true"), joins, "cannot be distributed"},
		"backends":    {members(model.MaxBackends), joins, "would have 257 backends"},
		"probes":      {manyPorts + members(model.MaxHealthProbes/model.MaxListeners), joins, "health probes"},
		"full tier":   {tier("tiny", "10.0.5.0/30"), member("a", "tiny", "pool"), "no free address"},
		"expectation": {expectation("closed", "outside", "203.0.113.12", "tcp/80", "deny"), joins, "will not hold"},
	} {
		f.run(name, shop+poolNetwork+poolBalancer, func(_ *testing.T, f *fixture) {
			f.apply(c.stored)
			f.requireRejected(c.write, c.problem)
		})
	}
}

func TestNewBackendNeedsApproval(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer+member("a", "front", "pool")+member("b", "front", "idle"))

	f.approving().apply(member("c", "front", "idle"))
	f.approving().requireRejected(member("d", "front", "pool"), "the plan opens", "LoadBalancer www")
}

func TestLastBackendCanAlwaysBeDeleted(t *testing.T) {
	t.Parallel()
	served := expectation("served", "outside", "203.0.113.12", "tcp/80", "allow")
	f := newFixture(t, shop+poolNetwork+poolBalancer+member("a", "front", "pool")+served)
	f.requireRejected(member("a", "front", "idle"), "will not hold")

	result, err := f.Delete(f.ctx, []model.ID{id("Attachment a")}, false, api.WaitNone)
	require.NoError(t, err)
	require.Contains(t, result.Diagnostics.String(), "will not hold")
}

func TestRacesLoseNoBackend(t *testing.T) {
	t.Parallel()
	stored := poolNetwork + poolBalancer + member("first", "front", "pool")
	attach := joiningPool("a", "front")
	slower := applying(publicBalancer("www", address12, "backendGroup: pool, healthCheck: {interval: 9}"))
	runRaces(t, map[string]race{
		"attach":            {stored, attach, joiningPool("b", "front")},
		"new tier":          {stored, joiningPool("a", "back"), joiningPool("b", "back")},
		"last of a tier":    {stored, attach, deleting("Attachment first")},
		"departure":         {stored, attach, applying(member("first", "front", "idle"))},
		"edit":              {stored, joiningPool("a", "back"), slower},
		"new load balancer": {poolNetwork, attach, applying(poolBalancer)},
		"other group":       {poolNetwork + publicBalancer("www", address12, "backendGroup: idle"), attach, applying(poolBalancer)},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.Contains(f.t, f.listProbedBackends(), "a")
	})
}

func TestRacesKeepExpectationsAboutABackendGroup(t *testing.T) {
	t.Parallel()
	closed := expectation("closed", "group/idle", "203.0.113.12", "tcp/80", "deny")
	runRaces(t, map[string]race{
		"client":      {poolNetwork + poolBalancer + closed, joiningPool("a", "front"), attaching("b", "back", "securityGroups: [idle]")},
		"expectation": {poolNetwork + poolBalancer + member("b", "back", "idle"), joiningPool("a", "front"), applying(closed)},
	}, rejectedWith("will not hold"))
}

func TestBackendsDoNotConflictWithOtherAttaches(t *testing.T) {
	t.Parallel()
	stored := shop + poolNetwork + poolBalancer + securityGroup("api", allowHTTP) + publicBalancer("api", "backendGroup: api") +
		member("p", "front", "pool") + member("q", "front", "api") + member("r", "front", "idle")
	served := expectation("served", "outside", "203.0.113.12", "tcp/80", "allow")

	f := newFixture(t, "")
	for name, c := range map[string]struct {
		expectation string
		other       action
	}{
		"other load balancer": {expectClosed, attaching("b", "front", "securityGroups: [api]")},
		"other group":         {served, attaching("b", "front", "securityGroups: [idle]")},
	} {
		f.run(name, stored+c.expectation, func(t *testing.T, f *fixture) {
			f.storeEachKind()
			f.intercept(f.preempt(joiningPool("a", "front")))
			f.do(c.other)
			require.EqualValues(t, 1, f.db.sent.Load())
		})
	}
}

func TestConcurrentAttachesAllBecomeBackends(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer)
	var attaches []action
	for i := range 16 { // more than the attempts of an ordinary attach
		attaches = append(attaches, joiningPool(fmt.Sprint("vm", i), []string{"front", "back"}[i%2]))
	}

	for _, err := range f.runConcurrently(attaches...) {
		require.NoError(t, err)
	}
	require.Len(t, f.listProbedBackends(), len(attaches))
	f.requireConsistent()
}

func TestBackendsCannotStarveAnAttach(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("base")+internalBalancer("www", "app", "backendGroup: base")+member("first", "app", "base"))
	f.storeEachKind()

	require.Equal(t, 13, f.churnMembers(joining("slow")), "one during each lost attempt, and one before the pause")
	f.requireConsistent()
}

func TestBackendGroupCannotStarveARule(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("base")+internalBalancer("www", "app", "backendGroup: base")+member("first", "app", "base"))
	f.storeEachKind()

	require.Equal(t, 2, f.churnMembers(changeRule), "one during the first attempt, and one before the pause")
	f.requireConsistent()
}

func TestDrainOfAMemberLastsUntilItLeaves(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer+member("a", "front", "pool")+member("b", "front", "pool"))
	getBalancer := func() *model.Resource { return f.get(id("LoadBalancer www")).Resource }
	require.NoError(t, errorOf(f.SetDrainedBackends(f.ctx, drain.BackendDecision{LoadBalancer: getBalancer(), Drained: []string{"a"}})))

	f.do(joiningPool("c", "back"), applying(poolBalancer))
	require.Equal(t, []string{"a"}, getBalancer().State.DrainedBackends)
	f.do(deleting("Attachment a"))
	require.Empty(t, getBalancer().State.DrainedBackends)
	f.requireConsistent()
}

func TestMemberOfABackendGroupCanMove(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+poolNetwork+poolBalancer+member("a", "front", "pool")+
		tier("private", "10.0.5.0/24")+tierRoute("private", "private", "blackhole: true"))
	requireProbedIn := func(tier string) {
		t.Helper()
		require.Equal(t, []string{"a"}, f.listProbedBackends())
		require.Len(t, f.getProbeSources(), 1)
		require.Equal(t, tier, f.getProbeSources()[0].Tier)
		f.requireConsistent()
	}
	f.requireRejected(member("a", "private", "pool"), "would be a blackhole")

	revisions := f.historyLines()
	f.apply(member("a", "back", "pool"))
	requireProbedIn("back")
	require.Equal(t, revisions, f.historyLines())

	f.apply(tier("new", "10.0.6.0/24", "acl: default-allow") + member("a", "new", "pool"))
	requireProbedIn("new")
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	requireProbedIn("back")
}
