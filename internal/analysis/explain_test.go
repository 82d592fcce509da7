package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestExplainFindsStoredAndPlannedRows(t *testing.T) {
	f := newFixture(t)
	spec := strings.Replace(traceSpec, "ports: [22]}", "ports: [22]}\n    - {number: 7, action: deny, protocol: udp, log: true}", 1)
	spec = strings.Replace(spec, "{number: 10, protocol: tcp,", "{number: 10, log: true, protocol: tcp,", 1)
	set := loadSpec(t, spec)
	offline := offlineAnalyzer()
	before, err := f.Analyzer().Explain(f.ctx, model.AllVPCs, "v/a/ingress/10", nil)
	require.NoError(t, err)
	require.Empty(t, before)
	f.apply(spec)
	state, err := nbdb.Read(f.ctx, f.NB,
		nbdb.Query{Table: nbdb.ACLTable}, nbdb.Query{Table: nbdb.LogicalSwitchPortTable}, nbdb.Query{Table: nbdb.LogicalSwitchTable})
	require.NoError(t, err)
	explain := func(e *analysis.Analyzer, text string) api.Explanation {
		found, err := e.Explain(f.ctx, model.AllVPCs, text, set)
		require.NoError(t, err)
		require.NotEmpty(t, found, text)
		for _, other := range found[1:] { // a stage hint stands for all rows with the same flows
			require.Equal(t, found[0].Row[:8], strings.TrimPrefix(text, "0x"))
			require.Equal(t, found[0].Match, other.Match)
		}
		return found[0]
	}
	labels := 0
	for _, row := range nbdb.All[*nbdb.ACL](state) {
		texts := []string{row.UUID, row.UUID[:8], "0x" + row.UUID[:8]}
		if !strings.HasPrefix(row.ExternalIDs["ovn-vpc:key"], "opening/acl-") { // the name of a copy stands for the original
			texts = append(texts, *row.Name, fmt.Sprintf(`|INFO|name="%s", verdict=drop`, *row.Name))
		}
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
	stored, err := f.Analyzer().Explain(f.ctx, model.AllVPCs, "v/a/ingress/10", nil)
	require.NoError(t, err)
	require.Equal(t, "a/rule 10", stored[0].Decision.String())

	for vpc, count := range map[string]int{"v": 1, "other": 0} {
		found, err := f.Analyzer().Explain(f.ctx, vpc, stored[0].Row[:8], set)
		require.NoError(t, err)
		require.Len(t, found, count, vpc)
	}
	for _, text := range []string{strings.Repeat("x", 64), "a\x00b", "\xff"} { // the database rejects these as names
		found, err := f.Analyzer().Explain(f.ctx, model.AllVPCs, text, nil)
		require.NoError(t, err)
		require.Empty(t, found)
	}
}

// twinVPCs returns the VPCs a and b, whose tiers have equal rules, and c, whose tier does not use its equal ACL.
func twinVPCs(vpcFields string) (spec string) {
	for vpc, acl := range map[string]string{"a": "l", "b": "l", "c": "default-deny"} {
		spec += fmt.Sprintf(`---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %[1]s}, spec: {cidrs: [10.0.0.0/16], %[3]s}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: l, vpc: %[1]s}, spec: {rules: [{number: 10, action: deny, protocol: tcp}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: %[1]s}, spec: {cidrs: [10.0.1.0/24], acl: %[2]s}}
---
{apiVersion: ovn-vpc/v1, kind: SecurityGroup, metadata: {name: g, vpc: %[1]s}, spec: {rules: [{protocol: udp}]}}
`, vpc, acl, vpcFields)
	}
	return spec
}

func (f *fixture) explainKeys(t *testing.T, text string) (keys []string) {
	found, err := f.Analyzer().Explain(f.ctx, model.AllVPCs, text, nil)
	require.NoError(t, err)
	for _, x := range found {
		keys = append(keys, x.Key)
	}
	return keys
}

func TestExplainAttributesStageHintByDatapath(t *testing.T) {
	f := newFixture(t)
	const ruleOfA, ruleOfB = "acl-rule/a/l/ingress/10", "acl-rule/b/l/ingress/10"
	hint := translate.RowUUID(f.Owner, nbdb.ACLTable, ruleOfA)[:8]
	f.apply(twinVPCs(""))
	require.Equal(t, []string{ruleOfA, ruleOfB}, f.explainKeys(t, hint))
	require.Equal(t, []string{ruleOfB}, f.explainKeys(t, "Datapath: \"b/t\"\n"+hint))

	f.apply(twinVPCs("logDenied: true"))
	require.Equal(t, []string{ruleOfA}, f.explainKeys(t, hint), "the flows of a row that logs have its name")
}

func TestExplainFindsLoggedDenialsOfMembers(t *testing.T) {
	f := newFixture(t)
	f.apply(twinVPCs("logDenied: true"))
	for _, key := range []string{"vpc/a/members-default/to-lport", "member-rule/a/l/ingress/10/tier/t", "acl-default/a/l/ingress"} {
		require.Equal(t, []string{key}, f.explainKeys(t, fmt.Sprintf(`|INFO|name="%s", verdict=drop`, translate.ACLName(key))))
	}
}
