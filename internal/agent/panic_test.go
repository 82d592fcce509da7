package agent

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/nsthread"
	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/panictest"
)

func newRecordedAgent(t *testing.T, registry *prometheus.Registry) (*Agent, *panictest.Recorder) {
	r := panictest.NewRecorder()
	a, err := New(Options{OVS: "unix:unused", Registerer: registry, Log: r.Log, Now: time.Now})
	require.NoError(t, err)
	r.Guard = a.panics
	return a, r
}

func TestServiceStartsAgainAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		a, r := newRecordedAgent(t, registry)
		attempts := 0
		a.retry(t.Context(), panics.Plugs, "cannot work", func(context.Context) error {
			attempts++
			if attempts == 1 {
				panic("a defect")
			}
			if attempts == 2 {
				return nsthread.Run(func() error { panic("a defect in a network namespace") })
			}
			return nil
		})
		require.Equal(t, 3, attempts)
		r.Require(t, panics.Plugs, 2, "TestServiceStartsAgainAfterAPanic")

		scraped := httptest.NewRecorder()
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(scraped, httptest.NewRequest("GET", "/metrics", nil))
		require.Contains(t, scraped.Body.String(), `ovn_vpc_agent_panics_total{task="plugs"} 2`)
	})
}

func TestPanicFailsOnlyItsPort(t *testing.T) {
	a, r := newRecordedAgent(t, prometheus.NewRegistry())
	// The session has no database, so both the task and the recording of its error panic.
	broken := &task{session: &session{Agent: a}, port: "broken", have: []managedInterface{{Interface: ovs.Interface{UUID: "uuid"}}}}
	a.queue.trackPort(broken.port)
	a.queue.startJob(t.Context(), broken.port, "", broken.run)
	a.queue.wait()

	require.Equal(t, 1, a.queue.countFailing())
	require.Empty(t, a.queue.busyPorts())
	require.Empty(t, a.queue.slots)
	require.EqualValues(t, 1, testutil.ToFloat64(a.metrics.failures))
	r.Require(t, panics.Plugs, 2, "task).reconcile")
}
