package docs_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// A missing limit means unlimited, and readers copy this offering for untrusted tenants.
func TestProductionGuideSetsEveryLimit(t *testing.T) {
	path := filepath.Join(root, "docs/how-to/production.md")
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	document := regexp.MustCompile(`(?s)(apiVersion: \S+\nkind: VPCOffering\n.*?)END\n`).FindSubmatch(page)
	require.NotNil(t, document, "%s has no offering", path)
	set, diags := manifest.Load(manifest.Input{Name: path, Data: document[1]})
	require.Empty(t, diags)

	require.Empty(t, set.Resources[0].Spec.(*model.VPCOfferingSpec).Limits.Missing())
	require.Len(t, model.Limits{}.Missing(), reflect.TypeFor[model.Limits]().NumField(), "Limits.Missing must know every field")
}
