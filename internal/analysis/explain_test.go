package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/testflag"
)

func TestExplainFindsStoredAndPlannedRows(t *testing.T) {
	f := newFixture(t)
	spec := strings.Replace(traceSpec, "ports: [22]}", "ports: [22]}\n    - {number: 7, action: deny, protocol: udp, log: true}", 1)
	spec = strings.Replace(spec, "{number: 10, protocol: tcp,", "{number: 10, log: true, protocol: tcp,", 1)
	set := loadSpec(t, spec)
	offline := offlineAnalyzer()
	before, err := f.Analyzer().Explain(f.ctx, "v/a/ingress/10", nil)
	require.NoError(t, err)
	require.Empty(t, before)
	f.apply(spec)
	state, err := nbdb.Read(f.ctx, f.NB,
		nbdb.Query{Table: nbdb.ACLTable}, nbdb.Query{Table: nbdb.LogicalSwitchPortTable}, nbdb.Query{Table: nbdb.LogicalSwitchTable})
	require.NoError(t, err)
	explain := func(e *analysis.Analyzer, text string) api.Explanation {
		found, err := e.Explain(f.ctx, text, set)
		require.NoError(t, err)
		require.Len(t, found, 1, text)
		return found[0]
	}
	labels := 0
	for _, row := range nbdb.All[*nbdb.ACL](state) {
		texts := []string{row.UUID, row.UUID[:8], "0x" + row.UUID[:8], *row.Name, fmt.Sprintf(`|INFO|name="%s", verdict=drop`, *row.Name)}
		require.LessOrEqual(t, len(*row.Name), 63)
		if row.Label != 0 {
			labels++
			require.Equal(t, "allow-related", row.Action)
			texts = append(texts, fmt.Sprint(row.Label), fmt.Sprintf("%08x", row.Label))
		}
		for _, text := range texts {
			for _, e := range []*analysis.Analyzer{f.Analyzer(), offline} {
				found := explain(e, text)
				require.Equal(t, row.UUID, found.Row, text)
				require.Equal(t, "v", found.VPC)
				require.Equal(t, row.ExternalIDs["ovn-vpc:key"], found.Key)
				if found.Resource != "VPC v" { // built-in ACLs have no source file
					require.Equal(t, "spec.yaml", found.File, text)
				}
			}
		}
	}
	require.Equal(t, 1, labels, "only the logged stateful rule has a label")
	for _, row := range nbdb.All[*nbdb.LogicalSwitchPort](state) {
		found := explain(f.Analyzer(), row.UUID)
		require.Regexp(t, "^(Attachment v/(a1|a2|b1|b2)|Tier v/(a|b|empty))$", found.Resource)
		require.Positive(t, found.Line)
	}
	rule := explain(f.Analyzer(), "v/a/ingress/10")
	require.Equal(t, "a/rule 10 (spec.yaml:27)", rule.Decision.String())
	stored, err := f.Analyzer().Explain(f.ctx, "v/a/ingress/10", nil)
	require.NoError(t, err)
	require.Equal(t, "a/rule 10", stored[0].Decision.String())

	for vpc, count := range map[string]int{"v": 1, "other": 0} {
		found, err := f.Analyzer().ExplainInVPC(f.ctx, vpc, stored[0].Row[:8], set)
		require.NoError(t, err)
		require.Len(t, found, count, vpc)
	}
	for _, text := range []string{strings.Repeat("x", 64), "a\x00b", "\xff"} { // the database rejects these as names
		found, err := f.Analyzer().Explain(f.ctx, text, nil)
		require.NoError(t, err)
		require.Empty(t, found)
	}
}
