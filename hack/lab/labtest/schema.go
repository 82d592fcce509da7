package labtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// SetSchemaVersion changes only the version of the northbound schema, so that a test can store options
// of another OVN than the installed one. It closes the connections to the database.
func SetSchemaVersion(t testing.TB, s *sandbox.Sandbox, version string) {
	t.Helper()
	text, err := s.Binaries().Run(t.Context(), "ovsdb-client", "get-schema", s.NB(), "OVN_Northbound")
	require.NoError(t, err)
	var schema map[string]json.RawMessage
	require.NoError(t, json.Unmarshal([]byte(text), &schema))
	schema["version"] = json.RawMessage(`"` + version + `"`)
	data, err := json.Marshal(schema)
	require.NoError(t, err)
	path := filepath.Join(s.Dir(), "other-version.ovsschema") // the programs of another OVN see only this directory
	require.NoError(t, os.WriteFile(path, data, 0o600))
	_, err = s.Binaries().Run(t.Context(), "ovsdb-client", "convert", s.NB(), path)
	require.NoError(t, err)
}
