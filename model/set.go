package model

import (
	"fmt"
	"path"
	"regexp"
	"slices"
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
	// PruneIn has patterns for the VPCs in which the set is all that its manager has, such as "shop" or "shop-*".
	// A prune then also covers the matching VPCs in which the set has no resources, if the caller may view them.
	// The syntax is that of [path.Match]; see [CheckPruneIn]. Without a prune, the field is ignored.
	PruneIn []string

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

// IsCompleteIn reports whether a pattern of PruneIn matches a VPC.
func (s *Set) IsCompleteIn(vpc string) bool {
	return slices.ContainsFunc(s.PruneIn, func(pattern string) bool {
		matches, _ := path.Match(pattern, vpc) // CheckPruneIn reports the error
		return matches
	})
}

// maxPruneInBytes limits the patterns of Set.PruneIn, with a comma between them. It is the limit of a query parameter.
const maxPruneInBytes = 4096

var vpcPatternRegexp = regexp.MustCompile(`^[a-z0-9*?^\[\]-]+$`)

// CheckPruneIn returns an error if one of the patterns for Set.PruneIn is malformed, or has a character
// that no VPC's name has. Such a pattern would match nothing, so the prune would miss a removal.
func CheckPruneIn(patterns []string) error {
	if len(strings.Join(patterns, ",")) > maxPruneInBytes {
		return fmt.Errorf("the patterns exceed %d bytes (use a common prefix, such as shop-*)", maxPruneInBytes)
	}

	for _, pattern := range patterns {
		if _, err := path.Match(pattern, ""); err != nil || !vpcPatternRegexp.MatchString(pattern) {
			return fmt.Errorf("%s is not a pattern for VPC names (use a name such as shop, or a pattern such as shop-*)", diag.Quote(pattern))
		}
	}
	return nil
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
