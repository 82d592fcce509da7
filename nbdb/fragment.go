package nbdb

import "slices"

// Edge is one element of a set column: the row From of Table holds Target in
// Column. Edges are written as mutations, so that writers of one set do not conflict.
//
// For example, a port is on its switch by Edge{"Logical_Switch", switchUUID, "ports", portUUID}.
type Edge struct{ Table, From, Column, Target string }

// TargetTable returns the table of Target, or "" if the column holds no references.
func (e Edge) TargetTable() string { return findReference(e.Table, e.Column).Target }

// IsValue reports whether Target is a plain value, such as an address, and not the UUID of a row.
func (e Edge) IsValue() bool { return e.TargetTable() == "" }

// KeyEdgeColumn is an external_ids key. Its value names a set column of plain values, such as Address_Set.addresses.
// In this row, the elements of that column are edges, so Diff does not compare the column as a whole.
const KeyEdgeColumn = KeyPrefix + "edge-column"

// EdgesOf returns the elements of the row's reference columns that are Set or Owning, and of its KeyEdgeColumn.
func EdgesOf(r Row) []Edge {
	edges := ValueEdgesOf(r, r.IDs()[KeyEdgeColumn])
	for _, ref := range referencesByTable()[r.Table()] {
		if ref.Set || ref.Owning {
			for _, target := range ref.Targets(r) {
				edges = append(edges, Edge{Table: ref.Table, From: r.ID(), Column: ref.Column, Target: target})
			}
		}
	}
	return edges
}

// ValueEdgesOf returns the elements of a set of plain values. It returns nil if the row has no such column.
func ValueEdgesOf(r Row, column string) (edges []Edge) {
	if !slices.Contains(layoutOf(r).columns, column) {
		return nil
	}

	values, _ := columnValue(r, column).([]string)
	for _, value := range values {
		edges = append(edges, Edge{Table: r.Table(), From: r.ID(), Column: column, Target: value})
	}
	return edges
}

// Fragment is a part of the database: the rows that a resource owns, and the
// elements that it adds to the sets of any row.
type Fragment struct {
	Rows  []Row
	Edges []Edge
}

// Add appends the rows and edges of another fragment.
func (f *Fragment) Add(other Fragment) {
	f.Rows = append(f.Rows, other.Rows...)
	f.Edges = append(f.Edges, other.Edges...)
}

// edgeSets holds the targets of edges by row and column, sorted and without duplicates.
type edgeSets map[rowID]map[string][]string

func groupEdges(edges []Edge) edgeSets {
	sets := edgeSets{}
	for _, e := range edges {
		id := rowID{e.Table, e.From}
		if sets[id] == nil {
			sets[id] = map[string][]string{}
		}
		sets[id][e.Column] = append(sets[id][e.Column], e.Target)
	}

	for _, columns := range sets {
		for column, targets := range columns {
			columns[column] = sortedSet(targets)
		}
	}
	return sets
}

func indexRows(rows []Row) map[rowID]Row {
	index := make(map[rowID]Row, len(rows))
	for _, r := range rows {
		index[idOf(r)] = r
	}
	return index
}
