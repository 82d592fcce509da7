// Package table provides decision tables over packet headers and address ranges, which are called
// atoms. It knows nothing about rules. Package reach describes the algorithm that uses the tables.
package table

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Table maps each pair of a header and an address of one family to a value. Rows are run-length
// encoded and shared between headers, so the size depends on the number of distinct results, not on
// headers times addresses.
type Table[V comparable] struct {
	Atoms []netipx.IPRange // the columns; sorted and disjoint
	// Rows holds the distinct rows. Each maps an atom index to a value. The value of the last atom
	// extends to traffic.MaxPoint.
	Rows     []traffic.Map[V]
	RowIndex traffic.Map[int] // maps a header to an index in Rows
}

// NewConstant returns a table that has no atoms yet and the value v everywhere.
func NewConstant[V comparable](v V) Table[V] {
	return Table[V]{Rows: []traffic.Map[V]{traffic.Constant(v)}, RowIndex: traffic.Constant(0)}
}

// AllAtoms returns the spans that cover every atom of any table.
func AllAtoms() []traffic.Span { return []traffic.Span{{First: 0, Last: traffic.MaxPoint}} }

// IsAllAtoms reports whether spans equals AllAtoms.
func IsAllAtoms(spans []traffic.Span) bool {
	return len(spans) == 1 && spans[0] == traffic.Span{First: 0, Last: traffic.MaxPoint}
}

// Fingerprint is a 128-bit hash that replaces a large map key. Collisions are negligible.
type Fingerprint [2]uint64

// HashSeeds has one seed for each half of a Fingerprint.
type HashSeeds [2]maphash.Seed

// NewHashSeeds returns random seeds.
func NewHashSeeds() HashSeeds { return HashSeeds{maphash.MakeSeed(), maphash.MakeSeed()} }

// RowInterner deduplicates the rows of a table.
type RowInterner[V comparable] struct {
	All      []traffic.Map[V]
	indexes  map[string]int
	valueIDs map[V]int
	key      []byte
}

// NewRowInterner returns an interner without rows.
func NewRowInterner[V comparable]() *RowInterner[V] {
	return &RowInterner[V]{indexes: map[string]int{}, valueIDs: map[V]int{}}
}

// Intern returns the index of row in ri.All, adding the row if it is new.
func (ri *RowInterner[V]) Intern(row traffic.Map[V]) int {
	ri.key = ri.key[:0]
	for _, step := range row {
		id, ok := ri.valueIDs[step.Value]
		if !ok {
			id = len(ri.valueIDs)
			ri.valueIDs[step.Value] = id
		}
		ri.key = binary.AppendUvarint(binary.AppendUvarint(ri.key, uint64(step.Last)), uint64(id))
	}
	if i, ok := ri.indexes[string(ri.key)]; ok {
		return i
	}
	ri.indexes[string(ri.key)] = len(ri.All)
	ri.All = append(ri.All, row)
	return len(ri.All) - 1
}

// MapRows returns a table with convert applied to each row.
func MapRows[A, V comparable](t Table[A], convert func(row traffic.Map[A]) traffic.Map[V]) Table[V] {
	rows := NewRowInterner[V]()
	indexes := make([]int, len(t.Rows))
	for i, row := range t.Rows {
		indexes[i] = rows.Intern(convert(row))
	}
	out := Table[V]{Atoms: t.Atoms}
	for _, step := range t.RowIndex {
		out.RowIndex = out.RowIndex.Extend(step.Last, indexes[step.Value])
	}
	out.Rows = rows.All
	return out
}

// MapCells returns a table with convert applied to each value.
func MapCells[A, V comparable](t Table[A], convert func(A) V) Table[V] {
	return MapRows(t, func(row traffic.Map[A]) traffic.Map[V] {
		return traffic.Convert(row, convert)
	})
}

