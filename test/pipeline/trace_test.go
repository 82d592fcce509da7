package pipeline_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// For every pair of endpoints in every example, tracing the stored rows, tracing a plan against an
// empty database, and ovn-trace must give the same result.
func TestExampleTracesAgreeWithOVN(t *testing.T) {
	testflag.LongOnly(t)
	env := newTestEnv(t)
	examples, err := filepath.Glob("../../examples/*/README.md")
	require.NoError(t, err)
	counts := map[bool]int{}
	for _, readme := range examples {
		dir := filepath.Dir(readme)
		if filepath.Base(dir) == "opentofu" { // that example has no YAML
			continue
		}
		t.Run(filepath.Base(dir), func(t *testing.T) { env.traceExample(t, dir, counts) })
	}
	require.NotZero(t, counts[true])
	require.NotZero(t, counts[false])
}

func (env *testEnv) traceExample(t *testing.T, dir string, counts map[bool]int) {
	inputs, diags := manifest.ReadPaths([]string{dir}, os.Stdin)
	require.Empty(t, diags)
	set, diags := manifest.Load(inputs...)
	require.False(t, diags.HasErrors(), diags.String())
	if len(set.VPCs()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	defer cancel()
	_, err := env.engine.Apply(ctx, set, false, api.WaitSB)
	if needsNewerOVN(err) {
		t.Logf("not checking %s: %v", dir, err)
		return
	}
	require.NoError(t, err)
	offline := engine.New(engine.EmptyDatabase{}, "default", "cli")
	tr, err := env.startTracer(ctx)
	require.NoError(t, err)
	numTraces := 0
	t.Cleanup(func() { require.NoError(t, env.deleteNetworks(context.Background(), set)) })
	for _, vpc := range set.VPCs() {
		t.Cleanup(func() { require.NoError(t, env.deleteVPC(context.Background(), vpc)) })
		for _, q := range buildTraceQueries(set, vpc) {
			stored, err := env.engine.Analyzer().Trace(ctx, q)
			if err != nil {
				require.ErrorContains(t, err, "cannot send") // the endpoints have no address family in common
				continue
			}
			var outputs []string
			require.NoError(t, stored.CrossCheck.AskOVN(func(flow string) (string, error) {
				if numTraces++; numTraces%(numConntrackStates/10) == 0 {
					_, err := tr.stop(ctx)
					require.NoError(t, err)
					tr, err = env.startTracer(ctx)
					require.NoError(t, err)
				}
				output, err := tr.runCommand("trace", flow)
				outputs = append(outputs, output)
				require.NoError(t, err)
				return tr.runCommand("trace", "--summary", flow)
			}))
			for _, p := range stored.Paths {
				require.True(t, p.OVN.Agrees, "%+v: %+v", q, p)
				counts[p.Passes]++
				env.requireExplained(t, strings.Join(outputs, "\n"), p) // a path through a gateway takes several traces
			}
			q.Set = set
			planned, err := offline.Analyzer().Trace(ctx, q)
			require.NoError(t, err)
			require.Equal(t, stored.Reachable, planned.Reachable, "%+v", q)
			require.Len(t, planned.Paths, len(stored.Paths))
		}
	}
	warnings, err := tr.stop(ctx)
	require.NoError(t, err)
	require.Empty(t, warnings)
}

// requireExplained checks that Explain finds every row of the path in the output of ovn-trace.
// If ingress rules deny an opening packet, ovn-trace ends at the copy of the denying rule, before the receiver's rows.
func (env *testEnv) requireExplained(t *testing.T, output string, p api.TracePath) {
	explanations, err := env.engine.Analyzer().Explain(t.Context(), model.AllVPCs, output, nil)
	require.NoError(t, err)

	last := p.Hops[len(p.Hops)-1]
	endsAtCopy := last.Decision != nil && slices.ContainsFunc(explanations, func(x api.Explanation) bool {
		return translate.IsOpeningRow(x.Key) && x.Decision != nil && x.Decision.Name() == last.Decision.Name()
	})

	for _, h := range p.Hops {
		isReplaced := endsAtCopy && !p.Passes && h.Decision != nil && h.Decision.Direction == model.Ingress
		if h.Row != "" && !isReplaced {
			require.True(t, slices.ContainsFunc(explanations, func(x api.Explanation) bool { return x.Row == h.Row }), "%+v\n%s", h, output)
		}
	}
}

// buildTraceQueries returns queries between all pairs of outside and the tiers that have
// attachments.
func buildTraceQueries(set *model.Set, vpc string) []api.TraceQuery {
	endpoints := []string{"outside"}
	for _, r := range set.Resources {
		if spec, ok := r.Spec.(*model.AttachmentSpec); ok && r.Metadata.VPC == vpc && !slices.Contains(endpoints, "tier/"+spec.Tier) {
			endpoints = append(endpoints, "tier/"+spec.Tier)
		}
	}
	var out []api.TraceQuery
	for _, from := range endpoints {
		for _, to := range endpoints {
			for _, traffic := range []string{"", "tcp/22", "tcp/80, 443, 8080, 5432", "udp/53", "protocol 47", "udp fragments"} {
				if from != to {
					out = append(out, api.TraceQuery{VPC: vpc, From: from, To: to, Traffic: traffic})
				}
			}
		}
	}
	return out
}
