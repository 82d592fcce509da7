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

// exchangeLog records how a server was asked, as in "udp+edns" or "tcp".
type exchangeLog chan string

func (l exchangeLog) record(w dns.ResponseWriter, query *dns.Msg) {
	entry := w.LocalAddr().Network()
	if query.IsEdns0() != nil {
		entry += "+edns"
	}
	l <- entry
}

func (l exchangeLog) drain() (entries []string) {
	for len(l) > 0 {
		entries = append(entries, <-l)
	}
	return entries
}

// newBareResponse returns a response that is only a header.
func newBareResponse(query *dns.Msg, rcode int) *dns.Msg {
	return &dns.Msg{MsgHdr: dns.MsgHdr{Id: query.Id, Response: true, Rcode: rcode}}
}

func TestServerWithoutEDNSIsAskedAgainWithoutIt(t *testing.T) {
	for name, c := range map[string]struct {
		reject    func(query *dns.Msg) *dns.Msg
		want      string
		exchanges []string
	}{
		"FORMERR": {
			reject: func(query *dns.Msg) *dns.Msg { return new(dns.Msg).SetRcode(query, dns.RcodeFormatError) },
			want:   "NOERROR 192.0.2.1", exchanges: []string{"udp+edns", "udp"},
		},
		"NOTIMP without the question": {
			reject: func(query *dns.Msg) *dns.Msg { return newBareResponse(query, dns.RcodeNotImplemented) },
			want:   "NOERROR 192.0.2.1", exchanges: []string{"udp+edns", "udp"},
		},
		"FORMERR from a server that has EDNS": {
			reject: func(query *dns.Msg) *dns.Msg {
				return new(dns.Msg).SetRcode(query, dns.RcodeFormatError).SetEdns0(maxUDPSize, false)
			},
			want: "SERVFAIL", exchanges: []string{"udp+edns"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPatientServer(t, DefaultLimits(), "127.0.0.1")
			log := make(exchangeLog, 10)
			serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
				log.record(w, query)
				if query.IsEdns0() != nil {
					_ = w.WriteMsg(c.reject(query))
				} else {
					writeAddresses(w, query, 1)
				}
			})

			assert.Equal(t, c.want, startForward(t, s, "example.com")())
			assert.Equal(t, c.exchanges, log.drain())
		})
	}
}

func TestLongAnswerOfAServerWithoutEDNSArrivesOverTCP(t *testing.T) {
	s := newPatientServer(t, DefaultLimits(), "127.0.0.1")
	log := make(exchangeLog, 10)
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
		log.record(w, query)
		if query.IsEdns0() != nil {
			_ = w.WriteMsg(newBareResponse(query, dns.RcodeFormatError))
		} else {
			writeAddresses(w, query, 100)
		}
	})

	f := serve(t, s)
	reply := f.ask(f.dial("tcp", guestAddress(0)), newQuery("example.com", dns.TypeA).SetEdns0(4096, false))
	assert.Len(t, reply.Answer, 100)
	assert.NotNil(t, reply.IsEdns0())
	assert.Equal(t, []string{"udp+edns", "udp", "tcp"}, log.drain())
}

func TestResponseTruncatedToItsHeaderIsFetchedOverTCP(t *testing.T) {
	s := newPatientServer(t, DefaultLimits(), "127.0.0.1")
	log := make(exchangeLog, 10)
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
		log.record(w, query)
		if w.LocalAddr().Network() == "tcp" && query.Question[0].Name == "example.com." {
			writeAddresses(w, query, 1)
			return
		}
		response := newBareResponse(query, dns.RcodeSuccess)
		response.Truncated = true
		_ = w.WriteMsg(response)
	})

	for name, want := range map[string]string{"example.com": "NOERROR 192.0.2.1", "always-truncated.example": "SERVFAIL"} {
		assert.Equal(t, want, startForward(t, s, name)())
		assert.Equal(t, []string{"udp+edns", "tcp+edns"}, log.drain())
	}
}
