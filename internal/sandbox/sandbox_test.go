package sandbox_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestRestartKeepsDatabases(t *testing.T) {
	ctx := t.Context()
	o := sandbox.Options{Dir: filepath.Join(labtest.TempDir(t), "box"), Root: labtest.Root()}
	s := labtest.NewTestSandbox(t, o)
	_, err := s.NBCtl(ctx, "--wait=sb", "ls-add", "kept")
	require.NoError(t, err)
	first := readPIDs(t, s)
	require.Len(t, first, 3)

	again := labtest.NewTestSandbox(t, o)
	require.Equal(t, first, readPIDs(t, again), "a second Up must not restart the daemons")
	require.Equal(t, []string{"OVN_NB_DB=" + s.NB(), "OVN_SB_DB=" + s.SB()}, again.Env())

	require.NoError(t, s.Down(ctx))
	requireRunning(t, s, false)
	for _, pid := range first {
		line, err := os.ReadFile(filepath.Join("/proc", pid, "cmdline"))
		require.Truef(t, err != nil || len(line) == 0, "process %s is still running: %q", pid, line)
	}
	for _, pattern := range []string{"*.sock", "*.ctl", "*.pid"} {
		require.Empty(t, globFiles(t, s, pattern))
	}
	require.NoError(t, s.Down(ctx), "Down must be idempotent")

	opened, err := sandbox.Open(s.Dir())
	require.NoError(t, err)
	require.NoError(t, opened.Start(ctx))
	requireRunning(t, opened, true)
	out, err := opened.NBCtl(ctx, "--bare", "--columns=name", "list", "Logical_Switch")
	require.NoError(t, err)
	require.Equal(t, "kept", strings.TrimSpace(out), "Down must keep the databases")

	require.NoError(t, opened.Purge(ctx))
	require.NoDirExists(t, s.Dir())
	_, err = sandbox.Open(s.Dir())
	require.ErrorContains(t, err, "sandbox not found")
}

func TestVXLANLimitsTunnelKeys(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{VXLAN: true})
	out, err := s.NBCtl(t.Context(), "get", "NB_Global", ".", "options:max_tunid")
	require.NoError(t, err)
	require.Equal(t, `"4095"`, strings.TrimSpace(out))
}

func TestClusterSurvivesLossOfOneServer(t *testing.T) {
	testflag.FullOnly(t)
	ctx := t.Context()
	s := labtest.NewTestSandbox(t, sandbox.Options{NBServers: 3})
	require.Len(t, readPIDs(t, s), 5)
	_, err := s.NBCtl(ctx, "--wait=sb", "ls-add", "kept")
	require.NoError(t, err)
	require.NoError(t, s.Stop(ctx, "nb1"))
	require.Eventually(t, func() bool {
		_, err := s.NBCtl(ctx, "--wait=sb", "--may-exist", "ls-add", "more")
		return err == nil
	}, testflag.Scale(30*time.Second), 100*time.Millisecond, "the remaining two servers must elect a leader")
	require.NoError(t, s.Start(ctx))
	requireRunning(t, s, true)
}

func TestNoNorthdStartsOnlyNorthbound(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	require.Len(t, readPIDs(t, s), 1)
	require.Empty(t, s.SB())
	require.Equal(t, []string{"OVN_NB_DB=" + s.NB()}, s.Env())
	_, err := s.NBCtl(t.Context(), "get", "NB_Global", ".", "nb_cfg")
	require.NoError(t, err, "the NB_Global row must exist")
	require.ErrorContains(t, s.Stop(t.Context(), "northd"), `daemon "northd" not found`)
}

