package resolver

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

var testTimeout = testflag.Scale(30 * time.Second)

func addrs(texts ...string) (addresses []netip.Addr) {
	for _, text := range texts {
		addresses = append(addresses, netip.MustParseAddr(text))
	}
	return addresses
}

// guestAddress returns the loopback address of the attachment guest-N.
func guestAddress(n int) string { return fmt.Sprintf("127.0.1.%d", n+1) }

// testLimits differs from the default in its few connections.
func testLimits() Limits {
	limits := DefaultLimits()
	limits.Connections = PoolSize{Guest: 4, VPC: 8, Total: 12}
	return limits
}

// newServer returns a server whose clock stands still, so that its rate limits never refill.
func newServer(t testing.TB, forwarders ...string) *Server {
	return newLimitedServer(t, NewLimiter(testLimits()), forwarders...)
}

func newLimitedServer(t testing.TB, limiter *Limiter, forwarders ...string) *Server {
	metrics, err := NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	s := New(Options{
		VPC:       "v",
		Limiter:   limiter,
		Upstreams: NewUpstreams(model.DNSPort, time.Now),
		Metrics:   metrics,
		Panics:    &panics.Recoverer{},
		Log:       panictest.Watch(t, slog.New(slog.DiscardHandler)),
	})
	start := time.Now()
	s.budgets.now = func() time.Time { return start }
	attachments := map[string][]netip.Addr{"web": addrs("10.0.1.5", "fd00::5"), "old": addrs("10.0.1.6")}
	for n := range 20 {
		attachments[fmt.Sprint("guest-", n)] = addrs(guestAddress(n))
	}
	for n := range 100 {
		attachments["many"] = append(attachments["many"], netip.AddrFrom4([4]byte{10, 0, 2, byte(n)}))
	}
	s.Update(translate.DNSConfig{
		Domain:     "v.internal",
		Hosts:      map[string][]netip.Addr{"api.v.internal": addrs("10.0.1.9")},
		Records:    map[string][]netip.Addr{"git.example.com": addrs("10.0.1.7"), "a.b.v.internal": addrs("192.0.2.1")},
		Prefixes:   []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16"), netip.MustParsePrefix("fd00::/48")},
		Forwarders: addrs(forwarders...),
		MTU:        1000,
	}, attachments)
	return s
}

// fixture is a running server.
type fixture struct {
	*Server
	t         *testing.T
	addresses map[string]string // by network
}

func serve(t *testing.T, s *Server) *fixture {
	packets, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	require.NoError(t, err)
	streams, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- s.Serve(t.Context(), []net.PacketConn{packets}, []net.Listener{streams}) }()
	t.Cleanup(func() { assert.NoError(t, <-done) })
	return &fixture{Server: s, t: t, addresses: map[string]string{"udp": packets.LocalAddr().String(), "tcp": streams.Addr().String()}}
}

func (f *fixture) dial(network, source string) *dns.Conn {
	dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(source)}}
	if network == "tcp" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}
	conn, err := dialer.DialContext(f.t.Context(), network, f.addresses[network])
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	require.NoError(f.t, conn.SetDeadline(time.Now().Add(testTimeout)))
	return &dns.Conn{Conn: conn, UDPSize: dns.MaxMsgSize}
}

func (f *fixture) ask(conn *dns.Conn, query *dns.Msg) *dns.Msg {
	f.t.Helper()
	require.NoError(f.t, conn.WriteMsg(query))
	reply, err := conn.ReadMsg()
	require.NoError(f.t, err)
	require.Equal(f.t, query.Id, reply.Id)
	return reply
}

func (f *fixture) requireLimited(exceeded limit, count int) {
	f.t.Helper()
	require.EventuallyWithT(f.t, func(t *assert.CollectT) {
		assert.Equal(t, count, int(testutil.ToFloat64(f.opts.Metrics.limited.WithLabelValues("v", string(exceeded)))))
	}, testTimeout, time.Millisecond)
}

func newQuery(name string, recordType uint16) *dns.Msg {
	return new(dns.Msg).SetQuestion(dns.Fqdn(name), recordType)
}

// summarize returns the response code, the data of the answers, and whether there is an SOA record for negative caching.
func summarize(reply *dns.Msg) string {
	parts := []string{dns.RcodeToString[reply.Rcode]}
	for _, record := range reply.Answer {
		parts = append(parts, dns.Field(record, 1))
	}
	if len(reply.Ns) > 0 {
		parts = append(parts, "+SOA")
	}
	return strings.Join(parts, " ")
}

