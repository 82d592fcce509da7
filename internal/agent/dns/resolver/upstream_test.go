package resolver

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// probeFixture has the servers 127.0.0.2 and 127.0.0.3, and a clock that only the test advances.
type probeFixture struct {
	t             *testing.T
	server        *Server
	upstreams     *Upstreams
	addresses     []netip.Addr
	first, second *manualUpstream
	elapsed       atomic.Int64
}

func newProbeFixture(t *testing.T) *probeFixture {
	f := &probeFixture{t: t, server: newPatientServer(t, DefaultLimits(), "127.0.0.2"), addresses: addrs("127.0.0.2", "127.0.0.3")}
	f.upstreams = f.server.opts.Upstreams
	start := time.Now()
	f.upstreams.now = func() time.Time { return start.Add(time.Duration(f.elapsed.Load())) }
	f.first = listenUpstream(t, f.upstreams, "127.0.0.2")
	f.second = listenUpstream(t, f.upstreams, "127.0.0.3")
	return f
}

func (f *probeFixture) advance(d time.Duration) { f.elapsed.Add(int64(d)) }

// timeOutProbes runs rounds of probes whose time is up before they are sent. It names each server twice.
func (f *probeFixture) timeOutProbes(rounds int) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 0)
	defer cancel()
	for range rounds {
		f.advance(quietTime)
		require.NoError(f.t, f.upstreams.Probe(ctx, slices.Repeat(f.addresses, 2)))
	}
}

func (f *probeFixture) requireState(want model.PathState, servers []netip.Addr) (reason string) {
	f.t.Helper()
	state, reason := f.upstreams.State(servers)
	require.Equal(f.t, want, state, reason)
	return reason
}

func TestServersAreDownAfterFailedProbesAndRecover(t *testing.T) {
	f := newProbeFixture(t)
	f.timeOutProbes(maxFailedProbes - 1)
	f.requireState(model.PathUnknown, f.addresses)
	f.timeOutProbes(1)
	assert.Equal(t, "no answer from 127.0.0.2, 127.0.0.3: i/o timeout", f.requireState(model.PathDown, f.addresses))
	f.requireState(model.PathUnknown, addrs("127.0.0.2", "127.0.0.9"))

	f.advance(probeInterval)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.upstreams.Probe(ctx, f.addresses) }()
	f.second.receive()(dns.RcodeRefused)
	require.Eventually(t, func() bool {
		state, _ := f.upstreams.State(f.addresses)
		return state == model.PathUp
	}, testTimeout, time.Millisecond)
	f.requireState(model.PathDown, f.addresses[:1])
	cancel()
	require.NoError(t, <-done)

	f.advance(evidenceTime)
	f.requireState(model.PathUnknown, f.addresses[:1])
	f.requireState(model.PathUnknown, f.addresses[1:])
}

func TestQueriesOfGuestsOnlyShowThatAServerIsUp(t *testing.T) {
	f := newProbeFixture(t)
	f.timeOutProbes(maxFailedProbes)
	wait := startForward(t, f.server, "example.com")
	f.first.receive()(dns.RcodeServerFailure)
	wait()
	f.requireState(model.PathUp, f.addresses)
	assert.Empty(t, f.upstreams.selectQuietServers(f.addresses, f.upstreams.now()), "one has answered, and one was just probed")

	f.advance(time.Second)
	f.server.forwarder.timeout = time.Millisecond
	for range 2 * maxFailedProbes {
		require.Equal(t, "SERVFAIL", startForward(t, f.server, "dead.example")())
	}
	f.requireState(model.PathUp, f.addresses)

	f.timeOutProbes(maxFailedProbes - 1)
	f.requireState(model.PathUp, f.addresses)
	f.timeOutProbes(1)
	f.requireState(model.PathDown, f.addresses)
}

func TestServerThatNoVPCUsesIsForgotten(t *testing.T) {
	f := newProbeFixture(t)
	f.timeOutProbes(maxFailedProbes)
	require.NoError(t, f.upstreams.Probe(t.Context(), nil))
	f.requireState(model.PathUnknown, f.addresses)
}
