package cost

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Object is an operation or a row in the notation of RFC 7047.
type Object = map[string]any

// Conn is a JSON-RPC connection that shares no code with ovn-vpc. Any error fails the test.
type Conn struct {
	t       testing.TB
	conn    net.Conn
	replies *json.Decoder
}

// Dial connects to a unix socket, on which Open vSwitch sends no keepalives.
func Dial(t testing.TB, remote string) *Conn {
	conn, err := net.Dial("unix", strings.TrimPrefix(remote, "unix:"))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &Conn{t, conn, json.NewDecoder(conn)}
}

// Encode returns a request for Send, so that encoding is not part of a measurement.
func (c *Conn) Encode(method string, params ...any) []byte {
	request, err := json.Marshal(Object{"id": 0, "method": method, "params": append([]any{}, params...)})
	require.NoError(c.t, err)
	return request
}

// EncodeTransaction returns a request for a northbound transaction.
func (c *Conn) EncodeTransaction(ops ...any) []byte {
	return c.Encode("transact", append([]any{nbdb.Northbound}, ops...)...)
}

// Send sends a request and returns its result.
func (c *Conn) Send(request []byte) json.RawMessage {
	var reply struct {
		Result json.RawMessage
		Error  any
	}
	_, err := c.conn.Write(request)
	if err == nil {
		err = c.replies.Decode(&reply)
	}
	if err != nil || reply.Error != nil || bytes.Contains(reply.Result, []byte(`"error":"`)) ||
		bytes.Contains(reply.Result, []byte(`"count":0`)) {
		c.t.Fatalf("request %.500s failed or matched no row: %v, %v, %s", request, err, reply.Error, reply.Result[max(0, len(reply.Result)-500):])
	}
	return reply.Result
}

// Select returns the rows of a table that meet the conditions.
func (c *Conn) Select(table string, where ...any) []Object {
	var results []struct{ Rows []Object }
	request := c.EncodeTransaction(Object{"op": "select", "table": table, "where": append([]any{}, where...)})
	require.NoError(c.t, json.Unmarshal(c.Send(request), &results))
	return results[0].Rows
}

// PrepareSync returns a function that commits the operations and waits until they
// are in the southbound database. Nothing else may change nb_cfg before it is called.
func (c *Conn) PrepareSync(ops ...any) func() {
	next := c.Select(nbdb.NBGlobalTable)[0]["nb_cfg"].(float64) + 1
	bump := Object{"op": "update", "table": nbdb.NBGlobalTable, "where": []any{}, "row": Object{"nb_cfg": next}}
	commit := c.EncodeTransaction(append(slices.Clip(ops), bump)...)
	wait := c.EncodeTransaction(Object{"op": "wait", "table": nbdb.NBGlobalTable, "where": []any{}, "timeout": 300_000,
		"columns": []string{"sb_cfg"}, "until": "==", "rows": []Object{{"sb_cfg": next}}})
	return func() {
		c.Send(commit)
		c.Send(wait)
	}
}

// Insert returns the operation that inserts a row with the given UUID.
func Insert(table, id string, row Object) Object {
	return Object{"op": "insert", "table": table, "uuid": id, "row": row}
}

func encodeUUID(id string) []any { return []any{"uuid", id} }

func matchUUID(id string) []any { return []any{"_uuid", "==", encodeUUID(id)} }

// rawUUID returns the UUID of the nth baseline row of a table.
func rawUUID(table string, n int) string {
	return uuid.NewSHA1(uuid.Nil, fmt.Append(nil, table, n)).String()
}

// mutateSwitch returns an operation on a set column of Tier's switch.
func mutateSwitch(column, mutator string, value any) Object {
	return Object{"op": "mutate", "table": nbdb.LogicalSwitchTable, "where": []any{matchUUID(translate.SwitchUUID(owner, VPC, Tier))},
		"mutations": []any{[]any{column, mutator, value}}}
}

// BuildAttach returns the minimal operations that add a port to Tier. n must be below 60,000.
func BuildAttach(n int) []any {
	id := rawUUID(nbdb.LogicalSwitchPortTable, n)
	address := fmt.Sprintf("02:00:00:00:%02x:%02x 10.0.%[1]d.%[2]d", 254-n/250, 1+n%250)
	return []any{Insert(nbdb.LogicalSwitchPortTable, id,
		Object{"name": fmt.Sprint("raw-", n), "addresses": address, "port_security": address}),
		mutateSwitch("ports", "insert", encodeUUID(id))}
}

// BuildReplaceACL returns the minimal operations that move Tier from one existing ACL to another.
func (c *Conn) BuildReplaceACL(from, to string) []any {
	rowsOf := func(acl string) any {
		group := translate.RowUUID(owner, nbdb.PortGroupTable, "acl/"+VPC+"/"+acl)
		return c.Select(nbdb.PortGroupTable, matchUUID(group))[0]["acls"]
	}
	return []any{mutateSwitch("acls", "delete", rowsOf(from)), mutateSwitch("acls", "insert", rowsOf(to))}
}

// BuildAssign returns the minimal operations that assign the held floating IP, and that release it again.
func BuildAssign() (assign, release []any) {
	id := rawUUID(nbdb.NATTable, 0)
	mutate := func(mutator string) Object {
		return Object{"op": "mutate", "table": nbdb.LogicalRouterTable, "where": []any{matchUUID(translate.RouterUUID(owner, VPC))},
			"mutations": []any{[]any{"nat", mutator, encodeUUID(id)}}}
	}
	nat := Object{"type": "dnat_and_snat", "external_ip": heldAddress, "logical_ip": "10.0.0.9"}
	return []any{Insert(nbdb.NATTable, id, nat), mutate("insert")}, []any{mutate("delete")}
}
