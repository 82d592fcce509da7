package agent_test

import (
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

// recordingProxy forwards connections to a database and records the server's messages.
type recordingProxy struct {
	remote, database string

	mu       sync.Mutex
	listener net.Listener
	conns    []net.Conn
	recorded []string
}

func newRecordingProxy(t *testing.T, database string) *recordingProxy {
	t.Helper()
	p := &recordingProxy{remote: "unix:" + filepath.Join(labtest.TempDir(t), "sb.sock"), database: database}
	require.NoError(t, p.listen())
	t.Cleanup(p.stop)
	return p
}

func unixPath(remote string) string { return strings.TrimPrefix(remote, "unix:") }

func (p *recordingProxy) listen() error {
	listener, err := net.Listen("unix", unixPath(p.remote))
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.listener = listener
	p.mu.Unlock()
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", unixPath(p.database))
			if err != nil {
				_ = client.Close()
				return
			}
			p.mu.Lock()
			p.conns = append(p.conns, client, server)
			p.mu.Unlock()
			go func() {
				_, _ = io.Copy(server, client)
				_ = server.Close()
			}()
			go p.forwardResponses(client, server)
		}
	}()
	return nil
}

// stop closes the listener and all connections. Call listen to resume.
func (p *recordingProxy) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.listener.Close()
	for _, c := range p.conns {
		_ = c.Close() // may already be closed
	}
	p.conns = nil
}

// forwardResponses copies from server to client and records all messages except echo requests and
// replies (RFC 7047, section 4.1.11).
func (p *recordingProxy) forwardResponses(client, server net.Conn) {
	defer client.Close()
	d := json.NewDecoder(io.TeeReader(server, client))
	for {
		var m struct {
			Method string          `json:"method"`
			ID     json.RawMessage `json:"id"`
			Params json.RawMessage `json:"params"`
			Result json.RawMessage `json:"result"`
		}
		if err := d.Decode(&m); err != nil {
			return
		}
		isEchoReply := string(m.Result) == "[]" // the agent's requests have no parameters
		if m.Method == "echo" || isEchoReply {
			continue
		}
		p.mu.Lock()
		p.recorded = append(p.recorded, m.Method+string(m.Params)+string(m.Result))
		p.mu.Unlock()
	}
}

func (p *recordingProxy) messages() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string(nil), p.recorded...)
}
