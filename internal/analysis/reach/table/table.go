// Package table provides decision tables, which map a packet header and an address to a value, such
// as the first rule that matches. It knows nothing about rules.
//
// A table has one column for each atom. An atom is a range of addresses that the table treats alike.
// For example, the rules "0: deny tcp 22 from 10.0.1.128/25" and "1: allow tcp 22, 80" split
// 10.0.1.0/24 into two atoms. Without fragments, their table is:
//
//	                         atom 0        atom 1
//	header                   10.0.1.0/25   10.0.1.128/25
//	up to tcp 21     row 0   default       default
//	tcp 22           row 1   rule 1        rule 0
//	tcp 23-79        row 0   default       default
//	tcp 80           row 2   rule 1        rule 1
//	from tcp 81      row 0   default       default
//
// [Table.Atoms] holds the two ranges, [Table.Rows] the three distinct rows, and [Table.RowIndex] the
// row of each header. To look up tcp 22 from 10.0.1.200, find row 1 in RowIndex and atom 1 in Atoms.
// The value of that row at that atom is rule 0.
//
// There are millions of headers and can be thousands of atoms, so both dimensions are run-length
// encoded: row 2 above is one step, "rule 1 up to the last atom".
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

// AtomIndex is an index in [Table.Atoms].
//
// The types of the address dimension are aliases of those for headers, so that the operations of
// package traffic, such as [traffic.Join], serve both dimensions.
type AtomIndex = traffic.Point

// MaxAtomIndex is the largest AtomIndex. The last atom of a table also owns all higher indexes, so
// a constant row is valid for any number of atoms.
const MaxAtomIndex AtomIndex = traffic.MaxPoint

// AtomSpan is an inclusive interval of atom indexes.
type AtomSpan = traffic.Span

// Row maps each AtomIndex to a value.
type Row[V comparable] = traffic.Map[V]

// Column maps each header to a value.
type Column[V comparable] = traffic.Map[V]

// Table maps each pair of a header and an address of one family to a value. Its size depends on the
// number of distinct results, not on headers times addresses.
type Table[V comparable] struct {
	Atoms    []netipx.IPRange // sorted and disjoint
	Rows     []Row[V]         // distinct
	RowIndex Column[int]      // maps a header to an index in Rows
}

// NewConstant returns a table that has no atoms yet and the value v everywhere.
func NewConstant[V comparable](v V) Table[V] {
	return Table[V]{Rows: []Row[V]{traffic.Constant(v)}, RowIndex: traffic.Constant(0)}
}

// AllAtoms returns the spans that cover every atom of any table.
func AllAtoms() []AtomSpan { return []AtomSpan{{First: 0, Last: MaxAtomIndex}} }

// IsAllAtoms reports whether spans equals AllAtoms.
func IsAllAtoms(spans []AtomSpan) bool {
	return len(spans) == 1 && spans[0] == AtomSpan{First: 0, Last: MaxAtomIndex}
}

// Fingerprint is a 128-bit hash that replaces a large map key. Collisions are negligible.
type Fingerprint [2]uint64

func (f Fingerprint) add(g Fingerprint) Fingerprint { return Fingerprint{f[0] + g[0], f[1] + g[1]} }

func (f Fingerprint) subtract(g Fingerprint) Fingerprint {
	return Fingerprint{f[0] - g[0], f[1] - g[1]}
}

// HashSeeds has one seed for each half of a Fingerprint.
type HashSeeds [2]maphash.Seed

// NewHashSeeds returns random seeds.
func NewHashSeeds() HashSeeds { return HashSeeds{maphash.MakeSeed(), maphash.MakeSeed()} }

// RowInterner deduplicates the rows of a table.
type RowInterner[V comparable] struct {
	All      []Row[V]
	indexes  map[string]int // in All, by the encoding of the row
	valueIDs map[V]int      // the numbers that stand for values in that encoding
	key      []byte         // a reused buffer
}

// NewRowInterner returns an interner without rows.
func NewRowInterner[V comparable]() *RowInterner[V] {
	return &RowInterner[V]{indexes: map[string]int{}, valueIDs: map[V]int{}}
}

