package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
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
