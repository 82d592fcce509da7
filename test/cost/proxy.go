package cost

import (
	"bytes"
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

// traffic summarizes the transactions and monitors that passed a proxy.
type traffic struct {
	Operations            int
	RowsRead, RowsWritten int
	RowsNotified          int      // by monitors
	Scans                 []string // tables, except the single row of NB_Global
	Bytes                 int      // in both directions
}

// loadRequest replaces the method of a pending monitor request that has tables. A monitor without
// tables only asks about the server's history of transactions.
const loadRequest = "load"

// loads summarizes the replies to load requests. A reply has all monitored rows, or only the
// missed changes if the monitor resumes.
type loads struct{ count, bytes int }

// tableSizes has the number of rows in each table of a database.
type tableSizes map[string]int

// readTableSizes counts the rows of the northbound database.
func readTableSizes(t *testing.T, f *Fixture) tableSizes {
	var schema struct{ Tables map[string]any }
	require.NoError(t, json.Unmarshal(f.Raw.Send(f.Raw.Encode("get_schema", nbdb.Northbound)), &schema))
	sizes := tableSizes{}
	for table := range schema.Tables {
		sizes[table] = len(f.Raw.Select(table))
	}
	return sizes
}

// countScans returns the rows that the traffic examined, as a multiple of all rows of the database.
// An operation that does not name a UUID examines its whole table.
func (sizes tableSizes) countScans(c traffic) float64 {
	var examined, total int
	for _, table := range c.Scans {
		examined += sizes[table]
	}
	for _, rows := range sizes {
		total += rows
	}
	return float64(examined) / float64(total)
}

// proxy counts each message before it forwards it.
type proxy struct {
	// remote is the address on which the proxy listens.
	remote   string
	database string

	mu      sync.Mutex
	counted traffic
	loaded  loads // since the proxy started
	// forbidden is a text that no message should contain, or nil. sawForbidden is set if one did.
	forbidden    []byte
	sawForbidden bool
}

// forbid starts looking for a text. The function that it returns stops that, and reports whether the text has passed.
func (p *proxy) forbid(text string) (stop func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forbidden = []byte(text)
	p.sawForbidden = false
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.forbidden = nil
		return p.sawForbidden
	}
}

// startProxy puts a proxy between the fixture's later commands and its northbound database.
func startProxy(t *testing.T, f *Fixture) *proxy {
	p := newProxy(t, nbdb.Northbound, f.Sandbox.NB())
	f.Remote = p.remote
	f.proxy = p
	return p
}

// startSouthboundProxy makes the fixture's later commands use its southbound database, through a proxy.
func startSouthboundProxy(t *testing.T, f *Fixture) *proxy {
	p := newProxy(t, nbdb.Southbound, f.Sandbox.SB())
	f.SouthboundRemote = p.remote
	return p
}

// newProxy starts a proxy for the named database at the unix socket target.
func newProxy(t testing.TB, database, target string) *proxy {
	listener, err := net.Listen("unix", filepath.Join(labtest.TempDir(t), "proxy"))
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	p := &proxy{remote: "unix:" + listener.Addr().String(), database: database}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", strings.TrimPrefix(target, "unix:"))
			if err != nil {
				client.Close()
				continue
			}
			pending := map[any]string{}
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

// countOperations returns the operations that the next call of take will include so far.
func (p *proxy) countOperations() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counted.Operations
}

// readLoads returns the loads since the proxy started.
func (p *proxy) readLoads() loads {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loaded
}

type message struct {
	ID     any
	Method string
	Params []any
	Result json.RawMessage
}

// forward copies messages. pending has the methods of the connection's unanswered requests, by ID.
func (p *proxy) forward(from, to net.Conn, pending map[any]string) {
	defer to.Close()
	for decoder := json.NewDecoder(from); ; {
		var data json.RawMessage
		var m message
		if decoder.Decode(&data) != nil || json.Unmarshal(data, &m) != nil || p.count(m, data, pending) != nil {
			return
		}
		if _, err := to.Write(data); err != nil {
			return
		}
	}
}

func (p *proxy) count(m message, data []byte, pending map[any]string) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.forbidden != nil && bytes.Contains(data, p.forbidden) {
		p.sawForbidden = true
	}
	switch c := &p.counted; {
	case m.Method == "transact" && m.Params[0] == p.database && len(m.Params) > 1:
		pending[m.ID] = m.Method
		for _, op := range m.Params[1:] {
			c.addOperation(op.(Object))
		}
	case m.Method == "" && pending[m.ID] != "":
		switch pending[m.ID] {
		case "transact":
			err = c.addResults(m.Result)
		case loadRequest:
			p.loaded.count++
			p.loaded.bytes += len(data)
		}
		delete(pending, m.ID)
	case strings.HasPrefix(m.Method, "monitor") && m.Params[0] == p.database:
		pending[m.ID] = m.Method
		for table, request := range m.Params[2].(Object) {
			pending[m.ID] = loadRequest
			if loadsInitialRows(request) {
				c.Scans = append(c.Scans, table)
			}
		}
	case strings.HasPrefix(m.Method, "update"):
		for _, rows := range m.Params[len(m.Params)-1].(Object) {
			c.RowsNotified += len(rows.(Object))
		}
	default: // session setup and keepalives
		return nil
	}
	p.counted.Bytes += len(data)
	return err
}

// loadsInitialRows reports whether a monitor request for one table examines its rows (RFC 7047, 4.1.5).
func loadsInitialRows(request any) bool {
	if list, isList := request.([]any); isList {
		return slices.ContainsFunc(list, loadsInitialRows)
	}
	selected, _ := request.(Object)["select"].(Object)
	return selected["initial"] != false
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
		Rows  []struct{}
		UUID  []any
		Count int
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
