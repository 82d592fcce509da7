package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// firewalled adds to shop a gateway, a firewall in tier dmz, and a guest in each of the tiers app and db.
var firewalled = publicNetwork(10, 99, "distributedFloatingIPs: true") + gateway("g") + tier("dmz", "10.0.9.0/24", "acl: default-allow") +
	firewall("") + attachment("a", "app", "addresses: [10.0.1.11]") + attachment("sql", "db", "addresses: [10.0.2.11]")

const (
	viaFirewall = "nextHops: [{attachment: fw}]"
	dropped     = "blackhole: true"
)

func firewall(field string) string {
	return attachment("fw", "dmz", "addresses: [10.0.9.11], allowedAddresses: [0.0.0.0/0]", field)
}

func tierRoute(name, tiers, action string) string {
	return document("Route "+name, "destination: 0.0.0.0/0", "tiers: ["+tiers+"]", action)
}

func (f *fixture) listPolicies() string { return f.nbctl("list", "Logical_Router_Policy") }

func TestRacesKeepTierRoutesValid(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	inspected := applying(tierRoute("r", "app", viaFirewall))
	runRaces(t, map[string]race{
		"new floating IP": {firewalled, applying(tierRoute("r", "app", dropped)), applying(floatingIP("f", "attachment: a"))},
		"distributed":     {firewalled + floatingIP("f", "attachment: a"), inspected, applying(floatingIP("f", "attachment: a, distributed: true"))},
		"virtual IP moves": {firewalled + tierRoute("r", "app", dropped) + virtualIP("v", "db", ""),
			applying(virtualIP("v", "app", "")), applying(floatingIP("f", "virtualIP: v"))},
		"chain": {firewalled, inspected, applying(tierRoute("r2", "dmz", dropped))},
	}, rejectedWith("Route shop/r"))
}

func TestTierRoutesAddNoConflictsBetweenOtherWriters(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	stored := firewalled + tierRoute("r", "app", viaFirewall) + attachment("b", "app")
	assigned := applying(floatingIP("f", address12, "attachment: a"))
	runRaces(t, map[string]race{
		"two floating IPs":         {stored, assigned, applying(floatingIP("f2", address13, "attachment: b"))},
		"floating IP and next hop": {stored, assigned, applying(firewall("chassis: a"))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 1, f.db.sent.Load())
	})
}

func TestRowsOfTierRouteFollowOtherResources(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+firewalled+tierRoute("r", "app", viaFirewall))
	requirePolicy := func(text string) {
		t.Helper()
		require.Contains(t, f.listPolicies(), text)
		f.requireConsistent()
	}
	f.delete("Gateway g")
	require.NotContains(t, f.listPolicies(), "Route shop/r")
	f.apply(gateway("renamed"))
	requirePolicy(`inport == \"shop/gateway.renamed/gw\" && outport == \"shop/app/gw\"`)
	f.apply(tier("app", "10.0.1.0/24, 10.0.5.0/24", "acl: app"))
	requirePolicy("ip4.src == {10.0.1.0/24, 10.0.5.0/24}")
	f.apply(attachment("fw", "dmz", "addresses: [10.0.9.12], allowedAddresses: [0.0.0.0/0]"))
	requirePolicy(`["10.0.9.12"]`)

	f.apply(attachment("vpn", "app", "allowedAddresses: [0.0.0.0/0]") +
		document("Route office", "destination: 192.168.0.0/22, nextHops: [{attachment: vpn}]"))
	requirePolicy("10.0.5.0/24, 192.168.0.0/22}")
	f.apply(document("Peering lab", "peer: lab"))
	f.apply(vpc("lab", "192.168.2.0/23") + document("Peering lab/shop", "peer: shop"))
	requirePolicy("10.0.5.0/24, 192.168.0.0/23}")
	f.apply(corpNetwork + privateGateway("corp", "addresses: [192.168.0.2]"))
	requirePolicy("10.0.5.0/24, 192.168.1.0/24}")
	f.apply(document("ExternalNetwork corp", "physicalNetwork: q, cidrs: [192.168.0.0/25], chassis: [a, b], routablePrefixes: [10.0.0.0/16]"))
	requirePolicy("10.0.5.0/24, 192.168.0.128/25, 192.168.1.0/24}")
}

