package summary

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This is step 2 of the package comment. The entries a -> x, a -> y, b -> x, b -> y and a -> z become two blocks,
// "a, b -> x, y" and "a -> z". A single line would wrongly claim that b reaches z.

// block holds the entries of one line. The line is true for each of its sources with each of its destinations.
type block struct {
	entries  []*entry
	from, to end
}

// pairSet holds the ends of all entries that have the same facts and rules.
type pairSet struct {
	pairs   map[[2]api.Endpoint]bool // by source and destination
	classes *classIndex
}

// holds reports whether a line may include a pair. The line "group/web -> group/web" says nothing about
// the traffic of a guest to itself, so a class with a single guest needs no entry for that.
func (s pairSet) holds(from, to api.Endpoint) bool {
	isGuestToItself := from == to && s.classes.isSingle[from]
	return isGuestToItself || s.pairs[[2]api.Endpoint{from, to}]
}

// findBlocks divides entries that have the same facts and rules.
//
// Suppose that all guests of the tier "app" have security groups. An entry for its class without groups then
// concerns only guests that may be added later (newGuestsOnly). If the other classes have the same entry, their
// line can say "app", which covers it. Otherwise it gets into a block of only such entries, which a report can omit.
func findBlocks(entries []*entry, classes *classIndex) []block {
	// In a list by attachment, each pair has a block of its own. That is worth a way without any sets.
	if sides := entries[0].facts; len(entries) == 1 && sides.from.naming == namedAlone && sides.to.naming == namedAlone {
		return []block{{entries: entries, from: end{names: []string{sides.from.name}}, to: end{names: []string{sides.to.name}}}}
	}

	set := pairSet{pairs: make(map[[2]api.Endpoint]bool, len(entries)), classes: classes}
	var existing, newGuestsOnly []*entry
	for _, e := range entries {
		set.pairs[[2]api.Endpoint{e.from, e.to}] = true
		if e.newGuestsOnly {
			newGuestsOnly = append(newGuestsOnly, e)
		} else {
			existing = append(existing, e)
		}
	}

	blocks := set.buildBlocks(existing)
	if len(newGuestsOnly) == 0 {
		return blocks
	}

	sources := map[api.Endpoint][]endpointSet{} // by destination: the sources of each block that has it
	for _, b := range blocks {
		for to := range b.to.classes {
			sources[to] = append(sources[to], b.from.classes)
		}
	}

	// Drop the entries that the names of those blocks already cover.
	newGuestsOnly = slices.DeleteFunc(newGuestsOnly, func(e *entry) bool {
		return slices.ContainsFunc(sources[e.to], func(from endpointSet) bool { return from[e.from] })
	})
	return append(blocks, set.buildBlocks(newGuestsOnly)...)
}

// buildBlocks returns one block for all destinations that have the same sources.
func (s pairSet) buildBlocks(entries []*entry) (blocks []block) {
	sourceKeys := s.identifySources(entries)
	groups := map[string][]*entry{}
	for _, e := range entries {
		key := sourceKeys[e.to]
		groups[key] = append(groups[key], e)
	}

	for _, group := range groups {
		blocks = append(blocks, s.nameEnds(group))
	}
	return blocks
}

// identifySources returns a key for each destination. Destinations with the same sources have the same key.
func (s pairSet) identifySources(entries []*entry) map[api.Endpoint]string {
	numbers := map[api.Endpoint]int{}   // a number for each source
	sources := map[api.Endpoint][]int{} // by destination: the numbers of its sources
	for _, e := range entries {
		if _, isKnown := numbers[e.from]; !isKnown {
			numbers[e.from] = len(numbers)
		}
		sources[e.to] = append(sources[e.to], numbers[e.from])
	}

	// If three single guests all reach each other, each of them has two other sources. They share a block only
	// if each also counts as its own source. So a single guest has two keys, and takes the more common one.
	choices := map[api.Endpoint][]string{}
	uses := map[string]int{}
	for to, from := range sources {
		choices[to] = []string{formatSet(from)}
		if number, isSource := numbers[to]; isSource && s.classes.isSingle[to] {
			choices[to] = append(choices[to], formatSet(append(from, number)))
		}
		for _, key := range choices[to] {
			uses[key]++
		}
	}

	keys := map[api.Endpoint]string{}
	for to, choice := range choices {
		keys[to] = slices.MaxFunc(choice, func(a, b string) int { return cmp.Compare(uses[a], uses[b]) })
	}
	return keys
}

// formatSet returns a text that does not depend on the order of the numbers, or on repetitions.
func formatSet(numbers []int) string {
	return fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(numbers))))
}

// nameEnds returns the block of some entries whose destinations all have the same sources.
func (s pairSet) nameEnds(entries []*entry) block {
	sources := endpointSet{}
	destinations := endpointSet{}
	for _, e := range entries {
		sources[e.from] = true
		destinations[e.to] = true
	}

	facts := entries[0].facts
	// A name may stand for a further class, if the line is true of that class with everything at the other end.
	from := s.classes.nameEnd(facts.from, sources, func(other api.Endpoint) bool {
		return destinations.all(func(to api.Endpoint) bool { return s.holds(other, to) })
	})
	to := s.classes.nameEnd(facts.to, destinations, func(other api.Endpoint) bool {
		return from.classes.all(func(from api.Endpoint) bool { return s.holds(from, other) })
	})
	return block{entries: entries, from: from, to: to}
}

type endpointSet map[api.Endpoint]bool

// all reports whether every endpoint of the set satisfies a condition.
func (s endpointSet) all(condition func(api.Endpoint) bool) bool {
	for e := range s {
		if !condition(e) {
			return false
		}
	}
	return true
}
