package engine_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// peering returns a Peering that is named like its peer.
func peering(from, to string, fields ...string) string {
	return document("Peering "+from+"/"+to, append(fields, "peer: "+to)...)
}

func link(a, b string) string { return peering(a, b) + peering(b, a) }

func blackhole(name, destination string) string {
	return document("Route "+name, "blackhole: true, destination: "+destination)
}

// The peers of shop. The name ops sorts before shop, so ops owns their transit switch. A gateway's
// rows depend on all peers of its VPC.
var (
	opsVPC      = vpc("ops", "10.1.0.0/16") + tier("ops/t", "10.1.1.0/24", "acl: default-allow")
	zooVPC      = vpc("zoo", "10.2.0.0/16")
	shopGateway = publicNetwork(10, 13) + gateway("g")
)

// checkPeering checks that the prefixes of an active peering fit into the peer's routing table.
func (c *invariants) checkPeering(r *model.Resource, spec *model.PeeringSpec, vpc *model.VPCSpec) {
	offered := spec.CIDRs
	if offered == nil {
		offered = vpc.CIDRs
	}
	for _, other := range c.stored {
		if consent, ok := other.Spec.(*model.PeeringSpec); !ok || other.Scope() != spec.Peer || consent.Peer != r.Scope() {
			continue
		}
		key := "peers of " + spec.Peer
		used := slices.Concat(c.subnets[key], c.resolve(r, model.KindVPC, spec.Peer).(*model.VPCSpec).CIDRs)
		for _, prefix := range offered {
			require.False(c.t, slices.ContainsFunc(used, prefix.Overlaps), "%s offers the used %s", r.ID(), prefix)
			c.claim(r, "destination "+prefix.String()+" in "+spec.Peer)
		}
		c.subnets[key] = append(c.subnets[key], offered...)
	}
}

