package fabric_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// sendInterval is the time between the packets of a stream, and so the resolution of a gap.
const sendInterval = 50 * time.Millisecond

// path leads from a guest, or from the internet, to the echo servers at an address.
type path struct{ name, from, to string }

func (p path) destination() netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(p.to), echoPort)
}

// waitForPaths waits until each path has carried TCP and UDP.
func (f *fabric) waitForPaths(t *testing.T, paths []path) {
	t.Helper()
	var group sync.WaitGroup
	for _, p := range paths {
		for _, network := range []string{"tcp", "udp"} {
			group.Go(func() {
				assert.EventuallyWithT(t, func(c *assert.CollectT) {
					outcome, err := f.guests[p.from].Probe(t.Context(), network, p.destination())
					require.NoError(c, err)
					require.Equal(c, lab.Answered, outcome)
				}, waitTimeout, pollInterval, "%s with %s", p.name, network)
			})
		}
	}
	group.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// stream sends UDP packets on one path, and records the longest time without an answer.
type stream struct {
	conn net.Conn

	mu         sync.Mutex
	answers    int
	lastAnswer time.Time
	longestGap time.Duration
}

func (s *stream) send() {
	ticker := time.NewTicker(sendInterval)
	defer ticker.Stop()
	for range ticker.C {
		if _, err := s.conn.Write([]byte("x")); errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

func (s *stream) receive() {
	for {
		_, err := s.conn.Read(make([]byte, 1))
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil { // The socket remains usable after an ICMP error.
			s.recordAnswer(time.Now())
		}
	}
}

func (s *stream) recordAnswer(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answers > 0 {
		s.longestGap = max(s.longestGap, now.Sub(s.lastAnswer))
	}
	s.answers++
	s.lastAnswer = now
}

func (s *stream) read() (answers int, longestGap time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answers, s.longestGap
}

// waitForAnswers waits until each stream has had the answers to another second of packets.
func waitForAnswers(t *testing.T, streams map[string]*stream) {
	t.Helper()
	want := map[string]int{}
	for name, s := range streams {
		answers, _ := s.read()
		want[name] = answers + int(time.Second/sendInterval)
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for name, s := range streams {
			answers, _ := s.read()
			assert.GreaterOrEqual(c, answers, want[name], "%s from %s", name, s.conn.LocalAddr())
		}
	}, waitTimeout, sendInterval)
}

// measure calls event while a stream runs on each of the mainPaths. It requires that all streams continue, and logs their longest gaps.
func (f *fabric) measure(t *testing.T, title string, event func()) {
	t.Helper()
	var group sync.WaitGroup
	defer group.Wait()
	streams := map[string]*stream{}
	for _, p := range mainPaths {
		conn, err := f.guests[p.from].Dial(t.Context(), "udp", p.destination())
		require.NoError(t, err)
		defer conn.Close()
		s := &stream{conn: conn}
		streams[p.name] = s
		group.Go(s.send)
		group.Go(s.receive)
	}
	waitForAnswers(t, streams)
	event()
	waitForAnswers(t, streams)

	var longest time.Duration
	var gaps []string
	for _, p := range mainPaths {
		_, gap := streams[p.name].read()
		longest = max(longest, gap)
		gaps = append(gaps, fmt.Sprintf("%s %.1f", p.name, gap.Seconds()))
	}
	t.Logf("%s: the longest gap is %.1f s (%s)", title, longest.Seconds(), strings.Join(gaps, ", "))
}