func TestDriftOfNextHopIsRepaired(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+firewalled+tierRoute("r", "app", viaFirewall))
	want := f.rows("Logical_Router_Policy")
	for uuid := range strings.FieldsSeq(f.nbctl("--bare", "--columns=_uuid", "find", "Logical_Router_Policy", "action=reroute")) {
		f.nbctl("set", "Logical_Router_Policy", uuid, "nexthops=10.0.9.99")
	}
	require.NotEqual(t, want, f.rows("Logical_Router_Policy"))
	f.repair()
	require.Equal(t, want, f.rows("Logical_Router_Policy"))
}

func TestCascadeNeverLetsATierBypassItsRoute(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	virtual := virtualIP("v", "dmz", "fw") + tierRoute("r", "app, db", "nextHops: [{virtualIP: v}]")
	for deleted, route := range map[string]string{
		"Attachment fw": tierRoute("r", "app, db", viaFirewall),
		"VirtualIP v":   virtual,
		"Tier dmz":      virtual,
	} {
		f.run(deleted, shop+firewalled+route, func(t *testing.T, f *fixture) {
			requireError[*api.InvalidError](t, f.tryDelete(deleted), "still in use")
			f.apply(floatingIP("f", "attachment: a"))
			requireError[*api.InvalidError](t, f.tryCascade(deleted), "FloatingIP shop/f cannot forward")
			f.delete("FloatingIP f")
			f.delete(deleted)
			require.Equal(t, load(tierRoute("r", "app, db", dropped)).Resources[0].Spec, specOf[*model.RouteSpec](f, "Route r"))
			f.requireConsistent()
		})
	}
	f.run("listed tiers", shop+firewalled+tierRoute("r", "app, db", viaFirewall), func(t *testing.T, f *fixture) {
		f.delete("Tier db")
		require.Equal(t, load(tierRoute("r", "app", viaFirewall)).Resources[0].Spec, specOf[*model.RouteSpec](f, "Route r"))
		f.delete("Tier app")
		require.Empty(t, f.names(api.Filter{Kind: model.KindRoute}))
		f.requireConsistent()
	})
	f.run("VPC", shop+firewalled+virtual+floatingIP("f", "attachment: a"), func(_ *testing.T, f *fixture) {
		f.delete("VPC shop")
		f.delete("ExternalNetwork public")
		f.requireEmpty()
	})
}

func TestTierRoutesWarnAboutEstablishedConnections(t *testing.T) {
	t.Parallel()
	const moved = "take another path, and can break: "
	f := newFixture(t, shop+firewalled+attachment("fw2", "dmz", "allowedAddresses: [0.0.0.0/0]"))
	requireDisruptions(t, f.plan(tierRoute("r", "app", viaFirewall)).Diagnostics)
	f.setPortsUp(true)
	for _, step := range []struct {
		change string
		want   []string
	}{
		{tierRoute("r", "app", viaFirewall), []string{moved + "app$"}},
		{tierRoute("r", "app", viaFirewall), nil},
		{tierRoute("r", "db, app", viaFirewall), []string{moved + "db$"}},
		{tierRoute("r", "app", viaFirewall) + tierRoute("r2", "db", viaFirewall), nil},
		{tierRoute("r", "app", "nextHops: [{attachment: fw2}]"), []string{moved + "app$"}},
		{tierRoute("r", "app", dropped), []string{"spec.blackhole: .* these tiers break: app$"}},
		{tierRoute("r", "app", viaFirewall), nil},
		{document("Route r", `destination: "::/0", tiers: [app], blackhole: true`), []string{moved + "app$"}},
	} {
		requireDisruptions(t, f.apply(step.change).Diagnostics, step.want...)
	}
	result, err := f.Delete(f.ctx, []model.ID{id("Route r"), id("Route r2")}, false, api.WaitNone)
	require.NoError(t, err)
	requireDisruptions(t, result.Diagnostics, "Route shop/r2: .*"+moved+"db$")
}

