package soak_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	echoPort = 7
	dnsPort  = 53

	packetInterval = 500 * time.Millisecond
	// A stream keeps changing its source port, because a fault can affect only new or only established connections.
	packetsPerConnection = 10

	// The run with real timers fails for any lost packet. The short run fails if a connection loses minOutage packets.
	// It shares the machine with other tests, and OVN queues only four packets while it learns an expired MAC again.
	minOutage = 3

	// resolver is the server of a path that leads to the agent's DNS service, and not to a host.
	resolver = "resolver"
)

// replyTimeout is so long that a reply that a busy machine delays does not count as lost.
var replyTimeout = testflag.Scale(20 * time.Second)

// paths lists the traffic. The client and the server are keys of cluster.hosts.
var paths = []struct {
	name, client, server string
	destinations         []string
}{
	{"inside a tier", "shop/standby", "shop/active", []string{"10.1.1.13", "fd00:1:1::13"}},
	{"across tiers", "shop/standby", "shop/app", []string{"10.1.2.12", "fd00:1:2::12"}},
	{"route through a guest", "shop/standby", "shop/vpn", []string{"172.16.0.1", "fd16::1"}},
	{"peering", "shop/standby", "bank/server", []string{"10.2.1.11", "fd00:2:1::11"}},
	{"internal load balancer with health checks", "shop/standby", "shop/app", []string{"10.1.2.100", "fd00:1:2::100"}},
	{"DNS", "shop/standby", resolver, []string{"169.254.169.254", "fd00:ec2::254"}},
	{"from dhclient and SLAAC", "shop/dhclient", "shop/app", []string{"10.1.2.12", "fd00:1:2::12"}},
	{"from udhcpc and SLAAC", "shop/udhcpc", "shop/app", []string{"10.1.2.12", "fd00:1:2::12"}},

	{"out by SNAT", "shop/standby", "public", []string{remote4}},
	{"out from a routed tier", "shop/standby", "public", []string{remote6}},
	{"out through a firewall's virtual IP", "vault/client", "public", []string{remote4, remote6}},
	{"floating IP, active chassis", "public", "shop/active", []string{"203.0.113.21"}},
	{"routed tier, active chassis", "public", "shop/active", []string{"fd00:1:1::13"}},
	{"distributed floating IP", "public", "shop/edge", []string{"203.0.113.22"}},

	{"floating IP", "public", "quiet/server", []string{"203.0.113.31"}},
	{"port forward", "public", "quiet/backend", []string{"203.0.113.13"}},
	{"public load balancer", "public", "quiet/backend", []string{"203.0.113.32", "2001:db8::32"}},
	{"public load balancer in a second subnet", "public", "quiet/backend", []string{"198.19.0.32", "2001:db8:2::32"}},
	{"routed tier, dual-stack gateway", "public", "quiet/server", []string{"fd00:3:1::11"}},
	{"routed tier, IPv6-only gateway", "public", "quiet6/server", []string{"fd00:4:1::11"}},
	{"private gateway", "office", "branch/server", []string{"10.5.1.11", "fd00:15:1::11"}},

	{"in from a routed network", "routed", "rack/server", []string{"192.0.2.61", "fd00:16:1::11"}},
	{"out to a routed network", "rack/client", "routed", []string{remote4, remote6}},
}

// stream is the traffic on a path in one IP family. Its packets are DNS queries that are numbered by their
// ID, so that the resolver and an echo server both return the number.
type stream struct {
	name        string
	client      *lab.Guest
	destination netip.AddrPort
	sent, lost  atomic.Int64

	// The ends of a TCP connection that stays idle. The path to the resolver has none.
	idleClient, idleServer net.Conn
}

// openStreams starts the echo servers, waits until all paths work, and opens their idle connections.
func (c *cluster) openStreams(t *testing.T) (streams []*stream) {
	listeners := map[string]*net.TCPListener{}
	for name, host := range c.hosts {
		listeners[name] = listenTCP(t, host)
		if name == "shop/vpn" {
			// A server on the wildcard address would answer from the guest's address in the tier.
			require.NoError(t, host.ListenAt("udp", netip.MustParseAddrPort("172.16.0.1:7")))
			require.NoError(t, host.ListenAt("udp", netip.MustParseAddrPort("[fd16::1]:7")))
			continue
		}
		require.NoError(t, host.ListenAt("udp", netip.AddrPortFrom(netip.IPv6Unspecified(), echoPort)))
	}

	c.waitForHealthChecks(t)

	for _, path := range paths {
		port := uint16(echoPort)
		if path.server == resolver {
			port = dnsPort
		}

		for _, text := range path.destinations {
			address := netip.MustParseAddr(text)
			family := " (IPv4)"
			if address.Is6() {
				family = " (IPv6)"
			}

			s := &stream{name: path.name + family, client: c.hosts[path.client], destination: netip.AddrPortFrom(address, port)}
			s.waitForReply(t)
			if !s.isDNS() {
				s.openIdleConnection(t, listeners[path.server])
			}
			streams = append(streams, s)
		}
	}
	return streams
}

func (s *stream) isDNS() bool { return s.destination.Port() == dnsPort }

