package reach

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file finds the first matching rule for every header and remote address, without trying each of
// them. It implements steps 1 and 2 of "Algorithm" in doc.go, and continues the example there:
//
//	rule 0: deny  tcp 22 from 10.0.1.128/25
//	rule 1: allow tcp 22, 80
//
// First, findBoundaries and splitRanges cut the remote addresses into atoms: ranges that each rule
// matches either completely or not at all. The tier 10.0.1.0/24 becomes atom 0, 10.0.1.0/25, and atom 1,
// 10.0.1.128/25. findScopes then notes that rule 0 matches atom 1, and that rule 1 matches both.
//
// Second, ruleSweep visits the headers in ascending order. It stops only where a rule starts or ends,
// and computes one row of the table from the rules that are active there. Without fragments, the stops are:
//
//	from header   event               active rules   row: atom 0, atom 1
//	tcp 22        0 and 1 start       0, 1           rule 1,  rule 0
//	tcp 23        0 and 1 end         none           default, default
//	tcp 80        1 starts            1              rule 1,  rule 1
//	tcp 81        1 ends              none           default, default (the row of tcp 23)

// buildTables returns, for each family, a table of the first rule that matches each header and
// remote address, or DefaultRule. For a stateless ACL, both directions have the same atoms.
//
// wildcard reports that no rule names any of the addresses, in which case the tables share their
// rows with acl.wildcardTables, the cached tables of the rules that match any address.
func (acl *compiledACL) buildTables(remotes *netipx.IPSet, d model.Direction) (tables [2]table.Table[int], wildcard bool) {
	boundaries := acl.findBoundaries(remotes, d)
	atoms := splitByFamily(remotes)
	if len(boundaries) > 0 {
		for f := range atoms {
			atoms[f] = splitRanges(atoms[f], boundaries)
		}
		return acl.sweepRules(atoms, d), false
	}

	tables = acl.wildcardTables[d]()
	for f := range tables {
		tables[f].Atoms = atoms[f]
	}
	return tables, true
}

// findBoundaries returns the sorted addresses at which a rule starts or stops matching. It
// considers only address ranges of rules that overlap remotes.
func (acl *compiledACL) findBoundaries(remotes *netipx.IPSet, d model.Direction) []netip.Addr {
	var boundaries []netip.Addr
	ranges := remotes.Ranges()
	for _, r := range acl.rules {
		// A stateless ACL evaluates replies with the other direction's rules, over the same atoms.
		applies := r.direction == d || acl.stateless
		if r.anyRemote || !applies {
			continue
		}

		remaining := ranges
		for _, matched := range clipRanges(r.remotes, ranges) {
			remaining = skipRanges(remaining, matched.From())
			if len(remaining) == 0 || matched.To().Less(remaining[0].From()) {
				continue // the range overlaps no remote address
			}
			boundaries = append(boundaries, matched.From())
			if next := matched.To().Next(); next.IsValid() {
				boundaries = append(boundaries, next)
			}
		}
	}

	slices.SortFunc(boundaries, netip.Addr.Compare)
	return slices.Compact(boundaries)
}

// splitRanges splits ranges so that a new range starts at each of the sorted boundaries.
func splitRanges(ranges []netipx.IPRange, boundaries []netip.Addr) []netipx.IPRange {
	var out []netipx.IPRange
	for _, r := range ranges {
		from := r.From()
		first, _ := slices.BinarySearchFunc(boundaries, from, netip.Addr.Compare)
		for _, boundary := range boundaries[first:] {
			if r.To().Less(boundary) {
				break
			}
			if from.Less(boundary) {
				out = append(out, netipx.IPRangeFrom(from, boundary.Prev()))
				from = boundary
			}
		}
		out = append(out, netipx.IPRangeFrom(from, r.To()))
	}
	return out
}

// sweepRules builds the table of each family over the given atoms.
func (acl *compiledACL) sweepRules(atoms [2][]netipx.IPRange, d model.Direction) (tables [2]table.Table[int]) {
	for f := range tables {
		sweep := &ruleSweep{
			rules:    acl.findScopes(atoms[f], d),
			seeds:    table.NewHashSeeds(),
			rowCache: map[table.Fingerprint]int{},
			rows:     table.NewRowInterner[int](),
		}
		rowIndex := sweep.buildRows(acl, traffic.Family(f))
		tables[f] = table.Table[int]{Atoms: atoms[f], Rows: sweep.rows.All, RowIndex: rowIndex}
	}
	return tables
}

// ruleScope holds the atoms that a rule matches.
type ruleScope struct {
	index int // in compiledACL.rules
	atoms []table.AtomSpan
}