// listLinkPorts returns the sorted names of the router ports that lead to peers.
func (f *fixture) listLinkPorts() (names []string) {
	for _, row := range f.rows(nbdb.LogicalRouterPortTable) {
		if port := row.(*nbdb.LogicalRouterPort); netip.MustParsePrefix(port.Networks[0]).Addr().IsLinkLocalUnicast() {
			names = append(names, port.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (f *fixture) asTenant(vpc string) *fixture {
	o := f.Options
	o.Authorizer = auth.Principal{Role: auth.Editor, VPCs: []string{vpc}}
	return f.with(o)
}

func TestLinkedVPCsCommitTogether(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+shopGateway)
	for i, step := range []struct {
		action action
		ports  int
	}{
		{applying(opsVPC + zooVPC + link("shop", "ops") + link("shop", "zoo") + gateway("ops/g")), 4},
		{applying(vpc("ops", "10.1.0.0/16, 10.3.0.0/16") + vpc("zoo", "10.2.0.0/16, 10.4.0.0/16")), 4},
		{applying(vpc("ops", "10.1.0.0/16, 10.4.0.0/16") + vpc("zoo", "10.2.0.0/16, 10.3.0.0/16")), 4},
		{applying(acl("app", "protocol: tcp") + acl("ops/l")), 4},
		{applying(withThirdChassis(publicNetwork(10, 13)) + zooVPC), 4},
		{cascading("VPC zoo"), 2},
		{deleting("Peering shop/ops"), 0},
		{func(f *fixture) error { return f.tryRollback(api.RollbackOptions{}) }, 2},
		{func(f *fixture) error { return f.tryPrune(opsVPC + shop) }, 0},
		{applying(link("shop", "ops")), 2},
	} {
		f.intercept()
		require.NoError(t, step.action(f), i)
		require.EqualValues(t, 1, f.db.committed.Load(), i)
		require.Len(t, f.listLinkPorts(), step.ports, i)
		f.requireConsistent()
	}
	f.delete("VPC ops", "VPC shop", "ExternalNetwork public")
	f.requireEmpty()
}

func TestTransitSwitchesAreReplacedInOneTransaction(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+zooVPC+link("shop", "ops")+peering("zoo", "shop")+publicNetwork(10, 13)+gateway("ops/g"))
	observer := f.newPeer()
	f.afterEachCommit(func() { observer.requireConsistent() })
	for _, next := range []string{webTier, peering("shop", "ops"), peering("shop", "zoo"), document("Peering renamed", "peer: zoo")} {
		p, err := f.Plan(f.ctx, load(shop+next), true)
		require.NoError(t, err)
		steps := p.VPCs[0].Transactions
		require.Len(t, steps, 1, next)
		require.Positive(t, min(plan.CountDatapaths(steps[0], txn.Insert), plan.CountDatapaths(steps[0], txn.Delete)), next)
		require.NoError(t, f.tryPrune(shop+next))
		require.True(t, f.plan(shop+next).Empty())
	}
}

// generatePeers returns new versions of some of four VPCs. Their second prefixes may overlap.
func generatePeers(random *rand.Rand) (text string) {
	names := []string{"a", "b", "c", "d"}
	for _, i := range random.Perm(len(names))[:1+random.IntN(3)] {
		name, cidr := names[i], fmt.Sprintf("10.%d.0.0/16", i)
		text += vpc(name, fmt.Sprintf("%s, 172.16.%d.0/24", cidr, random.IntN(6)))
		optional := []string{gateway(name + "/g"), tier(name+"/t", cidr)}
		for _, peer := range slices.Concat(names[:i], names[i+1:]) {
			optional = append(optional, peering(name, peer, []string{"", "cidrs: [" + cidr + "]"}[random.IntN(2)]))
		}
		for _, resource := range optional {
			if random.IntN(3) > 0 {
				text += resource
			}
		}
	}
	return text
}

func TestRandomPeerChangesKeepEveryCommitConsistent(t *testing.T) {
	t.Parallel()
	f, random := newFixture(t, publicNetwork(10, 99)), testflag.Rand(t.Name())
	observer := f.newPeer()
	f.afterEachCommit(func() { observer.requireConsistent() })
	requireAcceptable := func(err error) {
		if err != nil {
			requireError[*api.InvalidError](t, err, "overlaps")
		}
	}
	for range testflag.Cases(4, 40) {
		interfere := func(commit func() error) error {
			requireAcceptable(observer.tryPrune(generatePeers(random)))
			return commit()
		}
		f.db.hooks = []hook{pass, interfere}[random.IntN(2):]
		requireAcceptable(f.tryPrune(generatePeers(random)))
	}
}

func TestTransitSwitchOfPeerCountsTowardsLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("ops", "shop"))
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=5")
	f.asTenant("shop").requireRejected(peering("shop", "ops"), "Peering shop/ops: 6 logical switches")
}

func TestRacesKeepPeersFromOverlapping(t *testing.T) {
	t.Parallel()
	waiting, activate := opsVPC+peering("shop", "ops"), editing(create(peering("ops", "shop")))
	races := map[string]race{
		"two peers":     {waiting + vpc("zoo", "10.1.0.0/17") + peering("shop", "zoo"), activate, applying(peering("zoo", "shop"))},
		"route":         {waiting, activate, applying(blackhole("r", "10.1.0.0/16"))},
		"gateway route": {waiting + corpNetwork, activate, applying(privateGateway("c", "routes: [{destination: 10.1.0.0/16}]"))},
		"VPC grows":     {waiting, activate, applying(vpc("shop", "10.0.0.0/15"))},
	}
	runRaces(t, races, rejectedWith("overlaps"))
}

