// Package summary merges the exact results of the analysis into a few lines for people. Plans, the
// errors of gates and the list of reach all get their lines here.
//
// An exact result has one entry for each pair of classes. A class is the guests of one tier that have the
// same security groups. So one rule of the group "db" can give these four entries:
//
//	a[app] -> a[db] tcp 5432
//	a[app] -> b[db] tcp 5432
//	b[app] -> a[db] tcp 5432
//	b[app] -> b[db] tcp 5432
//
// Three steps turn them into "group/app -> group/db tcp 5432":
//
//  1. Collect the entries that have the same facts, and so differ only in their ends (this file).
//  2. Divide those entries into blocks, in which every source has an entry for every destination (block.go).
//  3. Name the sources and the destinations of each block by their tiers and groups, if possible (name.go).
//
// The lines neither lose nor invent a pair, but two lines may have a pair in common.
package summary

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// entry is traffic from one endpoint to another, as an exact result has it.
type entry struct {
	from, to      api.Endpoint
	facts         facts
	by            []api.Decision // the rules that decide the traffic
	newGuestsOnly bool           // the traffic concerns no existing guest, only those that may be added later
	index         int            // position in the input, which decides the order of the lines
}

// facts holds everything that the entries of one line have in common, except for the rules.
type facts struct {
	traffic  string // such as "tcp 22 from 10.0.1.0/25", including any "via"
	replies  string // what stateless ACLs do to the replies, such as "dropped"; empty if all pass
	from, to side
}

// side describes one end of an entry: its source or its destination. Entries can share a line only if their
// sides are equal. The naming then says how the line may call the endpoints at that end:
//
//	namedByTierOrGroup   classes, by a tier or a group that stands for several: "a", "group/db"
//	namedByTier          classes, by a tier but not by a group, because the line is not true of every member
//	namedByLabel         each endpoint by its own name, as in a list of peers
//	namedAlone           a single endpoint, such as an attachment, which is merged with no other
type side struct {
	kind   api.EndpointKind // endpoints of different kinds get different lines
	naming naming
	name   string // set for namedAlone
}

// newSide chooses the naming by the kind of the endpoint. isPartial says that the traffic concerns only some of its
// addresses. Callers adjust the result for special traffic, such as that with a forged source.
func newSide(e api.Endpoint, isPartial bool) side {
	switch {
	case e.Kind == api.EndpointPeer:
		return side{kind: e.Kind, naming: namedByLabel}
	case e.Kind != api.EndpointTier:
		return side{kind: e.Kind, naming: namedAlone, name: e.String()}
	case isPartial:
		return side{kind: e.Kind, naming: namedByTier}
	}
	return side{kind: e.Kind, naming: namedByTierOrGroup}
}

// lineKey is equal for the entries that may share a line.
type lineKey struct {
	facts
	rules string
}

func (e *entry) key() lineKey {
	// The usual text of a decision omits some fields. Its position in a file follows from the others.
	var rules []byte
	for _, d := range generalize(e.by) {
		for _, field := range []string{d.VPC, d.ACL, d.SecurityGroup, string(d.Direction), strconv.Itoa(d.Rule), string(d.Action)} {
			rules = append(append(rules, field...), 0)
		}
	}
	return lineKey{e.facts, string(rules)}
}

// merge divides entries into blocks, and names their ends. The blocks are in the order of their first entries.
func merge(entries []*entry, classes []api.Class) []block {
	similar := map[lineKey][]*entry{}
	for _, e := range entries {
		key := e.key()
		similar[key] = append(similar[key], e)
	}

	index := newClassIndex(classes)
	var blocks []block
	for _, entries := range similar {
		blocks = append(blocks, findBlocks(entries, index)...)
	}
	slices.SortFunc(blocks, func(a, b block) int { return cmp.Compare(a.entries[0].index, b.entries[0].index) })
	return blocks
}

// generalize replaces the defaults of security groups by the default of api.AnyGroup.
//
// If the group "base" loses a rule, the traffic closes for web[base+web] by the defaults of "base" and
// "web", and for db[base+db] by those of "base" and "db". That difference is not worth a second line.
func generalize(decisions []api.Decision) (general []api.Decision) {
	for _, d := range decisions {
		general = append(general, generalizeOne(d))
	}
	return slices.Compact(general)
}

func generalizeOne(d api.Decision) api.Decision {
	isGroupDefault := d.SecurityGroup != "" && d.Rule == 0
	if !isGroupDefault {
		return d
	}
	return api.Decision{VPC: d.VPC, SecurityGroup: api.AnyGroup, Direction: d.Direction, Action: d.Action}
}

// listDecisions returns the rules that decide all entries of a block. The entries have the same rules, except
// for the defaults of security groups. Of those it lists the ones that all entries share: for web[base+web] and
// db[base+db], the default of "base". If they share none, the default of api.AnyGroup stands in.
func (b block) listDecisions() (decisions []api.Decision) {
	first := b.entries[0].by
	for _, general := range generalize(first) {
		var common []api.Decision
		for _, d := range first {
			if generalizeOne(d) == general && b.allEntriesHave(d) {
				common = append(common, d)
			}
		}

		if len(common) == 0 {
			common = []api.Decision{general}
		}
		decisions = append(decisions, common...)
	}
	return decisions
}

func (b block) allEntriesHave(d api.Decision) bool {
	lacksDecision := func(e *entry) bool { return !slices.Contains(e.by, d) }
	return !slices.ContainsFunc(b.entries, lacksDecision)
}
