package cli

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// screen is a terminal that both streams of an app write to. It needs the fake clock of synctest.
type screen struct {
	bytes.Buffer
	app *app
}

func newScreen(t *testing.T, stdin io.Reader) *screen {
	s := &screen{}
	s.app = newApp(stdin, s, s, func(string) string { return "" })
	s.app.status.terminal = s
	s.app.status.start("ovn-vpc test")
	t.Cleanup(func() {
		s.app.status.stop()
		time.Sleep(statusInterval) // ends the goroutine
	})
	return s
}

// after advances the clock, and returns the visible text.
func (s *screen) after(d time.Duration) string {
	time.Sleep(d)
	synctest.Wait()
	s.app.status.mu.Lock()
	defer s.app.status.mu.Unlock()
	return renderTerminal(s.String())
}

// renderTerminal applies the carriage returns in a text.
func renderTerminal(output string) string {
	var lines []string
	for line := range strings.SplitSeq(output, "\n") {
		visible := ""
		for part := range strings.SplitSeq(line, "\r") {
			visible = part + visible[min(len(part), len(visible)):]
		}
		lines = append(lines, strings.TrimRight(visible, " "))
	}
	return strings.Join(lines, "\n")
}

func TestStatusLineYieldsToOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScreen(t, nil)
		s.app.flags.timeout = time.Hour
		ctx, cancel := s.app.withTimeout(t.Context())
		defer cancel()
		require.Empty(t, s.after(time.Second))
		require.Equal(t, "ovn-vpc test: working (2s)", s.after(time.Second))

		progress.Report(ctx, "%s", strings.Repeat("\x1b", 100))
		require.Equal(t, "ovn-vpc test: "+strings.Repeat("?", 65), s.after(time.Second))
		progress.ReportVPCs(ctx, "checking", 1, 3)
		require.Equal(t, "ovn-vpc test: checking: 1 of 3 VPCs (4s)", s.after(time.Second))

		s.app.printer.Noticef("warning")
		require.Equal(t, "warning\novn-vpc test: checking: 1 of 3 VPCs (5s)", s.after(time.Second))
		s.app.printer.Printf("result")
		require.NoError(t, s.app.printer.Out.Flush())
		require.Equal(t, "warning\nresult", s.after(time.Minute))
	})
}

func TestStatusLinePausesForInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stdin, keyboard := io.Pipe()
		s := newScreen(t, stdin)
		require.NotEmpty(t, s.after(statusDelay))
		go func() { _, _ = io.ReadAll(s.app.stdin) }()
		require.Empty(t, s.after(time.Minute))
		require.NoError(t, keyboard.Close())
		require.Empty(t, s.after(time.Second))
		require.Equal(t, "ovn-vpc test: working (2s)", s.after(time.Second))
	})
}

func TestOnlyTheDefaultTimeoutRestarts(t *testing.T) {
	for isSet, expected := range map[bool]error{false: nil, true: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			a := newTestApp(io.Discard, io.Discard)
			a.flags.timeout = defaultTimeout
			a.flags.isSet = func(string) bool { return isSet }
			ctx, cancel := a.withTimeout(t.Context())
			defer cancel()
			for range 3 {
				time.Sleep(defaultTimeout * 2 / 3) // on the fake clock
				progress.Report(ctx, "step")
			}
			require.Equal(t, expected, ctx.Err())
			<-ctx.Done()
			require.ErrorIs(t, ctx.Err(), context.DeadlineExceeded)
		})
	}
}

func TestBlockedCommandShowsProgressOnlyOnATerminal(t *testing.T) {
	socket := filepath.Join(labtest.TempDir(t), "nb.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	defer listener.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(time.Minute))
	defer cancel()
	newCommand := func() *exec.Cmd { return exec.CommandContext(ctx, "ovn-vpc", "get", "vpcs", "--nb", "unix:"+socket) }

	var redirected bytes.Buffer
	withoutTerminal := newCommand()
	withoutTerminal.Stderr = &redirected
	require.NoError(t, withoutTerminal.Start())
	conn, err := listener.Accept() // this command is the older one
	require.NoError(t, err)
	defer conn.Close()

	withTerminal := newCommand()
	terminal, err := pty.Start(withTerminal)
	require.NoError(t, err)
	defer terminal.Close()
	var output bytes.Buffer
	for !strings.Contains(output.String(), "ovn-vpc get: connecting to the northbound database (") {
		_, err := io.CopyN(&output, terminal, 1)
		require.NoError(t, err, output.String())
	}
	require.NoError(t, withTerminal.Process.Signal(os.Interrupt))
	require.NoError(t, withoutTerminal.Process.Signal(os.Interrupt))
	_, err = io.Copy(&output, terminal)
	require.ErrorIs(t, err, syscall.EIO, "the command has closed the terminal")
	require.Error(t, withTerminal.Wait())
	require.Error(t, withoutTerminal.Wait())

	const onlyTheError = `\Aerror: interrupted.*\n\z`
	require.Regexp(t, onlyTheError, renderTerminal(output.String()))
	require.Regexp(t, onlyTheError, redirected.String())
}
