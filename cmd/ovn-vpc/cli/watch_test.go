package cli

import (
	"bufio"
	"context"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A watch must report the changes that happen while it is disconnected, and only those.
func TestWatchSurvivesDatabaseRestart(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(2*time.Minute))
	defer cancel()
	s := startEnvironment(t, envNoNorthd)
	command := func(args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, "ovn-vpc", append(args, "--nb", s.NB())...)
	}
	require.NoError(t, command("apply", "-f", "../../../examples/three-tier").Run())
	watch := command("get", "attachment", "web-1", "web-2", "-w", "-o", "name")
	stdout, err := watch.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, watch.Start())
	lines := bufio.NewScanner(stdout)
	requireLine := func(want string) {
		t.Helper()
		require.True(t, lines.Scan())
		require.Equal(t, want, lines.Text())
	}
	requireLine("attachment/shop/web-1")
	requireLine("attachment/shop/web-2")
	_, err = s.NBCtl(ctx, "set", "logical_switch_port", "shop/web-1", "up=true")
	require.NoError(t, err)
	requireLine("attachment/shop/web-1") // the monitor is running

	require.NoError(t, watch.Process.Signal(syscall.SIGSTOP))
	require.NoError(t, s.Down(ctx))
	require.NoError(t, s.Start(ctx))
	require.NoError(t, command("delete", "attachment", "web-2").Run())
	require.NoError(t, watch.Process.Signal(syscall.SIGCONT))
	require.True(t, lines.Scan())
	if lines.Text() == "attachment/shop/web-2" { // the loss of its port can show first, as a change of its status
		require.True(t, lines.Scan())
	}
	require.Equal(t, "attachment/shop/web-2 deleted", lines.Text())

	require.NoError(t, watch.Process.Signal(syscall.SIGINT))
	require.False(t, lines.Scan())
	require.NoError(t, watch.Wait())
}
