package model_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
)

// TestGolden loads and validates each archive. Files under stored/ represent the database, and the
// other files are the input. If the archive's comment contains "offline", the database is unknown.
// The file "want" holds the diagnostics, followed by the stored form of valid input.
func TestGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "want", validateArchive)
}

// loadArchive returns the archive's input and its diagnostics, the stored resources, and the desired
// state: the input followed by the stored resources that it does not replace.
func loadArchive(t *testing.T, archive *txtar.Archive) (set *model.Set, diags diag.Diagnostics, before *model.Set, all []*model.Resource) {
	var inputs, stored []manifest.Input
	for _, f := range archive.Files {
		input := manifest.Input{Name: f.Name, Data: f.Data}
		switch {
		case f.Name == "want":
		case strings.HasPrefix(f.Name, "stored/"):
			stored = append(stored, input)
		default:
			inputs = append(inputs, input)
		}
	}
	set, diags = manifest.Load(inputs...)
	before, storedDiags := manifest.Load(stored...)
	require.Empty(t, storedDiags.Errors(), "stored/")
	all = slices.Clone(set.Resources)
	for _, r := range before.Resources {
		r.Source = nil
		if set.Get(r.ID()) == nil {
			all = append(all, r)
		}
	}
	return set, diags, before, all
}

func validateArchive(t *testing.T, archive *txtar.Archive) []byte {
	set, diags, before, all := loadArchive(t, archive)
	offline := strings.Contains(string(archive.Comment), "offline")
	diags = append(diags, model.Validate(all, before.Get, func(string) bool { return !offline })...)
	diags.Sort()

	var out bytes.Buffer
	out.WriteString(diags.String())
	if diags.HasErrors() {
		return out.Bytes()
	}
	for _, r := range set.Resources {
		data, err := model.MarshalStored(r)
		require.NoError(t, err)
		out.WriteString(string(r.Kind) + " " + string(data) + "\n")
		reloaded, err := model.ParseStored(r.Kind, data)
		require.NoError(t, err)
		require.Equal(t, r.Spec, reloaded.Spec)
		require.Equal(t, r.Metadata, reloaded.Metadata)
		require.Empty(t, reloaded.Check().Errors())
	}
	return out.Bytes()
}

func mustLoad(t testing.TB, text string) *model.Set {
	t.Helper()
	set, diags := manifest.Load(manifest.Input{Name: "test.yaml", Data: []byte(text)})
	require.False(t, diags.HasErrors(), diags.String())
	return set
}
