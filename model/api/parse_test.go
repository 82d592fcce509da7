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
	} {
		require.Equal(t, text, mustParseOpening(t, text).String())
	}
	require.Equal(t, mustParseOpening(t, "app -> db tcp 22"), mustParseOpening(t, " app->db  tcp/22"))
	for _, text := range []string{
		"", "app -> db", "app db tcp 22", "app -> db http", "attachment/a -> db all", "a b -> db all", "-> db all",
		"group/ -> db all", "group/a[b] -> db all", "app, -> db all", "app -> db, tcp 22", "a, b and 3 more -> db all",
	} {
		_, err := api.ParseOpening(text)
		require.Error(t, err, text)
	}
}

func mustParseOpening(t *testing.T, text string) api.Opening {
	o, err := api.ParseOpening(text)
	require.NoError(t, err)
	return o
}
