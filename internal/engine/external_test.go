package engine_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// connected adds to shop a second VPC, a gateway for each, and two free public addresses.
var connected = publicNetwork(10, 13) + corpNetwork + labVPC + attachment("a", "app") +
	gateway("g", "addresses: [203.0.113.10]") + gateway("lab/g", "addresses: [203.0.113.11]")

var labVPC = vpc("lab", "10.0.0.0/16")

const address12, address13 = "address: 203.0.113.12", "address: 203.0.113.13"

func specOf[T model.Spec](f *fixture, resource string) T {
	return f.get(id(resource)).Resource.Spec.(T)
}

func TestRacesKeepExternalResourcesValid(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	oneLeft, allocate := connected+floatingIP("held", address12), editing(create(floatingIP("lab/f")))
	assign, labTier := applying(floatingIP("f", "attachment: a")), tier("lab/t", "10.0.3.0/25")
	races := map[string]race{
		"last address":     {oneLeft, allocate, applying(publicBalancer("b"))},
		"pool shrinks":     {oneLeft, allocate, applying(publicNetwork(10, 12))},
		"network deletion": {corpNetwork, deleting("ExternalNetwork corp"), applying(privateGateway("c"))},
		"routed tiers":     {corpNetwork + labVPC + privateGateway("c") + privateGateway("lab/c"), applying(webTier), applying(labTier)},
		"routed gateways":  {connected + webTier + labTier, applying(privateGateway("c")), applying(privateGateway("lab/c"))},
		"shareable address": {connected, applying(portForward("p", "22", "a", address12)),
			applying(gateway("lab/g", "addresses: [203.0.113.12]"))},
		"gateway deletion": {connected, allocate, deleting("Gateway lab/g")},
		"same target":      {connected, assign, applying(floatingIP("other", "attachment: a"))},
		"routed target":    {connected, assign, applying(gateway("g", "routedTiers: [app]"))},
		"same port":        {connected, applying(portForward("p", "22", "a")), applying(portForward("q", "22", "a"))},
		"quota":            {connected + offering("o", "floatingIPs: 1") + shopWith("offering: o"), assign, applying(floatingIP("other"))},
		"distributed backend": {publicNetwork(10, 99, "distributedFloatingIPs: true") + gateway("g") + attachment("a", "app"),
			applying(floatingIP("f", "attachment: a, distributed: true")), applying(portForward("p", "22", "a"))},
	}
	runRaces(t, races, rejectedWith(""))
}

func TestAttachmentDeletionRacesWithItsUse(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected)
	f.storeEachKind()
	for _, user := range []string{floatingIP("f", "attachment: a"), publicBalancer("b", "backends: [a]")} {
		f.apply(attachment("a", "app"))
		f.intercept(f.preempt(deleting("Attachment a")))
		f.requireRejected(user, "Attachment shop/a not found")
		f.apply(attachment("a", "app"))
		f.intercept(f.preempt(applying(user)))
		require.NoError(t, f.tryDelete("Attachment a"))
		f.requireConsistent()
	}
}

func TestFloatingIPsDoNotConflictWithOtherWriters(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("f"))
	f.intercept(f.preempt(applying(floatingIP("lab/f")), attaching("b", "app")))
	f.edit(put(floatingIP("f", "attachment: a")))
	require.EqualValues(t, 1, f.db.sent.Load())
}

func TestUnavailableAddressesWriteNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("lab/f")+floatingIP("lab/h"))
	first := vpc("first", "10.0.0.0/16") // its transaction would precede that of shop
	for _, text := range []string{floatingIP("f"), publicBalancer("b"), gateway("first/g")} {
		requireCode(t, f.requireRejected(first+text), diag.CodeLimit, "spec.yaml:4:", "no free address left")
	}
	requireCode(t, f.requireRejected(first+floatingIP("f", address12)), diag.CodeTaken, "spec.yaml:4:")
	requireCode(t, f.requireRejected(publicNetwork(10, 12)), diag.CodeInUse, "no longer include 203.0.113.13")
	f.requireRejected(first+floatingIP("first/f"), "has no public gateway")
	f.destroyEntry("record/ExternalNetwork/public")
	f.with(engine.Options{OverwriteCorrupt: true}).requireRejected(floatingIP("f"), "ExternalNetwork public not found")
}