func (s *stream) waitForReply(t *testing.T) {
	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		conn, err := s.client.Dial(t.Context(), "udp", s.destination)
		require.NoError(attempt, err)
		defer conn.Close()

		require.NoError(attempt, conn.SetDeadline(time.Now().Add(time.Second)))
		require.NoError(attempt, sendNumber(conn, 0))
		_, err = s.receiveNumber(conn)
		require.NoError(attempt, err)
	}, waitTimeout, 50*time.Millisecond, s.name)
}

// run sends packets until ctx is done, and checks their replies. It starts after a delay, so that
// the streams do not all send at the same moment.
func (s *stream) run(ctx context.Context, t *testing.T, delay time.Duration) {
	var receivers sync.WaitGroup
	defer receivers.Wait()

	time.Sleep(delay)
	for ctx.Err() == nil {
		conn, err := s.client.Dial(t.Context(), "udp", s.destination)
		if !assert.NoError(t, err, s.name) {
			return
		}

		sendTimes := map[uint16]time.Time{}
		for len(sendTimes) < packetsPerConnection && ctx.Err() == nil {
			number := uint16(s.sent.Add(1))
			sendTimes[number] = time.Now()
			assert.NoError(t, sendNumber(conn, number), s.name)
			time.Sleep(packetInterval)
		}
		receivers.Go(func() { s.checkReplies(t, conn, sendTimes) })
	}
}

// checkReplies reads the replies to the packets of a connection, reports those that are missing, and closes it.
func (s *stream) checkReplies(t *testing.T, conn net.Conn, unanswered map[uint16]time.Time) {
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(replyTimeout))
	for len(unanswered) > 0 {
		number, err := s.receiveNumber(conn)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			lost := slices.Sorted(maps.Keys(unanswered))
			s.lost.Add(int64(len(lost)))
			t.Logf("%s: %s: lost packets %v", formatTime(unanswered[lost[0]]), s.name, lost)
			if *realTime || len(lost) >= minOutage {
				t.Fail()
			}
			return
		}
		if assert.NoError(t, err, s.name) {
			delete(unanswered, number)
		}
	}
}

func sendNumber(conn net.Conn, number uint16) error {
	query := new(dns.Msg).SetQuestion("app.shop.internal.", dns.TypeA)
	query.Id = number
	return (&dns.Conn{Conn: conn}).WriteMsg(query)
}

func (s *stream) receiveNumber(conn net.Conn) (uint16, error) {
	reply, err := (&dns.Conn{Conn: conn}).ReadMsg()
	if err != nil {
		return 0, err
	}
	if s.isDNS() && len(reply.Answer) == 0 {
		return 0, fmt.Errorf("reply has no address: %v", reply)
	}
	return reply.Id, nil
}

// listenTCP keeps the port open for the whole test, because health checks probe it.
func listenTCP(t *testing.T, host *lab.Guest) (listener *net.TCPListener) {
	require.NoError(t, host.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: echoPort})
		return err
	}))
	t.Cleanup(func() { listener.Close() })
	return listener
}

// waitForHealthChecks waits until the load balancers use their backend for both protocols and both families.
func (c *cluster) waitForHealthChecks(t *testing.T) {
	require.EventuallyWithT(t, func(attempt *assert.CollectT) {
		states, err := c.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=status", "list", "Service_Monitor")
		require.NoError(attempt, err)
		require.Equal(attempt, 4, strings.Count(states, "online"), states)
	}, waitTimeout, 200*time.Millisecond)
	require.NoError(t, c.lab.WaitHV(t.Context()))
}

// openIdleConnection opens a TCP connection without the keepalives that Go sends by default.
func (s *stream) openIdleConnection(t *testing.T, listener *net.TCPListener) {
	require.NoError(t, listener.SetDeadline(time.Now().Add(waitTimeout)))

	require.NoError(t, s.client.Do(func() (err error) {
		s.idleClient, err = net.DialTimeout("tcp", s.destination.String(), waitTimeout)
		return err
	}), s.name)
	var err error
	s.idleServer, err = listener.Accept()
	require.NoError(t, err, s.name)

	for _, conn := range []net.Conn{s.idleClient, s.idleServer} {
		t.Cleanup(func() { conn.Close() })
		require.NoError(t, conn.(*net.TCPConn).SetKeepAlive(false))
	}
	s.checkIdleConnection(t)
}

// checkIdleConnection lets the server send first, because a packet of the client would restore a lost
// connection tracking entry.
func (s *stream) checkIdleConnection(t *testing.T) {
	if s.isDNS() {
		return
	}
	assert.NoError(t, transferByte(s.idleServer, s.idleClient), "%s: idle connection, to the client", s.name)
	assert.NoError(t, transferByte(s.idleClient, s.idleServer), "%s: idle connection, to the server", s.name)
}

func transferByte(from, to net.Conn) error {
	if _, err := io.WriteString(from, "x"); err != nil {
		return err
	}
	to.SetReadDeadline(time.Now().Add(replyTimeout))
	_, err := to.Read(make([]byte, 1))
	return err
}

func formatLosses(streams []*stream) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PATH\tPACKETS\tLOST")
	for _, s := range streams {
		fmt.Fprintf(table, "%s\t%d\t%d\n", s.name, s.sent.Load(), s.lost.Load())
	}
	table.Flush()
	return text.String()
}
