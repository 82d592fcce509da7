package cli

import (
	"encoding/json"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
)

// rawNB is a minimal OVSDB client that bypasses all validation in nbdb.
type rawNB struct {
	net.Conn
	decoder *json.Decoder
}

func dialRaw(t require.TestingT, remote string) *rawNB {
	conn, err := net.Dial("unix", strings.TrimPrefix(remote, "unix:"))
	require.NoError(t, err)
	return &rawNB{conn, json.NewDecoder(conn)}
}

// tryTransact runs a transaction and returns its results, or the first failed operation's error.
func (db *rawNB) tryTransact(t require.TestingT, ops ...any) (results []map[string]any, failure string) {
	request := map[string]any{"id": 1, "method": "transact", "params": append([]any{"OVN_Northbound"}, ops...)}
	_, err := io.WriteString(db, mustMarshal(request))
	require.NoError(t, err)
	var response struct {
		Result []map[string]any
		Error  any
	}
	require.NoError(t, db.decoder.Decode(&response))
	require.Nil(t, response.Error)
	for _, r := range response.Result {
		if r["error"] != nil {
			return nil, mustMarshal(r)
		}
	}
	return response.Result, ""
}

func (db *rawNB) transact(t require.TestingT, ops ...any) []map[string]any {
	results, failure := db.tryTransact(t, ops...)
	require.Empty(t, failure)
	return results
}

func newOperation(op, table string, where []any, fields map[string]any) map[string]any {
	all := map[string]any{"op": op, "table": table, "where": where}
	maps.Copy(all, fields)
	return all
}

// deleteAll resets the database to its initial state.
func (db *rawNB) deleteAll(t require.TestingT) {
	ops := []any{newOperation("update", "NB_Global", []any{}, map[string]any{"row": map[string]any{"external_ids": []any{"map", []any{}}}})}
	for _, table := range managedTables() {
		ops = append(ops, newOperation("delete", table, []any{}, nil))
	}
	db.transact(t, ops...)
}

// selectRows returns the rows of a table, sorted by UUID.
func (db *rawNB) selectRows(t require.TestingT, table string) []row {
	var rows []row
	for _, raw := range db.transact(t, newOperation("select", table, []any{}, nil))[0]["rows"].([]any) {
		r := row{table: table, raw: raw.(map[string]any), ids: map[string]string{}}
		r.id = r.raw["_uuid"].([]any)[1].(string)
		r.name, _ = r.raw["name"].(string)
		for _, pair := range r.raw["external_ids"].([]any)[1].([]any) {
			r.ids[pair.([]any)[0].(string)] = pair.([]any)[1].(string)
		}
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a.id, b.id) })
	return rows
}

func (db *rawNB) selectAll(t require.TestingT) []row {
	all := db.selectRows(t, "NB_Global")
	for _, table := range managedTables() {
		all = append(all, db.selectRows(t, table)...)
	}
	return all
}

func (db *rawNB) dumpAll(t require.TestingT) string {
	var text strings.Builder
	for _, r := range db.selectAll(t) {
		delete(r.raw, "_version")
		text.WriteString(r.table + " " + mustMarshal(r.raw) + "\n")
	}
	return text.String()
}

// dumpUnmanaged returns the unmanaged data that the corrupter added, as text.
func (db *rawNB) dumpUnmanaged(t require.TestingT) string {
	var text strings.Builder
	for _, r := range db.selectAll(t) {
		delete(r.raw, "_version")
		switch {
		case !strings.HasPrefix(r.ids["note"], "unmanaged"):
		case r.isManaged(): // a managed row may be deleted
		case r.table == "NB_Global":
			text.WriteString(r.id + " note\n")
		default:
			text.WriteString(r.table + " " + mustMarshal(r.raw) + "\n")
		}
	}
	return text.String()
}

// corrupter makes random invalid changes to the database.
type corrupter struct {
	*rapid.T
	db          *rawNB
	steps       int
	wantInDrift []row // rows that drift must report
}

func drawOne[T any](c *corrupter, label string, from ...T) T {
	return rapid.SampledFrom(from).Draw(c.T, label)
}

