package manifest

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The problems of the warnings about an input that has no resources.
const (
	problemNoResources = "no resources found"
	problemNoFiles     = "no *.yaml, *.yml or *.json files found"
	problemNotRegular  = "skipped, because it is not a regular file"
)

// RejectEmpty returns the diagnostics of [ReadPaths], [Load] or [LoadRequest] as they apply to a prune: each
// warning about a file or directory without resources becomes an error.
//
// Suppose that a generator fails, and leaves guests.yaml with 0 bytes. A prune would delete all of its guests.
// A file that is meant to have no resources says "items: []", which causes no warning.
func RejectEmpty(diags diag.Diagnostics) diag.Diagnostics {
	diags = slices.Clone(diags)
	for i, d := range diags {
		if slices.Contains([]string{problemNoResources, problemNoFiles, problemNotRegular}, d.Problem) {
			diags[i].Severity = diag.LevelError
			diags[i].Fix = `a prune needs complete input; if this is meant to be empty, use a file with "items: []"`
		}
	}
	return diags
}