// ClassifyAtoms groups the atoms that have identical columns in all tables, which must have the
// same atoms. It returns the class of each atom and the first atom of each class. Classes are
// numbered in the order of their first atoms.
//
// Comparing columns directly takes minutes for tens of thousands of rules. Instead, a column's
// fingerprint is the sum of the hashes of its cells, and is updated only where a row changes value.
func ClassifyAtoms[V comparable](tables ...Table[V]) (classes traffic.Map[int], representatives []traffic.Point) {
	type change struct {
		at    traffic.Point
		delta Fingerprint
	}
	type cellKey struct {
		table, row int
		value      V
	}
	seeds := NewHashSeeds()
	var changes []change
	for i, t := range tables {
		for k, row := range t.Rows {
			first, previous := traffic.Point(0), Fingerprint{}
			for _, step := range row {
				key := cellKey{i, k, step.Value}
				hash := Fingerprint{maphash.Comparable(seeds[0], key), maphash.Comparable(seeds[1], key)}
				changes = append(changes, change{first, Fingerprint{hash[0] - previous[0], hash[1] - previous[1]}})
				first, previous = step.Last+1, hash
			}
		}
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	classOf, current := map[Fingerprint]int{}, Fingerprint{}
	for at := traffic.Point(0); at <= traffic.MaxPoint; {
		for len(changes) > 0 && changes[0].at == at {
			current[0], current[1] = current[0]+changes[0].delta[0], current[1]+changes[0].delta[1]
			changes = changes[1:]
		}
		class, ok := classOf[current]
		if !ok {
			class = len(representatives)
			classOf[current], representatives = class, append(representatives, at)
		}
		last := traffic.MaxPoint
		if len(changes) > 0 {
			last = changes[0].at - 1
		}
		classes = classes.Extend(last, class)
		at = last + 1
	}
	return classes, representatives
}

// ExtractColumns returns the mapping from header to value for each of the sorted atoms.
func (t Table[V]) ExtractColumns(atoms []traffic.Point) []traffic.Map[V] {
	type change struct {
		at    traffic.Point
		row   int
		value V
	}
	var changes []change
	for i, row := range t.Rows {
		first := traffic.Point(0)
		for _, step := range row {
			changes = append(changes, change{first, i, step.Value})
			first = step.Last + 1
		}
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	values, out := make([]V, len(t.Rows)), make([]traffic.Map[V], len(atoms))
	for i, atom := range atoms {
		for len(changes) > 0 && changes[0].at <= atom {
			values[changes[0].row] = changes[0].value
			changes = changes[1:]
		}
		for _, step := range t.RowIndex {
			out[i] = out[i].Extend(step.Last, values[step.Value])
		}
	}
	return out
}

// AddressRanges converts spans of atom indexes to address ranges.
func (t Table[V]) AddressRanges(atoms []traffic.Span) []netipx.IPRange {
	var out []netipx.IPRange
	for _, span := range atoms {
		if span.First < traffic.Point(len(t.Atoms)) {
			out = append(out, t.Atoms[span.First:min(int(span.Last)+1, len(t.Atoms))]...)
		}
	}
	return out
}

// Zip returns a table of the pairs of values in two tables. Where only one table has an
// address, the other contributes the placeholder missing.
func Zip[V comparable](before, after Table[V], missing V) Table[[2]V] {
	atoms, a, b := after.Atoms, before.Rows, after.Rows
	if len(before.Atoms) == 0 {
		a = before.projectRows(nil, missing)
	} else if !slices.Equal(before.Atoms, after.Atoms) {
		var parents [2][]int
		atoms, parents = refineAtoms(before.Atoms, after.Atoms)
		a, b = before.projectRows(parents[0], missing), after.projectRows(parents[1], missing)
	}
	out := Table[[2]V]{Atoms: atoms}
	indexes := map[[2]int]int{}
	out.RowIndex = traffic.Join(before.RowIndex, after.RowIndex, func(i, k int) int {
		n, ok := indexes[[2]int{i, k}]
		if !ok {
			n = len(out.Rows)
			indexes[[2]int{i, k}] = n
			out.Rows = append(out.Rows, traffic.Join(a[i], b[k], func(x, y V) [2]V { return [2]V{x, y} }))
		}
		return n
	})
	return out
}

// projectRows returns the table's rows over finer atoms. parents gives the table's atom for each
// finer atom, or noParent, in which case the atom gets the placeholder missing.
func (t Table[V]) projectRows(parents []int, missing V) []traffic.Map[V] {
	out := make([]traffic.Map[V], len(t.Rows))
	for i, row := range t.Rows {
		var m traffic.Map[V]
		rest := row
		for atom, parent := range parents {
			value := missing
			if parent != noParent {
				for rest[0].Last < traffic.Point(parent) {
					rest = rest[1:]
				}
				value = rest[0].Value
			}
			last := traffic.Point(atom)
			if atom == len(parents)-1 {
				last = traffic.MaxPoint
			}
			m = m.Extend(last, value)
		}
		if len(parents) == 0 {
			m = traffic.Constant(missing)
		}
		out[i] = m
	}
	return out
}

// noParent marks an atom that a table does not contain.
const noParent = -1

// refineAtoms returns the common refinement of two sorted lists of atoms. parents[k][i] is the
// index of the atom in list k that contains atoms[i], or noParent.
func refineAtoms(before, after []netipx.IPRange) (atoms []netipx.IPRange, parents [2][]int) {
	lists := [2][]netipx.IPRange{before, after}
	var boundaries []netip.Addr // the first address of each atom, and the address after its last
	for _, list := range lists {
		for _, r := range list {
			boundaries = append(boundaries, r.From())
			if next := r.To().Next(); next.IsValid() {
				boundaries = append(boundaries, next)
			}
		}
	}
	slices.SortFunc(boundaries, netip.Addr.Compare)
	boundaries = slices.Compact(boundaries)
	cursor := [2]int{}
	for i, from := range boundaries {
		var parent [2]int
		to := netip.Addr{}
		for k, list := range lists {
			for cursor[k] < len(list) && list[cursor[k]].To().Less(from) {
				cursor[k]++
			}
			parent[k] = noParent
			if cursor[k] < len(list) && !from.Less(list[cursor[k]].From()) {
				parent[k], to = cursor[k], list[cursor[k]].To()
			}
		}
		if parent == [2]int{noParent, noParent} {
			continue
		}
		if i+1 < len(boundaries) {
			to = boundaries[i+1].Prev()
		}
		atoms = append(atoms, netipx.IPRangeFrom(from, to))
		parents[0], parents[1] = append(parents[0], parent[0]), append(parents[1], parent[1])
	}
	return atoms, parents
}
