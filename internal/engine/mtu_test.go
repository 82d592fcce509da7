package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// mtuLimits returns the option gateway_mtu of all router ports that have it, by name.
func (f *fixture) mtuLimits() map[string]string {
	limits := map[string]string{}
	for _, row := range f.rows(nbdb.LogicalRouterPortTable) {
		port := row.(*nbdb.LogicalRouterPort)
		if limit, ok := port.Options[translate.OptionGatewayMTU]; ok {
			limits[port.Name] = limit
		}
	}
	return limits
}

func peeringLimits(mtu string) map[string]string {
	return map[string]string{"shop/peer.ops/gw": mtu, "ops/peer.shop/gw": mtu}
}

func opsWithMTU(mtu string) string { return vpc("ops", "10.1.0.0/16", "mtu: "+mtu) }

func TestGatewayUsesTheSmallerMTU(t *testing.T) {
	t.Parallel()
	const port, link = "shop/gateway.g/gw", "shop/gateway.g.vpc-link/gw"
	network := func(fields ...string) string {
		return document("ExternalNetwork corp", append(fields,
			`physicalNetwork: q, cidrs: [192.168.0.0/24, "2001:db8::/64"], chassis: [a, b]`)...)
	}
	f := newFixture(t, shop+network()+privateGateway("g", "snat: true"))
	require.Equal(t, map[string]string{port: "1442", link: "1442"}, f.mtuLimits())
	for _, step := range []struct {
		text    string
		want    map[string]string
		warning string
	}{
		{network("vlan: 7"), map[string]string{port: "1438", link: "1442"}, ""},
		{shopWith("mtu: 8900"), map[string]string{port: "1496", link: "1500"}, "VPC shop has MTU 8900, but ExternalNetwork corp only 1500"},
		{network("vlan: 7, mtu: 1280"), map[string]string{port: "1280", link: "1280"}, "packets above 1280 bytes"},
		{network("mtu: 9000"), map[string]string{port: "8900", link: "8900"}, ""},
	} {
		warnings := formatWarnings(f.apply(step.text))
		require.Equal(t, step.want, f.mtuLimits(), step.text)
		require.Contains(t, warnings, step.warning)
		require.Equal(t, step.warning != "", strings.Contains(warnings, "MTU"), warnings)
		require.Empty(t, formatWarnings(f.apply(step.text)), "an unchanged spec does not warn again")
		f.requireConsistent()
	}
	require.Equal(t, 8900, f.get(id("Gateway g")).Status.(*model.GatewayStatus).MTU)
}

func TestPeeringFollowsTheMTUOfBothVPCs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	require.Empty(t, f.mtuLimits())
	for _, step := range []struct {
		text string
		want map[string]string
	}{
		{opsWithMTU("1300"), peeringLimits("1300")},
		{opsWithMTU("8900"), peeringLimits("1442")},
		{shopWith("mtu: 8000"), peeringLimits("8000")},
		{shopWith("mtu: 8900"), map[string]string{}},
	} {
		warnings := formatWarnings(f.apply(step.text))
		require.Equal(t, step.want, f.mtuLimits(), step.text)
		require.Equal(t, len(step.want) > 0, warnings != "", warnings)
		f.requireConsistent()
	}
	require.Equal(t, 8900, f.get(id("Peering ops")).Status.(*model.PeeringStatus).MTU)
}

func TestRacesKeepTheMTUOfAPeering(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	linked := opsVPC + link("shop", "ops")
	runRaces(t, map[string]race{
		"both sides":   {linked, applying(opsWithMTU("1300")), applying(shopWith("mtu: 1400"))},
		"larger side":  {opsWithMTU("9000") + link("shop", "ops"), applying(opsWithMTU("1500")), applying(shopWith("mtu: 1600"))},
		"same new MTU": {linked, applying(opsWithMTU("1300")), applying(shopWith("mtu: 1300"))},
		"activation":   {opsVPC + peering("ops", "shop"), applying(opsWithMTU("1300")), applying(peering("shop", "ops"))},
		"network":      {publicNetwork(10, 13), applying(publicNetwork(10, 13, "mtu: 1300")), applying(gateway("g"))},
	}, func(f *fixture, err error) { require.NoError(f.t, err) })
}

