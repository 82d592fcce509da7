package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestParseEndpointRoundTrips(t *testing.T) {
	for text, want := range map[string]api.Endpoint{
		"outside": {Kind: api.EndpointOutside}, "web": {Name: "web"}, "tier/outside": {Kind: api.EndpointTier, Name: "outside"},
		"attachment/web-1": {Kind: api.EndpointAttachment, Name: "web-1"},
	} {
		e, err := api.ParseEndpoint(text)
		require.NoError(t, err)
		require.Equal(t, want, e)
		require.Equal(t, text, e.Reference())
	}
	for _, text := range []string{"", "tier/", "vpc/x", "tier/a/b", "a,b", "outside/x"} {
		_, err := api.ParseEndpoint(text)
		require.Error(t, err, text)
	}
}

func TestParseOpeningRoundTrips(t *testing.T) {
	for _, text := range []string{
		"app -> db tcp 3306", "outside -> web tcp 80, 443; icmp echo", "tier/outside -> web all but tcp 22, fragments",
		"group/app -> group/outside tcp 22", "app[no groups], peer/ops -> db[a+b], web[no groups], group/c tcp 80, 443",
		"outside -> web tcp 22 from 192.0.2.0/24, 2001:db8::1", "app -> outside all from 10.0.1.2-10.0.1.254 to 192.0.2.7 via gateway office",
		"outside -> web tcp 8080 via LoadBalancer to (203.0.113.50 tcp 80 to from, via)", "attachment/web -> db all",
		"from -> to tcp 22 to 10.0.0.1", "via -> by, via all",
		"shop: app -> db tcp 22", "shop-2: outside -> web all from 2001:db8::1",
	} {
		require.Equal(t, text, mustParseOpening(t, text).String())
	}
	require.Equal(t, mustParseOpening(t, "app -> db tcp 22"), mustParseOpening(t, " app->db  tcp/22"))
	for _, text := range []string{
		"", "app -> db", "app db tcp 22", "app -> db http", "app -> attachment/a all", "a b -> db all", "-> db all",
		"group/ -> db all", "group/a[b] -> db all", "app, -> db all", "app -> db, tcp 22", "a, b and 3 more -> db all",
		"a -> b and 3 more all", "a -> b all via LoadBalancer l (203.0.113.50 all to c and 3 more)",
		"- app -> db all", "app -> db all from", "app -> db all from  to 10.0.0.1", "app -> db all via", "app -> db from 10.0.0.1",
		"app -> db all from 10.0.0.1/8", "app -> db all from 10.0.0.9-10.0.0.1", "app -> db all to app", "app -> db all to 10.0.0.1 from 10.0.0.2",
		"app -> db all from 10.0.0.1,", "app -> db all from (except 10.0.0.1)", "app -> db all from 10.0.0.1 (except 10.0.0.0/8)",
	} {
		_, err := api.ParseOpening(text)
		require.Error(t, err, text)
	}
}

func TestParseOpeningIgnoresTheRemarksOfAPlan(t *testing.T) {
	for line, want := range map[string]string{
		"  + app -> db tcp 22   by db/rule 1 (a -> b to c.yaml:3), replies dropped\n":           "app -> db tcp 22",
		"+ app -> db udp 53, replies to ports 1024-65535":                                       "app -> db udp 53",
		"+ app -> outside tcp 53 to 192.0.2.53 via the DNS resolver   OUTSIDE":                  "app -> outside tcp 53 to 192.0.2.53 via the DNS resolver",
		"+ a, b -> db all (these guests can forge any address: port security is off)   OUTSIDE": "a, b -> db all",
		"+ app -> db all from 10.0.1.0/24 (except 10.0.1.0/25, 10.0.1.192-10.0.1.255)":          "app -> db all from 10.0.1.128/26",
	} {
		require.Equal(t, want, mustParseOpening(t, line).String())
	}
}

func mustParseOpening(t *testing.T, text string) api.Opening {
	o, err := api.ParseOpening(text)
	require.NoError(t, err)
	return o
}
