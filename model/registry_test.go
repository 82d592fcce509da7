package model_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestParseKind(t *testing.T) {
	for word, want := range map[string]model.Kind{
		"tier": model.KindTier, "Tiers": model.KindTier, "VPC": model.KindVPC, "vpcs": model.KindVPC, "ACLS": model.KindACL,
		"vpcoffering": model.KindVPCOffering, "offerings": model.KindVPCOffering, "attachment": model.KindAttachment, "pod": "", "": "",
	} {
		kind, ok := model.ParseKind(word)
		require.Equal(t, want, kind, word)
		require.Equal(t, want != "", ok, word)
	}
	for _, kind := range model.Kinds() {
		parsed, _ := model.ParseKind(kind.Plural())
		require.Equal(t, kind, parsed)
	}
}

// TestKindsAreComplete checks that every kind has valid and invalid golden tests, and an example.
func TestKindsAreComplete(t *testing.T) {
	hasExample := map[model.Kind]bool{}
	for _, r := range loadExamples(t) {
		hasExample[r.Kind] = true
	}
	for _, kind := range model.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			base := "testdata/" + strings.ToLower(string(kind))
			require.Contains(t, "\n"+readGoldenOutput(t, base+".txtar"), "\n"+string(kind)+" {", "%s.txtar needs a valid %s", base, kind)
			require.Contains(t, readGoldenOutput(t, base+"-bad.txtar"), ": error: "+string(kind)+" ", "%s-bad.txtar needs an invalid %s", base, kind)
			require.True(t, hasExample[kind], "no directory in examples/ contains a %s", kind)
		})
	}
}

func readGoldenOutput(t *testing.T, path string) string {
	t.Helper()
	archive, err := txtar.ParseFile(path)
	require.NoError(t, err)
	i := slices.IndexFunc(archive.Files, func(f txtar.File) bool { return f.Name == "want" })
	require.GreaterOrEqual(t, i, 0, `%s has no file "want"`, path)
	return string(archive.Files[i].Data)
}

// loadExamples returns the resources of every directory in examples/.
func loadExamples(t *testing.T) []*model.Resource {
	t.Helper()
	const root = "../examples"
	entries, err := os.ReadDir(root)
	require.NoError(t, err)
	var resources []*model.Resource
	for _, entry := range entries {
		if !entry.IsDir() || entry.Name() == "opentofu" { // that example has no YAML
			continue
		}
		inputs, diags := manifest.ReadPaths([]string{filepath.Join(root, entry.Name())}, nil)
		require.Empty(t, diags.String())
		set, diags := manifest.Load(inputs...)
		require.Empty(t, diags.String())
		resources = append(resources, set.Resources...)
	}
	return resources
}
