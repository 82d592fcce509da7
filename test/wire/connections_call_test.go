package wire_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// callKind says what the client of a call does.
type callKind string

const (
	tcpEcho  callKind = "tcp"
	tcpReset callKind = "tcp with a reset" // like tcpEcho, but the client ends the connection with a reset
	udpEcho  callKind = "udp"
	oneWay   callKind = "one-way udp" // works if the datagram arrives at oneWayPort of any guest
	ping     callKind = "ping"
)

const (
	// oneWayPort is the UDP port of a service that never answers.
	oneWayPort = 514
	// callInterval is the time between two attempts of a call.
	callInterval = 200 * time.Millisecond
)

// call is a real connection that a test can make again and again.
type call struct {
	client string // the name of a guest of the lab, such as "shop/web-1"
	kind   callKind
	to     string // the address and port that the client calls; the port of a ping is 0
	// listedAs is the result of describeConnection. A call that leaves the VPC and enters it again
	// is listed twice, and has both texts, joined by " and ".
	listedAs string
}

func (c call) String() string { return fmt.Sprintf("%s: %s to %s", c.client, c.kind, c.to) }

func (c call) listNames() []string { return strings.Split(c.listedAs, " and ") }

// describeConnection returns a text such as "web-1 -> app-1 tcp 8080 IPv6 via [fd00:10:2::100]:81".
func describeConnection(c api.Connection) string {
	text := c.String()
	if c.Server.Address.Is6() {
		text += " IPv6"
	}
	if c.Via.IsValid() {
		text += " via " + c.Via.String()
	}
	if c.NextHop.Attachment != "" {
		text += " through " + c.NextHop.Attachment
	}
	return text
}

// listenForOneWay records the payloads that arrive at oneWayPort of a guest, until the test ends.
func (l *recordingLab) listenForOneWay(t *testing.T, g *lab.Guest) {
	var socket net.PacketConn
	require.NoError(t, g.Do(func() (err error) {
		socket, err = net.ListenPacket("udp", fmt.Sprint(":", oneWayPort))
		return err
	}))
	t.Cleanup(func() { require.NoError(t, socket.Close()) })
	go func() {
		buffer := make([]byte, 64)
		for {
			n, _, err := socket.ReadFrom(buffer)
			if err != nil {
				return
			}
			l.arrived.Store(string(buffer[:n]), true)
		}
	}()
}

// repeatCall makes new connections until one works or ctx is done, and reports whether one has worked.
func (l *recordingLab) repeatCall(ctx context.Context, c call) bool {
	payload := l.uniquePayload()
	ticker := time.NewTicker(callInterval)
	defer ticker.Stop()
	for !l.attemptCall(ctx, c, payload) {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return l.hasArrived(payload)
		}
	}
	return true
}

func (l *recordingLab) hasArrived(payload []byte) bool {
	_, ok := l.arrived.Load(string(payload))
	return ok
}

// attemptCall makes one connection. A one-way call sends the payload, so only a later attempt sees that it works.
func (l *recordingLab) attemptCall(ctx context.Context, c call, payload []byte) bool {
	client := l.guests[c.client]
	to := netip.MustParseAddrPort(c.to)
	network := "tcp"
	switch c.kind {
	case ping:
		received, err := client.Ping(ctx, to.Addr(), 1)
		return err == nil && received > 0
	case udpEcho, oneWay:
		network = "udp"
	}
	conn, err := client.Dial(ctx, network, to)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // Echo does not notice a cancellation
	if c.kind == oneWay {
		_, err := conn.Write(payload)
		return err == nil && l.hasArrived(payload)
	}
	if c.kind == tcpReset && conn.(*net.TCPConn).SetLinger(0) != nil {
		return false
	}
	outcome, err := lab.Echo(ctx, conn)
	return err == nil && outcome == lab.Answered
}

// startCalls repeats the calls at the same time, until each has worked or ctx is done.
// The function wait returns those that have worked.
func (l *recordingLab) startCalls(ctx context.Context, calls []call) (wait func() []call) {
	var group sync.WaitGroup
	worked := make([]bool, len(calls))
	for i, c := range calls {
		group.Go(func() { worked[i] = l.repeatCall(ctx, c) })
	}
	return func() (working []call) {
		group.Wait()
		for i, c := range calls {
			if worked[i] {
				working = append(working, c)
			}
		}
		return working
	}
}

// requireWorking waits until each call has worked once.
func (l *recordingLab) requireWorking(t *testing.T, calls ...call) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), changeTimeout)
	defer cancel()
	working := l.startCalls(ctx, calls)()
	require.Empty(t, subtractCalls(calls, working), "these calls do not work")
}

// requireBroken repeats the calls for as long as the function wait runs, and checks that none works.
// That function must wait for something that takes longer than a call, or that proves the loss of their packets.
func (l *recordingLab) requireBroken(t *testing.T, calls []call, wait func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	listWorking := l.startCalls(ctx, calls)
	defer func() {
		cancel()
		assert.Empty(t, listWorking(), "these calls work")
	}()
	wait()
}

func subtractCalls(calls, others []call) []call {
	return slices.DeleteFunc(slices.Clone(calls), func(c call) bool { return slices.Contains(others, c) })
}
