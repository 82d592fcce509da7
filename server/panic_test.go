package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// The methods of these databases panic, because the embedded interfaces are nil.
type (
	brokenNorthbound struct{ nbdb.Database }
	brokenSouthbound struct{ engine.Southbound }
)

// brokenSync is a database that can be monitored, but then panics in each read of the cache.
type brokenSync struct{ brokenNorthbound }

func (brokenSync) Monitor(ctx context.Context, h nbdb.Handler, _ ...nbdb.Query) error {
	h.Update(nil)
	h.Ready(func(context.Context) error { panic("a defect") })
	<-ctx.Done()
	return ctx.Err()
}

// newBrokenServer returns a server with all loops, whose databases panic.
func newBrokenServer(t *testing.T, nb nbdb.Database, now func() time.Time) *testServer {
	s := &testServer{logs: &servertest.LogBuffer{}}
	s.token, s.tokenLine = newToken(t, "all", auth.Viewer, "*")
	e := engine.New(nb, "default", "server")
	e.SB = brokenSouthbound{}
	e.Log = slog.New(slog.NewTextHandler(s.logs, nil))
	var err error
	s.Server, err = New(Options{
		Engine:        e,
		TokenFile:     servertest.NewTokenFile(t, s.tokenLine),
		Drift:         api.DriftModeRepair,
		DriftInterval: time.Second,
		ProbeInterval: time.Second,
		Metrics:       prometheus.NewRegistry(),
		Log:           e.Log,
		Now:           now,
		Rand:          func() uint64 { return 7 },
	})
	require.NoError(t, err)
	return s
}

// runForAMinute needs the clock of synctest. The server keeps running until the test ends.
func (s *testServer) runForAMinute(t *testing.T) {
	stopped := make(chan error)
	go func() { stopped <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.ErrorIs(t, <-stopped, context.Canceled) })
	time.Sleep(time.Minute)
	synctest.Wait()
}

// requireRestarts checks that a task has panicked repeatedly in that minute, but with pauses.
func (s *testServer) requireRestarts(t *testing.T, task panics.Task) {
	t.Helper()
	count := s.engine.Panics.Count(task)
	require.Greater(t, count, 10, task)
	require.Less(t, count, 200, task)
	require.Regexp(t, fmt.Sprintf(`task=%s .*stack="goroutine`, task), s.logs.String())
	require.Contains(t, servertest.Scrape(t, s.registry), fmt.Sprintf(`ovn_vpc_panics_total{task=%q} %d`, task, count))
}

func TestMonitorsAndProbesSurvivePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBrokenServer(t, brokenNorthbound{}, time.Now)
		s.recordProbe(probe.LivenessReport{Northd: health.Northd{State: health.NorthdResponsive}})
		s.runForAMinute(t)
		for _, task := range []panics.Task{panics.Watch, panics.Failover, panics.Probe} {
			s.requireRestarts(t, task)
		}
		require.Subset(t, servertest.Scrape(t, s.registry),
			[]string{"ovn_vpc_nb_connected 0", `ovn_vpc_failover_failing{step="monitor"} 1`, `ovn_vpc_northd_state{state="unknown"} 1`})
	})
}

func TestLoopsThatReadTheCacheSurvivePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBrokenServer(t, brokenSync{}, time.Now)
		s.runForAMinute(t)
		s.requireRestarts(t, panics.Expiry)
		s.requireRestarts(t, panics.Drift)
		require.Positive(t, s.engine.Panics.Count(panics.Metrics), "the scrapes have succeeded although collectors panic")
	})
}

func TestTokenReloadSurvivesPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isBroken atomic.Bool
		s := newBrokenServer(t, brokenNorthbound{}, func() time.Time {
			if isBroken.Load() {
				panic("a defect")
			}
			return time.Now()
		})
		isBroken.Store(true)
		s.runForAMinute(t)
		isBroken.Store(false)
		s.requireRestarts(t, panics.Tokens)
	})
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	s := newBrokenServer(t, brokenNorthbound{}, time.Now)
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("Authorization", "Bearer "+s.token)
		s.ServeHTTP(w, r)
		return w
	}
	for range 2 {
		w := get("/v1/vpcs")
		require.Equal(t, http.StatusInternalServerError, w.Code)
		require.NotContains(t, w.Body.String(), "nil pointer")
	}
	require.Contains(t, get("/metrics").Body.String(), `ovn_vpc_panics_total{task="request"} 2`)
	require.Regexp(t, `task=request .*stack=.*brokenNorthbound`, s.logs.String())
	require.Regexp(t, `msg="request failed" .*nil pointer.* request=0000000000000007`, s.logs.String())
}

func TestPanicAbortsAStartedResponse(t *testing.T) {
	s := newBrokenServer(t, brokenNorthbound{}, time.Now)
	require.PanicsWithValue(t, http.ErrAbortHandler, func() {
		s.recoverRequest(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, watchPath, nil), func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusOK)
			panic("a defect")
		})
	})
	require.Equal(t, 1, s.engine.Panics.Count(panics.Request))
}
