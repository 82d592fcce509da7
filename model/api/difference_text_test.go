package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestTrafficFromOutsideComesFirstAndIsCountedIfCut(t *testing.T) {
	tier := func(name string) api.Endpoint { return api.Endpoint{Kind: api.EndpointTier, Name: name} }
	outside := api.Endpoint{Kind: api.EndpointOutside}
	d := api.Difference{Opens: []api.ReachChange{
		{FromEndpoint: tier("app"), ToEndpoint: tier("db"), Traffic: "all"},
		{FromEndpoint: outside, ToEndpoint: tier("app"), Traffic: "all"},
		{FromEndpoint: outside, ToEndpoint: tier("db"), Traffic: "all"},
	}}
	lines, rest := api.CutChanges(d.String(), 2)
	require.Equal(t, []string{"+ outside -> app all\n", "+ outside -> db all\n"}, lines)
	require.Equal(t, "and 1 more", rest)
	_, rest = api.CutChanges(d.String(), 1)
	require.Equal(t, "and 2 more, of which 1 open traffic from outside", rest)
}