// findScopes returns the scopes of a direction's rules in evaluation order. It omits rules that
// match no atom.
func (acl *compiledACL) findScopes(atoms []netipx.IPRange, d model.Direction) []ruleScope {
	var out []ruleScope
	for i, r := range acl.rules {
		if r.direction != d {
			continue
		}
		scope := ruleScope{i, table.AllAtoms()}
		if !r.anyRemote {
			scope.atoms = findAtoms(atoms, clipRanges(r.remotes, atoms))
		}
		if len(scope.atoms) > 0 {
			out = append(out, scope)
		}
	}
	return out
}

// findAtoms returns the indexes of the atoms inside ranges. No range may start or end within an
// atom.
func findAtoms(atoms, ranges []netipx.IPRange) []table.AtomSpan {
	var out []table.AtomSpan
	remaining := atoms
	for _, r := range ranges {
		// Find atoms[first:end], the atoms inside r. skipRanges drops the atoms that end before an address, so
		// the number of dropped atoms is an index. An atom that ends exactly with r is not dropped, but is inside.
		remaining = skipRanges(remaining, r.From())
		first := len(atoms) - len(remaining)
		end := len(atoms) - len(skipRanges(remaining, r.To()))
		if end < len(atoms) && atoms[end].To() == r.To() {
			end++
		}
		if first >= end {
			continue
		}

		span := table.AtomSpan{First: table.AtomIndex(first), Last: table.AtomIndex(end - 1)}
		if end == len(atoms) {
			span.Last = table.MaxAtomIndex // the last atom owns all higher indexes
		}
		out = appendSpan(out, span)
	}
	return out
}

// ruleSweep builds a table with a sweep line: it visits the headers in ascending order and tracks
// the rules that match the current header.
type ruleSweep struct {
	rules    []ruleScope
	active   []int // sorted indexes in rules of those that match the current header
	seeds    table.HashSeeds
	rowCache map[table.Fingerprint]int // row index by set of active rules
	rows     *table.RowInterner[int]

	// Scratch buffers.
	key    []byte
	layers []traffic.Layer[int]
}

// sweepEvent is a header at which a rule starts or ends.
type sweepEvent struct {
	at     traffic.Point // the first header that the rule matches, or the first that it no longer matches
	rule   int           // index in ruleSweep.rules
	starts bool
}

// listEvents returns the events of all rules, sorted by header.
func (sw *ruleSweep) listEvents(acl *compiledACL, f traffic.Family) []sweepEvent {
	var events []sweepEvent
	for i, scope := range sw.rules {
		for _, s := range acl.rules[scope.index].traffic.Spans(f) {
			events = append(events, sweepEvent{at: s.First, rule: i, starts: true}, sweepEvent{at: s.Last + 1, rule: i})
		}
	}
	slices.SortFunc(events, func(a, b sweepEvent) int { return cmp.Compare(a.at, b.at) })
	return events
}

// buildRows runs the sweep and returns the index in sw.rows of each header's row.
func (sw *ruleSweep) buildRows(acl *compiledACL, f traffic.Family) traffic.Map[int] {
	events := sw.listEvents(acl, f)
	var rowIndex traffic.Map[int]
	for at := traffic.Point(0); at <= traffic.MaxPoint; {
		for len(events) > 0 && events[0].at == at {
			sw.applyEvent(events[0])
			events = events[1:]
		}

		// The same rules are active up to the next event.
		last := traffic.MaxPoint
		if len(events) > 0 {
			last = min(last, events[0].at-1)
		}
		rowIndex = rowIndex.Extend(last, sw.internCurrentRow())
		at = last + 1
	}
	return rowIndex
}

// applyEvent adds the event's rule to the active rules, or removes it. A rule always starts before it ends.
func (sw *ruleSweep) applyEvent(event sweepEvent) {
	i, isActive := slices.BinarySearch(sw.active, event.rule)
	switch {
	case !event.starts:
		sw.active = slices.Delete(sw.active, i, i+1)
	case !isActive:
		sw.active = slices.Insert(sw.active, i, event.rule)
	}
}

// internCurrentRow returns the index of the row that assigns each atom to the first active rule
// that matches it.
func (sw *ruleSweep) internCurrentRow() int {
	// The row depends only on the active rules, so a hash of their indexes finds an earlier result.
	sw.key = sw.key[:0]
	reachable := sw.active
	for i, r := range sw.active {
		sw.key = binary.AppendUvarint(sw.key, uint64(r))
		if table.IsAllAtoms(sw.rules[r].atoms) { // shadows all later rules
			reachable = sw.active[:i+1]
			break
		}
	}
	key := table.Fingerprint{maphash.Bytes(sw.seeds[0], sw.key), maphash.Bytes(sw.seeds[1], sw.key)}
	if cached, ok := sw.rowCache[key]; ok {
		return cached
	}

	sw.layers = sw.layers[:0]
	for _, r := range reachable {
		sw.layers = append(sw.layers, traffic.Layer[int]{Spans: sw.rules[r].atoms, Value: sw.rules[r].index})
	}
	i := sw.rows.Intern(traffic.FirstMatch(sw.layers, DefaultRule))
	sw.rowCache[key] = i
	return i
}
