// Package panictest finds recovered panics in logs.
//
// The server and the agent keep running after a panic, so a test can pass in spite of one. Every fixture
// that runs them therefore calls [CheckLog] or [Watch]. A test that expects a panic uses a [Recorder].
package panictest

import (
	"bytes"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// CheckLog fails the test if a log, in text or JSON, has a recovered panic. source names the log's writer.
func CheckLog(t testing.TB, source, log string) {
	t.Helper()
	for line := range strings.Lines(log) {
		if strings.Contains(line, panics.LogMessage) {
			withReadableStack := strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(line)
			t.Errorf("%s: %s", source, withReadableStack)
		}
	}
}

// CheckFile is CheckLog for a log file.
func CheckFile(t testing.TB, path string) {
	t.Helper()
	log, err := os.ReadFile(path)
	if err != nil {
		t.Errorf("looking for panics: %v", err)
		return
	}
	CheckLog(t, path, string(log))
}

// Watch returns a logger that writes to log, and calls CheckLog when the test ends. Call Watch before
// registering the cleanup that stops the server, so that the check covers the shutdown.
func Watch(t testing.TB, log *slog.Logger) *slog.Logger {
	r := &Recorder{}
	t.Cleanup(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		CheckLog(t, "the test process", r.text.String())
	})

	errorsOnly := slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelError})
	return slog.New(slog.NewMultiHandler(log.Handler(), errorsOnly))
}

// Recorder has a panics.Recoverer and a log to pass to the code under test. It is safe for concurrent use.
type Recorder struct {
	Panics *panics.Recoverer
	Log    *slog.Logger

	mu   sync.Mutex
	text bytes.Buffer
}

// NewRecorder returns a Recorder that has seen no panic.
func NewRecorder() *Recorder {
	r := &Recorder{Panics: &panics.Recoverer{}}
	r.Log = slog.New(slog.NewTextHandler(r, nil))
	return r
}

// Write implements io.Writer.
func (r *Recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

// Require checks the number of a task's panics, and that the log has exactly one stack for them,
// which names a function.
func (r *Recorder) Require(t testing.TB, task panics.Task, count int, function string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	require.Equal(t, count, r.Panics.Count(task), "%s", &r.text)
	stacks := regexp.MustCompile(`task=`+string(task)+` .*stack=.*`).FindAllString(r.text.String(), -1)
	require.Len(t, stacks, 1, "%s", &r.text)
	require.Contains(t, stacks[0], function)
}
