package nb_test

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

// proxy forwards OVSDB connections and breaks them on demand.
type proxy struct {
	socket, server string

	mu       sync.Mutex
	cutAfter int // see cutNextResponse; -1 if disabled
	maxBytes int // see cutRandomly; 0 if disabled
	cuts     int // number of broken connections
}

func newProxy(t *testing.T, server string) *proxy {
	t.Helper()
	p := &proxy{socket: filepath.Join(labtest.TempDir(t), "p.sock"), server: server, cutAfter: -1}
	listener, err := net.Listen("unix", p.socket)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	go func() {
		for {
			clientConn, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serveConn(clientConn)
		}
	}()
	return p
}

func (p *proxy) remote() string { return "unix:" + p.socket }

// cutNextResponse breaks the connection of the next write transaction after the given number of
// response bytes.
func (p *proxy) cutNextResponse(after int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutAfter = after
}

// cutRandomly breaks each existing and new connection after a random number of response bytes
// below maxBytes. Zero turns this off.
func (p *proxy) cutRandomly(maxBytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxBytes = maxBytes
}

// byteBudget is the number of response bytes after which a connection breaks.
type byteBudget struct {
	maxBytes  int // the setting of cutRandomly that remaining was drawn from
	remaining int
}

// refreshBudget draws a new budget if the setting of cutRandomly has changed.
func (p *proxy) refreshBudget(b *byteBudget) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.maxBytes == 0:
		*b = byteBudget{remaining: math.MaxInt}
	case p.maxBytes != b.maxBytes:
		*b = byteBudget{maxBytes: p.maxBytes, remaining: random.IntN(p.maxBytes)}
	}
}

func (p *proxy) countCut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cuts++
}

// disarmAndCount cancels cutNextResponse and returns the number of connections broken so far.
func (p *proxy) disarmAndCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutAfter = -1
	return p.cuts
}

// message is the header of a JSON-RPC message.
type message struct {
	Method string          `json:"method"`
	ID     json.RawMessage `json:"id"`
}

// serveConn forwards messages in both directions until the connection is closed or cut.
func (p *proxy) serveConn(clientConn net.Conn) {
	defer clientConn.Close()
	server, err := net.Dial("unix", p.server)
	if err != nil {
		return
	}
	defer server.Close()
	type responseCut struct {
		id    string
		after int
	}
	pendingCut := make(chan responseCut, 1)
	go func() {
		defer clientConn.Close() // also stops the other direction
		defer server.Close()
		forwardMessages(clientConn, server, func(m message, raw []byte) []byte {
			if m.Method == "transact" && isWrite(raw) {
				if after := p.claimCut(); after >= 0 {
					pendingCut <- responseCut{string(m.ID), after}
				}
			}
			return raw
		})
	}()
	cut, budget := responseCut{}, byteBudget{}
	forwardMessages(server, clientConn, func(m message, raw []byte) []byte {
		select {
		case cut = <-pendingCut:
		default:
		}
		p.refreshBudget(&budget)
		if budget.remaining < len(raw) {
			_, _ = clientConn.Write(raw[:budget.remaining])
			p.countCut()
			return nil
		}
		budget.remaining -= len(raw)
		if m.Method != "" || cut.id == "" || string(m.ID) != cut.id {
			return raw
		}
		_, _ = clientConn.Write(raw[:min(cut.after, len(raw)-1)])
		return nil
	})
}

// claimCut consumes the setting of cutNextResponse. It returns -1 if there is none.
func (p *proxy) claimCut() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	after := p.cutAfter
	if after >= 0 {
		p.cutAfter = -1
		p.cuts++
	}
	return after
}

// forwardMessages copies messages through edit. It stops when edit returns nil.
func forwardMessages(from io.Reader, to io.Writer, edit func(message, []byte) []byte) {
	for d := json.NewDecoder(from); ; {
		var raw json.RawMessage
		if d.Decode(&raw) != nil {
			return
		}
		var m message
		if json.Unmarshal(raw, &m) != nil {
			return
		}
		out := edit(m, raw)
		if out == nil {
			return
		}
		if _, err := to.Write(out); err != nil {
			return
		}
	}
}

func isWrite(transaction []byte) bool {
	for _, op := range []string{"insert", "update", "mutate", "delete"} {
		if bytes.Contains(transaction, []byte(`"op":"`+op+`"`)) {
			return true
		}
	}
	return false
}
