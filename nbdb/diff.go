package nbdb

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Managed lists the data that Diff compares: by table and column, the managed keys of a map, or nil
// for the whole column. In a listed map, the keys that the wanted row sets are managed too. The
// external_ids keys that start with KeyPrefix are always managed.
//
// For example, with this value Diff compares a port's addresses and one of its options. An option that an
// administrator has added is no difference, and stays:
//
//	Managed{"Logical_Switch_Port": {"addresses": nil, "options": {"requested-chassis"}}}
type Managed map[string]map[string][]string

// AbsentKey is a value for a key in a listed map of a wanted row. It makes the key managed in
// that row, and requires that the map does not have it.
const AbsentKey = "<absent>"

// KeyBorrowed is an external_ids key. Its value lists, separated by spaces, the map keys that are managed in
// this row although Managed leaves them to the administrator, such as the option gateway_mtu of a router port.
// When the wanted row no longer sets such a key, the list tells Diff that the key was ours and must be removed.
const KeyBorrowed = KeyPrefix + "borrowed"

// managedValue returns the managed part of a column, or nil if there is none.
// If partial is true, the value is a new map with only the managed keys.
func (m Managed) managedValue(r, want Row, column string) (value any, partial bool) {
	keys, listed := m[r.Table()][column]
	switch {
	case column == want.IDs()[KeyEdgeColumn]:
		return nil, false
	case listed && keys == nil:
		return columnValue(r, column), false
	case !listed && column != columnExternalIDs:
		return nil, false
	}

	all, _ := columnValue(r, column).(map[string]string)
	wanted, _ := columnValue(want, column).(map[string]string)
	borrowed := strings.Fields(r.IDs()[KeyBorrowed])

	pairs := maps.Clone(all)
	maps.DeleteFunc(pairs, func(key, value string) bool {
		if column == columnExternalIDs {
			return !slices.Contains(keys, key) && !strings.HasPrefix(key, KeyPrefix)
		}
		_, isWanted := wanted[key]
		isManaged := isWanted || slices.Contains(keys, key) || slices.Contains(borrowed, key)
		return !isManaged || value == AbsentKey
	})
	return pairs, true
}

// Diff returns the transaction that turns have into want, without Preconditions or
// Children. The result does not depend on the order of rows and edges.
//
// An insert has all non-default columns, including the row's edges. Updates and
// deletions have only managed data. Edges are compared as the fragments list
// them; use EdgesOf to list those of a row that was read.
func Diff(have, want Fragment, m Managed) txn.Transaction {
	var t txn.Transaction
	haveRows := indexRows(have.Rows)
	wantRows := indexRows(want.Rows)
	haveEdges := groupEdges(have.Edges)
	wantEdges := groupEdges(want.Edges)

	addChange := func(op txn.Op, r Row, columns []txn.ColumnChange) {
		t.Rows = append(t.Rows, txn.RowChange{
			Op: op, Table: r.Table(), UUID: r.ID(), Key: r.IDs()[keyLabel], Name: NameOf(r), Columns: columns,
		})
		// An insert includes the row's edges, and a deletion removes them, so diffEdges must not see them.
		if op != txn.Update {
			delete(haveEdges, idOf(r))
			delete(wantEdges, idOf(r))
		}
	}

	for id, r := range wantRows {
		if old := haveRows[id]; old == nil {
			addChange(txn.Insert, r, insertedColumns(r, wantEdges[id]))
		} else if columns := updatedColumns(old, r, m); len(columns) > 0 {
			addChange(txn.Update, r, columns)
		}
	}
	for id, r := range haveRows {
		if wantRows[id] == nil {
			addChange(txn.Delete, r, deletedColumns(r, m))
		}
	}

	slices.SortFunc(t.Rows, func(a, b txn.RowChange) int {
		return cmp.Or(compareTables(a.Table, b.Table), cmp.Compare(a.Key, b.Key), cmp.Compare(a.UUID, b.UUID))
	})
	t.Edges = diffEdges(haveEdges, wantEdges)
	return t
}

// presentColumns is Columns without the pairs whose value is AbsentKey.
func presentColumns(r Row) map[string]any {
	values := Columns(r)
	for column, value := range values {
		if pairs, isMap := value.(map[string]string); isMap && column != columnExternalIDs {
			pairs = maps.Clone(pairs)
			maps.DeleteFunc(pairs, func(_, value string) bool { return value == AbsentKey })
			values[column] = pairs
			if len(pairs) == 0 {
				delete(values, column)
			}
		}
	}
	return values
}

// insertedColumns returns the columns of a new row. edges has further elements for its sets, by column.
func insertedColumns(r Row, edges map[string][]string) []txn.ColumnChange {
	values := presentColumns(r)
	for column, targets := range edges {
		set := sortedSet(append(elementsOf(values[column]), targets...))
		values[column] = set
		if len(set) == 1 && fieldOf(r, column).Kind() == reflect.Pointer {
			values[column] = set[0] // an optional column holds a single value, not a set
		}
	}

	var changes []txn.ColumnChange
	for _, column := range sortedColumns(values) {
		changes = append(changes, txn.ColumnChange{Column: column, New: values[column]})
	}
	return changes
}

func updatedColumns(have, want Row, m Managed) []txn.ColumnChange {
	if reflect.DeepEqual(have, want) { // true for most rows, and much faster than the loop
		return nil
	}

	var changes []txn.ColumnChange
	for _, column := range layoutOf(want).columns {
		before, partial := m.managedValue(have, want, column)
		after, _ := m.managedValue(want, want, column)
		if reflect.DeepEqual(before, after) {
			continue
		}

		if partial {
			removeCommonPairs(before.(map[string]string), after.(map[string]string))
		}
		changes = append(changes, txn.ColumnChange{Column: column, Old: before, New: after, Partial: partial})
	}
	return changes
}

func removeCommonPairs(a, b map[string]string) {
	for key, value := range a {
		if other, ok := b[key]; ok && other == value {
			delete(a, key)
			delete(b, key)
		}
	}
}

func deletedColumns(r Row, m Managed) []txn.ColumnChange {
	var changes []txn.ColumnChange
	for _, column := range layoutOf(r).columns {
		if value, _ := m.managedValue(r, r, column); !isDefault(r.Table(), column, value) {
			changes = append(changes, txn.ColumnChange{Column: column, Old: value})
		}
	}
	return changes
}

func diffEdges(have, want edgeSets) []txn.EdgeChange {
	var changes []txn.EdgeChange
	addChange := func(id rowID, column string, add, remove []string) {
		if len(add)+len(remove) > 0 {
			changes = append(changes, txn.EdgeChange{Table: id.table, From: id.uuid, Column: column, Add: add, Remove: remove})
		}
	}

	for id, columns := range want {
		for column, targets := range columns {
			present := have[id][column]
			addChange(id, column, subtractSet(targets, present), subtractSet(present, targets))
		}
	}

	// The loop above has not seen the columns that lose all their edges.
	for id, columns := range have {
		for column, targets := range columns {
			if want[id][column] == nil {
				addChange(id, column, nil, targets)
			}
		}
	}

	slices.SortFunc(changes, func(a, b txn.EdgeChange) int {
		return cmp.Or(compareTables(a.Table, b.Table), cmp.Compare(a.From, b.From), cmp.Compare(a.Column, b.Column))
	})
	return changes
}

// subtractSet returns the elements of a that are not in the sorted set b.
func subtractSet(a, b []string) []string {
	var rest []string
	for _, element := range a {
		if _, found := slices.BinarySearch(b, element); !found {
			rest = append(rest, element)
		}
	}
	return rest
}
