package panics_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func explode() error { panic("a defect") }

func TestRunReturnsOrdinaryResults(t *testing.T) {
	r := panictest.NewRecorder()
	require.NoError(t, r.Panics.Run(r.Log, panics.Drift, func() error { return nil }))
	require.Same(t, io.EOF, r.Panics.Run(r.Log, panics.Drift, func() error { return io.EOF }))
	require.Zero(t, r.Panics.Count(panics.Drift))
}

func TestRunReportsAPanicOnceWithItsOriginalStack(t *testing.T) {
	for name, work := range map[string]func() error{
		"direct":       explode,
		"returned":     func() error { return errors.Join(io.EOF, fmt.Errorf("helper: %w", panics.Catch(explode))) },
		"raised again": func() error { panic(panics.Catch(explode)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := panictest.NewRecorder()
			err := r.Panics.Run(r.Log, panics.Request, func() error { return r.Panics.Run(r.Log, panics.Edit, work) })
			require.ErrorContains(t, err, "internal error: a defect")
			require.NotContains(t, err.Error(), "explode", "clients must not see the stack")
			r.Require(t, panics.Edit, 1, "explode")
			require.Zero(t, r.Panics.Count(panics.Request))
		})
	}
}

func TestEachTaskLogsOneStackPerMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recoverer panics.Recoverer
		var text strings.Builder
		log := slog.New(slog.NewTextHandler(&text, nil))
		for range 150 {
			require.Error(t, recoverer.Run(log, panics.DNSQuery, explode))
			time.Sleep(time.Second)
		}
		require.Error(t, recoverer.Run(log, panics.Plugs, explode))
		require.Equal(t, 150, recoverer.Count(panics.DNSQuery))
		require.Equal(t, 3, strings.Count(text.String(), "task=dns-query"))
		require.Equal(t, 1, strings.Count(text.String(), "task=plugs"))
	})
}
