package cli

import (
	"bytes"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An interrupt ends a command also while it waits for more of its input.
func TestInterruptedInput(t *testing.T) {
	cmd := exec.Command("ovn-vpc", "validate", "-f", "-")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	late := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	_, err = stdin.Write(bytes.Repeat([]byte("#\n"), 100<<10)) // more than a pipe holds: it is being read
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, exitFailure, cmd.ProcessState.ExitCode(), "it has hung")
	require.Contains(t, stderr.String(), "interrupted")
}
