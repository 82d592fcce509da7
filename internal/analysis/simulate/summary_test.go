package simulate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A guest can ping its router from an address of a peer. The reply then leaves for the peer, but the request does not.
func TestReplyToPeerIsNotForwarding(t *testing.T) {
	const (
		enterRouter = "ingress(dp=\"01\", inport=\"v/a/gw\") {\n"
		reply       = "icmp4.type = 0;\n"
		enterPeer   = "ingress(dp=\"02\", inport=\"w/peer.v/gw\") {\n"
	)
	network, err := simulate.NewNetwork(nbdb.NewState(&nbdb.LogicalRouter{UUID: "01", Name: "v"}))
	require.NoError(t, err)
	ovn := &simulate.OVN{Network: network, Router: "v"}
	require.Equal(t, api.OutcomeForwarded, ovn.ParseSummary(enterRouter+enterPeer, "a1").Outcome)
	require.Equal(t, api.OutcomeAnswered, ovn.ParseSummary(enterRouter+reply+enterPeer, "a1").Outcome)
}
