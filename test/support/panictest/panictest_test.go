package panictest_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// failureRecorder keeps the failures of a test instead of reporting them.
type failureRecorder struct {
	testing.TB
	failures []string
}

func (r *failureRecorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func logErrorAndPanic(log *slog.Logger) {
	log.Error("an ordinary error")
	new(panics.Recoverer).Do(log, panics.Failover, func() { panic("a defect") })
}

func TestWatchReportsAPanicThatTheLogDiscards(t *testing.T) {
	var r failureRecorder
	t.Run("server", func(t *testing.T) {
		r.TB = t
		logErrorAndPanic(panictest.Watch(&r, slog.New(slog.DiscardHandler)))
	})
	require.Len(t, r.failures, 1)
	require.Contains(t, r.failures[0], "logErrorAndPanic")
}

func TestCheckFileReportsAPanicInJSON(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer file.Close()
	logErrorAndPanic(slog.New(slog.NewJSONHandler(file, nil)))

	r := failureRecorder{TB: t}
	panictest.CheckFile(&r, file.Name())
	require.Len(t, r.failures, 1)
	require.Contains(t, r.failures[0], "a defect")
}
