package nbdb

// Edge is one element of a set column: the row From of Table holds Target in
// Column. Edges are written as mutations, so that writers of one set do not conflict.
//
// If Key is not empty, Column is a map of strings, and the edge is its pair Key=Target. A row in a
// fragment must leave such a column empty.
type Edge struct{ Table, From, Column, Key, Target string }

// IsPair reports whether the edge is an element of a map.
func (e Edge) IsPair() bool { return e.Key != "" }

// PairsOf returns the pairs that rows have in a map column, except those with an empty key.
func PairsOf(column string, rows ...Row) (edges []Edge) {
	for _, r := range rows {
		pairs, _ := columnValue(r, column).(map[string]string)
		for key, value := range pairs {
			if key != "" {
				edges = append(edges, Edge{Table: r.Table(), From: r.ID(), Column: column, Key: key, Target: value})
			}
		}
	}
	return edges
}

// TargetTable returns the table of Target, or "" if the column holds no references.
func (e Edge) TargetTable() string { return findReference(e.Table, e.Column).Target }

// EdgesOf returns the elements of the row's reference columns that are Set or Owning.
func EdgesOf(r Row) []Edge {
	var edges []Edge
	for _, ref := range referencesByTable()[r.Table()] {
		if ref.Set || ref.Owning {
			for _, target := range ref.Targets(r) {
				edges = append(edges, Edge{Table: ref.Table, From: r.ID(), Column: ref.Column, Target: target})
			}
		}
	}
	return edges
}

// Fragment is a part of the database: the rows that a resource owns, and the
// elements that it adds to the sets and maps of any row.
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
		if e.IsPair() {
			continue
		}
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

// edgeMaps holds the edges that are pairs, by row and column.
type edgeMaps map[rowID]map[string]map[string]string

func groupPairs(edges []Edge) edgeMaps {
	pairs := edgeMaps{}
	for _, e := range edges {
		if e.IsPair() {
			pairs.ensureMap(rowID{e.Table, e.From}, e.Column)[e.Key] = e.Target
		}
	}
	return pairs
}

// ensureMap returns the pairs of a column, and adds an empty map if there is none.
func (m edgeMaps) ensureMap(id rowID, column string) map[string]string {
	if m[id] == nil {
		m[id] = map[string]map[string]string{}
	}
	if m[id][column] == nil {
		m[id][column] = map[string]string{}
	}
	return m[id][column]
}

func indexRows(rows []Row) map[rowID]Row {
	index := make(map[rowID]Row, len(rows))
	for _, r := range rows {
		index[idOf(r)] = r
	}
	return index
}