func (c *corrupter) corruptRandomRow() {
	rows := slices.DeleteFunc(c.db.selectAll(c), func(r row) bool { return !r.isManaged() && r.table != "NB_Global" })
	if len(rows) == 0 {
		return
	}
	if entries := c.db.selectRows(c, store.Table); len(entries) > 0 && drawOne(c, "in the store", true, false) {
		rows = entries
	}
	r := rows[rapid.IntRange(0, len(rows)-1).Draw(c.T, "row")]
	mutations := map[string]func(row){
		"change ID": c.changeExternalID, "remove IDs": c.removeExternalIDs, "delete": c.deleteRow, "change column": c.changeColumn,
		"duplicate": c.duplicateRow, "add ID": c.addUnmanagedID, "add reference": c.addReference,
	}
	// Repeated entries are drawn more often.
	mutation := drawOne(c, "mutation", "change ID", "change ID", "change ID", "change ID", "remove IDs", "delete", "change column",
		"duplicate", "duplicate", "add ID", "add reference")
	c.Logf("%s %s %s %q", mutation, r.table, r.id, r.ids["ovn-vpc:key"])
	mutations[mutation](r)
}

func (c *corrupter) changeExternalID(r row) {
	keys := slices.DeleteFunc(sortedKeys(r.ids), func(k string) bool { return k == "note" })
	if len(keys) == 0 {
		return
	}
	key := drawOne(c, "key", append(keys, "spec", "ovn-vpc:unknown", "released/10.0.1.4", "released/x", "index/Tier")...)
	ids := maps.Clone(r.ids)
	ids[key] = c.corruptValue(ids[key])
	if c.updateRow(r, map[string]any{"external_ids": ovsMap(ids)}) &&
		r.isManaged() && r.table != store.Table && r.ids[key] != ids[key] && r.ids[key] != "" {
		c.wantInDrift = append(c.wantInDrift, r)
	}
}

// corruptValue returns an unexpected value. For JSON, that is usually a small mutation of original.
func (c *corrupter) corruptValue(original string) string {
	var tree any
	if json.Unmarshal([]byte(original), &tree) == nil && drawOne(c, "subtle", true, true, false) {
		for range rapid.IntRange(1, 2).Draw(c.T, "changes") {
			tree = c.mutateJSON(tree)
		}
		return mustMarshal(tree)
	}
	return drawOne(c, "value", "", "nonsense", "null", "{}", "[]", `{"metadata":{"name":"web","vpc":"shop"},"spec":{}}`,
		`{"metadata":{"name":"x","vpc":"other"},"spec":{"cidrs":["10.0.0.0/8"]}}`,
		`{"metadata":{"name":"a\u0000b","vpc":"\u0000"},"spec":{"tier":"web"}}`,
		"\ufffd", strings.Repeat("x", 1<<20), original+original, "default", "other", "acl-rule/shop/db/ingress/99999999999999999999",
		"tier/shop/web", "/////", "9999999999999999999999", "-1")
}

// mutateJSON replaces or adds one element of a decoded JSON value.
func (c *corrupter) mutateJSON(tree any) any {
	drawEdgeCase := func() any {
		return drawOne[any](c, "edge case", nil, "", "x", -1, 0, 1e308, 1<<40, 65536, true, []any{}, map[string]any{}, "0.0.0.0/0",
			"10.0.0.0/33", "10.0.1.0/24", "10.0.1.1", "::", "255.255.255.255", "::ffff:10.0.1.1", "fe80::1%x", "ff:ff:ff:ff:ff:ff",
			"10.0.1.9-10.0.1.1", "a\x00b", "web", "shop", "nosuch", strings.Repeat("y", 1<<16), "default-allow", "tcp", "reject")
	}
	switch v := tree.(type) {
	case map[string]any:
		if len(v) == 0 || drawOne(c, "here", false, false, false, true) {
			v[drawOne(c, "field", append(sortedKeys(v), "unknown")...)] = drawEdgeCase()
			return v
		}
		key := drawOne(c, "into", sortedKeys(v)...)
		v[key] = c.mutateJSON(v[key])
		return v
	case []any:
		if len(v) == 0 || drawOne(c, "here", false, false, true) {
			return append(v, drawEdgeCase())
		}
		i := rapid.IntRange(0, len(v)-1).Draw(c.T, "at")
		v[i] = c.mutateJSON(v[i])
		return v
	}
	return drawEdgeCase()
}

func (c *corrupter) removeExternalIDs(r row) {
	ids := maps.Clone(r.ids)
	for _, key := range sortedKeys(ids) {
		if drawOne(c, "strip "+key, true, false, false) {
			delete(ids, key)
		}
	}
	c.updateRow(r, map[string]any{"external_ids": ovsMap(ids)})
}

func (c *corrupter) deleteRow(r row) {
	if r.table != "NB_Global" {
		c.db.tryTransact(c, newOperation("delete", r.table, whereUUID(r), nil))
	}
}

