package agent

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
)

// startFakeController starts a process with a command line, and creates the control socket for its PID.
// The socket remains after stop, as it does after a crash.
func startFakeController(t *testing.T, dirs vswitchdb.ControllerDirs, commandLine string) (stop func()) {
	cmd := exec.Command("sh", append([]string{"-c", "echo ready; read line; exit 0"}, strings.Fields(commandLine)...)...)
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	stop = func() {
		stdin.Close()
		cmd.Wait()
	}
	t.Cleanup(stop)

	// The kernel shows the command line only some time after Start has returned.
	_, err = bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dirs.Run, fmt.Sprintf("ovn-controller.%d.ctl", cmd.Process.Pid)), nil, 0o600))
	return stop
}

func TestChassisOverrideFollowsController(t *testing.T) {
	for name, c := range map[string]struct {
		commandLines []string
		file, want   string
	}{
		"no override":       {commandLines: []string{"ovn-controller --no-chdir -vconsole:info"}},
		"short option":      {commandLines: []string{"/usr/bin/ovn-controller -n edge"}, want: "edge"},
		"attached value":    {commandLines: []string{"ovn-controller -nedge"}, want: "edge"},
		"long option":       {commandLines: []string{"ovn-controller --chassis edge"}, want: "edge"},
		"last option":       {commandLines: []string{"ovn-controller -n old --chassis=edge"}, want: "edge"},
		"option of wrapper": {commandLines: []string{"nice -n 5 ovn-controller"}},
		"another program":   {commandLines: []string{"tail -n 5"}},
		"second controller": {commandLines: []string{"ovn-controller -n edge", "ovn-controller"}},
		"file":              {commandLines: []string{"ovn-controller"}, file: "file\nignored\n", want: "file"},
		"only the file":     {file: "file", want: "file"},
		"option and file":   {commandLines: []string{"ovn-controller -n edge"}, file: "file\n", want: "edge"},
	} {
		t.Run(name, func(t *testing.T) {
			dirs := vswitchdb.ControllerDirs{Run: t.TempDir(), Config: t.TempDir()}
			if c.file != "" {
				require.NoError(t, os.WriteFile(filepath.Join(dirs.Config, "system-id-override"), []byte(c.file), 0o600))
			}
			for _, commandLine := range c.commandLines {
				startFakeController(t, dirs, commandLine)
			}

			got, err := ResolveChassisOverride(dirs, t.TempDir())
			require.NoError(t, err)
			require.Equal(t, c.want, got)
		})
	}
}

func TestChassisOverrideOutlastsController(t *testing.T) {
	dirs := vswitchdb.ControllerDirs{Run: t.TempDir(), Config: t.TempDir()}
	stateDir := filepath.Join(t.TempDir(), "state")
	requireOverride := func(want string) {
		t.Helper()
		got, err := ResolveChassisOverride(dirs, stateDir)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}

	stop := startFakeController(t, dirs, "ovn-controller -n edge")
	requireOverride("edge")
	stop()
	requireOverride("edge")

	stop = startFakeController(t, dirs, "ovn-controller")
	requireOverride("")

	// A name from the file is not remembered, because the agent can always read the file.
	file := filepath.Join(dirs.Config, "system-id-override")
	require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))
	requireOverride("old")
	stop()
	require.NoError(t, os.Remove(file))
	requireOverride("")
}