func TestAnswersWithoutForwarders(t *testing.T) {
	f := serve(t, newServer(t))
	reverse := func(address string) string {
		name, err := dns.ReverseAddr(address)
		require.NoError(t, err)
		return name
	}
	for _, network := range []string{"udp", "tcp"} {
		conn := f.dial(network, guestAddress(0))
		for _, c := range []struct {
			name       string
			recordType uint16
			want       string
		}{
			{"web.v.internal", dns.TypeA, "NOERROR 10.0.1.5"},
			{"WEB.v.Internal", dns.TypeAAAA, "NOERROR fd00::5"},
			{"web.v.internal", dns.TypeANY, "NOERROR 10.0.1.5 fd00::5"},
			{"api.v.internal", dns.TypeA, "NOERROR 10.0.1.9"},
			{"old.v.internal", dns.TypeAAAA, "NOERROR +SOA"},
			{"web.v.internal", dns.TypeMX, "NOERROR +SOA"},
			{"nope.v.internal", dns.TypeA, "NXDOMAIN +SOA"},
			{"x.web.v.internal", dns.TypeA, "NXDOMAIN +SOA"},
			{"v.internal", dns.TypeA, "NOERROR +SOA"},
			{"v.internal", dns.TypeSOA, "NOERROR v.internal."},
			{"a.b.v.internal", dns.TypeA, "NOERROR 192.0.2.1"},
			{"b.v.internal", dns.TypeA, "NOERROR +SOA"},
			{"git.example.com", dns.TypeA, "NOERROR 10.0.1.7"},
			{"git.example.com", dns.TypeAAAA, "NOERROR +SOA"},
			{"example.com", dns.TypeA, "REFUSED"},
			{"xv.internal", dns.TypeA, "REFUSED"},
			{`web\.v.internal`, dns.TypeA, "REFUSED"},
			{"nope", dns.TypeA, "NXDOMAIN +SOA"},
			{"internal", dns.TypeA, "REFUSED"},
			{"com", dns.TypeNS, "REFUSED"},
			{"v.internal", dns.TypeAXFR, "REFUSED"},
			{reverse("10.0.1.5"), dns.TypePTR, "NOERROR web.v.internal."},
			{strings.ToUpper(reverse("fd00::5")), dns.TypePTR, "NOERROR web.v.internal."},
			{reverse("10.0.1.9"), dns.TypePTR, "NOERROR api.v.internal."},
			{reverse("10.0.1.5"), dns.TypeTXT, "NOERROR +SOA"},
			{reverse("10.0.1.7"), dns.TypePTR, "NXDOMAIN +SOA"},
			{reverse("169.254.169.254"), dns.TypePTR, "NXDOMAIN +SOA"},
			{reverse("192.0.2.1"), dns.TypePTR, "REFUSED"},
		} {
			assert.Equal(t, c.want, summarize(f.ask(conn, newQuery(c.name, c.recordType))), "%s over %s", c.name, network)
		}
	}
}

func TestUpdateReplacesNamesAndForgetsBudgets(t *testing.T) {
	f := serve(t, newServer(t))
	conn := f.dial("udp", guestAddress(0))
	require.Equal(t, "NOERROR 10.0.1.6", summarize(f.ask(conn, newQuery("old.v.internal", dns.TypeA))))

	f.Update(f.zone.Load().config, map[string][]netip.Addr{"new": addrs("10.0.1.6")})
	assert.Equal(t, "NXDOMAIN +SOA", summarize(f.ask(conn, newQuery("old.v.internal", dns.TypeA))))
	assert.Equal(t, "NOERROR new.v.internal.", summarize(f.ask(conn, newQuery("6.1.0.10.in-addr.arpa", dns.TypePTR))))
	f.budgets.mu.Lock()
	defer f.budgets.mu.Unlock()
	assert.NotContains(t, f.budgets.guests, "guest-0.v.internal.")
}

