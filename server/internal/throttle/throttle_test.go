package throttle

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

// The tests run on the fake clock of package synctest.

func editor(name string) auth.Principal { return auth.Principal{Name: name, Role: auth.Editor} }

type fixture struct {
	*Throttle
	t        *testing.T
	registry *prometheus.Registry
}

func runWithThrottle(t *testing.T, o Options, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		throttle, err := New(o, registry)
		require.NoError(t, err)
		test(t, &fixture{throttle, t, registry})
	})
}

// admitAtOnce requires that a request is admitted without a delay.
func (f *fixture) admitAtOnce(p auth.Principal) *Ticket {
	f.t.Helper()
	start := time.Now()
	ticket, err := f.Admit(f.t.Context(), p)
	require.NoError(f.t, err)
	require.Zero(f.t, time.Since(start))
	return ticket
}

// enqueue starts requests that end as soon as they are admitted, and returns when all have ended or are blocked.
func (f *fixture) enqueue(ctx context.Context, p auth.Principal, count int) <-chan error {
	results := make(chan error, count)
	for range count {
		go func() {
			ticket, err := f.Admit(ctx, p)
			if err == nil {
				ticket.Close()
			}
			results <- err
		}()
	}
	synctest.Wait()
	return results
}

func TestSurplusRequestsAreQueuedAndThenRejected(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Concurrency: 2}}, func(t *testing.T, f *fixture) {
		first := f.admitAtOnce(editor("red"))
		f.admitAtOnce(editor("red"))
		results := f.enqueue(t.Context(), editor("red"), maxQueued+1)
		require.Len(t, results, 1)
		require.Equal(t, &Error{Concurrency, 2}, <-results)
		require.Subset(t, servertest.Scrape(t, f.registry), []string{
			`ovn_vpc_throttle_rejected_requests_total{limit="concurrency"} 1`,
			fmt.Sprint("ovn_vpc_throttle_queued_requests ", maxQueued),
		})
		f.admitAtOnce(editor("blue"))

		first.Close()
		for range maxQueued {
			require.NoError(t, <-results)
		}
	})
}

func TestQueuedRequestsEndWithTheirContextOrAfterMaxDelay(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Concurrency: 1}}, func(t *testing.T, f *fixture) {
		running := f.admitAtOnce(editor("red"))
		start := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		results := f.enqueue(ctx, editor("red"), 1)
		cancel()
		require.Error(t, <-results)
		require.Equal(t, &Error{Concurrency, 1}, <-f.enqueue(t.Context(), editor("red"), 1))
		require.Equal(t, maxDelay, time.Since(start))
		require.Contains(t, servertest.Scrape(t, f.registry), "ovn_vpc_throttle_delay_seconds_total 10")

		running.Close()
		f.admitAtOnce(editor("red"))
	})
}

func TestRateSlowsSequentialRequestsAndRejectsFloods(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Rate: 10}}, func(t *testing.T, f *fixture) {
		start := time.Now()
		for range 20 + 300 {
			require.NoError(t, <-f.enqueue(t.Context(), editor("red"), 1))
		}
		require.Equal(t, 30*time.Second, time.Since(start).Round(time.Millisecond))

		f.admitAtOnce(editor("blue")) // must not drop the empty bucket of red
		results := f.enqueue(t.Context(), editor("red"), maxQueued+1)
		require.Len(t, results, 1)
		require.Equal(t, &Error{Rate, 10}, <-results)
		for range maxQueued {
			require.NoError(t, <-results)
		}
	})
}

func TestRolesSelectTheLimits(t *testing.T) {
	o := Options{Tenants: Limits{Concurrency: 1}, Operators: Limits{Concurrency: 3}}
	for role, limit := range map[auth.Role]int{auth.Viewer: 1, auth.Editor: 1, auth.Operator: 3, auth.Admin: 3} {
		runWithThrottle(t, o, func(t *testing.T, f *fixture) {
			p := auth.Principal{Name: "red", Role: role}
			for range limit {
				f.admitAtOnce(p)
			}
			require.Equal(t, &Error{Concurrency, limit}, <-f.enqueue(t.Context(), p, 1), role)
		})
	}
}

func TestZeroLimitsAdmitEverything(t *testing.T) {
	runWithThrottle(t, Options{}, func(t *testing.T, f *fixture) {
		for range 2000 {
			f.admitAtOnce(editor("red"))
			_, err := f.AdmitWatch(t.Context(), editor("red"))
			require.NoError(t, err)
		}
	})
}

func TestWatchesAreCountedSeparately(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Concurrency: 1, Watches: 1}}, func(t *testing.T, f *fixture) {
		watch, err := f.AdmitWatch(t.Context(), editor("red"))
		require.NoError(t, err)
		_, err = f.AdmitWatch(t.Context(), editor("red"))
		require.Equal(t, &Error{Watches, 1}, err)
		f.admitAtOnce(editor("red"))

		watch.Close()
		_, err = f.AdmitWatch(t.Context(), editor("red"))
		require.NoError(t, err)
	})
}

func TestOnlyALimitedNumberOfRequestsCanYield(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Concurrency: 1}}, func(t *testing.T, f *fixture) {
		var tickets []*Ticket
		for range maxWaiting + 1 {
			ticket := f.admitAtOnce(editor("red"))
			ticket.Yield()
			tickets = append(tickets, ticket)
		}
		require.Equal(t, &Error{Concurrency, 1}, <-f.enqueue(t.Context(), editor("red"), 1))

		for _, ticket := range tickets {
			ticket.Close()
		}
		f.admitAtOnce(editor("red")).Yield()
		f.admitAtOnce(editor("red"))
	})
}

func TestIdleCallersAreForgotten(t *testing.T) {
	runWithThrottle(t, Options{Tenants: Limits{Concurrency: 1, Rate: 10}}, func(t *testing.T, f *fixture) {
		f.admitAtOnce(editor("busy"))
		for i := range 100 {
			f.admitAtOnce(editor(fmt.Sprint("job-", i))).Close()
		}
		time.Sleep(burstSeconds * time.Second)
		f.admitAtOnce(editor("new"))
		require.Len(t, f.callers, 2)
	})
}
