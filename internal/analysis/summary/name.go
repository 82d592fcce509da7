package summary

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This is step 3 of the package comment. The classes a[db] and b[db] are called "group/db" if the group has no others.
// If there is also c[db], of which the line is not true, they keep their own names.

// naming says which names may stand for the sources, or the destinations, of a line.
type naming int

const (
	// namedByTierOrGroup uses the name of a tier or of a security group, if the line holds for all of its classes.
	namedByTierOrGroup naming = iota
	// namedByTier is for a line that lists addresses or backends. It does not hold for every member of a group.
	namedByTier
	// namedByLabel lists the endpoints as they are, because they are not classes.
	namedByLabel
	// namedAlone is for an endpoint that shares its line with no other, such as an attachment or an address.
	namedAlone
)

// end is the sources, or the destinations, of a line.
type end struct {
	names   []string    // sorted
	classes endpointSet // everything that the names stand for; only findBlocks uses it
}

// classIndex finds the classes of one VPC.
type classIndex struct {
	members  map[api.Endpoint][]api.Endpoint // the classes of each tier and each security group
	isSingle endpointSet                     // the classes that have exactly one guest
}

func newClassIndex(classes []api.Class) *classIndex {
	index := &classIndex{members: map[api.Endpoint][]api.Endpoint{}, isSingle: endpointSet{}}
	for _, class := range classes {
		index.isSingle[class.Endpoint] = class.Members == 1
		for _, name := range listTierAndGroups(class.Endpoint) {
			index.members[name] = append(index.members[name], class.Endpoint)
		}
	}
	return index
}

// listTierAndGroups returns the tier of a class, and its security groups.
func listTierAndGroups(class api.Endpoint) []api.Endpoint {
	names := []api.Endpoint{{Kind: api.EndpointTier, Name: class.Name}}
	for _, group := range class.ListGroups() {
		names = append(names, api.Endpoint{Kind: api.EndpointGroup, Name: group})
	}
	return names
}

// nameEnd returns few names that together stand for the wanted endpoints. The names stand for another
// class only if mayInclude accepts that class.
func (x *classIndex) nameEnd(s side, wanted endpointSet, mayInclude func(api.Endpoint) bool) end {
	if s.naming == namedAlone {
		return end{names: []string{s.name}, classes: wanted}
	}

	result := end{classes: maps.Clone(wanted)}
	unnamed := maps.Clone(wanted)
	for _, c := range x.listCandidates(s.naming, wanted, mayInclude) {
		if !slices.ContainsFunc(c.classes, func(class api.Endpoint) bool { return unnamed[class] }) {
			continue
		}
		result.names = append(result.names, c.name.String())
		for _, class := range c.classes {
			result.classes[class] = true
			delete(unnamed, class)
		}
	}

	for e := range unnamed {
		// The name of the tier alone would stand for its members of security groups too.
		isClassWithoutGroups := e.Groups == "" && len(x.members[e]) > 0
		if s.naming != namedByLabel && isClassWithoutGroups {
			e.Groups = api.NoGroups
		}
		result.names = append(result.names, e.String())
	}
	slices.Sort(result.names)
	return result
}

// candidate is a tier or a group that may stand for some of the wanted endpoints.
type candidate struct {
	name    api.Endpoint
	classes []api.Endpoint
	wanted  int // how many of the classes are wanted
}

// listCandidates returns the tiers and groups for which a line holds, starting with those that have the most wanted classes.
func (x *classIndex) listCandidates(n naming, wanted endpointSet, mayInclude func(api.Endpoint) bool) []candidate {
	if n == namedByLabel {
		return nil
	}

	counts := make(map[api.Endpoint]int, len(wanted)) // by tier or group: how many of its classes are wanted
	for class := range wanted {
		for _, name := range listTierAndGroups(class) {
			if name.Kind == api.EndpointTier || n == namedByTierOrGroup {
				counts[name]++
			}
		}
	}

	included := endpointSet{} // caches mayInclude, which is slow and needed for each group of a class
	isExcluded := func(class api.Endpoint) bool {
		if wanted[class] {
			return false
		}
		if _, isKnown := included[class]; !isKnown {
			included[class] = mayInclude(class)
		}
		return !included[class]
	}
	found := make([]candidate, 0, len(counts))
	for name, count := range counts {
		classes := x.members[name]
		isVague := count == 1 && len(classes) > 1 // the name of the class is as short, and says more
		if !isVague && !slices.ContainsFunc(classes, isExcluded) {
			found = append(found, candidate{name: name, wanted: count, classes: classes})
		}
	}

	// If a tier and a group have the same guests, the group is preferred, so that those guests have one name in all lines.
	kinds := []api.EndpointKind{api.EndpointGroup, api.EndpointTier}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(b.wanted, a.wanted),
			cmp.Compare(slices.Index(kinds, a.name.Kind), slices.Index(kinds, b.name.Kind)),
			cmp.Compare(len(a.classes), len(b.classes)),
			strings.Compare(a.name.Name, b.name.Name),
		)
	})
	return found
}
