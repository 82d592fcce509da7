// Package labtest starts sandboxes, clusters and labs for tests, and cleans them up afterward.
// Under -short, it skips the test instead.
package labtest

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// RootEnv is the environment variable that selects the Debian root file system from which tests run
// OVN. If it is unset, they use the host's OVN. "make test OVN=25.03" sets it.
const RootEnv = "OVN_VPC_TEST_ROOT"

// Root returns the value of RootEnv, for the Root option of a lab or sandbox.
func Root() string { return os.Getenv(RootEnv) }

// Version returns the release of the OVN that tests run, such as "25.03".
func Version(t testing.TB) string {
	t.Helper()
	return VersionIn(t, Root())
}

// VersionIn is like Version, for the OVN in another root directory.
func VersionIn(t testing.TB, root string) string {
	t.Helper()
	binaries, err := sandbox.FindBinaries(root, "ovn-northd")
	require.NoError(t, err)
	out, err := binaries.Run(t.Context(), "ovn-northd", "--version")
	require.NoError(t, err)
	version := regexp.MustCompile(`\d\d\.\d\d`).FindString(out)
	require.NotEmpty(t, version, out)
	return version
}

// WrapPrograms returns a directory for the PATH, in which the given programs of OVN have the version under test.
// For example, an older ovn-trace cannot parse the flows.
func WrapPrograms(t testing.TB, programs ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, program := range programs {
		argv, err := (&sandbox.Binaries{Root: Root()}).Argv(program)
		require.NoError(t, err)

		script := "#!/bin/sh\nexec"
		for _, arg := range argv {
			script += " '" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte(script+` "$@"`), 0o755))
	}
	return dir
}

// NewTestCluster starts a three-server cluster that is purged when the test finishes. It requires
// root. Elections are slow, so it skips the test below the full level.
func NewTestCluster(t testing.TB, o sandbox.Options) *lab.Cluster {
	t.Helper()
	testflag.SkipIfShort(t, "needs OVN and root")
	testflag.FullOnly(t)
	require.NoError(t, lab.Sweep(t.Context()))
	o.Root, o.Dir, o.NBServers = Root(), TempDir(t), 3
	c, err := lab.ClusterUp(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { runCleanup(t, c.Purge) })
	return c
}

// NewTestSandbox starts a sandbox that is purged when the test finishes. o.Dir defaults to
// TempDir(t) and o.Root to Root().
func NewTestSandbox(t testing.TB, o sandbox.Options) *sandbox.Sandbox {
	t.Helper()
	testflag.SkipIfShort(t, "needs OVN")
	if o.Root == "" {
		o.Root = Root()
	}
	if o.Dir == "" {
		o.Dir = TempDir(t)
	}
	s, err := sandbox.Up(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { runCleanup(t, s.Purge) })
	return s
}

func runCleanup(t testing.TB, cleanup func(context.Context) error) {
	// t.Context is canceled before cleanup functions run.
	ctx, cancel := context.WithTimeout(context.Background(), testflag.Scale(time.Minute))
	defer cancel()
	require.NoError(t, cleanup(ctx))
}

// TempDir is like t.TempDir, but returns a path that is short enough for Unix sockets.
func TempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "ovn")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir
}
