package agent

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/nsthread"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

func newRecordedAgent(t *testing.T, registry *prometheus.Registry) (*Agent, *panictest.Recorder) {
	r := panictest.NewRecorder()
	a, err := New(Options{OVS: "unix:unused", Registerer: registry, Log: r.Log, Now: time.Now})
	require.NoError(t, err)
	r.Panics = a.panics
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
