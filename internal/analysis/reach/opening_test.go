package reach_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

func TestEnds(t *testing.T) {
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

func opening(t *testing.T, text string) api.Opening {
	o, err := api.ParseOpening(text)
	require.NoError(t, err)
	return o
}

func TestOpenings(t *testing.T) {
	for _, text := range []string{"app -> db tcp 3306", "outside -> web tcp 80, 443; icmp echo", "tier/outside -> web all but tcp 22, fragments"} {
		require.Equal(t, text, opening(t, text).String())
	}
	require.Equal(t, opening(t, "app -> db tcp 22"), opening(t, " app->db  tcp/22"))
	for _, text := range []string{"", "app -> db", "app db tcp 22", "app -> db http", "attachment/a -> db all", "a b -> db all", "-> db all"} {
		_, err := api.ParseOpening(text)
		require.Error(t, err, text)
	}
}

func TestUnnamed(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/change.txtar")
	require.NoError(t, err)
	d := reach.Diff(policy(t, archive, "before/"), policy(t, archive, "after/"), api.EndpointTier)
	require.Equal(t, d.Opens, d.Unnamed(nil))
	var all []api.Opening
	for _, c := range d.Opens {
		all = append(all, opening(t, c.FromEnd.String()+" -> "+c.ToEnd.String()+" "+c.Traffic))
	}
	require.Empty(t, d.Unnamed(all))
	require.Len(t, d.Unnamed(all[1:]), 1)

	// The same of what was kept in a file.
	data, err := json.Marshal(d)
	require.NoError(t, err)
	var kept api.Difference
	require.NoError(t, json.Unmarshal(data, &kept))
	require.Equal(t, d.String(), kept.String())
	require.Len(t, kept.Unnamed(nil), len(d.Opens))
	require.Empty(t, kept.Unnamed(all))
	kept.Opens[0].Traffic = "what can't be read"
	require.Len(t, kept.Unnamed(all), 1)

	// A part of it, and another direction.
	d = &api.Difference{Opens: []api.ReachChange{{FromEnd: api.Endpoint{Kind: api.EndpointTier, Name: "a"}, ToEnd: api.Endpoint{Kind: api.EndpointTier, Name: "b"}, Traffic: "tcp 22, 80"}}}
	left := d.Unnamed([]api.Opening{opening(t, "a -> b tcp 1-79"), opening(t, "b -> a all"), opening(t, "a -> outside all")})
	require.Len(t, left, 1)
	require.Equal(t, "a -> b tcp 80", left[0].Summary())
}
