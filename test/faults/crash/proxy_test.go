package crash_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// message describes a JSON-RPC message between the command and the database.
type message struct {
	isResponse bool // sent by the database
	writes     bool // a write transaction or its response
}

// cutPoint is a position in the message stream at which the proxy breaks the connection.
type cutPoint struct {
	message    int     // zero-based index; requests and responses are counted separately
	isResponse bool    // the index refers to responses
	fraction   float64 // how much of the message is forwarded, from 0 to 1
}

func (c cutPoint) String() string {
	direction := "request"
	if c.isResponse {
		direction = "response"
	}
	return fmt.Sprintf("after %.1f%% of %s %d", 100*c.fraction, direction, c.message)
}

// proxy forwards OVSDB connections and counts their messages. It serves one command at a time.
type proxy struct {
	server string

	mu       sync.Mutex
	open     int          // connections whose requests the database may still be processing
	counts   map[bool]int // keyed by message.isResponse
	messages []message
	writes   map[string]bool // IDs of write transactions that await a response
	cut      *cutPoint
	severed  atomic.Bool // the cut was reached
	// onCut is called at the cut point, before the connection is closed.
	onCut func()
	// onCommit is called for the response to a write transaction, before the command receives it.
	onCommit func()
}

// newProxy starts a proxy that runs until the test ends, and returns its OVSDB remote.
func newProxy(t *testing.T, dir, server string) (p *proxy, remote string) {
	t.Helper()
	p = &proxy{server: strings.TrimPrefix(server, "unix:"), counts: map[bool]int{}, writes: map[string]bool{}}
	path := filepath.Join(dir, "proxy.sock")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	go func() {
		for {
			commandConn, err := l.Accept()
			if err != nil {
				return // closed
			}
			p.addOpen(1)
			go p.serveConn(commandConn)
		}
	}()
	return p, "unix:" + path
}

// prepareRun resets the counters for the next command. Any argument may be nil, but a cut point
// requires onCut.
func (p *proxy) prepareRun(point *cutPoint, onCut, onCommit func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts, p.messages, p.writes = map[bool]int{}, nil, map[string]bool{}
	p.cut, p.onCut, p.onCommit = point, onCut, onCommit
	p.severed.Store(false)
}

func (p *proxy) addOpen(delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open += delta
}

// isIdle reports whether the database has processed all requests and closed all connections.
func (p *proxy) isIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open == 0
}

func (p *proxy) serveConn(commandConn net.Conn) {
	defer p.addOpen(-1)
	defer func() { _ = commandConn.Close() }()
	dbConn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: p.server, Net: "unix"})
	if err != nil {
		return
	}
	requestsDone := make(chan struct{})
	go func() {
		defer close(requestsDone)
		p.forwardMessages(dbConn, commandConn, false)
		_ = dbConn.CloseWrite()
	}()
	p.forwardMessages(commandConn, dbConn, true)
	_ = commandConn.Close()
	<-requestsDone
	_, _ = io.Copy(io.Discard, dbConn) // the database disconnects after its last response
	_ = dbConn.Close()
}

func (p *proxy) forwardMessages(to, from net.Conn, isResponse bool) {
	for messages := json.NewDecoder(from); ; {
		var text json.RawMessage
		if err := messages.Decode(&text); err != nil {
			return
		}
		if length, proceed := p.inspectMessage(text, isResponse); !proceed {
			p.severed.Store(true)
			_, _ = to.Write(text[:length])
			p.onCut()
			return
		}
		if p.severed.Load() {
			continue // a response would let the command finish before it is killed
		}
		if _, err := to.Write(text); err != nil {
			return
		}
	}
}

var writeOperation = regexp.MustCompile(`"op":"(insert|update|mutate|delete)"`)

// inspectMessage records a message. If it contains the cut point, inspectMessage returns the number
// of bytes to forward and false.
func (p *proxy) inspectMessage(text []byte, isResponse bool) (length int, proceed bool) {
	var head struct {
		ID     json.RawMessage
		Method string
	}
	_ = json.Unmarshal(text, &head) // the database rejects malformed messages
	p.mu.Lock()
	defer p.mu.Unlock()
	id := string(head.ID)
	m := message{isResponse: isResponse, writes: isResponse && p.writes[id]}
	if !isResponse && head.Method == "transact" && writeOperation.Match(text) {
		m.writes, p.writes[id] = true, true
	}
	if m.writes && isResponse {
		delete(p.writes, id)
		if p.onCommit != nil {
			p.onCommit()
		}
	}
	p.messages = append(p.messages, m)
	n := p.counts[isResponse]
	p.counts[isResponse]++
	if c := p.cut; c != nil && c.isResponse == isResponse && c.message == n {
		return int(c.fraction * float64(len(text))), false
	}
	return 0, true
}

// cutPoints returns cut points at the start, inside and at the end of each recorded message, in
// random order. Those in write transactions are returned separately from the others.
func (p *proxy) cutPoints(rng *rand.Rand) (writeCuts, otherCuts []cutPoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts := map[bool]int{}
	for _, m := range p.messages {
		whole := 1.0
		if m.isResponse {
			whole = 0.999 // a complete final response would let the command exit
		}
		for _, fraction := range []float64{0, rng.Float64(), whole} {
			c := cutPoint{message: counts[m.isResponse], isResponse: m.isResponse, fraction: fraction}
			if m.writes {
				writeCuts = append(writeCuts, c)
			} else {
				otherCuts = append(otherCuts, c)
			}
		}
		counts[m.isResponse]++
	}
	for _, cuts := range [][]cutPoint{writeCuts, otherCuts} {
		rng.Shuffle(len(cuts), func(i, j int) { cuts[i], cuts[j] = cuts[j], cuts[i] })
	}
	return writeCuts, otherCuts
}
