package traffic

import (
	"cmp"
	"slices"
)

// Map is a run-length encoded function from every Point to a value. Its steps are sorted, the last
// one ends at MaxPoint, and adjacent steps have different values, so equal functions have equal
// steps.
//
// For example, {{21, deny}, {22, allow}, {MaxPoint, deny}} allows only point 22.
type Map[V comparable] []Step[V]

// Step is a run of points with the same value. It starts after the previous step, or at 0, and ends
// at Last, inclusive.
type Step[V comparable] struct {
	Last  Point
	Value V
}

// Constant returns the map that assigns v to every point.
func Constant[V comparable](v V) Map[V] { return Map[V]{{MaxPoint, v}} }

// Layer assigns a value to some points. It is the input of FirstMatch.
type Layer[V comparable] struct {
	Spans []Span
	Value V
}

// FirstMatch maps each point to the value of the first layer that contains it, or to fallback if no
// layer does.
func FirstMatch[V comparable](layers []Layer[V], fallback V) Map[V] {
	// Split the points into intervals within which no layer starts or ends.
	starts := []Point{0}
	for _, l := range layers {
		for _, s := range l.Spans {
			starts = append(starts, s.First, s.Last+1)
		}
	}
	slices.Sort(starts)
	starts = slices.Compact(starts)

	assigned := make([]V, len(starts))
	for i := range assigned {
		assigned[i] = fallback
	}

	// next is a union-find forest that skips assigned intervals, so that each is visited only once.
	next := make([]int, len(starts)+1)
	for i := range next {
		next[i] = i
	}
	findUnassigned := func(i int) int {
		for next[i] != i {
			next[i] = next[next[i]]
			i = next[i]
		}
		return i
	}

	// Each layer takes those of its intervals that no earlier layer has taken.
	for _, l := range layers {
		for _, s := range l.Spans {
			from, _ := slices.BinarySearch(starts, s.First)
			for i := findUnassigned(from); i < len(starts) && starts[i] <= s.Last; i = findUnassigned(i) {
				assigned[i] = l.Value
				next[i] = i + 1
			}
		}
	}

	var m Map[V]
	for i, value := range assigned {
		last := MaxPoint
		if i+1 < len(starts) {
			last = starts[i+1] - 1
		}
		if starts[i] <= MaxPoint { // a span that ends at MaxPoint has added a start beyond it
			m = m.Extend(last, value)
		}
	}
	return m
}

// Extend assigns v to the points from the end of a partial map through last. Like append, it may
// modify m and returns the updated map.
func (m Map[V]) Extend(last Point, v V) Map[V] {
	if n := len(m); n > 0 && m[n-1].Value == v {
		m[n-1].Last = last
		return m
	}
	return append(m, Step[V]{last, v})
}

// Convert returns the map that assigns convert(m.At(p)) to each point p.
func Convert[A, V comparable](m Map[A], convert func(A) V) Map[V] {
	out := make(Map[V], 0, len(m))
	for _, step := range m {
		out = out.Extend(step.Last, convert(step.Value))
	}
	return out
}

// Join returns the map that assigns combine(a.At(p), b.At(p)) to each point p.
func Join[A, B, V comparable](a Map[A], b Map[B], combine func(A, B) V) Map[V] {
	m := make(Map[V], 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		last := min(a[0].Last, b[0].Last)
		m = m.Extend(last, combine(a[0].Value, b[0].Value))
		if a[0].Last == last {
			a = a[1:]
		}
		if b[0].Last == last {
			b = b[1:]
		}
	}
	return m
}

// Spans returns the points whose values satisfy keep.
func (m Map[V]) Spans(keep func(V) bool) []Span {
	var out []Span
	first := Point(0)
	for _, s := range m {
		if keep(s.Value) {
			if n := len(out); n > 0 && out[n-1].Last+1 == first {
				out[n-1].Last = s.Last
			} else {
				out = append(out, Span{first, s.Last})
			}
		}
		first = s.Last + 1
	}
	return out
}

// ByValue returns the points grouped by their value.
func (m Map[V]) ByValue() map[V][]Span {
	out := map[V][]Span{}
	first := Point(0)
	for _, s := range m {
		out[s.Value] = append(out[s.Value], Span{first, s.Last})
		first = s.Last + 1
	}
	return out
}

// At returns the value of point p.
func (m Map[V]) At(p Point) V {
	i, _ := slices.BinarySearchFunc(m, p, func(s Step[V], p Point) int { return cmp.Compare(s.Last, p) })
	return m[i].Value
}

// Sweep calls visit, in ascending order, for each maximal span on which all maps are constant.
// values[i] is the value of maps[i]. The slice is reused, so visit must not retain it.
func Sweep[V comparable](maps []Map[V], visit func(s Span, values []V)) {
	cursor := make([]int, len(maps))
	values := make([]V, len(maps))
	for first := Point(0); first <= MaxPoint && len(maps) > 0; {
		last := MaxPoint
		for i, m := range maps {
			values[i] = m[cursor[i]].Value
			last = min(last, m[cursor[i]].Last)
		}

		visit(Span{first, last}, values)

		for i, m := range maps {
			if m[cursor[i]].Last == last {
				cursor[i]++
			}
		}
		first = last + 1
	}
}
