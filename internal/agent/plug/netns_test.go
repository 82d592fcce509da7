package plug

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// newRunDir returns a directory that is a mount with the given propagation, as /run is.
func newRunDir(t *testing.T, propagation uintptr) string {
	t.Helper()
	testflag.SkipIfShort(t, "needs root")
	dir := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	require.NoError(t, unix.Mount("", dir, "", propagation, ""))
	return dir
}

// mountOnItself does what the first "ip netns add" does to /run/netns.
func mountOnItself(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""))
	require.NoError(t, unix.Mount("", dir, "", unix.MS_SHARED|unix.MS_REC, ""))
}

func TestNamespaceCanBeRemovedAfterItsDirectoryWasMountedOnItself(t *testing.T) {
	for name, propagation := range map[string]uintptr{"private": unix.MS_PRIVATE, "shared": unix.MS_SHARED} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(newRunDir(t, propagation), "netns")
			guest := filepath.Join(dir, "guest")
			neighbor := filepath.Join(dir, "neighbor")
			require.NoError(t, createNetns(guest, "old"))
			require.NoError(t, createNetns(neighbor, "neighbor"))
			mountOnItself(t, dir)

			require.NoError(t, removeNetns(guest, "old"))
			require.NoFileExists(t, guest)
			require.Equal(t, "neighbor", readNetnsAlias(neighbor))

			require.NoError(t, createNetns(guest, "new"))
			require.Equal(t, "new", readNetnsAlias(guest))
		})
	}
}

func TestInterruptedRemovalOfAHiddenNamespaceIsCompleted(t *testing.T) {
	dir := filepath.Join(newRunDir(t, unix.MS_PRIVATE), "netns")
	guest := filepath.Join(dir, "guest")
	require.NoError(t, createNetns(guest, "alias"))
	mountOnItself(t, dir)
	require.NoError(t, unix.Unmount(guest, unix.MNT_DETACH))
	require.ErrorIs(t, os.Remove(guest), unix.EBUSY)

	require.NoError(t, removeNetns(guest, "alias"))
	require.NoFileExists(t, guest)
}
