package model

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Set holds the input resources of one operation. The zero value is an empty set.
type Set struct {
	// Resources are in input order.
	Resources []*Resource
	// AnalyzeWithPrune makes Reach, Exposure, Verify and Trace evaluate the state after an apply with prune.
	// Apply and Plan ignore the field, because they have a parameter for that.
	AnalyzeWithPrune bool

	byID map[ID]*Resource
}

// Add appends a resource. The set must not already contain its ID.
func (s *Set) Add(r *Resource) {
	if s.byID == nil {
		s.byID = make(map[ID]*Resource)
	}
	s.byID[r.ID()] = r
	s.Resources = append(s.Resources, r)
}

// Get returns the resource with the given ID, or nil. It finds only resources passed to Add.
func (s *Set) Get(id ID) *Resource { return s.byID[id] }

// VPCs returns the sorted names of the VPCs that the resources define or belong to.
func (s *Set) VPCs() []string {
	names := make(map[string]bool)
	for _, r := range s.Resources {
		if scope := r.Scope(); scope != SharedScope {
			names[scope] = true
		}
	}
	return sortedKeys(names)
}

// Relocate points a diagnostic at the files that the set was loaded from. Clients use it on the
// diagnostics of a server, which sees only normalized copies of the resources.
func (s *Set) Relocate(d diag.Diagnostic) diag.Diagnostic {
	d.File = ""
	d.Line = 0
	d.Column = 0
	d.Problem = s.relocateProblem(d.Problem)
	if id, ok := ParseID(d.Resource); ok && s.Get(id) != nil {
		return s.Get(id).addPosition(d)
	}
	return d
}

// relocateProblem rewrites "Tier shop/web (in the input)" to "Tier shop/web (file:3:18)".
func (s *Set) relocateProblem(problem string) string {
	before, after, ok := strings.Cut(problem, " ("+unnamedOrigin+")")
	words := strings.Fields(before)
	if !ok || len(words) < 2 {
		return problem
	}

	// The two words before the origin are the ID, such as "Tier shop/web".
	id, ok := ParseID(strings.Join(words[len(words)-2:], " "))
	if !ok || s.Get(id) == nil {
		return problem
	}
	return before + " (" + s.Get(id).describeOrigin() + ")" + after
}
