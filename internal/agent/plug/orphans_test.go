package plug

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestFailedSearchForOrphansIsRepeatedByFullSyncs(t *testing.T) {
	// The interfaces of other tests would interrupt the dump of links.
	testflag.SkipIfShort(t, "needs root")
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))

	var log strings.Builder
	dir := filepath.Join(t.TempDir(), "netns")
	s := &session{
		Service: &Service{opts: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}},
		kernel:  kernel{owner: t.Name(), netnsDir: dir},
	}
	countFailuresAfterSync := func(full bool) int {
		s.collectGarbage(t.Context(), nil, nil, nil, full)
		return strings.Count(log.String(), "failed to remove orphans")
	}

	// The search fails, because the directory of the namespaces is a file.
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	require.Equal(t, 1, countFailuresAfterSync(false))
	require.Equal(t, 1, countFailuresAfterSync(false))
	require.Equal(t, 2, countFailuresAfterSync(true))

	// After one success, no sync searches again.
	require.NoError(t, os.Remove(dir))
	require.Equal(t, 2, countFailuresAfterSync(true))
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	require.Equal(t, 2, countFailuresAfterSync(true))
}
