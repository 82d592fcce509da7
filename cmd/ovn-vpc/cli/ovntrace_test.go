package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// startScratchTrace starts "trace --ovn -f", which creates a temporary OVN instance in dir.
func startScratchTrace(t *testing.T, dir string) *exec.Cmd {
	cmd := exec.Command("ovn-vpc", "trace", "web-1", "db-1", "tcp/5432", "-f", "../../../examples/three-tier", "--ovn", "--timeout", "2m")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "OVN_NB_DB=", "OVN_SB_DB=", "OVN_VPC_SERVER=")
	require.NoError(t, cmd.Start())
	return cmd
}

// findProcesses returns, by PID, the command lines of processes that have dir as an argument or as
// TMPDIR: the trace, its supervisor and the OVN daemons.
func findProcesses(t *testing.T, dir string) map[int]string {
	found := map[int]string{}
	entries, err := os.ReadDir("/proc")
	require.NoError(t, err)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		env, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "environ"))
		if strings.Contains(string(line), dir) || strings.Contains(string(env), "TMPDIR="+dir) && len(line) > 0 {
			found[pid] = strings.ReplaceAll(string(line), "\x00", " ")
		}
	}
	return found
}

// requireCleanedUp waits until dir is empty and no process uses it.
func requireCleanedUp(t *testing.T, dir string) {
	require.Eventually(t, func() bool {
		entries, err := os.ReadDir(dir)
		return err == nil && len(entries) == 0 && len(findProcesses(t, dir)) == 0
	}, time.Minute, 20*time.Millisecond, "left in %s: %v", dir, findProcesses(t, dir))
}

// The trace is killed at each stage of startup, identified by the file that has just appeared.
func TestKilledTraceRemovesTemporaryOVN(t *testing.T) {
	for _, stage := range []string{"", "box", "box/nb.pid", "box/sb.sock", "box/northd.pid"} {
		t.Run(strings.ReplaceAll(stage, "/", "-"), func(t *testing.T) {
			dir := labtest.TempDir(t)
			cmd := startScratchTrace(t, dir)
			require.Eventually(t, func() bool {
				matches, err := filepath.Glob(filepath.Join(dir, "*", stage))
				return err == nil && len(matches) > 0
			}, time.Minute, time.Millisecond)
			require.NoError(t, cmd.Process.Signal(syscall.SIGKILL))
			require.Error(t, cmd.Wait())
			requireCleanedUp(t, dir)
		})
	}
}

// findSupervisor returns the PID of the process that runs the OVN instance in dir, or 0.
func findSupervisor(t *testing.T, dir string) int {
	for pid, line := range findProcesses(t, dir) {
		if strings.HasSuffix(line, "sandbox "+supervisorCommand+" ") {
			return pid
		}
	}
	return 0
}

// The supervisor is killed after a random delay. Its daemons must exit, and the next trace must
// remove its files.
func TestKilledSupervisorLeavesNoProcesses(t *testing.T) {
	random := testflag.Rand(t.Name())
	dir := labtest.TempDir(t)
	for range testflag.Cases(4, 12) {
		cmd := startScratchTrace(t, dir)
		supervisor := 0
		require.Eventually(t, func() bool {
			supervisor = findSupervisor(t, dir)
			return supervisor != 0
		}, time.Minute, time.Millisecond)
		delay := time.Duration(random.IntN(600)) * time.Millisecond
		<-time.After(delay)
		if err := syscall.Kill(supervisor, syscall.SIGKILL); err != nil {
			require.ErrorIs(t, err, syscall.ESRCH, "kill may fail only if the supervisor has exited")
		}
		_ = cmd.Wait() // the trace fails unless it finished before the kill
		require.Eventually(t, func() bool { return len(findProcesses(t, dir)) == 0 }, time.Minute, 20*time.Millisecond,
			"killed after %s, left: %v", delay, findProcesses(t, dir))
	}
	var exit *exec.ExitError
	require.ErrorAs(t, startScratchTrace(t, dir).Wait(), &exit)
	require.Equal(t, exitCheckFailed, exit.ExitCode())
	requireCleanedUp(t, dir)
}

func TestNextTraceRemovesFilesOfKilledSupervisor(t *testing.T) {
	dir := labtest.TempDir(t)
	cmd := startScratchTrace(t, dir)
	require.Eventually(t, func() bool {
		matches, err := filepath.Glob(filepath.Join(dir, "*", "box", "northd.pid"))
		return err == nil && len(matches) > 0
	}, time.Minute, time.Millisecond)
	if supervisor := findSupervisor(t, dir); supervisor != 0 {
		require.NoError(t, syscall.Kill(supervisor, syscall.SIGKILL))
	}
	_ = cmd.Wait() // the trace fails unless it finished before the kill
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.NotEmpty(t, entries, "the supervisor finished before it was killed")
	again := startScratchTrace(t, dir)
	var exit *exec.ExitError
	require.ErrorAs(t, again.Wait(), &exit)
	require.Equal(t, exitCheckFailed, exit.ExitCode())
	requireCleanedUp(t, dir)
}
