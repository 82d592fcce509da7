package reach

import (
	"encoding/binary"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file combines the ingress and the egress filter of two endpoints, and describes the result in few flows.
// It implements steps 4 and 5 of "Algorithm" in doc.go.
//
// For one header, each filter has one row of values over the atoms, or address ranges, of the other endpoint.
// Crossing the two rows gives the result for all pairs of addresses. For tcp 22, that might be:
//
//	                                     to 10.0.2.0/25   to 10.0.2.128/25
//	                                     egress allows    egress denies
//	from 10.0.1.0/25, ingress allows     allowed          denied
//	from 10.0.1.128/25, ingress denies   denied           denied
//
// The allowed pairs form one rectangle (crossRows). If tcp 80 has the same rectangle, both headers share a
// headerGroup (groupHeaders). The group becomes the flow "tcp 22, 80 from 10.0.1.0/25 to 10.0.2.0/25" (mergeFamilies).

// product maps each source address, destination address and header to a result of type V. It is
// evaluated lazily from two axes with values of type A. The axis src has the ingress filter, because ingress rules
// match the source address, and dst has the egress filter. Usually A is a cell, which has the decision of one
// filter, and V is an outcome, which has the decisions of both.
type product[A, V comparable] struct {
	src, dst *axis[A]
	// replyCases maps the headers of each family to the replyCase argument of combine. Headers share
	// a case if stateless ACLs treat their replies alike; see replyTable.
	replyCases [2]traffic.Map[int]
	// combine computes the result for a packet from its values on both axes.
	combine func(f traffic.Family, src, dst A, replyCase int) V
	// meter may be nil. After its limit, listFlows omits flows.
	meter *worklimit.Meter
}

// flow is a set of packets with the same result: some headers between some sources and some
// destinations.
type flow[V comparable] struct {
	value    V
	traffic  traffic.Set
	from, to *addrSubset // nil for all addresses of the endpoint
}

func (f flow[V]) packetSet() api.PacketSet {
	return api.PacketSet{Traffic: f.traffic, From: f.from.ipSet(), To: f.to.ipSet()}
}

// headerGroup holds the headers of one family that have a given result on exactly the same address
// pairs.
type headerGroup[V comparable] struct {
	value   V
	rects   []rect
	headers []traffic.Span
}

// rect is the Cartesian product of a source and a destination atom set, given by their IDs.
type rect struct{ from, to int }

// listFlows returns disjoint flows that cover all packets whose result satisfies keep. The flows
// depend only on the result for each packet, not on how the addresses are split into atoms.
func (p *product[A, V]) listFlows(keep func(V) bool) []flow[V] {
	var order []V
	byValue := map[V]*[2][]*headerGroup[V]{}
	for _, f := range traffic.Families() {
		for _, g := range p.groupHeaders(f, keep) {
			if byValue[g.value] == nil {
				byValue[g.value] = &[2][]*headerGroup[V]{}
				order = append(order, g.value)
			}
			byValue[g.value][f] = append(byValue[g.value][f], g)
		}
	}

	var flows []flow[V]
	for _, v := range order {
		flows = append(flows, p.mergeFamilies(v, *byValue[v])...)
	}
	return flows
}

// possibleTraffic returns all headers of the families that both endpoints have.
func (p *product[A, V]) possibleTraffic() traffic.Set {
	var set traffic.Set
	for _, f := range traffic.Families() {
		if p.hasFamily(f) {
			set = set.Union(traffic.All().Only(f))
		}
	}
	return set
}

func (p *product[A, V]) hasFamily(f traffic.Family) bool {
	return len(p.src.tables[f].Atoms) > 0 && len(p.dst.tables[f].Atoms) > 0
}

// groupHeaders returns the groups of a family, ordered by their first header.
func (p *product[A, V]) groupHeaders(f traffic.Family, keep func(V) bool) []*headerGroup[V] {
	if !p.hasFamily(f) {
		return nil
	}
	intervals := len(p.src.tables[f].RowIndex) + len(p.dst.tables[f].RowIndex) + len(p.replyCases[f])
	if !p.meter.Spend(intervals * intervalSteps) {
		return nil
	}

	b := &groupBuilder[A, V]{
		product:      p,
		family:       f,
		keep:         keep,
		valueIDs:     map[V]int{},
		byKey:        map[string]*headerGroup[V]{},
		unrestricted: map[V][]*headerGroup[V]{},
		byRows:       map[[3]int][]*headerGroup[V]{},
	}

	byHeader := []traffic.Map[int]{p.src.tables[f].RowIndex, p.dst.tables[f].RowIndex, p.replyCases[f]}
	traffic.Sweep(byHeader, func(s traffic.Span, indexes []int) {
		srcRow := indexes[0]
		dstRow := indexes[1]
		replyCase := indexes[2]
		for _, g := range b.findGroups(srcRow, dstRow, replyCase) {
			g.headers = appendSpan(g.headers, s)
		}
	})
	return b.groups
}

// groupBuilder creates and deduplicates the header groups of one family.
type groupBuilder[A, V comparable] struct {
	product *product[A, V]
	family  traffic.Family
	keep    func(V) bool
	groups  []*headerGroup[V] // in order of creation

	valueIDs     map[V]int                    // a number for each result, for the keys of byKey
	byKey        map[string]*headerGroup[V]   // by value ID and rectangles
	unrestricted map[V][]*headerGroup[V]      // results of findGroups for constant rows
	byRows       map[[3]int][]*headerGroup[V] // other results of findGroups, by its arguments
}

// findGroups returns the groups of the headers that have the given rows and reply case. There is
// one group for each result that occurs.
func (b *groupBuilder[A, V]) findGroups(srcRow, dstRow, replyCase int) []*headerGroup[V] {
	src := b.product.src.tables[b.family].Rows[srcRow]
	dst := b.product.dst.tables[b.family].Rows[dstRow]

	// If neither row depends on the address, all pairs have the same result.
	if len(src) == 1 && len(dst) == 1 {
		v := b.product.combine(b.family, src[0].Value, dst[0].Value, replyCase)
		if !b.keep(v) {
			return nil
		}
		if b.unrestricted[v] == nil {
			b.unrestricted[v] = []*headerGroup[V]{b.internGroup(v, []rect{{allAtomsID, allAtomsID}})}
		}
		return b.unrestricted[v]
	}

	key := [3]int{srcRow, dstRow, replyCase}
	found, ok := b.byRows[key]
	if !ok {
		sources := b.product.src.groupAtoms(b.family, srcRow)
		destinations := b.product.dst.groupAtoms(b.family, dstRow)
		found = b.crossRows(sources, destinations, replyCase)
		b.byRows[key] = found
	}
	return found
}

// crossRows combines each source with each destination and returns a group for each result. Sources
// that have a result for the same destinations are merged into one rectangle.
func (b *groupBuilder[A, V]) crossRows(sources, destinations []atomGroup[A], replyCase int) []*headerGroup[V] {
	if !b.product.meter.Spend(len(sources) * len(destinations) * rectangleSteps) {
		return nil
	}

	order, blocks := b.collectBlocks(sources, destinations, replyCase)

	// Each block becomes a rectangle.
	var out []*headerGroup[V]
	for _, v := range order {
		if !b.product.meter.Spend(len(blocks[v]) * flowSteps) {
			return nil
		}

		var rects []rect
		for _, block := range blocks[v] {
			to := make([][]table.AtomSpan, len(block.destinations))
			for i, k := range block.destinations {
				to[i] = destinations[k].atoms
			}
			rects = append(rects, rect{
				from: b.product.src.atomSets[b.family].intern(mergeSpans(block.sources...)),
				to:   b.product.dst.atomSets[b.family].intern(mergeSpans(to...)),
			})
		}
		out = append(out, b.internGroup(v, rects))
	}
	return out
}

// resultBlock holds the sources that have one result for exactly the same destinations.
type resultBlock struct {
	destinations []int              // indexes of the destination groups
	sources      [][]table.AtomSpan // the atoms of each source group
}

// collectBlocks returns the results that satisfy keep, in the order of their first occurrence, and the blocks of each.
func (b *groupBuilder[A, V]) collectBlocks(sources, destinations []atomGroup[A], replyCase int) ([]V, map[V][]*resultBlock) {
	var order []V
	blocks := map[V][]*resultBlock{}
	for _, src := range sources {
		dstsByValue := map[V][]int{}
		for k, dst := range destinations {
			v := b.product.combine(b.family, src.value, dst.value, replyCase)
			if !b.keep(v) {
				continue
			}
			isNewResult := blocks[v] == nil && dstsByValue[v] == nil
			if isNewResult {
				order = append(order, v)
			}
			dstsByValue[v] = append(dstsByValue[v], k)
		}

		for v, dsts := range dstsByValue {
			i := slices.IndexFunc(blocks[v], func(other *resultBlock) bool { return slices.Equal(other.destinations, dsts) })
			if i < 0 {
				i = len(blocks[v])
				blocks[v] = append(blocks[v], &resultBlock{destinations: dsts})
			}
			blocks[v][i].sources = append(blocks[v][i].sources, src.atoms)
		}
	}
	return order, blocks
}

// internGroup returns the group for a result and its rectangles, creating it if necessary.
func (b *groupBuilder[A, V]) internGroup(v V, rects []rect) *headerGroup[V] {
	id, ok := b.valueIDs[v]
	if !ok {
		id = len(b.valueIDs)
		b.valueIDs[v] = id
	}

	key := binary.AppendUvarint(nil, uint64(id))
	for _, r := range rects {
		key = binary.AppendUvarint(key, uint64(r.from))
		key = binary.AppendUvarint(key, uint64(r.to))
	}
	if existing := b.byKey[string(key)]; existing != nil {
		return existing
	}

	g := &headerGroup[V]{value: v, rects: rects}
	b.byKey[string(key)] = g
	b.groups = append(b.groups, g)
	return g
}

// restrictedTraffic is traffic of one family that applies only to some address pairs.
type restrictedTraffic struct {
	traffic traffic.Set
	rects   []rect
}

// mergeFamilies converts the groups of one result to flows. Traffic between all addresses becomes a
// single flow. Headers that have one rectangle in each family become a dual-stack flow. The rest
// becomes one flow for each family and rectangle.
func (p *product[A, V]) mergeFamilies(v V, groups [2][]*headerGroup[V]) []flow[V] {
	if !p.meter.Spend(flowSteps + len(groups[traffic.IPv4])*len(groups[traffic.IPv6])*intervalSteps) {
		return nil
	}

	// Separate the traffic between all addresses from the traffic between only some.
	all := flow[V]{value: v}
	families := subsetKey{noAtomsID, noAtomsID} // becomes allAtomsID for each family that has traffic in all
	var restricted [2][]restrictedTraffic
	for _, f := range traffic.Families() {
		for _, g := range groups[f] {
			t := restrictedTraffic{traffic.FromSpans(f, g.headers), g.rects}
			if t.rects[0] == (rect{allAtomsID, allAtomsID}) {
				if same := all.traffic.SwapFamilies(); f == traffic.IPv6 && same.Equal(t.traffic) {
					t.traffic = same // share the IPv4 spans to save memory
				}
				all.traffic = all.traffic.Union(t.traffic)
				families[f] = allAtomsID
				continue
			}
			restricted[f] = append(restricted[f], t)
		}
	}

	var out []flow[V]
	if !all.traffic.Empty() {
		all.from = p.src.resolveSubset(families)
		all.to = p.dst.resolveSubset(families)
		out = append(out, all)
	}

	// Move the headers that both families have into dual-stack flows.
	for i := range restricted[traffic.IPv4] {
		for k := range restricted[traffic.IPv6] {
			v4 := &restricted[traffic.IPv4][i]
			v6 := &restricted[traffic.IPv6][k]
			if len(v4.rects) > 1 || len(v6.rects) > 1 {
				continue
			}

			// SwapFamilies turns tcp 22 over IPv6 into tcp 22 over IPv4 and back, so that the sets can be compared.
			commonIPv4 := v4.traffic.Intersect(v6.traffic.SwapFamilies())
			if commonIPv4.Empty() {
				continue
			}
			commonIPv6 := v6.traffic.Intersect(commonIPv4.SwapFamilies())
			common := commonIPv4.Union(commonIPv6)

			from := subsetKey{v4.rects[0].from, v6.rects[0].from}
			to := subsetKey{v4.rects[0].to, v6.rects[0].to}
			out = append(out, flow[V]{v, common, p.src.resolveSubset(from), p.dst.resolveSubset(to)})
			v4.traffic = v4.traffic.Minus(common)
			v6.traffic = v6.traffic.Minus(common)
		}
	}

	// The remaining headers apply to one family only.
	for f := range restricted {
		for _, t := range restricted[f] {
			if t.traffic.Empty() {
				continue
			}
			for _, r := range t.rects {
				from := subsetKey{noAtomsID, noAtomsID}
				to := subsetKey{noAtomsID, noAtomsID}
				from[f] = r.from
				to[f] = r.to
				out = append(out, flow[V]{v, t.traffic, p.src.resolveSubset(from), p.dst.resolveSubset(to)})
			}
		}
	}
	return out
}