func TestUDPRepliesFitTheClientAndTheMTU(t *testing.T) {
	f := serve(t, newServer(t))
	conn := f.dial("udp", guestAddress(0))
	for offered, want := range map[uint16]int{0: 512, 100: 512, 700: 700, 4096: 1000 - udpOverhead} {
		query := newQuery("many.v.internal", dns.TypeA)
		if offered > 0 {
			query.SetEdns0(offered, false)
		}
		require.NoError(t, conn.WriteMsg(query))
		packet, err := conn.ReadMsgHeader(nil)
		require.NoError(t, err)
		var reply dns.Msg
		require.NoError(t, reply.Unpack(packet))
		assert.True(t, reply.Truncated)
		assert.LessOrEqual(t, len(packet), want)
		assert.Greater(t, len(packet), want-16, "another record would fit")
		assert.Equal(t, offered > 0, reply.IsEdns0() != nil)
	}
	assert.Len(t, f.ask(f.dial("tcp", guestAddress(0)), newQuery("many.v.internal", dns.TypeA)).Answer, 100)
}

func TestUnsupportedMessagesAreRejected(t *testing.T) {
	f := serve(t, newServer(t, "127.0.0.1"))
	conn := f.dial("udp", guestAddress(0))
	for want, change := range map[int]func(*dns.Msg){
		dns.RcodeNotImplemented: func(m *dns.Msg) { m.Opcode = dns.OpcodeUpdate },
		dns.RcodeFormatError:    func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) },
		dns.RcodeBadVers:        func(m *dns.Msg) { m.SetEdns0(512, false).IsEdns0().SetVersion(1) },
		dns.RcodeRefused:        func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
	} {
		query := newQuery("version.bind", dns.TypeTXT)
		change(query)
		assert.Equal(t, want, f.ask(conn, query).Rcode)
	}

	// A response gets no reply, so the next reply is that to the query.
	require.NoError(t, conn.WriteMsg(new(dns.Msg).SetReply(newQuery("web.v.internal", dns.TypeA))))
	assert.Equal(t, "NOERROR 10.0.1.6", summarize(f.ask(conn, newQuery("old.v.internal", dns.TypeA))))
}

func TestOversizedQueriesAreDropped(t *testing.T) {
	f := serve(t, newServer(t))
	_, err := f.dial("udp", guestAddress(0)).Conn.Write(make([]byte, 60000))
	require.NoError(t, err)
	f.requireLimited(limitSize, 1)

	conn := f.dial("tcp", guestAddress(0))
	_, err = conn.Conn.Write([]byte{0xff, 0xff}) // only the length
	require.NoError(t, err)
	_, err = conn.ReadMsg()
	require.ErrorIs(t, err, io.EOF)
	f.requireLimited(limitSize, 2)
}

func TestQueryRateIsLimitedPerGuestAndVPC(t *testing.T) {
	f := serve(t, newServer(t))
	burst := burstSeconds * testLimits().GuestRate
	query := newQuery("web.v.internal", dns.TypeA)
	exhaust := func(source string) {
		conn := f.dial("udp", source)
		for range burst {
			f.ask(conn, query)
		}
	}
	drops := 0
	requireDropped := func(source string) {
		require.NoError(t, f.dial("udp", source).WriteMsg(query))
		drops++
		f.requireLimited(limitRate, drops)
	}

	exhaust("127.0.2.1")
	requireDropped("127.0.2.2") // all unknown addresses share a budget
	guests := testLimits().VPCRate/testLimits().GuestRate - 1
	for n := range guests { // the dropped queries cost the neighbors nothing
		exhaust(guestAddress(n))
		requireDropped(guestAddress(n))
	}
	requireDropped(guestAddress(guests))
}

func TestKernelDropsMostOfAFlood(t *testing.T) {
	f := serve(t, newServer(t))
	flooder := f.dial("udp", guestAddress(0))
	neighbor := f.dial("udp", guestAddress(1))
	query := newQuery("web.v.internal", dns.TypeA)
	for range burstSeconds * testLimits().GuestRate {
		f.ask(flooder, query)
	}
	const rounds, perRound = 200, 100
	for range rounds {
		for range perRound {
			require.NoError(t, flooder.WriteMsg(query))
		}
		f.ask(neighbor, query)
	}
	received := testutil.ToFloat64(f.opts.Metrics.limited.WithLabelValues("v", string(limitRate)))
	assert.Positive(t, received)
	assert.Less(t, received, float64(rounds*perRound))
}

