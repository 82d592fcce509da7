package labtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// BackUpAndRestore runs ovsdb-client backup and restore on the northbound
// database, which gives every row a new UUID. Stop ovn-northd first: version 26.03 would abort.
func BackUpAndRestore(t testing.TB, s *sandbox.Sandbox) {
	t.Helper()
	backup, err := s.Binaries().Run(t.Context(), "ovsdb-client", "backup", s.NB())
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, os.WriteFile(path, []byte(backup), 0o600))
	file, err := os.Open(path) // restore cannot read from a pipe
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	restore := s.Binaries().Command(t.Context(), "ovsdb-client", "restore", s.NB())
	restore.Stdin = file
	out, err := restore.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
