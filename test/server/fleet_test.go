package server_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var random = testflag.Rand("server")

// fleet is a group of ovn-vpc servers that share one OVN sandbox.
type fleet struct {
	t       *testing.T
	sandbox *sandbox.Sandbox
	binary  string
	servers []*program.Server
	clients []*client.Client // one per server
	retries atomic.Int64

	mu            sync.Mutex
	kills         int
	killedMetrics map[string]float64 // summed over all killed processes
}

func newFleet(t *testing.T, servers int, o sandbox.Options) *fleet {
	t.Helper()
	f := &fleet{t: t, sandbox: labtest.NewTestSandbox(t, o), binary: program.Build(t, "../.."), killedMetrics: map[string]float64{}}
	flags := []string{"--nb", f.sandbox.NB()}
	if f.sandbox.SB() != "" {
		flags = append(flags, "--sb", f.sandbox.SB())
	}
	for range servers {
		s := program.Serve(t, f.binary, flags...)
		// Disable the client's retries: callWithFailover retries on another server.
		c, err := client.New(client.Options{URL: s.URL(), MaxAttempts: 1})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		f.servers, f.clients = append(f.servers, s), append(f.clients, c)
	}
	return f
}

// callWithFailover calls do on one server after another until it succeeds or fails with an error
// that is not retryable. Occasionally it repeats a successful call to simulate a lost response.
func (f *fleet) callWithFailover(ctx context.Context, do func(*client.Client) error) error {
	lost := random.IntN(lossInterval) == 0
	for i := random.IntN(len(f.clients)); ; i++ {
		err := do(f.clients[i%len(f.clients)])
		switch {
		case err == nil && lost:
			lost = false
		case err == nil || !faults.IsRetryable(err):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("giving up: %w: %w", ctx.Err(), err)
		}
		f.retries.Add(1)
	}
}

// One in lossInterval responses is treated as lost.
const lossInterval = 20

// crashRandomServer kills a server and restarts it.
func (f *fleet) crashRandomServer(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.servers[random.IntN(len(f.servers))]
	counts, err := s.Metrics(ctx)
	if err != nil {
		return err
	}
	if err := s.Kill(); err != nil {
		return err
	}
	f.kills++
	for name, value := range counts {
		f.killedMetrics[name] += value
	}
	return s.Start(ctx)
}

// totalMetrics sums the metrics of all servers, including killed ones. Only counters are
// meaningful.
func (f *fleet) totalMetrics() map[string]float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := maps.Clone(f.killedMetrics)
	for _, s := range f.servers {
		counts, err := s.Metrics(f.t.Context())
		require.NoError(f.t, err)
		for name, value := range counts {
			all[name] += value
		}
	}
	return all
}

// exitConflict is the CLI's exit code for a transaction conflict.
const exitConflict = 4

// runCLI runs an ovn-vpc command and retries it after transaction conflicts.
func (f *fleet) runCLI(ctx context.Context, args ...string) error {
	for {
		out, err := exec.CommandContext(ctx, f.binary, args...).CombinedOutput()
		var exit *exec.ExitError
		switch {
		case err == nil:
			return nil
		case ctx.Err() == nil && errors.As(err, &exit) && exit.ExitCode() == exitConflict:
			f.retries.Add(1)
			continue
		}
		return fmt.Errorf("ovn-vpc %s: %w: %s", strings.Join(args, " "), err, out)
	}
}

// requireHealthy asserts that no server has logged an unexpected error and that there is no drift.
func (f *fleet) requireHealthy() {
	f.t.Helper()
	for _, s := range f.servers {
		require.Empty(f.t, s.UnexpectedErrors())
	}
	require.NoError(f.t, f.runCLI(f.t.Context(), "drift", "--exit-code", "--nb", f.sandbox.NB()))
}
