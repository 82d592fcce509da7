package cost

import (
	"encoding/json"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// traffic summarizes the northbound transactions and monitors that passed a proxy.
type traffic struct {
	Operations            int
	RowsRead, RowsWritten int
	RowsNotified          int      // by monitors
	Scans                 []string // tables, except the single row of NB_Global
	Bytes                 int
}

// proxy counts each message before it forwards it.
type proxy struct {
	mu      sync.Mutex
	counted traffic
}

// startProxy puts a proxy between the fixture's later commands and its database.
func startProxy(t *testing.T, f *Fixture) *proxy {
	listener, err := net.Listen("unix", filepath.Join(labtest.TempDir(t), "proxy"))
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	f.Remote = "unix:" + listener.Addr().String()
	p := &proxy{}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", strings.TrimPrefix(f.Sandbox.NB(), "unix:"))
			if err != nil {
				client.Close()
				continue
			}
			pending := map[any]bool{}
			go p.forward(client, server, pending)
			go p.forward(server, client, pending)
		}
	}()
	return p
}

// take returns the traffic since the previous call.
func (p *proxy) take() (counted traffic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	counted, p.counted = p.counted, traffic{}
	return counted
}

type message struct {
	ID     any
	Method string
	Params []any
	Result json.RawMessage
}

// forward copies messages. pending has the IDs of the connection's unanswered transactions.
func (p *proxy) forward(from, to net.Conn, pending map[any]bool) {
	defer to.Close()
	for decoder := json.NewDecoder(from); ; {
		var data json.RawMessage
		var m message
		if decoder.Decode(&data) != nil || json.Unmarshal(data, &m) != nil || p.count(m, len(data), pending) != nil {
			return
		}
		if _, err := to.Write(data); err != nil {
			return
		}
	}
}

func (p *proxy) count(m message, size int, pending map[any]bool) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch c := &p.counted; {
	case m.Method == "transact" && m.Params[0] == nbdb.Northbound && len(m.Params) > 1:
		pending[m.ID] = true
		for _, op := range m.Params[1:] {
			c.addOperation(op.(Object))
		}
	case m.Method == "" && pending[m.ID]:
		delete(pending, m.ID)
		err = c.addResults(m.Result)
	case strings.HasPrefix(m.Method, "monitor") && m.Params[0] == nbdb.Northbound:
		for table := range m.Params[2].(Object) {
			c.Scans = append(c.Scans, table)
		}
	case strings.HasPrefix(m.Method, "update"):
		for _, rows := range m.Params[len(m.Params)-1].(Object) {
			c.RowsNotified += len(rows.(Object))
		}
	default: // session setup and keepalives
		return nil
	}
	p.counted.Bytes += size
	return err
}

func (c *traffic) addOperation(op Object) {
	c.Operations++
	where, hasConditions := op["where"].([]any)
	byUUID := slices.ContainsFunc(where, func(condition any) bool { return slices.Equal(condition.([]any)[:2], []any{"_uuid", "=="}) })
	if hasConditions && !byUUID && op["table"] != nbdb.NBGlobalTable {
		c.Scans = append(c.Scans, op["table"].(string))
	}
}

func (c *traffic) addResults(data []byte) error {
	var results []struct {
		Rows, UUID []any
		Count      int
	}
	err := json.Unmarshal(data, &results)
	for _, r := range results {
		c.RowsRead += len(r.Rows)
		c.RowsWritten += r.Count
		if r.UUID != nil {
			c.RowsWritten++
		}
	}
	return err
}
