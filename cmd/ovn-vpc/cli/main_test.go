package cli

import (
	"bytes"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInterruptCancelsReadFromStdin(t *testing.T) {
	cmd := exec.Command("ovn-vpc", "validate", "-f", "-")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	watchdog := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
	defer watchdog.Stop()
	_, err = stdin.Write(bytes.Repeat([]byte("#\n"), 100<<10)) // exceeds the pipe buffer, so the command is reading
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, exitFailure, cmd.ProcessState.ExitCode(), "the command ignored SIGINT")
	require.Contains(t, stderr.String(), "interrupted")
}
