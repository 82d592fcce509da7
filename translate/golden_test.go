package translate_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/internal/golden"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestGolden translates the documents of each archive, those below context/
// left out: they are there to be referred to. The file `rows` holds the
// fragments' dump, in which a row of the context stands with its key.
func TestGolden(t *testing.T) {
	golden.Archives(t, "testdata/*.txtar", "rows", func(t *testing.T, archive *txtar.Archive) []byte {
		isContext := func(name string) bool { return strings.HasPrefix(name, "context/") }
		resources := load(t, archive, func(name string) bool { return name != "rows" })
		c := newTranslator(resources)
		var shown, referred nbdb.Fragment
		for _, r := range resources {
			f := fragment(t, r, c)
			requireLabelledAndManaged(t, r, f)
			if isContext(r.Source.File) {
				referred.Add(f)
			} else {
				shown.Add(f)
			}
		}
		text := dump(t, shown)
		return names(referred).replace(text)
	})
}

// load reads the chosen files of an archive and checks their resources.
func load(t require.TestingT, archive *txtar.Archive, chosen func(name string) bool) []*model.Resource {
	var inputs []model.Input
	for _, f := range archive.Files {
		if chosen(f.Name) {
			inputs = append(inputs, model.Input{Name: f.Name, Data: f.Data})
		}
	}
	return loadInputs(t, inputs...)
}

func loadInputs(t require.TestingT, inputs ...model.Input) []*model.Resource {
	set, found := model.Load(inputs...)
	found = append(found, model.Check(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return true })...)
	require.Empty(t, found.Errors().String())
	for _, r := range set.Resources {
		r.Manager = "cli"
	}
	return set.Resources
}

func newTranslator(resources []*model.Resource) *translate.Translator {
	return translate.New("default", model.NewGraph(resources...))
}

func fragment(t require.TestingT, r *model.Resource, c *translate.Translator) nbdb.Fragment {
	f, err := c.Fragment(r)
	require.NoError(t, err)
	return f
}

// union is the whole desired state.
func union(t require.TestingT, resources []*model.Resource) nbdb.Fragment {
	var f nbdb.Fragment
	c := newTranslator(resources)
	for _, r := range resources {
		f.Add(fragment(t, r, c))
	}
	return f
}

func dump(t require.TestingT, f nbdb.Fragment) []byte {
	var text bytes.Buffer
	require.NoError(t, nbdb.Dump(&text, f))
	return text.Bytes()
}

// keys give rows readable names.
type keys map[string]string

func names(f nbdb.Fragment) keys {
	k := keys{}
	for _, r := range f.Rows {
		k[r.ID()] = "@" + r.IDs()[translate.KeyKey]
	}
	return k
}

// replace puts keys in the place of UUIDs.
func (k keys) replace(text []byte) []byte {
	var pairs []string
	for id, key := range k {
		pairs = append(pairs, id, key)
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(text)))
}
