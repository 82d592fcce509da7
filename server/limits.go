package server

import (
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// The limits on one request. Package manifest has those on documents, and docs/reference/api.md lists all.
const (
	maxBodyBytes = 8 << 20
	// maxBodyElements limits the memory for parsing. A parsed value takes about 200 bytes, but can be
	// written with two.
	maxBodyElements = 1_000_000
	// maxBodyComments does the same for YAML comments. The parser also searches them whenever a block ends.
	maxBodyComments = 100_000
	// maxParamBytes limits a query parameter, or a field of the body with the same purpose.
	maxParamBytes   = 4096
	maxOpenings     = 1000 // the lines of the parameter allowOpen
	maxOpeningNames = 4000 // the sources and destinations of all openings together

	// maxAnalysisBytes limits the results of the analyses of a request, as compact JSON.
	maxAnalysisBytes = 32 << 20
	// maxFormattedBytes limits the compact JSON that is indented or converted to YAML. The YAML
	// encoder needs about a hundred times as much memory, and cannot be interrupted.
	maxFormattedBytes = 2 << 20

	// maxDocumentVPCs limits the VPCs in the documents of a caller that may not view all.
	maxDocumentVPCs = 1000
	// maxDeletionVPCs is the same for a deletion, which may scan the tables for each VPC. For a few
	// more, the store would read the rows of all VPCs instead.
	maxDeletionVPCs = 30
)

// isListParam reports whether a query parameter is a list or a cursor that only the size of the header limits.
func isListParam(name string) bool {
	return name == "allowOpen" || name == "waitChassis" || name == "delete" || name == "after"
}

// countElements estimates the list items and keys in JSON or YAML, without parsing it. Each follows
// or precedes one of the counted indicators. Indicators inside strings make the estimate too high.
func countElements(data []byte) (count int) {
	for i, c := range data {
		switch c {
		case ',', '[', '{':
			count++
		case '-', '?', ':':
			// These are indicators only before white space, which includes line breaks outside ASCII.
			if i+1 == len(data) || data[i+1] <= ' ' || data[i+1] > '~' {
				count++
			}
		}
	}
	return count
}

// countComments estimates the comments in YAML as the lines that contain "#".
func countComments(data []byte) (count int) {
	inComment := false
	for _, c := range data {
		switch {
		case c == '#' && !inComment:
			inComment = true
			count++
		case c < ' ' || c > '~': // includes the line breaks outside ASCII
			inComment = false
		}
	}
	return count
}

// checkVPCCount limits the VPCs of a request, unless the caller may view all VPCs.
func (c *requestContext) checkVPCCount(count, limit int) error {
	if count > limit && !c.principal.HasGlobalRole(auth.Viewer) {
		return problem.New(problem.Invalid, "the request names %d VPCs, but the limit is %d (split the request)", count, limit)
	}
	return nil
}