func TestRacesKeepBothSidesOfLinks(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	waiting, activate := opsVPC+peering("shop", "ops"), editing(create(peering("ops", "shop")))
	hub := opsVPC + zooVPC + shopGateway + link("shop", "ops") + link("shop", "zoo")
	races := map[string]race{
		"both sides":        {opsVPC, activate, editing(create(peering("shop", "ops")))},
		"gateway":           {waiting + publicNetwork(10, 13), activate, applying(gateway("g"))},
		"VPC deletion":      {waiting, activate, cascading("VPC shop")},
		"new VPC":           {"", applying(opsVPC + peering("ops", "shop")), applying(peering("shop", "ops"))},
		"withdrawal":        {waiting, activate, deleting("Peering shop/ops")},
		"two peers leave":   {hub, deleting("Peering ops/shop"), cascading("VPC zoo")},
		"both VPCs deleted": {hub, cascading("VPC ops"), cascading("VPC shop")},
	}
	runRaces(t, races, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 2, f.db.sent.Load())
	})
}

func TestPeeringDependsOnPeer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC)
	f.storeEachKind()
	pending := f.hold(peering("shop", "ops"))
	f.apply(peering("ops", "shop"))
	require.ErrorIs(t, pending.Commit(f.ctx), held.ErrStale)
	require.Empty(t, f.asTenant("shop").plan(peering("shop", "ops")).VPCs[0].Transactions, "they would show the peer's rows")
	active := f.hold(peering("shop", "ops"))
	f.apply(attachment("ops/a", "t"))
	require.NoError(t, active.Commit(f.ctx))
	f.requireConsistent()
}

func TestUnreadablePeerDoesNotBlockWithdrawal(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	ops := opsVPC + peering("ops", "shop") + blackhole("ops/r", "172.16.0.0/16") + gateway("ops/g")
	for _, record := range []string{"record/Peering/ops/shop", "record/VPC/ops", "record/Route/ops/r"} {
		for name, damage := range map[string]func(*fixture){
			"lost":    func(f *fixture) { f.destroyEntry(record) },
			"corrupt": func(f *fixture) { f.setEntry(record, "spec", "{") },
		} {
			f.run(record+"/"+name, shop+shopGateway+peering("shop", "ops")+ops, func(t *testing.T, f *fixture) {
				tenant, admin := f.asTenant("shop"), f.with(engine.Options{OverwriteCorrupt: true})
				damage(f)
				tenant.apply(attachment("a", "app"))
				admin.apply(ops)
				f.requireConsistent()

				damage(f)
				require.NoError(t, tenant.tryDelete("Peering shop/ops"))
				require.NotContains(t, f.listLinkPorts(), "shop/peer.ops/gw")
				admin.apply(ops)
				f.requireConsistent()
			})
		}
	}
}

func TestWithdrawalWarnsAboutKeptRowsOfPeer(t *testing.T) {
	t.Parallel()
	// The source filter of the gateway depends on both the link and the route.
	secret := document("Route ops/secret", "destination: 172.16.0.0/16, nextHops: [{attachment: a}]")
	ops := opsVPC + attachment("ops/a", "t", "allowedAddresses: [172.16.0.0/16]") + secret + gateway("ops/g")
	f := newFixture(t, shop+shopGateway+ops+link("shop", "ops"))
	f.setEntry("record/Route/ops/secret", "spec", "{")
	result, err := f.asTenant("shop").Delete(f.ctx, []model.ID{id("Peering shop/ops")}, false, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, result.Diagnostics, 1)
	require.Equal(t, "Peering shop/ops", result.Diagnostics[0].Resource)
	require.Contains(t, result.Diagnostics[0].Problem, "some rows of the peer VPC ops are not updated")
	require.NotContains(t, fmt.Sprintf("%#v", result.Diagnostics), "secret")
}

func TestDeletingLostPeeringUpdatesPeer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+shopGateway)
	for _, resource := range []string{"Peering ops/shop", "VPC ops"} {
		f.apply(opsVPC + link("shop", "ops"))
		f.destroyEntry("record/Peering/ops/shop")
		f.asTenant("ops").delete(resource)
		require.Empty(t, f.listLinkPorts())
		f.requireConsistent()
	}
}

func TestUnreadablePeerBlocksActivation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("ops", "shop")+blackhole("ops/secret", "10.0.0.0/16"))
	f.destroyEntry("record/Route/ops/secret")
	err := f.with(engine.Options{OverwriteCorrupt: true}).asTenant("shop").tryApply(peering("shop", "ops"))
	require.NotContains(t, requireError[*api.CorruptError](t, err, "peer VPC ops").Error(), "secret")
}

