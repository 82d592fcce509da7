package schema_test

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestAssignmentsCanExpressTheExamples(t *testing.T) {
	files, err := filepath.Glob("../../examples/*/*.yaml")
	require.NoError(t, err)
	kinds := map[model.Kind]bool{}
	for _, file := range files {
		inputs, _ := manifest.ReadPaths([]string{file}, nil)
		set, diags := manifest.Load(inputs...)
		require.Empty(t, diags.Errors())
		for _, want := range set.Resources {
			kinds[want.Kind] = true
			got, diags := toAssignments(t, want).Load(model.Placeholder(want.ID()))
			require.Empty(t, diags.Errors())
			require.True(t, model.EqualSpecs(want, got), "%s: %s", file, want.ID())
		}
	}
	require.ElementsMatch(t, model.Kinds(), slices.Collect(maps.Keys(kinds)))
}

// toAssignments returns one assignment for each field of a spec.
func toAssignments(t *testing.T, r *model.Resource) (assignments manifest.Assignments) {
	data, err := json.Marshal(r.Spec)
	require.NoError(t, err)
	var values map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(data, &values))
	for name, value := range values {
		field, err := schema.FindAssignable(r.Kind, name)
		require.NoError(t, err)
		text := string(value)
		if field.Syntax == manifest.SyntaxString {
			require.NoError(t, json.Unmarshal(value, &text))
		}
		assignments = append(assignments, manifest.Assignment{Path: field.Path, Syntax: field.Syntax, Text: text})
	}
	return assignments
}

// An empty healthCheck means the default settings, and an absent one means no health check.
func TestUnsetKeepsAnEmptyObjectThatIsNoRestriction(t *testing.T) {
	id := model.ID{Kind: model.KindLoadBalancer, VPC: "shop", Name: "web"}
	const document = "spec: {scheme: public, listeners: [{port: 80}], healthCheck: {interval: 9}}"
	stored, diags := manifest.LoadOne(manifest.Input{Data: []byte(document)}, id)
	require.Empty(t, diags.Errors())
	var assignments manifest.Assignments
	for _, name := range []string{"interval", "timeout", "healthyThreshold", "unhealthyThreshold"} {
		field, err := schema.FindAssignable(id.Kind, "healthCheck."+name)
		require.NoError(t, err)
		assignments = append(assignments, manifest.Assignment{Path: field.Path, Unset: true})
	}
	patched, diags := assignments.Load(stored)
	require.Empty(t, diags.Errors())
	check := patched.Spec.(*model.LoadBalancerSpec).HealthCheck
	require.NotNil(t, check)
	require.Equal(t, 5, check.Interval)
}
