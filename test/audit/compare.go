package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// convertRow converts a translated row to the form of replayed rows.
func convertRow(from nbdb.Row) *row {
	r := &row{from.Table(), from.ID(), map[string]value{}}
	for column, data := range nbdb.Columns(from) {
		v := value{}
		switch data := data.(type) {
		case map[string]string:
			v = data
		case map[string]int:
			for key, number := range data {
				v[key] = strconv.Itoa(number)
			}
		case []string:
			for _, element := range data {
				v[element] = ""
			}
		default:
			v[fmt.Sprint(data)] = ""
		}
		r.columns[column] = v
	}
	return r
}

func (c *checker) wantedRow(uuid string) *row {
	for r := range c.wantRows[uuid] {
		return r
	}
	return nil
}

// isManaged reports whether ovn-vpc manages an element of a column in a row that it owns.
// In a listed map, that includes the keys which the row's translation sets.
func (c *checker) isManaged(r *row, column, key string) bool {
	_, set := c.wantedRow(r.uuid).get(column)[key]
	keys, listed := translate.Managed()[r.table][column]
	return r.table == nbdb.CoppTable || listed && (keys == nil || set) || slices.Contains(keys, key) ||
		column == "external_ids" && strings.HasPrefix(key, nbdb.KeyPrefix)
}

// differingColumns returns the sorted columns in which two rows of a table differ.
// It compares only the elements that satisfy keep.
func (c *checker) differingColumns(a, b *row, keep func(column, key string) bool) (columns []string) {
	for column := range c.schema.Tables[a.table].Columns {
		x, y := a.get(column), b.get(column)
		keepKey := func(key string) bool { return keep(column, key) }
		if !maps.Equal(x, y) && !maps.Equal(x.filter(keepKey), y.filter(keepKey)) {
			columns = append(columns, column)
		}
	}
	slices.Sort(columns)
	return columns
}

// compareRow compares an OVN row or a claim with the row that the records call for.
func (c *checker) compareRow(uuid string) (found findings) {
	have, want, kind := c.rows[uuid], c.wantedRow(uuid), Rows
	if _, entryType, _ := parseEntryName(cmp.Or(want, have)); entryType == "claim" {
		kind = Claim
	} else if entryType != "" || want == nil && have.owner() == "" {
		return nil
	}
	switch {
	case want == nil:
		found.add(kind, "%s belongs to no record", have)
	case len(c.wantRows[uuid]) > 1:
		found.add(kind, "%s belongs to several records", want)
	case have == nil:
		found.add(kind, "%s is missing", want)
	case kind == Rows && translate.Managed()[want.table] == nil:
		found.add(kind, "the table of %s is not in translate.Tables", want)
	default:
		isCompared := func(column, key string) bool {
			hasEdges := holdsMemberMACs(want, column) || column == want.label(nbdb.KeyEdgeColumn) // see compareSets
			return c.isManaged(want, column, key) && !hasEdges
		}
		for _, column := range c.differingColumns(have, want, isCompared) {
			found.add(kind, "%s: %s is %v, want %v", want, column, have.get(column), want.get(column))
		}
	}
	return found
}

// compareSets checks that a row, which may be nil or unmanaged, has the elements
// that resources add to its sets, and is the parent of no other owned row.
func (c *checker) compareSets(r *row) (found findings) {
	if r == nil {
		return nil
	}
	want := index[string, string]{}
	for e := range c.wantEdges[r.uuid] {
		want.set(e.Column, e.Target, true)
		if _, ok := r.get(e.Column)[e.Target]; !ok {
			found.add(Membership, "%s: %s lacks %s", r, e.Column, c.describe(e.Target))
		}
	}
	for e := range c.forbiddenEdges[r.uuid] {
		if _, ok := r.get(e.Column)[e.Target]; ok {
			found.add(Membership, "%s: %s must not contain %s", r, e.Column, e.Target)
		}
	}
	edgeColumn := r.label(nbdb.KeyEdgeColumn)
	for element := range r.get(edgeColumn) {
		if !want[edgeColumn][element] {
			found.add(Membership, "%s: %s must not contain %s", r, edgeColumn, element)
		}
	}
	for column, elements := range r.columns {
		typ := c.typeOf(r.table, column)
		// An unmanaged row may refer to an owned row, as long as it does not keep it alive.
		if typ.target == "" || r.owner() == "" && (typ.weak || c.schema.Tables[typ.target].IsRoot) {
			continue
		}
		for uuid := range elements {
			if !want[column][uuid] && c.rows[uuid].owner() != "" && !c.isManaged(r, column, uuid) {
				found.add(Membership, "%s: %s must not contain %s", r, column, c.describe(uuid))
			}
		}
	}
	return found
}
