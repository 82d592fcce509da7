package resolver

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// manualUpstream is a UDP server that answers only when the test says so.
type manualUpstream struct {
	t    *testing.T
	conn net.PacketConn
}

// listenUpstream opens a manualUpstream at the port of u. If it is the first, it chooses that port.
func listenUpstream(t *testing.T, u *Upstreams, address string) *manualUpstream {
	port := u.port
	if port == model.DNSPort {
		port = 0
	}
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", fmt.Sprint(address, ":", port))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
	u.port = conn.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	return &manualUpstream{t: t, conn: conn}
}

// receive waits for a query, and returns a function that responds to it.
func (m *manualUpstream) receive() (respond func(rcode int)) {
	buffer := make([]byte, maxUDPSize)
	size, source, err := m.conn.ReadFrom(buffer)
	require.NoError(m.t, err)
	return func(rcode int) {
		_, err := m.conn.WriteTo(pack(m.t, new(dns.Msg).SetRcode(unpack(m.t, buffer[:size]), rcode)), source)
		require.NoError(m.t, err)
	}
}

// startForward passes a guest's query to a server, and returns a function that waits for the reply.
func startForward(t *testing.T, s *Server, name string) (wait func() string) {
	_, forward := s.handle(request{guest: s.budgets.budgetOf(unknownGuest), packet: pack(t, newQuery(name, dns.TypeA))})
	reply := make(chan []byte, 1)
	go func() { reply <- forward(t.Context()) }()
	return func() string { return summarize(unpack(t, <-reply)) }
}

// newPatientServer returns a server whose forwarded queries do not time out during a test.
func newPatientServer(t *testing.T, limits Limits, forwarders ...string) *Server {
	s := newLimitedServer(t, NewLimiter(limits), forwarders...)
	s.forwarder.timeout = testTimeout
	return s
}

func TestSlowServerCanAnswerAfterTheOthersWereAsked(t *testing.T) {
	s := newPatientServer(t, DefaultLimits(), "127.0.0.2", "127.0.0.3", "127.0.0.4")
	s.forwarder.delay = time.Millisecond
	slow := listenUpstream(t, s.opts.Upstreams, "127.0.0.2")
	failing := listenUpstream(t, s.opts.Upstreams, "127.0.0.3")
	silent := listenUpstream(t, s.opts.Upstreams, "127.0.0.4")

	wait := startForward(t, s, "example.com")
	respond := slow.receive()
	silent.receive()
	failing.receive()(dns.RcodeServerFailure)
	failures := s.opts.Metrics.upstreamFailures
	require.Eventually(t, func() bool { return testutil.CollectAndCount(failures) == 1 }, testTimeout, time.Millisecond)
	respond(dns.RcodeSuccess)
	assert.Equal(t, "NOERROR", wait())
	assert.Equal(t, 1, testutil.CollectAndCount(failures), "the server that was asked last had no time to answer")
}

func TestBurstOfLookupsPassesByDefault(t *testing.T) {
	s := newPatientServer(t, DefaultLimits(), "127.0.0.2")
	upstream := listenUpstream(t, s.opts.Upstreams, "127.0.0.2")
	conn := serve(t, s).dial("udp", guestAddress(0))
	var responders []func(int)
	for n := range 100 {
		for _, recordType := range []uint16{dns.TypeA, dns.TypeAAAA} {
			require.NoError(t, conn.WriteMsg(newQuery(fmt.Sprint(n, ".example.com"), recordType)))
			responders = append(responders, upstream.receive())
		}
	}
	for _, respond := range responders {
		respond(dns.RcodeSuccess)
		reply, err := conn.ReadMsg()
		require.NoError(t, err)
		require.Equal(t, "NOERROR", summarize(reply))
	}
}

func TestQueriesForADeadDomainMakeRoomForOthers(t *testing.T) {
	limits := DefaultLimits()
	limits.Forwards.Guest = 4
	s := newPatientServer(t, limits, "127.0.0.2")
	upstream := listenUpstream(t, s.opts.Upstreams, "127.0.0.2")
	var dead []func() string
	askDeadDomain := func() {
		dead = append(dead, startForward(t, s, fmt.Sprint(len(dead), ".dead.example")))
		upstream.receive()
	}
	for range limits.Forwards.Guest {
		askDeadDomain()
	}

	wait := startForward(t, s, "example.com")
	respond := upstream.receive()
	askDeadDomain()
	respond(dns.RcodeSuccess)
	assert.Equal(t, "NOERROR", wait())
	assert.Equal(t, "SERVFAIL", dead[2]())
	assert.Equal(t, "SERVFAIL", dead[3]())
	assert.EqualValues(t, 2, testutil.ToFloat64(s.opts.Metrics.limited.WithLabelValues("v", string(limitForwards))))
	assert.Zero(t, testutil.CollectAndCount(s.opts.Metrics.upstreamFailures))
}
