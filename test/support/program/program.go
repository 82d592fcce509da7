// Package program builds the ovn-vpc binary and runs "ovn-vpc serve" for end-to-end tests.
package program

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// startTimeout limits the startup of a server, which loads up to 1,000 VPCs on a machine that may be busy.
var startTimeout = testflag.Scale(5 * time.Minute)

// stopTimeout limits the shutdown of a server.
var stopTimeout = testflag.Scale(time.Minute)

// Build returns the path of the ovn-vpc binary. It uses $OVN_VPC_TEST_PROGRAM, which the Makefile
// sets, or else builds the module in the directory root. Under -short, it skips the test.
func Build(t testing.TB, root string) string {
	t.Helper()
	testflag.SkipIfShort(t, "needs the ovn-vpc program")
	if path := os.Getenv("OVN_VPC_TEST_PROGRAM"); path != "" {
		return path
	}
	path := filepath.Join(t.TempDir(), "ovn-vpc")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", path, "./cmd/ovn-vpc")
	build.Dir = root
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return path
}

// Server is an "ovn-vpc serve" process. It can be killed and restarted, and then keeps its address
// and appends to the same log.
type Server struct {
	binary  string
	flags   []string
	logPath string
	address string
	cmd     *exec.Cmd
	exited  chan error // receives the result of cmd.Wait
}

// Serve starts a server without authentication and waits until it is ready. At the end of the test,
// the server must exit cleanly on SIGTERM, and must not have recovered from a panic.
func Serve(t testing.TB, binary string, flags ...string) *Server {
	t.Helper()
	s := &Server{binary: binary, flags: flags, logPath: filepath.Join(t.TempDir(), "log")}
	t.Cleanup(func() { panictest.CheckFile(t, s.logPath) })
	require.NoError(t, s.Start(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.stopGracefully(), "stopping the server") })
	return s
}

// URL returns the server's base URL.
func (s *Server) URL() string { return "http://" + s.address }

// PID returns the ID of the process, which changes with each Start.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Start starts the process and waits until it is ready. Use it to restart a server after Kill.
func (s *Server) Start(ctx context.Context) error {
	log, err := os.OpenFile(s.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("opening the server's log: %w", err)
	}
	args := append([]string{"serve", "--insecure", "--log-format", "json", "--listen", cmp.Or(s.address, "127.0.0.1:0")}, s.flags...)
	s.cmd, s.exited = exec.Command(s.binary, args...), make(chan error, 1)
	s.cmd.Stderr = log
	if err := errors.Join(s.cmd.Start(), log.Close()); err != nil {
		return fmt.Errorf("starting the server: %w", err)
	}
	go func() { s.exited <- s.cmd.Wait() }()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for ticker := time.NewTicker(20 * time.Millisecond); ; {
		if err = s.checkReady(ctx); err == nil {
			return nil
		}
		select {
		case <-ticker.C:
		case exitErr := <-s.exited:
			s.exited <- exitErr
			return fmt.Errorf("server exited during startup: %w: %s", exitErr, s.logTail())
		case <-ctx.Done():
			err = fmt.Errorf("timed out waiting for the server to become ready: %w: %s", err, s.logTail())
			return errors.Join(err, s.Kill())
		}
	}
}

// checkReady probes /readyz. On the first start it reads the listen address from the log.
func (s *Server) checkReady(ctx context.Context) error {
	if s.address == "" {
		for _, line := range s.readLog() {
			if line.Msg == "listening" {
				s.address = line.Address
			}
		}
		if s.address == "" {
			return errors.New("server is not listening yet")
		}
	}
	_, err := s.Get(ctx, "/readyz")
	return err
}

// Get sends a GET request and returns the response body. Any status other than 200 is an error.
func (s *Server) Get(ctx context.Context, path string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL()+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var body bytes.Buffer
	if _, err := body.ReadFrom(resp.Body); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", path, resp.Status, body.Bytes())
	}
	return body.Bytes(), nil
}

// Metrics returns the server's Prometheus metrics by name, summed over all label values.
func (s *Server) Metrics(ctx context.Context) (map[string]float64, error) {
	text, err := s.Get(ctx, "/metrics")
	if err != nil {
		return nil, err
	}
	values := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		series, number, ok := strings.Cut(strings.TrimSpace(line), " ")
		if ok && strings.Contains(series, "{") {
			number = line[strings.LastIndex(line, "}")+1:]
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if name, _, _ := strings.Cut(series, "{"); err == nil && name != "#" {
			values[name] += value
		}
	}
	return values, nil
}

// Kill sends SIGKILL and waits for the process to exit.
func (s *Server) Kill() error {
	if err := s.cmd.Process.Kill(); err != nil {
		return fmt.Errorf("killing the server: %w", err)
	}
	<-s.exited // the error says that the process was killed
	return nil
}

func (s *Server) stopGracefully() error {
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("server exited prematurely: %w: %s", err, s.logTail())
	}
	select {
	case err := <-s.exited:
		return err
	case <-time.After(stopTimeout):
		return errors.Join(errors.New("server did not exit on SIGTERM"), s.Kill())
	}
}

// logEntry is one line of the server's JSON log.
type logEntry struct {
	Level, Msg, Address string
	Status              int
	Text                string // the unparsed line
}

// readLog returns the log of this process and its predecessors.
func (s *Server) readLog() []logEntry {
	file, err := os.Open(s.logPath)
	if err != nil {
		return nil
	}
	defer file.Close()
	var lines []logEntry
	for text := bufio.NewScanner(file); text.Scan(); {
		var line logEntry
		if json.Unmarshal(text.Bytes(), &line) != nil {
			line.Level = "TEXT" // not JSON, such as a panic from the Go runtime
		}
		line.Text = text.Text()
		lines = append(lines, line)
	}
	return lines
}

// UnexpectedErrors returns the log lines that indicate a bug in the server: errors and crash
// output. It ignores status 503 and 504, which an unavailable or slow database causes.
func (s *Server) UnexpectedErrors() []string {
	var found []string
	for _, line := range s.readLog() {
		unavailable := line.Status == http.StatusServiceUnavailable || line.Status == http.StatusGatewayTimeout
		if line.Level == "ERROR" && !unavailable || line.Level == "TEXT" {
			found = append(found, line.Text)
		}
	}
	return found
}

// logTail returns the last lines of the log for error messages.
func (s *Server) logTail() string {
	lines := s.readLog()
	var text []string
	for _, line := range lines[max(0, len(lines)-20):] {
		text = append(text, line.Text)
	}
	return strings.Join(text, "\n")
}
