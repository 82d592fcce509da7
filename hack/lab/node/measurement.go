package node

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

const (
	// streamInterval is the time between the messages of a stream.
	streamInterval = 10 * time.Millisecond
	// pingInterval is the time between echo requests, in seconds.
	pingInterval = "0.05"
)

// stream sends sequence numbers to a TCP echo server at a fixed rate and checks the replies.
// A download is a stream that only receives.
type stream struct {
	conn  net.Conn
	loops sync.WaitGroup

	mu             sync.Mutex
	sent, received int // message counts
	lastReply      time.Time
	maxGap         time.Duration
	err            error
}

// messageSize is the size in bytes of a stream message, which is a 64-bit sequence number.
const messageSize = 8

func newStream(conn net.Conn) *stream {
	s := &stream{conn: conn}
	s.loops.Go(func() { s.recordError(s.writeLoop()) })
	s.loops.Go(func() { s.recordError(s.readLoop(conn)) })
	return s
}

// newDownload requests lab.DownloadPath from a web server. After the request, the client only acknowledges what arrives.
func newDownload(conn *net.TCPConn) *stream {
	s := &stream{conn: conn}
	s.loops.Go(func() { s.recordError(s.download(conn)) })
	return s
}

func (s *stream) download(conn *net.TCPConn) error {
	if err := conn.SetKeepAlive(false); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", lab.DownloadPath); err != nil {
		return err
	}

	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return s.readLoop(response.Body)
}

func (s *stream) writeLoop() error {
	ticker := time.NewTicker(streamInterval)
	defer ticker.Stop()
	for n := uint64(0); ; n++ {
		if _, err := s.conn.Write(binary.BigEndian.AppendUint64(nil, n)); err != nil {
			return err
		}
		s.mu.Lock()
		s.sent++
		s.mu.Unlock()
		<-ticker.C
	}
}

func (s *stream) readLoop(from io.Reader) error {
	for buffer := make([]byte, messageSize); ; {
		if _, err := io.ReadFull(from, buffer); err != nil {
			return err
		}
		now := time.Now()
		s.mu.Lock()
		if number := binary.BigEndian.Uint64(buffer); number != uint64(s.received) {
			s.mu.Unlock()
			return fmt.Errorf("received sequence number %d, expected %d", number, s.received)
		}
		if s.received++; s.received > 1 {
			s.maxGap = max(s.maxGap, now.Sub(s.lastReply))
		}
		s.lastReply = now
		s.mu.Unlock()
	}
}

// recordError saves a read or write error, unless stop caused it.
func (s *stream) recordError(err error) {
	if errors.Is(err, net.ErrClosed) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = errors.Join(s.err, err)
}

func (s *stream) currentStats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{Sent: s.sent, Received: s.received, MaxGap: s.maxGap}
}

func (s *stream) stop() (Stats, error) {
	err := s.conn.Close()
	s.loops.Wait()
	if err = errors.Join(err, s.err); err != nil {
		return s.currentStats(), fmt.Errorf("stream to %s: %w", s.conn.RemoteAddr(), err)
	}
	return s.currentStats(), nil
}

// pinger is a ping(8) process that runs until it is stopped.
type pinger struct {
	cmd *exec.Cmd
	out bytes.Buffer
}

func startPing(ctx context.Context, g *lab.Guest, to netip.Addr) (*pinger, error) {
	p := &pinger{cmd: exec.CommandContext(ctx, "ping", "-n", "-q", "-i", pingInterval, to.String())}
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.out
	if err := g.Do(p.cmd.Start); err != nil {
		return nil, fmt.Errorf("ping from %s: %w", g.Spec.Name, err)
	}
	return p, nil
}

// stop interrupts ping and parses its summary. The exit status alone is not an error, because ping
// exits with status 1 if no reply arrived.
func (p *pinger) stop() (Stats, error) {
	if err := p.cmd.Process.Signal(syscall.SIGINT); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return Stats{}, fmt.Errorf("stop ping: %w", err)
	}
	err := p.cmd.Wait()
	match := regexp.MustCompile(`(\d+) packets transmitted, (\d+) received`).FindSubmatch(p.out.Bytes())
	if match == nil {
		return Stats{}, fmt.Errorf("ping: %w: %s", err, bytes.TrimSpace(p.out.Bytes()))
	}
	sent, err := strconv.Atoi(string(match[1]))
	if err != nil {
		return Stats{}, err
	}
	received, err := strconv.Atoi(string(match[2]))
	return Stats{Sent: sent, Received: received}, err
}

// packetCounter adapts an underlay counter to the measurer interface.
type packetCounter struct{ *lab.UnderlayCounter }

func (c packetCounter) stop() (Stats, error) {
	in, out, err := c.Stop()
	return Stats{Sent: out, Received: in}, err
}