// Intern returns the index of row in ri.All, adding the row if it is new.
func (ri *RowInterner[V]) Intern(row Row[V]) int {
	ri.key = ri.key[:0]
	for _, step := range row {
		id, ok := ri.valueIDs[step.Value]
		if !ok {
			id = len(ri.valueIDs)
			ri.valueIDs[step.Value] = id
		}
		ri.key = binary.AppendUvarint(ri.key, uint64(step.Last))
		ri.key = binary.AppendUvarint(ri.key, uint64(id))
	}

	if i, ok := ri.indexes[string(ri.key)]; ok {
		return i
	}
	ri.indexes[string(ri.key)] = len(ri.All)
	ri.All = append(ri.All, row)
	return len(ri.All) - 1
}

// MapRows returns a table with convert applied to each row.
func MapRows[A, V comparable](t Table[A], convert func(row Row[A]) Row[V]) Table[V] {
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
	return MapRows(t, func(row Row[A]) Row[V] {
		return traffic.Convert(row, convert)
	})
}

// ClassifyAtoms groups the atoms that have identical columns in all tables, which must have the
// same atoms. It returns the class of each atom and the first atom of each class. Classes are
// numbered in the order of their first atoms.
//
// Comparing columns directly takes minutes for tens of thousands of rules. Instead, a column's
// fingerprint is the sum of the hashes of its cells, and is updated only where a row changes value.
func ClassifyAtoms[V comparable](tables ...Table[V]) (classes Row[int], representatives []AtomIndex) {
	changes := listFingerprintChanges(tables)
	classOf := map[Fingerprint]int{}
	var current Fingerprint
	for at := AtomIndex(0); at <= MaxAtomIndex; {
		for len(changes) > 0 && changes[0].at == at {
			current = current.add(changes[0].delta)
			changes = changes[1:]
		}

		class, ok := classOf[current]
		if !ok {
			class = len(representatives)
			classOf[current] = class
			representatives = append(representatives, at)
		}

		// The columns are the same up to the next change.
		last := MaxAtomIndex
		if len(changes) > 0 {
			last = changes[0].at - 1
		}
		classes = classes.Extend(last, class)
		at = last + 1
	}
	return classes, representatives
}

// fingerprintChange is the amount by which one row changes the fingerprint of the columns from an atom on.
type fingerprintChange struct {
	at    AtomIndex
	delta Fingerprint
}

// listFingerprintChanges returns one change for each step of each row, sorted by atom.
func listFingerprintChanges[V comparable](tables []Table[V]) []fingerprintChange {
	type cell struct {
		table, row int
		value      V
	}

	seeds := NewHashSeeds()
	var changes []fingerprintChange
	for i, t := range tables {
		for k, row := range t.Rows {
			var first AtomIndex
			var previous Fingerprint
			for _, step := range row {
				key := cell{i, k, step.Value}
				hash := Fingerprint{maphash.Comparable(seeds[0], key), maphash.Comparable(seeds[1], key)}
				changes = append(changes, fingerprintChange{at: first, delta: hash.subtract(previous)})
				first = step.Last + 1
				previous = hash
			}
		}
	}

	slices.SortFunc(changes, func(a, b fingerprintChange) int { return cmp.Compare(a.at, b.at) })
	return changes
}

// ExtractColumns returns the mapping from header to value for each of the sorted atoms.
func (t Table[V]) ExtractColumns(atoms []AtomIndex) []Column[V] {
	// List the atoms at which each row changes its value.
	type change struct {
		at    AtomIndex
		row   int
		value V
	}
	var changes []change
	for i, row := range t.Rows {
		first := AtomIndex(0)
		for _, step := range row {
			changes = append(changes, change{first, i, step.Value})
			first = step.Last + 1
		}
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })

	// Replay these changes from left to right, and read off a column at each wanted atom.
	values := make([]V, len(t.Rows)) // of each row at the current atom
	out := make([]Column[V], len(atoms))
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
func (t Table[V]) AddressRanges(atoms []AtomSpan) []netipx.IPRange {
	var out []netipx.IPRange
	for _, span := range atoms {
		if span.First < AtomIndex(len(t.Atoms)) {
			end := min(int(span.Last)+1, len(t.Atoms)) // the last span may extend to MaxAtomIndex
			out = append(out, t.Atoms[span.First:end]...)
		}
	}
	return out
}

