package wire_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

const (
	// conversationPort is the TCP and UDP port of the servers for conversations.
	conversationPort = 90
	// conversationInterval is the time between the messages of a conversation.
	conversationInterval = 50 * time.Millisecond
	// conversationWindow is the number of messages that one observation of a conversation covers.
	conversationWindow = 6
)

// conversationState says what happens to the messages of a conversation. The zero value means that they are lost.
type conversationState struct {
	receiver string // the name of a guest
	source   string // the source address that the receiver sees
	answered bool
}

// conversationLog records the messages of all conversations of a test. A message is a line with a unique number.
type conversationLog struct {
	mu       sync.Mutex
	messages []conversationState // by number
}

// conversation is one connection that sends messages until its test ends.
type conversation struct {
	log  *conversationLog
	name string
	sent chan int // the numbers of the messages that are sent while someone is receiving from it
}

func (l *conversationLog) addMessage() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages = append(l.messages, conversationState{})
	return len(l.messages) - 1
}

func (l *conversationLog) update(line string, change func(*conversationState)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var number int
	if _, err := fmt.Sscan(line, &number); err == nil && number < len(l.messages) {
		change(&l.messages[number])
	}
}

func (l *conversationLog) recordArrival(line string, receiver *lab.Guest, from net.Addr) {
	l.update(line, func(s *conversationState) {
		s.receiver = receiver.Spec.Name
		s.source = netip.MustParseAddrPort(from.String()).Addr().Unmap().String()
	})
}

// serve records and echoes the messages to one address of a guest, until the test ends.
func (l *conversationLog) serve(t *testing.T, g *lab.Guest, address string) {
	t.Helper()
	local := netip.AddrPortFrom(netip.MustParseAddr(address), conversationPort).String()
	var listener net.Listener
	var socket net.PacketConn
	require.NoError(t, g.Do(func() (err error) {
		if listener, err = net.Listen("tcp", local); err != nil {
			return err
		}
		socket, err = net.ListenPacket("udp", local)
		return err
	}))
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		require.NoError(t, socket.Close())
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			go func() {
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					l.recordArrival(lines.Text(), g, conn.RemoteAddr())
					_, _ = fmt.Fprintln(conn, lines.Text()) // the client sees no answer
				}
			}()
		}
	}()
	go func() {
		buffer := make([]byte, 64)
		for {
			n, from, err := socket.ReadFrom(buffer)
			if err != nil {
				return
			}
			l.recordArrival(string(buffer[:n]), g, from)
			_, _ = socket.WriteTo(buffer[:n], from) // likewise
		}
	}()
}

// start opens a conversation, and waits until it is answered.
func (l *conversationLog) start(t *testing.T, from *lab.Guest, network, to string) *conversation {
	t.Helper()
	var conn net.Conn
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var err error
		conn, err = from.Dial(t.Context(), network, netip.MustParseAddrPort(to))
		require.NoError(c, err)
	}, waitTimeout, conversationInterval)
	t.Cleanup(func() { _ = conn.Close() }) // unplugging the guest closes it too
	s := &conversation{log: l, name: fmt.Sprintf("%s -> %s %s", from.Spec.Name, network, to), sent: make(chan int)}
	go s.send(t, conn)
	go s.receive(t, conn, network)
	require.Eventually(t, func() bool { return s.observe().answered }, waitTimeout, time.Millisecond, s.name)
	return s
}

func (s *conversation) send(t *testing.T, conn io.Writer) {
	ticker := time.NewTicker(conversationInterval)
	defer ticker.Stop()
	defer close(s.sent)
	for range ticker.C {
		if t.Context().Err() != nil {
			return
		}
		number := s.log.addMessage()
		_, _ = fmt.Fprintln(conn, number) // a failure is a lost message
		select {
		case s.sent <- number:
		default:
		}
	}
}

func (s *conversation) receive(t *testing.T, conn io.Reader, network string) {
	for t.Context().Err() == nil {
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			s.log.update(lines.Text(), func(state *conversationState) { state.answered = true })
		}
		if network == "tcp" { // a UDP socket remains usable after an ICMP error
			return
		}
	}
}

// observe returns the state of the next message, after conversationWindow more have been sent.
func (s *conversation) observe() conversationState {
	number := <-s.sent
	for range conversationWindow {
		<-s.sent
	}
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return s.log.messages[number]
}

// waitForReceiver waits until a guest gets the messages of a conversation, whether or not its answers arrive.
func waitForReceiver(t *testing.T, want *lab.Guest, s *conversation) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, want.Spec.Name, s.observe().receiver, s.name)
	}, waitTimeout, time.Millisecond)
}

// waitForConversations waits until each conversation has the state.
func waitForConversations(t *testing.T, want conversationState, conversations ...*conversation) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var group sync.WaitGroup
		states := make([]conversationState, len(conversations))
		for i, s := range conversations {
			group.Go(func() { states[i] = s.observe() })
		}
		group.Wait()
		for i, s := range conversations {
			require.Equal(c, want, states[i], s.name)
		}
	}, waitTimeout, time.Millisecond)
}