func (c *corrupter) changeColumn(r row) {
	columns := slices.DeleteFunc(sortedKeys(r.raw), func(name string) bool {
		return strings.HasPrefix(name, "_") || name == "external_ids" || r.table == "NB_Global"
	})
	if len(columns) == 0 {
		return
	}
	c.updateRow(r, map[string]any{drawOne(c, "column", columns...): drawOne[any](c, "value", "", "x",
		"ip4.src == ", 0, 1, 32767, false, []any{"set", []any{}}, []any{"map", []any{}}, []any{"map", []any{[]any{"a", "b"}}},
		"0e:58:0a:00:01:01", "dynamic", strings.Repeat("z", 1<<16))})
}

// duplicateRow inserts a copy of a row, possibly with a different owner or name.
func (c *corrupter) duplicateRow(r row) {
	if r.table == "NB_Global" {
		return
	}
	columns := maps.Clone(r.raw)
	delete(columns, "_uuid")
	delete(columns, "_version")
	ids := maps.Clone(r.ids)
	if drawOne(c, "whose", "theirs", "theirs", "ours") == "theirs" {
		ids["ovn-vpc:owner"] = drawOne(c, "owner", "theirs", "")
		ids["note"] = "unmanaged copy"
	}
	columns["external_ids"] = ovsMap(ids)
	for _, column := range []string{"ports", "acls", "policies", "up", "tag"} { // references and columns that OVN sets
		delete(columns, column)
	}
	if drawOne(c, "rename", true, false) && columns["name"] != nil {
		columns["name"] = drawOne(c, "name", "copy", "shop/copy", "shop/web/gw", "ovnvpc.shop.copy", "shop/web-2")
	}
	ops := []any{newOperation("insert", r.table, nil, map[string]any{"row": columns, "uuid-name": "copy"})}
	if parent := map[string][2]string{"ACL": {"Logical_Switch", "acls"}, "Logical_Switch_Port": {"Logical_Switch", "ports"},
		"Logical_Router_Port":   {"Logical_Router", "ports"},
		"Logical_Router_Policy": {"Logical_Router", "policies"}}[r.table]; parent[0] != "" {
		if parents := c.db.selectRows(c, parent[0]); len(parents) > 0 {
			ops = append(ops, newOperation("mutate", parent[0], whereUUID(parents[rapid.IntRange(0, len(parents)-1).Draw(c.T, "parent")]),
				map[string]any{"mutations": []any{[]any{parent[1], "insert", []any{"named-uuid", "copy"}}}}))
		}
	}
	delete(ops[0].(map[string]any), "where")
	c.db.tryTransact(c, ops...)
}

// addUnmanagedID adds an external ID, as another tool might.
func (c *corrupter) addUnmanagedID(r row) {
	c.db.tryTransact(c, newOperation("mutate", r.table, whereUUID(r),
		map[string]any{"mutations": []any{[]any{"external_ids", "insert", ovsMap(map[string]string{"note": "unmanaged"})}}}))
}

// addReference adds a reference between two random rows.
func (c *corrupter) addReference(row) {
	pair := drawOne(c, "reference", [3]string{"Port_Group", "ports", "Logical_Switch_Port"}, [3]string{"Port_Group", "acls", "ACL"},
		[3]string{"Logical_Switch", "acls", "ACL"},
		[3]string{"Logical_Switch", "ports", "Logical_Switch_Port"}, [3]string{"Logical_Router", "ports", "Logical_Router_Port"},
		[3]string{"Logical_Switch_Port", "dhcpv4_options", "DHCP_Options"})
	from, to := c.db.selectRows(c, pair[0]), c.db.selectRows(c, pair[2])
	if len(from) == 0 || len(to) == 0 {
		return
	}
	target := []any{"uuid", to[rapid.IntRange(0, len(to)-1).Draw(c.T, "to")].id}
	c.db.tryTransact(c, newOperation("mutate", pair[0], whereUUID(from[rapid.IntRange(0, len(from)-1).Draw(c.T, "from")]),
		map[string]any{"mutations": []any{[]any{pair[1], "insert", target}}}))
}

func (c *corrupter) updateRow(r row, columns map[string]any) (committed bool) {
	c.Log(truncateForLog(mustMarshal(columns)))
	_, failure := c.db.tryTransact(c, newOperation("update", r.table, whereUUID(r), map[string]any{"row": columns}))
	return failure == ""
}

func whereUUID(r row) []any { return []any{[]any{"_uuid", "==", []any{"uuid", r.id}}} }

func ovsMap(m map[string]string) []any {
	list := []any{}
	for _, k := range sortedKeys(m) {
		list = append(list, []any{k, m[k]})
	}
	return []any{"map", list}
}
