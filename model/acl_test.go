package model_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestACLLimitsRulesPerDirection(t *testing.T) {
	rules := strings.Repeat("  - {protocol: all}\n", model.MaxRules) + strings.Repeat("  - {direction: egress}\n", model.MaxRules)
	document := "apiVersion: ovn-vpc/v1\nkind: ACL\nmetadata: {name: l, vpc: shop}\nspec:\n  rules:\n" + rules
	mustLoad(t, document)
	_, diags := manifest.Load(manifest.Input{Name: "x", Data: []byte(document + "  - {protocol: all}\n")})
	require.Equal(t, "x:6:3: error: ACL shop/l: spec.rules: has 29001 ingress rules (use at most 29000 per direction)\n", diags.String())
}

func TestRulePortsAreSortedAndMerged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var text string
		given := map[int]bool{}
		for range rapid.IntRange(1, 6).Draw(t, "n") {
			first := rapid.IntRange(1, 40).Draw(t, "first")
			last := rapid.IntRange(first, 40).Draw(t, "last")
			text += fmt.Sprintf("%d-%d, ", first, last)
			for port := first; port <= last; port++ {
				given[port] = true
			}
		}
		set, diags := manifest.Load(manifest.Input{Name: "x", Data: []byte(
			"{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: l, vpc: v}, spec: {rules: [{protocol: tcp, ports: [" + text + "]}]}}")})
		require.Empty(t, diags)
		previous, count := -1, 0
		for _, r := range set.Resources[0].Spec.(*model.ACLSpec).Rules[0].Ports {
			require.Greater(t, int(r.First), previous+1)
			for port := int(r.First); port <= int(r.Last); port++ {
				require.True(t, given[port])
				count++
			}
			previous = int(r.Last)
		}
		require.Len(t, given, count)
	})
}
