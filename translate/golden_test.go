package translate_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/golden"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestRowsMatchGolden translates the resources in each archive and compares the result with its
// "rows" file. Files under context/ only provide referenced resources; their rows are omitted, and
// references to them are shown as @key.
func TestRowsMatchGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "rows", func(t *testing.T, archive *txtar.Archive) []byte {
		isContext := func(name string) bool { return strings.HasPrefix(name, "context/") }
		resources := loadArchive(t, archive)
		translator := newTranslator(resources)
		var shown, referenced nbdb.Fragment
		for _, r := range resources {
			f := translateOne(t, r, translator)
			requireLabeledAndManaged(t, r, f)
			if isContext(r.Source.File) {
				referenced.Add(f)
			} else {
				shown.Add(f)
			}
		}
		text := dumpRows(t, shown)
		return replaceUUIDsWithKeys(text, referenced)
	})
}

// loadArchive loads and validates the resources in an archive.
func loadArchive(t require.TestingT, archive *txtar.Archive) []*model.Resource {
	var inputs []manifest.Input
	for _, f := range archive.Files {
		if f.Name != "rows" {
			inputs = append(inputs, manifest.Input{Name: f.Name, Data: f.Data})
		}
	}
	return loadInputs(t, inputs...)
}

func loadInputs(t require.TestingT, inputs ...manifest.Input) []*model.Resource {
	set, diags := manifest.Load(inputs...)
	diags = append(diags, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	require.Empty(t, diags.Errors().String())
	for _, r := range set.Resources {
		r.Manager = "cli"
	}
	return set.Resources
}

func newTranslator(resources []*model.Resource) *translate.Translator {
	return translate.New("default", model.NewGraph(resources...))
}

func translateOne(t require.TestingT, r *model.Resource, translator *translate.Translator) nbdb.Fragment {
	f, err := translator.Fragment(r)
	require.NoError(t, err)
	return f
}

// translateAll returns the union of the resources' fragments.
func translateAll(t require.TestingT, resources []*model.Resource) nbdb.Fragment {
	var f nbdb.Fragment
	translator := newTranslator(resources)
	for _, r := range resources {
		f.Add(translateOne(t, r, translator))
	}
	return f
}

func dumpRows(t require.TestingT, f nbdb.Fragment) []byte {
	var text bytes.Buffer
	require.NoError(t, nbdump.Write(&text, f))
	return text.Bytes()
}

// replaceUUIDsWithKeys replaces the UUIDs of the rows of f with "@" and the row key.
func replaceUUIDsWithKeys(text []byte, f nbdb.Fragment) []byte {
	var pairs []string
	for _, r := range f.Rows {
		pairs = append(pairs, r.ID(), "@"+r.IDs()[translate.KeyKey])
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(text)))
}