func TestQuotasLimitExternalResources(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("f")+portForward("p", "22", "a")+internalBalancer("b", "app"))
	f.apply(offering("o", "gateways: 1, floatingIPs: 1, portForwards: 1, loadBalancers: 1") + shopWith("offering: o"))
	f.requireRejected(privateGateway("x")+floatingIP("x")+portForward("x", "23", "a")+internalBalancer("x", "app"),
		"2 gateways", "2 floating IPs", "2 port forwards", "2 load balancers")
	f.requireRejected(offering("o", "floatingIPs: 0"), "spec.limits.floatingIPs")
}

func TestTierChangeCannotRouteAFloatingIPsTarget(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dualStackVPC+tier("t", "10.0.0.0/23, fd00::/64")+attachment("a", "t", "addresses: [10.0.0.9]")+
		document("ExternalNetwork public", "physicalNetwork: p, chassis: [a], cidrs: [203.0.113.0/24, 2001:db8::/64]",
			"routablePrefixes: [10.0.0.0/24, fd00::/48]")+gateway("g", "routedTiers: [t]")+floatingIP("f", "attachment: a"))
	f.requireRejected(tier("t", "10.0.0.0/24, fd00::/64"), "cannot be the target of FloatingIP shop/f")
}

func TestApplyReleasesAddressesBeforeTheirNextUse(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("f", address12))
	peer := f.newPeer()
	f.afterEachCommit(func() { peer.requireConsistent() })
	for _, holder := range []string{"lab/f", "shop/f"} {
		require.NoError(t, f.tryPrune(shop+connected+floatingIP(holder, address12)))
	}
	f.apply(floatingIP("lab/f", address13))
	f.requireRejected(floatingIP("lab/f", address12)+floatingIP("f", address13), "each VPC commits separately")
	require.NoError(t, f.tryPrune(publicNetwork(10, 12)+labVPC+gateway("lab/g")))
	f.requireRejected(publicNetwork(11, 13)+gateway("g", "addresses: [203.0.113.13]"), "each VPC commits separately")
}

// One call deletes a VPC, and then its offering. The second transaction has a precondition on the token of the offering's users,
// but the first has overwritten that token. So the first must notice that a rival has begun to use the offering.
func TestEarlierTransactionDoesNotHideAConcurrentWriter(t *testing.T) {
	t.Parallel()
	f := newFixture(t, offering("o", "")+vpc("lab", "10.0.0.0/16", "offering: o"))
	f.intercept(f.preempt(applying(vpc("rival", "10.0.0.0/16", "offering: o"))))

	_, err := f.Delete(f.ctx, []model.ID{id("VPC lab"), id("VPCOffering o")}, false, api.WaitNone)
	requireCode(t, err, diag.CodeInUse, "rival")
	f.requireConsistent()
}

func TestApplyToTwoVPCsNoticesAConcurrentRoutedTier(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+corpNetwork+labVPC+privateGateway("lab/c")+privateGateway("c"))
	f.intercept(f.preempt(applying(vpc("rival", "10.0.0.0/16") + tier("rival/t", "10.0.3.0/24") + privateGateway("rival/c"))))
	f.requireRejected(tier("lab/t", "10.0.8.0/24")+webTier, "another VPC routes")

	saved, err := json.Marshal(f.plan(tier("far", "10.0.9.0/24")))
	require.NoError(t, err)
	require.NotContains(t, string(saved), "rival", "a tenant's plan must not name other VPCs")
}

func TestNetworkChangeUpdatesAllGateways(t *testing.T) {
	t.Parallel()
	count, text := testflag.Size(8, 200), publicNetwork(10, 250)+corpNetwork
	for i := range count {
		name := fmt.Sprint("v", i)
		text += vpc(name, "10.0.0.0/16") + gateway(name+"/g") + privateGateway(name+"/c")
	}
	f := newFixture(t, text)
	result := f.apply(publicNetwork(10, 250, "gatewayAddresses: [203.0.113.2]"))
	require.Len(t, result.VPCs, 1)
	dependents := count
	if model.CanExemptFromAging(f.NB.SchemaVersion()) { // the VPCs' routers name the upstream router too
		dependents += count
	}
	require.Len(t, result.VPCs[0].Changes, 1+dependents)
	f.requireConsistent()
	f.apply(strings.Replace(corpNetwork, "/24", "/23", 1)) // the public gateways must reject more sources
	f.requireConsistent()

	// The retry finds the network up to date, but must still update the gateway of v0.
	f.intercept(pass, failWith(errConflict))
	f.apply(strings.Replace(publicNetwork(10, 250), "[a, b]", "[a]", 1) + floatingIP("v0/f"))
	f.requireConsistent()
	f.delete("ExternalNetwork public", "ExternalNetwork corp")
	require.Empty(t, f.rows(nbdb.LogicalRouterPortTable, nbdb.NATTable))
	f.requireConsistent()
}