// Zip returns a table of the pairs of values in two tables. Where only one table has an
// address, the other contributes the placeholder missing.
func Zip[V comparable](before, after Table[V], missing V) Table[[2]V] {
	// 1. Express the rows of both tables in terms of the same atoms.
	atoms := after.Atoms
	beforeRows := before.Rows
	afterRows := after.Rows
	if len(before.Atoms) == 0 {
		beforeRows = before.projectRows(nil, missing)
	} else if !slices.Equal(before.Atoms, after.Atoms) {
		var parents [2][]int
		atoms, parents = refineAtoms(before.Atoms, after.Atoms)
		beforeRows = before.projectRows(parents[0], missing)
		afterRows = after.projectRows(parents[1], missing)
	}

	// 2. Build one row for each pair of rows that some header selects.
	pair := func(x, y V) [2]V { return [2]V{x, y} }
	out := Table[[2]V]{Atoms: atoms}
	indexes := map[[2]int]int{}
	out.RowIndex = traffic.Join(before.RowIndex, after.RowIndex, func(i, k int) int {
		n, ok := indexes[[2]int{i, k}]
		if !ok {
			n = len(out.Rows)
			indexes[[2]int{i, k}] = n
			out.Rows = append(out.Rows, traffic.Join(beforeRows[i], afterRows[k], pair))
		}
		return n
	})
	return out
}

// projectRows returns the table's rows over finer atoms. parents gives the table's atom for each
// finer atom, or noParent, in which case the atom gets the placeholder missing.
func (t Table[V]) projectRows(parents []int, missing V) []Row[V] {
	out := make([]Row[V], len(t.Rows))
	for i, row := range t.Rows {
		out[i] = projectRow(row, parents, missing)
	}
	return out
}

func projectRow[V comparable](row Row[V], parents []int, missing V) Row[V] {
	if len(parents) == 0 {
		return traffic.Constant(missing)
	}

	var out Row[V]
	for atom, parent := range parents {
		value := missing
		if parent != noParent {
			// The parents ascend, so the earlier steps are not needed again.
			for row[0].Last < AtomIndex(parent) {
				row = row[1:]
			}
			value = row[0].Value
		}

		last := AtomIndex(atom)
		if atom == len(parents)-1 {
			last = MaxAtomIndex
		}
		out = out.Extend(last, value)
	}
	return out
}

// noParent marks an atom that a table does not contain.
const noParent = -1

// refineAtoms returns the common refinement of two sorted lists of atoms. parents[k][i] is the
// index of the atom in list k that contains atoms[i], or noParent. For example:
//
//	before       |-------0-------|
//	after                |-------0-------|
//	atoms        |---0---|---1---|---2---|
//	parents[0]       0       0   noParent
//	parents[1]   noParent    0       0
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

	// A new atom starts at each boundary that is inside an atom of either list.
	cursor := [2]int{} // for each list: the first atom that does not end before the boundary
	for i, from := range boundaries {
		// Find the atom of each list that contains from.
		var parent [2]int
		to := netip.Addr{}
		for k, list := range lists {
			for cursor[k] < len(list) && list[cursor[k]].To().Less(from) {
				cursor[k]++
			}
			parent[k] = noParent
			if cursor[k] < len(list) && !from.Less(list[cursor[k]].From()) {
				parent[k] = cursor[k]
				to = list[cursor[k]].To()
			}
		}
		if parent == [2]int{noParent, noParent} {
			continue // a gap in both lists
		}

		if i+1 < len(boundaries) {
			to = boundaries[i+1].Prev()
		}
		atoms = append(atoms, netipx.IPRangeFrom(from, to))
		parents[0] = append(parents[0], parent[0])
		parents[1] = append(parents[1], parent[1])
	}
	return atoms, parents
}
