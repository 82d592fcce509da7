package model_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestSourceLocatesNormalizedFields(t *testing.T) {
	set := mustLoad(t, `# a comment
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: l, vpc: shop, labels: {"a.b/c": d}}
spec:
  rules:
  - {number: 20, ports: [80], protocol: tcp}
  - number: 10
    cidrs: [10.0.0.0/8]
`)
	r := set.Get(model.ID{Kind: model.KindACL, VPC: "shop", Name: "l"})
	for field, want := range map[string]string{
		"":                          "2:1",
		"metadata.name":             "4:18",
		`metadata.labels["a.b/c"]`:  "4:50",
		"spec.rules[0].number":      "8:13", // normalization sorts the rules by number
		"spec.rules[0].cidrs[0]":    "9:13",
		"spec.rules[1].ports[0]":    "7:26",
		"spec.rules[1].tiers[3]":    "7:5",
		"spec.rules[7]":             "7:3",
		"spec.nothing.of[1].a[kind": "6:3",
	} {
		line, column := r.Source.Pos(field)
		require.Equal(t, want, fmt.Sprintf("%d:%d", line, column), field)
	}
	require.Equal(t, "test.yaml:8:13: error: ACL shop/l: spec.rules[1].number: p (f)", r.FieldError("spec.rules[0].number", "p", "f").String())
	r.Source = nil
	require.Equal(t, "warning: ACL shop/l: spec.rules[0]: p", r.FieldWarning("spec.rules[0]", "p", "").String())
}

// TestRelocateRestoresFilePositions validates each golden input twice: directly, and as the
// normalized JSON that a server receives. After Relocate, the diagnostics must be the same.
func TestRelocateRestoresFilePositions(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	compared := 0
	for _, path := range paths {
		archive, err := txtar.ParseFile(path)
		require.NoError(t, err)
		set, diags, before, all := loadArchive(t, archive)
		if diags.HasErrors() {
			continue
		}
		stored := all[len(set.Resources):]
		complete := func(string) bool { return true }
		want := model.Validate(all, before.Get, complete)

		sent := struct {
			Items []model.Document `json:"items"`
		}{}
		for _, r := range set.Resources {
			sent.Items = append(sent.Items, model.NewDocument(r))
		}
		data, err := json.MarshalIndent(sent, "", "  ")
		require.NoError(t, err)
		received, diags := manifest.Load(manifest.Input{Data: data})
		require.False(t, diags.HasErrors(), diags.String())
		got := model.Validate(append(received.Resources, stored...), before.Get, complete)
		for i := range got {
			got[i] = set.Relocate(got[i])
		}
		got.Sort()
		require.ElementsMatch(t, want, got, path)
		compared += len(want)
	}
	require.Greater(t, compared, 10)
}
