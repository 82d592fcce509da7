package hosts

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const pollInterval = time.Second

// timeout limits each script and each wait. An emulated guest on a busy machine needs minutes to boot.
var timeout = testflag.Scale(15 * time.Minute)

// A Shell runs bash scripts as root, on a host or in the test's own namespaces.
// A script fails at its first failing command.
type Shell struct {
	Name string
	// enter is the command that the arguments of bash are appended to.
	enter []string
}

// Try runs a script, and returns its standard output without surrounding space.
// The error includes the script and all of its output.
func (s *Shell) Try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.enter[0], s.enter[1:]...)
	cmd.Args = append(cmd.Args, "bash", "-euo", "pipefail", "-c", script)
	cmd.WaitDelay = timeout / 10
	var stdout, stderr strings.Builder
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n--- script\n%s\n--- output\n%s%s", s.Name, err, strings.TrimSpace(script), &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// Run is like Try, but ends the test if the script fails.
func (s *Shell) Run(t *testing.T, script string) string {
	t.Helper()
	output, err := s.Try(script)
	if err != nil {
		t.Fatal(err)
	}
	return output
}

// Wait repeats a script until it succeeds, and returns its output. It logs the error once a minute.
func (s *Shell) Wait(t *testing.T, script string) string {
	t.Helper()
	deadline := time.After(timeout)
	report := time.Tick(time.Minute)
	for {
		output, err := s.Try(script)
		if err == nil {
			return output
		}
		select {
		case <-deadline:
			t.Fatalf("still failing after %s: %v", timeout, err)
		case <-report:
			t.Log("still waiting:", err)
		case <-time.After(pollInterval):
		}
	}
}

// WriteFile creates a file. The content must end with a newline.
func (s *Shell) WriteFile(t *testing.T, path, content string) {
	t.Helper()
	require.True(t, strings.HasSuffix(content, "\n"), "the content of %s must end with a newline", path)
	s.Run(t, fmt.Sprintf("cat >%s <<'END_OF_FILE'\n%sEND_OF_FILE", path, content))
}
