package reach_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestUncoveredSubtractsOpenings(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/change.txtar")
	require.NoError(t, err)
	d := must(reach.Diff(context.Background(), loadArchiveDir(t, archive, "before/"), loadArchiveDir(t, archive, "after/"), api.EndpointTier))
	summary.AddLines(d)
	require.Equal(t, d.Opens, d.Uncovered(nil))
	var all []api.Opening
	for _, c := range d.Opens {
		all = append(all, mustParseOpening(t, c.FromEndpoint.String()+" -> "+c.ToEndpoint.String()+" "+c.Traffic))
	}
	require.Empty(t, d.Uncovered(all))
	require.Len(t, d.Uncovered(all[1:]), 1)

	// A difference that was saved as JSON behaves the same.
	data, err := json.Marshal(d)
	require.NoError(t, err)
	var saved api.Difference
	require.NoError(t, json.Unmarshal(data, &saved))
	require.Equal(t, d.String(), saved.String())
	require.Len(t, saved.Uncovered(nil), len(d.Opens))
	require.Empty(t, saved.Uncovered(all))
	saved.Opens[0].Traffic = "invalid traffic"
	require.Len(t, saved.Uncovered(all), 1)

	// An opening may cover part of a change. Openings for other endpoints have no effect.
	d = &api.Difference{Opens: []api.ReachChange{{
		FromEndpoint: api.Endpoint{Kind: api.EndpointTier, Name: "a"}, ToEndpoint: api.Endpoint{Kind: api.EndpointTier, Name: "b"}, Traffic: "tcp 22, 80",
	}}}
	uncovered := d.Uncovered([]api.Opening{mustParseOpening(t, "a -> b tcp 1-79"), mustParseOpening(t, "b -> a all"), mustParseOpening(t, "a -> outside all")})
	require.Len(t, uncovered, 1)
	require.Equal(t, "a -> b tcp 80", uncovered[0].Summary())
}

func mustParseOpening(t *testing.T, text string) api.Opening {
	o, err := api.ParseOpening(text)
	require.NoError(t, err)
	return o
}