// inspectApp sends the public traffic of the tier app through a guest of the tier db.
var inspectApp = attachment("fw", "db", "allowedAddresses: [0.0.0.0/0]") +
	document("Route inspect", "destination: 0.0.0.0/0, tiers: [app], nextHops: [{attachment: fw}]")

func TestTierRouteLimitsItsTiersToTheGatewaysMTU(t *testing.T) {
	t.Parallel()
	const port = "shop/app/gw"
	f := newFixture(t, shop+opsVPC+peering("shop", "ops")+publicNetwork(10, 13, "mtu: 1300")+inspectApp)
	readBypass := func() string {
		return f.nbctl("--if-exists", "get", "Logical_Router_Port", port, "options:"+translate.OptionGatewayMTUBypass)
	}
	requireLimit := func(want string) {
		t.Helper()
		require.Equal(t, want, f.mtuLimits()[port])
		require.Equal(t, want == "", strings.TrimSpace(readBypass()) == "")
		require.NotContains(t, f.mtuLimits(), "shop/db/gw")
		f.requireConsistent()
	}
	requireLimit("")
	for _, step := range []struct{ text, want string }{
		{gateway("g"), "1300"},
		{publicNetwork(10, 13, "mtu: 1500"), ""},
		{shopWith("mtu: 8900"), "1500"},
		{publicNetwork(10, 13, "mtu: 1400"), "1400"},
		{document("Route inspect", "destination: 0.0.0.0/0, tiers: [app], blackhole: true"), ""},
		{inspectApp, "1400"},
	} {
		f.apply(step.text)
		requireLimit(step.want)
	}
	require.Contains(t, readBypass(), "10.0.0.0/16")
	require.Contains(t, readBypass(), "::/0")

	f.apply(peering("ops", "shop"))
	requireLimit("1400")
	require.Contains(t, readBypass(), "10.0.0.0/15", "the peer is exempt")

	// Without the route, the option belongs to the administrator again.
	f.delete("Route inspect")
	requireLimit("")
	f.nbctl("set", "Logical_Router_Port", port, "options:gateway_mtu=1234")
	f.requireConsistent()
}

func TestRacesKeepTheMTUOfATierRoute(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	small := publicNetwork(10, 13, "mtu: 1300")
	runRaces(t, map[string]race{
		"network": {shopGateway, applying(small), applying(inspectApp)},
		"peer":    {small + gateway("g") + opsVPC + peering("shop", "ops"), applying(peering("ops", "shop")), applying(inspectApp)},
	}, func(f *fixture, err error) { require.NoError(f.t, err) })
}

func TestUntrackedErrorsFollowTiersAndMTU(t *testing.T) {
	t.Parallel()
	network := func(mtu string) string {
		return document("ExternalNetwork public", `physicalNetwork: p, cidrs: ["2001:db8::/64"], chassis: [a, b], mtu: `+mtu)
	}
	f := newFixture(t, dualStackVPC+network("1400")+gateway("g"))
	findRows := func() string { return f.nbctl("--bare", "--columns=match", "find", "ACL", "priority=32001") }
	f.apply(tier("web", "fd00::/64") + tier("db", "10.0.1.0/24"))
	require.Contains(t, findRows(), "fd00::1")
	require.NoError(t, f.tryPrune(dualStackVPC+network("1400")+gateway("g")+tier("new", "fd00:1::/64")))
	require.Contains(t, findRows(), "fd00:1::1")
	f.requireConsistent()
	f.apply(network("1500"))
	require.Empty(t, findRows())
	f.requireConsistent()
}

// formatWarnings omits the warning that the input lacks some resources of its VPC.
func formatWarnings(result *api.Result) string {
	return slices.DeleteFunc(result.Diagnostics, func(d diag.Diagnostic) bool { return d.Code == diag.CodeNotPruned }).String()
}