func TestFilterDropsOnlyMutedSources(t *testing.T) {
	for loopback, others := range map[string][]netip.Addr{"127.0.0.1": addrs("127.0.0.2"), "::1": addrs("::2", "1::1", "0:0:1::1", "::1:0:1")} {
		conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", net.JoinHostPort(loopback, "0"))
		require.NoError(t, err)
		defer closeWhenDone(t.Context(), conn)()
		require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
		m := newMuter(conn)
		send := func(text string, muted []netip.Addr) {
			clear(m.muted)
			for _, source := range muted {
				m.muted[source] = true
			}
			require.NoError(t, m.updateFilter())
			_, err := conn.WriteTo([]byte(text), conn.LocalAddr())
			require.NoError(t, err)
		}
		for len(others) < maxMuted-1 {
			others = append(others, slices.MaxFunc(others, netip.Addr.Compare).Next())
		}
		send("muted", append(addrs(loopback), others...))
		send("passes", others)
		buffer := make([]byte, 100)
		size, _, err := conn.ReadFrom(buffer)
		require.NoError(t, err)
		assert.Equal(t, "passes", string(buffer[:size]))
	}
}

// countSlots returns the number of connections or forwarded queries of all VPCs.
func (s *Server) countSlots(resource limit) int {
	p := s.opts.Limiter.pools[resource]
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.total.slots)
}

func (f *fixture) waitForSlots(resource limit, count int) {
	f.t.Helper()
	require.Eventually(f.t, func() bool { return f.countSlots(resource) == count }, testTimeout, time.Millisecond)
}

func TestConnectionsOfAllVPCsShareALimit(t *testing.T) {
	limiter := NewLimiter(Limits{GuestRate: 100, VPCRate: 100, Connections: PoolSize{Guest: 3, VPC: 3, Total: 3}})
	greedy := serve(t, newLimitedServer(t, limiter))
	modest := serve(t, newLimitedServer(t, limiter))
	query := newQuery("web.v.internal", dns.TypeA)
	var conns []*dns.Conn
	for n := range 3 {
		conns = append(conns, greedy.dial("tcp", guestAddress(0)))
		greedy.ask(conns[n], query)
	}

	modest.ask(modest.dial("tcp", guestAddress(0)), query)
	_, err := conns[1].ReadMsg()
	require.ErrorIs(t, err, syscall.ECONNRESET)
	greedy.requireLimited(limitConnections, 1)
	modest.requireLimited(limitConnections, 0)
}

func TestConnectionWithUnreadRepliesIsReset(t *testing.T) {
	t.Parallel()
	f := serve(t, newServer(t))
	// The buffer must be small before the handshake, which announces the window.
	dialer := net.Dialer{Control: func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) {
			assert.NoError(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1))
		})
	}}
	conn, err := dialer.DialContext(t.Context(), "tcp", f.addresses["tcp"])
	require.NoError(t, err)
	defer conn.Close()
	for range 4 { // The replies fit into the resolver's buffer, but not into the guest's.
		require.NoError(t, (&dns.Conn{Conn: conn}).WriteMsg(newQuery("many.v.internal", dns.TypeA)))
	}
	require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	require.Eventually(t, func() bool {
		return testutil.ToFloat64(f.opts.Metrics.queries.WithLabelValues("v", string(resultLocal))) > 0
	}, testTimeout, time.Millisecond)

	f.waitForSlots(limitConnections, 0)
	_, err = io.ReadAll(conn)
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestIdleConnectionIsClosedAndReleased(t *testing.T) {
	t.Parallel()
	f := serve(t, newServer(t))
	conn := f.dial("tcp", guestAddress(0))
	_, err := conn.Conn.Write([]byte{0, 100, 1}) // the start of a query
	require.NoError(t, err)
	_, err = conn.ReadMsg()
	require.ErrorIs(t, err, io.EOF)
	f.waitForSlots(limitConnections, 0)
}

// serveUpstream runs a server on 127.0.0.1, and makes s forward to its port.
func serveUpstream(t *testing.T, s *Server, handler dns.HandlerFunc) {
	var streams net.Listener
	var packets net.PacketConn
	require.Eventually(t, func() bool { // until one port is free for both protocols
		var err error
		if streams, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"); err != nil {
			return false
		}
		if packets, err = new(net.ListenConfig).ListenPacket(t.Context(), "udp", streams.Addr().String()); err != nil {
			_ = streams.Close()
		}
		return err == nil
	}, testTimeout, time.Millisecond)
	s.opts.Upstreams.port = streams.Addr().(*net.TCPAddr).AddrPort().Port()
	for _, server := range []*dns.Server{{Listener: streams}, {PacketConn: packets}} {
		started := make(chan struct{})
		server.Handler = handler
		server.NotifyStartedFunc = func() { close(started) }
		go func() { _ = server.ActivateAndServe() }()
		<-started
		t.Cleanup(func() { assert.NoError(t, server.Shutdown()) })
	}
}

