package nbdb

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-kubernetes/libovsdb/model"
)

// State is a snapshot of rows by table and UUID.
type State struct {
	tables map[string]map[string]Row
}

// NewState returns a State with the rows. Of two rows with one UUID, the last wins.
func NewState(rows ...Row) *State {
	s := &State{tables: map[string]map[string]Row{}}
	for _, r := range rows {
		s.Put(r)
	}
	return s
}

// StateOf returns the rows of the fragments with the edges in their columns. It
// does not modify the fragments. It fails if an edge starts at a missing row.
func StateOf(fragments ...Fragment) (*State, error) {
	var all Fragment
	for _, f := range fragments {
		all.Add(f)
	}
	s := NewState(all.Rows...)
	for _, e := range all.Edges {
		if s.Get(e.Table, e.From) == nil {
			return nil, fmt.Errorf("an edge starts at the missing row %s %s", e.Table, e.From)
		}
	}

	for id, columns := range groupEdges(all.Edges) {
		row := model.Clone(s.Get(id.table, id.uuid)).(Row)
		for column, targets := range columns {
			targets = sortedSet(append(targets, elementsOf(columnValue(row, column))...))
			switch field := fieldOf(row, column); {
			case field.Kind() == reflect.Slice:
				field.Set(reflect.ValueOf(targets))
			case field.Kind() == reflect.Pointer && len(targets) == 1:
				field.Set(reflect.ValueOf(&targets[0]))
			default:
				return nil, fmt.Errorf("column %s.%s cannot hold %v", id.table, column, targets)
			}
		}
		s.Put(row)
	}
	return s, nil
}

// Put adds or replaces a row.
func (s *State) Put(r Row) {
	if s.tables[r.Table()] == nil {
		s.tables[r.Table()] = map[string]Row{}
	}
	s.tables[r.Table()][r.ID()] = r
}

// Remove removes a row.
func (s *State) Remove(r Row) { delete(s.tables[r.Table()], r.ID()) }

// Len returns the number of rows in a table.
func (s *State) Len(table string) int { return len(s.tables[table]) }

// Each calls visit for each row of a table, in no particular order.
func (s *State) Each(table string, visit func(Row)) {
	for _, r := range s.tables[table] {
		visit(r)
	}
}

// Get returns a row, or nil if it is missing.
func (s *State) Get(table, uuid string) Row { return s.tables[table][uuid] }

// Rows returns the rows of a table, sorted by UUID.
func (s *State) Rows(table string) []Row {
	return slices.SortedFunc(maps.Values(s.tables[table]), func(a, b Row) int { return cmp.Compare(a.ID(), b.ID()) })
}

// All returns the rows of one type, sorted by UUID: All[*ACL](state).
func All[T Row](s *State) []T {
	var none T
	rows := make([]T, s.Len(none.Table()))
	for i, r := range s.Rows(none.Table()) {
		rows[i] = r.(T)
	}
	return rows
}

// Lookup returns a row of one type, or nil if it is missing: Lookup[*ACL](state, uuid).
func Lookup[T Row](s *State, uuid string) T {
	var row T
	row, _ = s.Get(row.Table(), uuid).(T)
	return row
}
