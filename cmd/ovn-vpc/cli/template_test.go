package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A watch executes its template once for each change.
func TestJSONPathRangeCanBeRepeated(t *testing.T) {
	template := jsonPathTemplate("{range .items[*]}<{@}>{end};")
	var out strings.Builder
	for range 2 {
		require.NoError(t, template.Execute(&out, map[string]any{"items": []any{"a", "b"}}))
	}
	require.Equal(t, "<a><b>;<a><b>;", out.String())
}