// writeAddresses answers with count addresses, and truncates the reply as a real server does.
func writeAddresses(w dns.ResponseWriter, query *dns.Msg, count int) {
	reply := new(dns.Msg).SetReply(query)
	for n := range count {
		reply.Answer = append(reply.Answer, &dns.A{Hdr: newHeader(query.Question[0].Name, dns.TypeA), A: net.IP{192, 0, 2, byte(n + 1)}})
	}
	size := dns.MinMsgSize
	if edns := query.IsEdns0(); edns != nil {
		reply.SetEdns0(4096, false)
		size = int(edns.UDPSize())
	}
	if w.LocalAddr().Network() == "udp" {
		reply.Truncate(size)
	}
	_ = w.WriteMsg(reply)
}

func TestOnlyTheQuestionsForOtherNamesAreForwarded(t *testing.T) {
	s := newServer(t, "127.0.0.1")
	received := make(chan *dns.Msg, 10)
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
		received <- query
		writeAddresses(w, query, 1)
	})
	f := serve(t, s)
	conn := f.dial("udp", guestAddress(0))
	for _, name := range []string{"nope.v.internal", "git.example.com", "99.1.0.10.in-addr.arpa"} {
		f.ask(conn, newQuery(name, dns.TypeAAAA))
	}
	f.ask(conn, newQuery("example.com", dns.TypeAXFR))
	require.Empty(t, received)

	query := newQuery("www.example.com", dns.TypeA).SetEdns0(4096, true)
	query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: net.IP{10, 9, 9, 0}}}
	reply := f.ask(conn, query)
	assert.Equal(t, "NOERROR 192.0.2.1", summarize(reply))
	assert.Len(t, reply.Extra, 1, "one OPT record")
	upstream := <-received
	assert.True(t, upstream.IsEdns0().Do())
	assert.Empty(t, upstream.IsEdns0().Option)

	assert.Empty(t, f.ask(conn, newQuery("www.example.com", dns.TypeA)).Extra, "the guest did not use EDNS")
}

func TestLongForwardedAnswerArrivesOverTCP(t *testing.T) {
	s := newServer(t, "127.0.0.1")
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) { writeAddresses(w, query, 200) })
	f := serve(t, s)
	query := newQuery("www.example.com", dns.TypeA)
	assert.True(t, f.ask(f.dial("udp", guestAddress(0)), query).Truncated)
	assert.Len(t, f.ask(f.dial("tcp", guestAddress(0)), query).Answer, 200)
}

func TestFailedUpstreamServerIsTriedOnlyOnce(t *testing.T) {
	t.Parallel()
	s := newServer(t, "127.0.0.2", "127.0.0.1")
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) { writeAddresses(w, query, 1) })
	silent, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", fmt.Sprint("127.0.0.2:", s.opts.Upstreams.port))
	require.NoError(t, err)
	defer closeWhenDone(t.Context(), silent)()
	f := serve(t, s)
	conn := f.dial("udp", guestAddress(0))
	for range 3 {
		assert.Equal(t, "NOERROR 192.0.2.1", summarize(f.ask(conn, newQuery("www.example.com", dns.TypeA))))
	}
	assert.Equal(t, 1, int(testutil.ToFloat64(s.opts.Metrics.upstreamFailures.WithLabelValues("127.0.0.2"))))
}