func TestUpRejectsInvalidOptions(t *testing.T) {
	testflag.SkipIfShort(t, "needs OVN")
	ctx := t.Context()
	nonEmptyDir := labtest.TempDir(t)
	require.NoError(t, os.WriteFile(filepath.Join(nonEmptyDir, "unrelated"), nil, 0o600))
	_, err := sandbox.Up(ctx, sandbox.Options{Dir: nonEmptyDir})
	require.ErrorContains(t, err, `contains "unrelated"`)
	require.FileExists(t, filepath.Join(nonEmptyDir, "unrelated"))
	require.NoFileExists(t, filepath.Join(nonEmptyDir, "sandbox.json"))

	_, err = sandbox.Up(ctx, sandbox.Options{Dir: "/tmp/" + strings.Repeat("x", 120)})
	require.ErrorContains(t, err, "the limit is 107")
	_, err = sandbox.Up(ctx, sandbox.Options{})
	require.ErrorContains(t, err, "directory is required")

	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	_, err = sandbox.Up(ctx, sandbox.Options{Dir: s.Dir(), VXLAN: true, Root: labtest.Root()})
	require.ErrorContains(t, err, "created without --vxlan")
	requireRunning(t, s, true)
}

// The PID in a stale PID file may have been reused by an unrelated process.
func TestStalePIDFileIsIgnored(t *testing.T) {
	ctx := t.Context()
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	other := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	require.NoError(t, s.Down(ctx))
	otherPID := readPIDs(t, other)[0]
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir(), "nb.pid"), []byte(otherPID+"\n"), 0o600))

	requireRunning(t, s, false)
	require.NoError(t, s.Down(ctx))
	requireRunning(t, other, true)
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir(), "nb.pid"), []byte(otherPID+"\n"), 0o600))
	require.NoError(t, s.Start(ctx), "Start must ignore the stale PID file")
	require.NotEqual(t, readPIDs(t, other), readPIDs(t, s))
}

func TestPurgeAllRemovesOnlySandboxesUnderRoot(t *testing.T) {
	ctx := t.Context()
	outside := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	root := labtest.TempDir(t)
	for _, dir := range []string{"a", "deep/b"} {
		labtest.NewTestSandbox(t, sandbox.Options{Dir: filepath.Join(root, dir), NoNorthd: true})
	}
	require.NoError(t, os.WriteFile(filepath.Join(root, "unrelated"), nil, 0o600))
	require.NoError(t, sandbox.PurgeAll(ctx, root))
	require.NoDirExists(t, filepath.Join(root, "a"))
	require.NoDirExists(t, filepath.Join(root, "deep/b"))
	require.FileExists(t, filepath.Join(root, "unrelated"))
	requireRunning(t, outside, true)
}

func TestFailedStartLeavesNoDaemons(t *testing.T) {
	ctx := t.Context()
	o := sandbox.Options{Dir: labtest.TempDir(t), Root: labtest.Root()}
	s := labtest.NewTestSandbox(t, o)
	require.NoError(t, s.Down(ctx))
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir(), "sb.db"), []byte("no database"), 0o600))
	_, err := sandbox.Up(ctx, o)
	require.ErrorContains(t, err, "sb.db")
	require.Empty(t, globFiles(t, s, "*.pid"))
}

func TestMissingProgramsNameTheirPackages(t *testing.T) {
	testflag.SkipIfShort(t, "needs OVN")
	t.Setenv("PATH", t.TempDir())
	_, err := sandbox.FindBinaries("", "ovsdb-server")
	require.NoError(t, err, "system directories must be searched even if they are not in PATH")

	bin := &sandbox.Binaries{}
	_, err = bin.Run(t.Context(), "ovn-no-such-thing", "x")
	var missing *sandbox.MissingError
	require.ErrorAs(t, err, &missing)

	err = &sandbox.MissingError{Programs: []string{"ovn-northd", "ovsdb-server", "ovn-nbctl"}}
	require.ErrorContains(t, err, "apt-get install --no-install-recommends openvswitch-common ovn-central ovn-common")
}

func requireRunning(t *testing.T, s *sandbox.Sandbox, want bool) {
	t.Helper()
	running, err := s.Running()
	require.NoError(t, err)
	require.Equal(t, want, running)
}

// readPIDs returns the contents of the sandbox's PID files.
func readPIDs(t *testing.T, s *sandbox.Sandbox) []string {
	t.Helper()
	var pids []string
	for _, file := range globFiles(t, s, "*.pid") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		pids = append(pids, strings.TrimSpace(string(text)))
	}
	return pids
}

func globFiles(t *testing.T, s *sandbox.Sandbox, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(s.Dir(), pattern))
	require.NoError(t, err)
	return files
}
