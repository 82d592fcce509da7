package analysis_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestQueriesStopAtTheResultLimit(t *testing.T) {
	a := engine.New(engine.EmptyDatabase{}, "default", "cli").Analyzer()
	set := loadSpec(t, cancelableVPC()+expectation("v", "fails", "from: t0, to: t1, traffic: tcp 8000, expect: deny"))
	for name, query := range map[string]func(context.Context) error{
		"reach":    func(ctx context.Context) error { return errorOf(a.Reach(ctx, set, api.ReachOptions{})) },
		"exposure": func(ctx context.Context) error { return errorOf(a.Exposure(ctx, set, "")) },
		"verify":   func(ctx context.Context) error { return errorOf(a.Verify(ctx, set, "")) },
		"trace": func(ctx context.Context) error {
			return errorOf(a.Trace(ctx, api.TraceQuery{Set: set, From: "at0", To: "at1", Traffic: "tcp/8000"}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, query(resultsize.WithLimit(t.Context(), 1<<20)))
			var invalid *api.InvalidError
			require.ErrorAs(t, query(resultsize.WithLimit(t.Context(), 10)), &invalid)
			require.Contains(t, invalid.Diagnostics[0].Problem, "the result is too large")
			require.NotEmpty(t, invalid.Diagnostics[0].Fix)
		})
	}
}

func TestResultLimitSkipsTheReportButNotTheGates(t *testing.T) {
	f := newFixture(t)
	f.apply(vpc("v", "10.0.0.0/16") +
		tierWith("v", "a", "cidrs: [10.0.1.0/24], acl: l") +
		tierWith("v", "b", "cidrs: [10.0.2.0/24], acl: l") +
		document("ACL", "v", "l", "rules: [{protocol: tcp, ports: [80]}]") +
		expectation("v", "no-ssh", "from: a, to: b, traffic: tcp 22, expect: deny"))
	allow := func(e *engine.Engine, port string) (*api.Result, error) {
		set := loadSpec(t, document("ACL", "v", "l", "rules: [{protocol: tcp, ports: ["+port+"]}]"))
		return e.Apply(resultsize.WithLimit(f.ctx, 10), set, false, api.WaitNone)
	}
	_, err := allow(f.Engine, "22")
	require.ErrorContains(t, err, "will not hold")

	var confirming engine.Options
	confirming.Openings = &[]api.Opening{}
	_, err = allow(f.With(confirming), "443")
	require.ErrorContains(t, err, "cannot verify what the plan opens: the result is too large")

	var reporting engine.Options
	reporting.Report = true
	result, err := allow(f.With(reporting), "443")
	require.NoError(t, err)
	require.Nil(t, result.VPCs[0].Reach)
	require.Contains(t, result.VPCs[0].ReachSkipped, "the result is too large")
}

// The plan is small, but the approved ports split the rest of each of its changes into thousands of ranges.
func TestResultLimitCountsTheUnapprovedTraffic(t *testing.T) {
	f := newFixture(t)
	specs := vpc("v", "10.0.0.0/16") + document("ACL", "v", "l", "rules: []")
	var tiers, ports []string
	for i := range 6 {
		tiers = append(tiers, fmt.Sprint("t", i))
		specs += tierWith("v", tiers[i], fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: l", i))
	}
	f.apply(specs)
	for port := 1; port < 8000; port += 2 {
		ports = append(ports, fmt.Sprint(port))
	}

	approve := func(ports ...string) error {
		ends := strings.Join(tiers, ", ")
		opening, err := api.ParseOpening(ends + " -> " + ends + " tcp " + strings.Join(ports, ","))
		require.NoError(t, err)
		var options engine.Options
		options.Openings = &[]api.Opening{opening}
		set := loadSpec(t, document("ACL", "v", "l", "rules: [{protocol: tcp, cidrs: [10.0.0.0/16]}]"))
		return errorOf(f.With(options).Apply(resultsize.WithLimit(f.ctx, 1<<20), set, false, api.WaitNone))
	}
	require.ErrorContains(t, approve("80"), "the plan opens t0")
	require.ErrorContains(t, approve(ports...), "cannot verify what the plan opens: the result is too large")
}