func TestServerFailureLeadsToNextServerButUnanswerableNameDoesNotSwitch(t *testing.T) {
	s := newServer(t, "127.0.0.2", "127.0.0.1")
	s.forwarder.delay = time.Hour
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
		if query.Question[0].Name == "broken.example.com." {
			_ = w.WriteMsg(new(dns.Msg).SetRcode(query, dns.RcodeServerFailure))
		} else {
			writeAddresses(w, query, 1)
		}
	})
	failing, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", fmt.Sprint("127.0.0.2:", s.opts.Upstreams.port))
	require.NoError(t, err)
	defer closeWhenDone(t.Context(), failing)()
	go func() {
		_ = dns.ActivateAndServe(nil, failing, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
			_ = w.WriteMsg(new(dns.Msg).SetRcode(query, dns.RcodeServerFailure))
		}))
	}()
	f := serve(t, s)
	conn := f.dial("udp", guestAddress(0))
	assert.Equal(t, "NOERROR 192.0.2.1", summarize(f.ask(conn, newQuery("www.example.com", dns.TypeA))))
	assert.Equal(t, "SERVFAIL", summarize(f.ask(conn, newQuery("broken.example.com", dns.TypeA))))
	assert.Equal(t, "NOERROR 192.0.2.1", summarize(f.ask(conn, newQuery("www.example.com", dns.TypeA))))
	assert.Equal(t, 2, int(testutil.ToFloat64(s.opts.Metrics.upstreamFailures.WithLabelValues("127.0.0.2"))))
}

func TestUselessUpstreamResponsesAreServerFailures(t *testing.T) {
	s := newServer(t, "127.0.0.1")
	serveUpstream(t, s, func(w dns.ResponseWriter, query *dns.Msg) {
		switch query.Question[0].Name {
		case "refused.example.com.":
			_ = w.WriteMsg(new(dns.Msg).SetRcode(query, dns.RcodeRefused))
		case "missing.example.com.":
			_ = w.WriteMsg(new(dns.Msg).SetRcode(query, dns.RcodeNameError))
		default:
			query.Question[0].Name = "web.v.internal."
			writeAddresses(w, query, 1)
		}
	})
	f := serve(t, s)
	conn := f.dial("udp", guestAddress(0))
	for name, want := range map[string]string{"refused": "SERVFAIL", "mismatched": "SERVFAIL", "missing": "NXDOMAIN"} {
		assert.Equal(t, want, summarize(f.ask(conn, newQuery(name+".example.com", dns.TypeA))), name)
	}
}

// FuzzHandle checks that any packet that is a query gets a well-formed reply of bounded size, and takes little memory and no slot.
func FuzzHandle(f *testing.F) {
	for _, query := range []*dns.Msg{
		newQuery("web.v.internal", dns.TypeA),
		newQuery("many.v.internal", dns.TypeANY).SetEdns0(4096, true),
		newQuery("5.1.0.10.in-addr.arpa", dns.TypePTR),
		newQuery(strings.Repeat("0.", 28)+"0.0.d.f.ip6.arpa", dns.TypePTR),
		newQuery("example.com", dns.TypeA).SetTsig("key.", dns.HmacSHA256, 300, 0),
		new(dns.Msg).SetUpdate("v.internal."),
		newInflatedQuery("web.v.internal"),
		newInflatedQuery("example.com"),
		newQueryWithOptions(slices.Repeat([]dns.EDNS0{&dns.EDNS0_PADDING{}}, 290)...),
	} {
		packet, err := query.Pack()
		require.NoError(f, err)
		f.Add(packet, false)
		f.Add(packet[:len(packet)-1], true)
	}
	s := newServer(f, "127.0.0.1")
	ctx, cancel := context.WithCancel(f.Context())
	cancel()                          // forwards fail without sending anything
	const maxBytesForQuery = 48 << 10 // enough for the 100 addresses of many.v.internal
	f.Fuzz(func(t *testing.T, packet []byte, overTCP bool) {
		packet = packet[:min(len(packet), maxQuerySize)]
		var encoded []byte
		allocated := measureAllocatedBytes(func() {
			var forward func(context.Context) []byte
			encoded, forward = s.handle(request{guest: s.budgets.budgetOf(unknownGuest), packet: packet, overTCP: overTCP})
			if forward != nil {
				encoded = forward(ctx)
			}
		})

		require.Less(t, allocated, uint64(maxBytesForQuery))
		require.Zero(t, s.countSlots(limitForwards))
		isQuery := len(packet) >= headerSize && packet[2]&0x80 == 0
		if !isQuery {
			require.Empty(t, encoded)
			return
		}
		var reply dns.Msg
		require.NoError(t, reply.Unpack(encoded))
		require.True(t, reply.Response)
		require.Equal(t, packet[:2], encoded[:2], "the ID")
		if !overTCP {
			require.LessOrEqual(t, len(encoded), 1000-udpOverhead)
		}
	})
}