func TestTierRouteWarnsAboutCallsToFloatingIPs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+firewalled+floatingIP("www", "attachment: a"))
	f.setPortsUp(true)
	requireDisruptions(t, f.plan(tierRoute("r", "db", viaFirewall)).Diagnostics, "another path")
	requireDisruptions(t, f.apply(tierRoute("r", "app", viaFirewall)).Diagnostics,
		"another path", "only if the next hop translates the source: www")
	requireDisruptions(t, f.plan(tierRoute("r", "db", viaFirewall)).Diagnostics, "another path")
}

func TestPlanSaysThatDNSForwardingBypassesTierRoute(t *testing.T) {
	t.Parallel()
	network := publicNetwork(10, 99, "dnsServers: [192.0.2.53]")
	forwarding := shopWith("dns: {enabled: true}")
	f := newFixture(t, shop+firewalled+tierRoute("r", "app", viaFirewall))
	for i, step := range []struct {
		change string
		warns  bool
	}{
		{forwarding, false}, // the network has no servers
		{network, true},
		{network + forwarding + tierRoute("r", "app", viaFirewall) + webTier, false},
		{tierRoute("r", "app, db", viaFirewall), true},
		{shopWith("dns: {enabled: true, forward: false}") + tierRoute("r", "app", dropped), false},
		{forwarding, true},
	} {
		found := f.apply(step.change).Diagnostics.String()
		require.Equal(t, step.warns, strings.Contains(found, "DNS forwarding bypasses the route"), "step %d: %s", i, found)
	}
}

// Changes of floating IPs and members are checked against a part of the policy, which must include the next hop.
func TestExpectationsFollowTierRoutes(t *testing.T) {
	t.Parallel()
	open := tier("app", "10.0.1.0/24", "acl: default-allow")
	groups := securityGroup("clients", "protocol: icmp") + securityGroup("filter", "protocol: tcp, securityGroups: [clients]")
	filtered := groups + firewall("securityGroups: [filter]")
	reachesOut := expectation("e", "a", "192.0.2.7", "tcp/443", "allow")
	reachesIn := floatingIP("f", address12, "attachment: a") + expectation("e", "192.0.2.7", "203.0.113.12", "tcp/443", "allow")
	private := tierRoute("r", "app", dropped) + expectation("e", "a", "192.0.2.7", "all", "deny")
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		stored string
		change action
	}{
		"floating IP reaches the next hop": {expectation("e", "192.0.2.7", "fw", "tcp/22", "deny"),
			applying(floatingIP("f", "attachment: a"))},
		"next hop is disabled":   {reachesOut, applying(firewall("enabled: false"))},
		"next hop joins a group": {groups + reachesIn, applying(firewall("securityGroups: [filter]"))},
		"next hop is deleted":    {reachesOut, cascading("Attachment fw")},
		"next hop admits a new member": {filtered + expectation("e", "app", "192.0.2.7", "tcp/22", "deny"),
			applying(member("b", "app", "clients"))},
		"route is deleted":        {private, deleting("Route r")},
		"route gets another tier": {private, applying(tierRoute("r", "db", dropped))},
	} {
		f.run(name, shop+firewalled+tierRoute("r", "app", viaFirewall), func(t *testing.T, f *fixture) {
			f.apply(open + c.stored)
			requireError[*api.InvalidError](t, c.change(f), "Expectation shop/e", "will not hold")
		})
	}
}