func TestDriftOfPeerIsLeftToItsOwner(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	f.nbctl("ls-del", "ops/t", "--", "lrp-del", "shop/peer.ops/gw")
	report, err := f.Drift(f.ctx, "shop", true, api.WaitNone)
	require.NoError(t, err)
	require.Len(t, report.Findings, 1)
	require.True(t, report.Repaired)
	f.asTenant("shop").delete("VPC shop")
	require.Empty(t, f.rows(nbdb.LogicalSwitchTable))

	// ops agrees to a new VPC shop, and then drifts again.
	f.apply(opsVPC)
	f.delete("Peering ops/shop")
	f.apply(peering("ops", "shop"))
	f.nbctl("lr-del", "ops")
	require.ErrorContains(t, f.asTenant("shop").tryApply(shop+peering("shop", "ops")), "the peer VPC ops needs a repair")
}

func TestEachPeerHasItsOwnDeadline(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC)
	require.Len(t, f.provisional().apply(link("shop", "ops")).Unconfirmed, 2)
	f.passDeadline()
	requireError[*api.ConflictError](t, errorOf(f.Confirm(f.ctx, "ops")), "rolled back")
	require.Empty(t, f.listLinkPorts())
	require.NotNil(t, f.history().Unconfirmed)
	require.Len(t, f.history().Entries, 2)
	f.requireConsistent()
}

func TestPeerCannotPreventRollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("shop", "ops")+blackhole("r", "10.1.0.0/16"))
	f.applyProvisional(blackhole("r", "172.16.0.0/16"))
	f.requireRejected(peering("ops", "shop"), "would prevent the rollback")
	f.apply(peering("ops", "shop", "cidrs: [10.1.1.0/24]"))
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Contains(t, f.provisional().apply(peering("shop", "ops", "cidrs: [10.0.1.0/24]")).Diagnostics.String(), "a rollback fails if VPC ops")
	f.requireConsistent()
}

func TestWatchReportsStateOfPeering(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("shop", "ops"))
	w := f.startCache()
	for _, act := range []action{applying(peering("ops", "shop")), applying(vpc("ops", "10.1.0.0/17")), cascading("VPC ops")} {
		require.NoError(t, act(f))
		require.Contains(t, w.catchUp(), "~Peering shop/ops")
	}
}

func TestUnchangedEditReportsStateOfPeering(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	edited, err := f.Edit(f.ctx, engine.Edit{ID: id("Peering ops"), Change: func(r *model.Resource) (*model.Resource, error) { return r, nil }})
	require.NoError(t, err)
	require.Equal(t, model.PeeringActive, edited.Object.Status.(*model.PeeringStatus).State)
}

// The offer of shop would capture addresses that ops expects to reach through its gateway.
func TestOnlyPeersOwnerOverridesItsExpectations(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+publicNetwork(10, 13)+gateway("ops/g")).with(engine.Options{OverrideExpectations: true})
	expected := expectation("ops/secret", "t", "10.0.2.9", "tcp/80", "allow")
	f.apply(peering("ops", "shop") + expected)
	err := f.asTenant("shop").tryApply(peering("shop", "ops"))
	requireCode(t, err, diag.CodeExpectation, "Peering shop/ops", "peer VPC ops")
	require.NotContains(t, err.Error(), "secret")
	require.Contains(t, f.apply(peering("shop", "ops")).Diagnostics.String(), "ops/secret")

	f.delete("Expectation ops/secret")
	require.NoError(t, f.provisional().asTenant("shop").tryPrune(shop))
	f.apply(expected)
	f.passDeadline()
	require.NoError(t, confirm(f), "the automatic rollback must not override the expectation")
	require.Empty(t, f.listLinkPorts())
}

