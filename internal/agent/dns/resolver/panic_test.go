package resolver

import (
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/test/panictest"
)

func recordPanics(s *Server) *panictest.Recorder {
	r := panictest.NewRecorder()
	s.opts.Panics = r.Guard
	s.opts.Log = r.Log
	return r
}

// poisonType is a private record type (RFC 6895, 3.1) whose parser panics.
const poisonType = 0xff00

type poison struct{ dns.PrivateRdata }

func (poison) Unpack([]byte) (int, error) { panic("a defect") }

func TestPanicInTheParserFailsOnlyItsQuery(t *testing.T) {
	dns.PrivateHandle("POISON", poisonType, func() dns.PrivateRdata { return poison{} })
	t.Cleanup(func() { dns.PrivateHandleRemove(poisonType) })
	s := newServer(t)
	r := recordPanics(s)
	f := serve(t, s)
	poisoned := newQuery("web.v.internal", dns.TypeA)
	poisoned.Extra = []dns.RR{&dns.RFC3597{Hdr: dns.RR_Header{Name: ".", Rrtype: poisonType, Class: dns.ClassINET}, Rdata: "00"}}

	for _, network := range []string{"udp", "tcp"} {
		conn := f.dial(network, guestAddress(0))
		for range 10 {
			reply := f.ask(conn, poisoned)
			require.Equal(t, "SERVFAIL", summarize(reply))
			require.Equal(t, poisoned.Question, reply.Question, "clients ignore a reply to another question")
			require.Equal(t, "NOERROR 10.0.1.5", summarize(f.ask(conn, newQuery("web.v.internal", dns.TypeA))))
		}
	}
	r.Require(t, panics.DNSQuery, 20, "poison.Unpack")
	require.EqualValues(t, 20, testutil.ToFloat64(s.opts.Metrics.queries.WithLabelValues("v", string(resultFailed))))
}

func TestPanicWhileForwardingReleasesTheBudget(t *testing.T) {
	s := newServer(t, "127.0.0.1")
	s.forwarder = nil
	r := recordPanics(s)
	f := serve(t, s)
	for _, network := range []string{"udp", "tcp"} {
		conn := f.dial(network, guestAddress(0))
		for range guestForwards {
			require.Equal(t, "SERVFAIL", summarize(f.ask(conn, newQuery("example.com", dns.TypeA))))
		}
		require.Equal(t, "NOERROR 10.0.1.5", summarize(f.ask(conn, newQuery("web.v.internal", dns.TypeA))))
	}
	r.Require(t, panics.DNSQuery, 2*guestForwards, "forwarder).forward")
}

func TestPanicOutsideAQueryClosesAllSockets(t *testing.T) {
	s := newServer(t)
	s.limits.now = func() time.Time { panic("a defect") }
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
