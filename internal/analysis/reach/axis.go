package reach

import (
	"encoding/binary"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// axis is the source side or the destination side of a product, which combines the ingress and egress rules
// between two endpoints (product.go). Its tables say what the rules decide, as a value of type V. They have a row
// for each interval of headers, such as tcp 22, and a column for each atom, which is a range of the endpoint's
// addresses that all rules treat alike.
//
// A product refers to a set of atoms by a small ID, which is cheap to compare. The axis hands out these IDs,
// and at the end turns them back into addresses for the report:
//
//	a row          groupAtoms        intern   resolveSubset
//	deny, allow    allow: atom 1     ID 1     10.0.1.128/25
type axis[V comparable] struct {
	tables [2]table.Table[V] // by family
	space  addrSpace

	groups   [2][][]atomGroup[V]       // results of groupAtoms, by family and row
	atomSets [2]atomSetInterner        // by family
	subsets  map[subsetKey]*addrSubset // results of resolveSubset
}

// atomGroup holds the atoms that have the same value in a row.
type atomGroup[V comparable] struct {
	value V
	atoms []table.AtomSpan
}

// allAtomsID and noAtomsID are the reserved atom set IDs. Other IDs start at 1.
const (
	allAtomsID = 0
	noAtomsID  = -1
)

// subsetKey identifies a subset of an axis by one atom set ID for each family.
type subsetKey [2]int

// addrSubset is a subset of an endpoint's addresses. A nil *addrSubset means all of them.
type addrSubset struct {
	set         *netipx.IPSet
	description api.Addresses
}

// atomSetInterner assigns IDs to sets of atoms, so that equal sets have equal IDs.
type atomSetInterner struct {
	sets [][]table.AtomSpan // by ID minus 1
	ids  map[string]int     // by the encoded spans of a set
	key  []byte             // buffer for that encoding, reused to avoid allocations
}

// intern returns the ID of a set.
func (s *atomSetInterner) intern(spans []table.AtomSpan) int {
	if table.IsAllAtoms(spans) {
		return allAtomsID
	}

	s.key = s.key[:0]
	for _, span := range spans {
		s.key = binary.AppendUvarint(s.key, uint64(span.First))
		s.key = binary.AppendUvarint(s.key, uint64(span.Last))
	}
	if id, ok := s.ids[string(s.key)]; ok {
		return id
	}

	if s.ids == nil {
		s.ids = map[string]int{}
	}
	s.sets = append(s.sets, spans)
	s.ids[string(s.key)] = len(s.sets)
	return len(s.sets)
}

// lookup returns the set that has an ID.
func (s *atomSetInterner) lookup(id int) []table.AtomSpan {
	if id == allAtomsID {
		return table.AllAtoms()
	}
	return s.sets[id-1]
}

// groupAtoms groups the atoms by their value in a row. The groups are ordered by their first atom.
func (x *axis[V]) groupAtoms(f traffic.Family, row int) []atomGroup[V] {
	if x.groups[f] == nil {
		x.groups[f] = make([][]atomGroup[V], len(x.tables[f].Rows))
	}
	if cached := x.groups[f][row]; cached != nil {
		return cached
	}

	// A row is run-length encoded: each step has the value of the atoms after the previous step, up to step.Last.
	indexes := map[V]int{} // in out
	var out []atomGroup[V]
	first := table.AtomIndex(0)
	for _, step := range x.tables[f].Rows[row] {
		i, ok := indexes[step.Value]
		if !ok {
			i = len(out)
			indexes[step.Value] = i
			out = append(out, atomGroup[V]{value: step.Value})
		}
		out[i].atoms = append(out[i].atoms, table.AtomSpan{First: first, Last: step.Last})
		first = step.Last + 1
	}

	x.groups[f][row] = out
	return out
}

// resolveSubset returns the addresses that key identifies. It returns nil if reports need not list them,
// because they are all of the endpoint's own addresses, in one family or in both.
func (x *axis[V]) resolveSubset(key subsetKey) *addrSubset {
	// noAtomsID < allAtomsID < all other IDs, so this says: one family has all atoms, and the other all or none.
	isUnrestricted := max(key[traffic.IPv4], key[traffic.IPv6]) == allAtomsID
	if isUnrestricted && !x.space.mustBeListed() {
		return nil
	}

	if cached, ok := x.subsets[key]; ok {
		return cached
	}

	var ranges []netipx.IPRange
	for f, id := range key {
		if id != noAtomsID {
			ranges = append(ranges, x.tables[f].AddressRanges(x.atomSets[f].lookup(id))...)
		}
	}

	subset := &addrSubset{set: iputil.SetOfRanges(ranges)}
	subset.description = x.space.describeSubset(subset.set)
	if x.subsets == nil {
		x.subsets = map[subsetKey]*addrSubset{}
	}
	x.subsets[key] = subset
	return subset
}

// appendSpan appends s to sorted spans, merging it with the last span if they are adjacent.
// The spans may hold headers or atoms.
func appendSpan(spans []traffic.Span, s traffic.Span) []traffic.Span {
	if n := len(spans); n > 0 && spans[n-1].Last+1 == s.First {
		spans[n-1].Last = s.Last
		return spans
	}
	return append(spans, s)
}

// mergeSpans returns the union of disjoint sets of atoms.
func mergeSpans(sets ...[]table.AtomSpan) []table.AtomSpan {
	if len(sets) == 1 {
		return sets[0]
	}

	all := slices.Concat(sets...)
	slices.SortFunc(all, func(a, b table.AtomSpan) int { return int(a.First) - int(b.First) })
	out := all[:0]
	for _, s := range all {
		out = appendSpan(out, s)
	}
	return out
}

// ipSet returns the addresses, or nil for all.
func (s *addrSubset) ipSet() *netipx.IPSet {
	if s == nil {
		return nil
	}
	return s.set
}

// apiAddresses returns the description of the addresses, or nil for all.
func (s *addrSubset) apiAddresses() *api.Addresses {
	if s == nil {
		return nil
	}
	return &s.description
}
