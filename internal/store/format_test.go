package store

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const formatAdvice = `The stored fields differ from %s, which -update deliberately does not write.
If a release has format %d, increase formatVersion and rename the file. A new kind alone needs no new format.
Then edit the file. Records with a removed field or value must remain readable.

If a new field or value affects traffic, teach it to the analysis (internal/analysis) and to the oracle (test/oracle).
No other test notices that both ignore it. See "Adding a field" in docs/contributing/extending.md.`

func TestStoredFieldsMatchFormatVersion(t *testing.T) {
	fields := listFields("metadata", schema.DescribeType[model.Metadata]())
	fields = append(fields, listFields("state", schema.DescribeType[model.State]())...)
	for _, kind := range model.Kinds() {
		spec, err := schema.Describe(kind).Lookup("spec")
		require.NoError(t, err)
		fields = append(fields, listFields(string(kind), spec)...)
	}
	slices.Sort(fields)

	path := fmt.Sprintf("testdata/format-%d.txt", formatVersion)
	recorded, err := os.ReadFile(path)
	require.NoError(t, err, formatAdvice, path, formatVersion)
	require.Equal(t, string(recorded), strings.Join(fields, ""), formatAdvice, path, formatVersion)
}

// listFields returns one line for each field below parent, with its JSON type and its allowed values.
func listFields(path string, parent schema.Field) (lines []string) {
	for _, field := range parent.Fields {
		fieldPath := path + "." + field.Name
		words := slices.Concat([]string{fieldPath, field.JSONType()}, field.Enum)
		lines = append(lines, strings.TrimSpace(strings.Join(words, " "))+"\n")
		lines = append(lines, listFields(fieldPath, field)...)
	}
	return lines
}
