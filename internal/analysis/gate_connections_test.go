package analysis_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestCheckCoverageRejectsMissingEvidence(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	withGap := func(reason api.GapReason) api.Coverage {
		return api.Coverage{LogConnections: true, Since: start, CompleteSince: start, Gaps: []api.Gap{api.NewGap(reason, []string{"x"}, start)}}
	}
	for problem, coverage := range map[string]api.Coverage{
		"they are not recorded":      {},
		"no guest is running":        {LogConnections: true},
		`no data from chassis "hv1"`: {LogConnections: true, Since: start, Unanswered: []api.Unanswered{{Chassis: "hv1"}}},
		"the list is incomplete":     withGap(api.GapFull),
	} {
		require.ErrorContains(t, api.Invalid(analysis.CheckCoverage("v", coverage)), problem)
	}

	found := analysis.CheckCoverage("v", withGap(api.GapMoved))
	require.False(t, found.HasErrors())
	require.Contains(t, found.String(), "guests have moved")
	require.Contains(t, found.String(), "complete since 2026-01-01T00:00:00Z")
}

func TestCheckConnectionsToleratesOnlyScansFromTheInternet(t *testing.T) {
	for _, c := range []struct {
		client string
		state  api.ConnectionState
		ports  int
		errors int
	}{
		{"192.0.2.1", api.ConnectionUnconfirmed, api.ScanSize, 0},
		{"192.0.2.1", api.ConnectionUnconfirmed, api.ScanSize - 1, api.ScanSize - 1},
		{"192.0.2.1", api.ConnectionEstablished, api.ScanSize, api.ScanSize},
		{"192.168.0.1", api.ConnectionUnconfirmed, 1000, 21}, // the last error counts the rest
	} {
		predicted := &api.PlanConnections{}
		for port := range c.ports {
			predicted.Denied = append(predicted.Denied, api.DeniedConnection{Connection: api.Connection{
				Client:  api.ConnectionEndpoint{Address: netip.MustParseAddr(c.client)},
				Server:  api.ConnectionEndpoint{Attachment: "web-1", Tier: "web"},
				Service: api.Service{Protocol: model.ProtoUDP, Port: uint16(1 + port)},
				State:   c.state,
			}})
		}
		found := analysis.CheckConnections("v", predicted, model.NewGraph())
		require.NotEmpty(t, found)
		require.Len(t, found.Errors(), c.errors, "%+v", c)
	}
}
