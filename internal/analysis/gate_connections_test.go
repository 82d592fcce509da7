package analysis_test

import (
	"slices"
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

func TestCheckConnectionsLimitsItsErrors(t *testing.T) {
	denied := api.DeniedConnection{Connection: api.Connection{Service: api.Service{Protocol: model.ProtoUDP}}}
	found := analysis.CheckConnections("v", &api.PlanConnections{Denied: slices.Repeat([]api.DeniedConnection{denied}, 1000)}, model.NewGraph())
	require.Len(t, found.Errors(), 21)
	require.Contains(t, found[20].Problem, "980 more")

	skipped := analysis.CheckConnections("v", &api.PlanConnections{Skipped: "the analysis takes too long"}, model.NewGraph())
	require.True(t, skipped.HasErrors())
}
