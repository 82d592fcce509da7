package resolver

import (
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
)

func recordPanics(s *Server) *panictest.Recorder {
	r := panictest.NewRecorder()
	s.opts.Panics = r.Panics
	s.opts.Log = r.Log
	return r
}

func TestPanicInTheZoneFailsOnlyItsQuery(t *testing.T) {
	s := newServer(t)
	r := recordPanics(s)
	query := newQuery("web.v.internal", dns.TypeA)
	ask := func() *dns.Msg {
		packet, _ := s.handle(request{guest: s.budgets.budgetOf(unknownGuest), packet: pack(t, query), overTCP: true})
		return unpack(t, packet)
	}

	working := s.zone.Swap(nil)
	reply := ask()
	require.Equal(t, "SERVFAIL", summarize(reply))
	require.Equal(t, query.Question, reply.Question, "clients ignore a reply to another question")
	s.zone.Store(working)
	require.Equal(t, "NOERROR 10.0.1.5", summarize(ask()))
	r.Require(t, panics.DNSQuery, 1, "zone).answer")
	require.EqualValues(t, 1, testutil.ToFloat64(s.opts.Metrics.queries.WithLabelValues("v", string(resultFailed))))
}

func TestPanicWhileForwardingReleasesTheBudget(t *testing.T) {
	s := newServer(t, "127.0.0.1")
	s.forwarder.upstreams = nil
	r := recordPanics(s)
	f := serve(t, s)
	for _, network := range []string{"udp", "tcp"} {
		conn := f.dial(network, guestAddress(0))
		for range 10 {
			require.Equal(t, "SERVFAIL", summarize(f.ask(conn, newQuery("example.com", dns.TypeA))))
		}
		require.Equal(t, "NOERROR 10.0.1.5", summarize(f.ask(conn, newQuery("web.v.internal", dns.TypeA))))
	}
	require.Zero(t, s.countSlots(limitForwards))
	r.Require(t, panics.DNSQuery, 20, "Upstreams).exchange")
}

func TestPanicOutsideAQueryClosesAllSockets(t *testing.T) {
	s := newServer(t)
	s.budgets.now = func() time.Time { panic("a defect") }
	r := recordPanics(s)
	packets, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	require.NoError(t, err)
	streams, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	_, err = packets.WriteTo([]byte("query"), packets.LocalAddr())
	require.NoError(t, err)

	require.ErrorContains(t, s.Serve(t.Context(), []net.PacketConn{packets}, []net.Listener{streams}), "internal error: a defect")
	require.ErrorIs(t, packets.Close(), net.ErrClosed)
	require.ErrorIs(t, streams.Close(), net.ErrClosed)
	r.Require(t, panics.DNS, 1, "serveUDP")
}