func TestPendingPeeringChangesNoVerdict(t *testing.T) {
	t.Parallel()
	denied := expectation("ops/closed", "10.0.1.9", "t", "tcp/22", "deny")
	unreachable := expectation("ops/open", "192.0.2.8", "t", "tcp/22", "allow")
	f := newFixture(t, opsVPC+denied)
	requireCode(t, f.tryApply(unreachable), diag.CodeExpectation, "ops/open")
	require.NotContains(t, f.apply(peering("ops", "shop")).Diagnostics.String(), "Expectation")
	requireCode(t, f.tryApply(unreachable), diag.CodeExpectation, "ops/open")
	require.NoError(t, f.tryPrune(opsVPC+denied))
}

func TestOwnExpectationsDoNotBlockDeletingPeering(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("ops", "shop")+publicNetwork(10, 13)+gateway("ops/g"))
	f.apply(expectation("ops/open", "10.0.1.9", "t", "tcp/22", "allow") + expectation("ops/closed", "t", "10.0.2.9", "tcp/22", "deny"))
	require.NoError(t, f.tryDelete("Peering ops/shop"))
}

func TestAnalysesAgreeThatOnlyActivePeeringConnects(t *testing.T) {
	t.Parallel()
	f := newFixture(t, opsVPC+zooVPC+tier("zoo/t", "10.2.1.0/24", "acl: default-allow")+peering("ops", "zoo")+
		attachment("ops/a", "t", "addresses: [10.1.1.9]")+attachment("zoo/a", "t", "addresses: [10.2.1.9]"))
	check := func(from, to string, want bool) {
		traced, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "ops", From: from, To: to})
		require.NoError(t, err)
		reached, err := f.Analyzer().Reach(f.ctx, nil, api.ReachOptions{VPC: "ops",
			From: []api.Endpoint{{Kind: api.EndpointAddress, Name: from}}, To: []api.Endpoint{{Kind: api.EndpointAddress, Name: to}}})
		require.NoError(t, err)
		failures := f.plan(expectation("ops/e", from, to, "icmp", "allow")).Diagnostics.FilterByCode(diag.CodeExpectation)
		got := []bool{traced.Reachable, len(reached.VPCs[0].Paths) > 0, len(failures) == 0}
		require.Equal(t, []bool{want, want, want}, got, "%s -> %s", from, to)
	}
	check("10.1.1.9", "10.2.1.9", false)
	check("10.2.1.9", "10.1.1.9", false)
	f.apply(peering("zoo", "ops"))
	check("10.1.1.9", "10.2.1.9", true)
	check("10.2.1.9", "10.1.1.9", true)
	check("10.1.1.9", "10.2.1.1", false) // the gateway of the peer's tier
}

func TestTraceWarningsHidePeersRules(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("ops", "shop")+attachment("ops/a", "t"))
	query := api.TraceQuery{VPC: "ops", From: "a", To: "10.0.2.9", Set: load(expectation("ops/e", "t", "10.0.2.9", "tcp/22", "allow"))}
	for caller, visible := range map[*fixture]bool{f: true, f.asTenant("ops"): false} {
		report, err := caller.Analyzer().Trace(f.ctx, query)
		require.NoError(t, err)
		require.Contains(t, report.Diagnostics.String(), "blocked by VPC shop")
		require.Equal(t, visible, strings.Contains(report.Diagnostics.String(), "db/ingress"))
	}
}

func TestActivationNeedsOpeningForPeer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("shop", "ops"))
	activate := func(allowed string) error {
		opening, err := api.ParseOpening(allowed)
		require.NoError(t, err)
		return f.with(engine.Options{ChangeOptions: api.ChangeOptions{Openings: &[]api.Opening{opening}}}).asTenant("ops").tryApply(peering("ops", "shop"))
	}
	require.ErrorContains(t, activate("outside -> t all"), "--allow-open 'ops: peer/shop -> t all from 10.0.1.0/24, 10.0.2.0/24'")
	require.Empty(t, f.listLinkPorts())
	require.NoError(t, activate("peer/shop -> t all"))
}
