package hostcheck

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCertificatesShowThatANodeIsOnlyCentral(t *testing.T) {
	dir := t.TempDir()
	require.False(t, isOnlyCentral(dir), "a single host has no certificates")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "central.pem"), nil, 0o600))
	require.True(t, isOnlyCentral(dir))

	require.NoError(t, os.WriteFile(filepath.Join(dir, "hypervisor.pem"), nil, 0o600))
	require.False(t, isOnlyCentral(dir))
}
