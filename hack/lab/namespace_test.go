package lab

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestNamespaceIsDeletedAfterItsDirectoryWasMountedOnItself(t *testing.T) {
	testflag.SkipIfShort(t, "needs root")

	// A private mount stands for /run in a container.
	run := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", run, "tmpfs", 0, ""))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(run, unix.MNT_DETACH)) })
	require.NoError(t, unix.Mount("", run, "", unix.MS_PRIVATE, ""))

	dir := filepath.Join(run, "netns")
	path := filepath.Join(dir, "guest")
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.NoError(t, os.WriteFile(path, nil, 0o444))
	require.NoError(t, nsthread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	}))

	// The first "ip netns add" of a machine does this.
	require.NoError(t, unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""))
	require.NoError(t, unix.Mount("", dir, "", unix.MS_SHARED|unix.MS_REC, ""))

	require.NoError(t, deleteNamedNamespace(t.Context(), path))
	require.NoFileExists(t, path)
	require.NoError(t, deleteNamedNamespace(t.Context(), path), "a namespace that is gone is no error")
}