func TestNewSubnetUpdatesTheRoutesThatItHides(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+webTier+attachment("fw", "web", "allowedAddresses: [0.0.0.0/0]")+blackhole("wide", "198.0.0.0/8")+
		document("Route inspect", "destination: 0.0.0.0/0", "tiers: [db]", "nextHops: [{attachment: fw}]"))
	f.apply(strings.Replace(publicNetwork(10, 13), "cidrs: [", "cidrs: [198.51.100.0/24, ", 1))
	f.requireConsistent()
}

func TestDeletionDetachesWeakReferences(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+webTier+attachment("w", "web")+attachment("d", "db")+floatingIP("f", "attachment: a")+
		publicBalancer("b", "backends: [a, w, d], healthCheck: {}")+portForward("p", "22", "d"))
	held := *specOf[*model.FloatingIPSpec](f, "FloatingIP f")
	held.Attachment = ""
	requireCode(t, f.tryDelete("Attachment d"), diag.CodeInUse, "in use by PortForward shop/p (")
	f.applyProvisional(publicBalancer("b", "backends: [a, w]"))
	require.NoError(t, f.tryDelete("Attachment a"))
	require.Len(t, f.history().Entries, 2)
	require.Equal(t, &held, specOf[*model.FloatingIPSpec](f, "FloatingIP f"))
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, []string{"w", "d"}, specOf[*model.LoadBalancerSpec](f, "LoadBalancer b").Backends)

	f.delete("Tier web")
	require.Equal(t, "~1 load balancer -1 tier", f.history().Entries[0].Summary)
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, []string{"d"}, specOf[*model.LoadBalancerSpec](f, "LoadBalancer b").Backends)
	f.requireConsistent()
}

func TestGatewaysAreRolledBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+publicNetwork(10, 13)+attachment("a", "app"))
	isolated, text := f.rows(translate.Tables()...), gateway("g", "addresses: [203.0.113.10]")+floatingIP("f", address12, "attachment: a")
	f.applyProvisional(text)
	f.requireRejected(floatingIP("late"), "a rollback would delete Gateway shop/g")
	f.passDeadline()
	requireError[*api.ConflictError](t, confirm(f), "was rolled back")
	require.Equal(t, isolated, f.rows(translate.Tables()...))

	f.apply(text)
	requireCode(t, f.tryRollback(api.RollbackOptions{}), diag.CodeInUse, "FloatingIP shop/f")
	before := f.rows(translate.Tables()...)
	result := f.provisional().apply(gateway("g", "addresses: [203.0.113.11]"))
	require.Contains(t, result.Diagnostics.String(), "another VPC takes the released 203.0.113.10")
	f.requireRejected(floatingIP("late", "address: 203.0.113.10"), "would prevent a rollback")
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, before, f.rows(translate.Tables()...))
}

func TestPruneRenamesGatewaysAndTheirTiers(t *testing.T) {
	t.Parallel()
	named := func(name string) string {
		return shop + publicNetwork(10, 99) + corpNetwork + tier(name, "10.0.3.0/24") + attachment(name, name) + gateway(name) +
			privateGateway("c", "routedTiers: ["+name+"]") + floatingIP("f", "attachment: "+name) + portForward("p", "22", name) +
			publicBalancer("b", "healthCheck: {}, backends: ["+name+"]") + internalBalancer("i", name, "healthCheck: {}, backends: ["+name+"]")
	}
	f := newFixture(t, named("old"))
	peer, address := f.newPeer(), specOf[*model.FloatingIPSpec](f, "FloatingIP f").Address
	f.afterEachCommit(func() { peer.requireConsistent() })
	f.nbctl("lr-route-add", "shop/gateway.c", "172.16.0.0/16", "192.168.0.2")
	f.intercept()
	require.NoError(t, f.tryPrune(named("new")))
	require.EqualValues(t, 1, f.db.committed.Load())
	f.nbctl("lr-route-del", "shop/gateway.c", "172.16.0.0/16") // the private gateway's router has stayed
	require.Equal(t, address, specOf[*model.FloatingIPSpec](f, "FloatingIP f").Address)
	require.True(t, f.plan(named("new")).Empty())

	exported, rows := encode(t, f.export()), f.rows(translate.Tables()...)
	f.clear()
	f.apply(exported)
	require.Equal(t, rows, f.rows(translate.Tables()...))
}
