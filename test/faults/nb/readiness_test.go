package nb_test

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
)

// readinessMonitor polls /readyz on every server and records the results.
type readinessMonitor struct {
	fixture *fixture
	stop    context.CancelFunc
	pollers sync.WaitGroup

	mu     sync.Mutex
	probes [][]probe // by server
}

// probe is the result of one request to /readyz.
type probe struct {
	at    time.Time // when the request was sent
	ready bool
}

func (f *fixture) monitorReadiness() *readinessMonitor {
	ctx, stop := context.WithCancel(f.t.Context())
	r := &readinessMonitor{fixture: f, stop: stop, probes: make([][]probe, len(f.servers))}
	for i := range f.servers {
		r.pollers.Go(func() {
			for ctx.Err() == nil {
				at := time.Now()
				_, err := f.servers[i].Get(ctx, "/readyz")
				r.mu.Lock()
				r.probes[i] = append(r.probes[i], probe{at, err == nil})
				r.mu.Unlock()
				<-time.After(pollInterval)
			}
		})
	}
	return r
}

// stopAndVerify stops polling and asserts that no server reported ready once an outage had lasted
// for detectionLimit.
func (r *readinessMonitor) stopAndVerify(outages []outage) {
	t := r.fixture.t
	t.Helper()
	r.stop()
	r.pollers.Wait()
	for i, probes := range r.probes {
		unready := 0
		for _, p := range probes {
			if !p.ready {
				unready++
			}
			for _, o := range outages {
				deadline := o.from.Add(detectionLimit)
				require.False(t, p.ready && p.at.After(deadline) && p.at.Before(o.until),
					"server %d reported ready at %s during an outage from %s to %s", i, p.at, o.from, o.until)
			}
		}
		for _, o := range outages {
			if o.until.Sub(o.from) > detectionLimit {
				r.requireDetected(i, o)
			}
		}
		t.Logf("/readyz of server %d: %d probes, %d not ready", i, len(probes), unready)
	}
}

// requireDetected logs how long a server took to detect an outage, and fails if it never did.
func (r *readinessMonitor) requireDetected(server int, o outage) {
	for _, p := range r.probes[server] {
		if !p.ready && p.at.After(o.from) && p.at.Before(o.until) {
			r.fixture.t.Logf("server %d detected %s after %s", server, o.name, p.at.Sub(o.from).Round(time.Millisecond))
			return
		}
	}
	r.fixture.t.Errorf("server %d never detected %s", server, o.name)
}

// outage is a period during which the database is unavailable.
type outage struct {
	name        string
	from, until time.Time
}

// requireFailFast asserts that the servers detect an outage and then return 503 promptly. The first
// request may still wait for a new leader.
func (f *fixture) requireFailFast() {
	f.t.Helper()
	const warmup, calls = 1, 3
	for i := range f.servers {
		require.Eventually(f.t, func() bool {
			_, err := f.servers[i].Get(f.t.Context(), "/readyz")
			return err != nil
		}, detectionLimit, pollInterval, "server %d did not detect the outage", i)
		for n := range warmup + calls {
			start := time.Now()
			resp, err := http.Get(f.servers[i].URL() + "/v1/vpcs")
			require.NoError(f.t, err)
			require.NoError(f.t, resp.Body.Close())
			require.Equal(f.t, http.StatusServiceUnavailable, resp.StatusCode)
			require.NotEmpty(f.t, resp.Header.Get("Retry-After"))
			if n >= warmup {
				require.Less(f.t, time.Since(start), detectionTime/2, "requests must fail fast during a known outage")
			}
		}
	}
}
