package wire_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// adoptDaemons makes this process the parent of the daemons that detach during the test, so that
// reapController can get their exit status. See PR_SET_CHILD_SUBREAPER in prctl(2).
func adoptDaemons(t *testing.T) {
	require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
	t.Cleanup(func() { require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)) })
}

// waitForReconnectedControllers waits until all chassis have caught up with the southbound database.
// The test must call adoptDaemons before it starts the lab.
func (w *wireLab) waitForReconnectedControllers(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*changeTimeout)
	defer cancel()
	for {
		// After a crash, an unlimited wait would use up all the time.
		attempt, cancelAttempt := context.WithTimeout(ctx, waitTimeout)
		err := w.lab.WaitHV(attempt)
		cancelAttempt()
		if restarted := w.restartCrashedControllers(t); err == nil && !restarted {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("a chassis has not caught up with the southbound database: %v", err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// restartCrashedControllers restarts each ovn-controller that had the known crash, as its systemd
// unit would, and reports whether there was one. Any other exit fails the test.
func (w *wireLab) restartCrashedControllers(t *testing.T) (restarted bool) {
	t.Helper()
	for _, h := range w.lab.Hypervisors {
		status, hasExited := w.reapController(t, h)
		if !hasExited {
			continue
		}
		w.requireKnownCrash(t, h, status)
		t.Logf("restarting ovn-controller %s on %s after its known crash on reconnecting", w.ovnVersion, h.Name)
		require.NoError(t, h.Start(t.Context(), "controller"))
		restarted = true
	}
	return restarted
}

// reapController returns the exit status of a hypervisor's ovn-controller, if it has exited.
func (w *wireLab) reapController(t *testing.T, h *lab.Hypervisor) (status unix.WaitStatus, hasExited bool) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(w.lab.Dir(), h.Name, "controller.pid"))
	require.NoError(t, err, "ovn-controller on %s has exited:\n%s", h.Name, w.readLatestControllerLog(t, h))
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	reaped, err := unix.Wait4(pid, &status, unix.WNOHANG, nil)
	require.NoError(t, err, "ovn-controller is not a child process: call adoptDaemons first")
	return status, reaped == pid
}

// southboundConnected matches the log message for each connection to the southbound database.
var southboundConnected = regexp.MustCompile(`(?m)\|reconnect\|INFO\|tcp:\S+: connected$`)

// requireKnownCrash checks that ovn-controller has exited for the cause that OVN's commit a0a5dd8ce
// fixed. After a reconnection, OVN 23.03 frees all southbound rows while the health checks still
// point to theirs. The result is a segmentation fault, without a log message.
func (w *wireLab) requireKnownCrash(t *testing.T, h *lab.Hypervisor, status unix.WaitStatus) {
	t.Helper()
	log := w.readLatestControllerLog(t, h)
	monitors, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=_uuid", "list", "Service_Monitor")
	require.NoError(t, err)

	var difference string
	switch {
	case w.ovnVersion > "23.03":
		difference = "OVN " + w.ovnVersion + " has the fix"
	case status.Signal() != unix.SIGSEGV:
		difference = "it had no segmentation fault"
	case len(southboundConnected.FindAllString(log, -1)) < 2:
		difference = "it had not reconnected"
	case strings.TrimSpace(monitors) == "":
		difference = "there are no health checks"
	default:
		return
	}
	t.Fatalf("ovn-controller on %s exited with wait status %#x. This is not its known crash, because %s:\n%s", h.Name, status, difference, log)
}

// readLatestControllerLog returns the log of a hypervisor's latest ovn-controller process.
func (w *wireLab) readLatestControllerLog(t *testing.T, h *lab.Hypervisor) string {
	t.Helper()
	runs := strings.Split(w.readControllerLog(t, h), "|vlog|INFO|opened log file")
	return runs[len(runs)-1]
}
