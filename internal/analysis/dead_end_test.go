package analysis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const publicSubnets = `cidrs: [203.0.113.0/24, "2001:db8:e::/64"]`

// callerSpec has a VPC with a public gateway on the network "net", and a Peering with the VPC bank.
var callerSpec = vpc("shop", `10.1.0.0/16, "2001:db8:1::/48"`) +
	tierWith("shop", "web", `cidrs: [10.1.1.0/24, "2001:db8:1:1::/64"], acl: default-allow`) + attachment("shop", "web-1", "web") +
	document("Gateway", "shop", "out", "network: net, routedTiers: [web]") + document("Peering", "shop", "to-bank", "peer: bank")

func TestPrivateAddressIsNotReachedThroughTheInternet(t *testing.T) {
	const routable = `, routablePrefixes: ["2001:db8:1::/48"]`
	const public = publicSubnets + routable
	office := networkDocument("office", "cidrs: [198.18.0.0/24]") +
		document("Gateway", "shop", "office", "network: office, type: private, snat: true, routes: [{destination: 10.2.0.0/16}]")

	for name, c := range map[string]struct {
		network, extra, from, to string
		works                    bool
	}{
		"RFC 1918":             {public, "", "web-1", "10.2.1.10", false},
		"shared address space": {public, "", "web-1", "100.64.1.10", false},
		"unique local":         {public, "", "web-1", "fd00:2::10", false},
		"routed network":       {public + ", mode: routed, blockedPrefixes: []", "", "web-1", "10.2.1.10", false},
		"private client":       {public, "", "fd00:2::10", "web-1", false},
		"other family":         {`cidrs: [192.168.0.0/24, "2001:db8:e::/64"]` + routable, "", "web-1", "fd00:2::10", false},
		"private network":      {`cidrs: [192.168.0.0/24, "2001:db8:e::/64"]` + routable, "", "web-1", "10.2.1.10", true},
		"routable prefix":      {publicSubnets + `, routablePrefixes: ["2001:db8:1::/48", 10.2.0.0/16]`, "", "web-1", "10.2.1.10", true},
		"DNS server":           {public + ", dnsServers: [10.2.1.10]", "", "web-1", "10.2.1.10", true},
		"private gateway":      {public, office, "web-1", "10.2.1.10", true},
		"public address":       {public, "", "web-1", "198.51.100.7", true},
	} {
		t.Run(name, func(t *testing.T) {
			spec := networkDocument("net", c.network) + callerSpec + c.extra
			query := `from: "` + c.from + `", to: "` + c.to + `", traffic: tcp/5432`

			traced, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: c.from, To: c.to, Traffic: "tcp/5432", Set: loadSpec(t, spec)})
			require.NoError(t, err)
			require.Equal(t, c.works, traced.Reachable)
			require.Contains(t, strings.Join(traced.Notes, "\n"), "Peering to-bank is not active")

			spec += expectation("shop", "allow", query+", expect: allow") + expectation("shop", "deny", query+", expect: deny")
			verified, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, spec), "shop")
			require.NoError(t, err)
			require.Equal(t, c.works, verified.Expectations[0].Holds, verified.Expectations[0].Reasons())
			require.Contains(t, verified.Expectations[0].Note, "Peering to-bank is not active")
			require.False(t, verified.Expectations[1].Holds, "the packets still pass the gateway")
		})
	}
}

func TestOneWayTrafficDoesNotComeFromAPrivateAddressOnTheInternet(t *testing.T) {
	spec := networkDocument("net", publicSubnets+`, routablePrefixes: ["2001:db8:1::/48"]`) + callerSpec +
		expectation("shop", "syslog", `from: "fd00:2::10", to: web-1, traffic: udp/514, expect: allow`)
	verified, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, spec), "shop")
	require.NoError(t, err)
	require.False(t, verified.Expectations[0].Holds)
	require.Contains(t, verified.Expectations[0].Problem, "fd00:2::10 is a private address")
}

func TestExpectationToAPeerFailsUntilThePeeringIsBack(t *testing.T) {
	f := newFixture(t)
	consent := document("Peering", "bank", "to-shop", "peer: shop")
	network := func(routable string) string {
		return networkDocument("net", publicSubnets+`, routablePrefixes: ["2001:db8:1::/48"`+routable+"]")
	}
	expected := expectation("shop", "sql", "from: web-1, to: 10.2.1.10, traffic: tcp/5432, expect: allow")
	verify := func() api.Verdict { return must(f.Analyzer().Verify(f.ctx, nil, "shop")).Expectations[0] }

	f.apply(network("") + callerSpec + vpc("bank", "10.2.0.0/16") + tierWith("bank", "db", "cidrs: [10.2.1.0/24], acl: default-allow") +
		document("Attachment", "bank", "db-1", "tier: db, addresses: [10.2.1.10]"))
	f.requireRejected(expected, "10.2.1.10 is a private address", "Peering to-bank is not active")
	f.apply(consent + expected)

	_, err := f.Delete(f.ctx, []model.ID{{Kind: model.KindPeering, VPC: "bank", Name: "to-shop"}}, false, api.WaitNone)
	require.NoError(t, err)
	require.False(t, verify().Holds)

	// The failing expectation blocks neither other changes nor the way back.
	f.apply(callerSpec + expected + tier("shop", "app", "10.1.2.0/24"))
	f.apply(network(", 10.2.0.0/16"))
	require.True(t, verify().Holds)
	f.requireRejected(network(""), "will not hold")

	f.apply(consent)
	f.apply(network(""))
	require.True(t, verify().Holds)
	require.Empty(t, verify().Note)
}
