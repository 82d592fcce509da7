// Package panictest checks that a panic was logged and counted.
package panictest

import (
	"bytes"
	"log/slog"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// Recorder has a guard and a log to pass to the code under test. It is safe for concurrent use.
type Recorder struct {
	Guard *panics.Guard
	Log   *slog.Logger

	mu   sync.Mutex
	text bytes.Buffer
}

// NewRecorder returns a Recorder that has seen no panic.
func NewRecorder() *Recorder {
	r := &Recorder{Guard: &panics.Guard{}}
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
	require.Equal(t, count, r.Guard.Count(task), "%s", &r.text)
	stacks := regexp.MustCompile(`task=`+string(task)+` .*stack=.*`).FindAllString(r.text.String(), -1)
	require.Len(t, stacks, 1, "%s", &r.text)
	require.Contains(t, stacks[0], function)
}
