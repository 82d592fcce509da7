// Package console_test tests the web console in headless Chromium, against a real server and database.
package console_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const root = "../.."

// newCommand returns a command in its own process group, which is killed when the test ends or times out.
func newCommand(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(15*time.Minute))
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func TestConsoleInBrowser(t *testing.T) { runBrowserTest(t, "browser_test.js") }

func TestConsoleGivesCurrentAnswers(t *testing.T) { runBrowserTest(t, "answers_test.js") }

// runBrowserTest runs a script with a sandbox of its own.
func runBrowserTest(t *testing.T, script string) {
	t.Parallel()
	testflag.SkipIfShort(t, "needs Chromium")
	testflag.FullOnly(t)
	require.DirExists(t, "node_modules", "run make setup-full")
	require.DirExists(t, root+"/server/console/static/assets", "run make build")
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "run make setup-full")

	ovn := labtest.NewTestSandbox(t, sandbox.Options{})
	cmd := newCommand(t, "node", script)
	cmd.Env = append(os.Environ(), "PROGRAM="+program.Build(t, root), "CHROMIUM="+chromium, "WORK_DIR="+t.TempDir(),
		"OVN_NB_DB="+ovn.NB(), "OVN_SB_DB="+ovn.SB(), "OVN_VPC_SERVER=", fmt.Sprint("ATTACHMENTS_PER_TIER=", testflag.Cases(10, 200)))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Logf("%s", out)
}

func TestMakeConsoleServesExampleAndCleansUp(t *testing.T) {
	dir, err := os.MkdirTemp("", "console") // t.TempDir is too long for socket paths
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	cmd := newCommand(t, root+"/hack/console/run.sh", filepath.Dir(program.Build(t, root)))
	cmd.Env, cmd.Stderr = append(os.Environ(), "TMPDIR="+dir, "PORT=0"), os.Stderr
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	line, err := bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err)

	url := regexp.MustCompile(`http://\S+`).FindString(line) + "v1/vpcs/shop/history/2"
	client := http.Client{Timeout: time.Minute}
	response, getErr := client.Get(url)

	require.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)) // as Ctrl-C does
	require.NoError(t, cmd.Wait())
	require.NoError(t, getErr)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusOK, response.StatusCode)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
