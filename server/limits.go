package server

import (
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// The limits on one request. Package manifest has those on documents, and docs/reference/api.md lists all.
const (
	maxBodyBytes = 8 << 20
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
	// maxPlanSize limits the changed resources and rows for such a caller. Each takes about 10 KB, and
	// the size of the body says little about their number: with aliases, a rule is written with three bytes.
	maxPlanSize = 25_000
)

// isListParam reports whether a query parameter is a list or a cursor that only the size of the header limits.
func isListParam(name string) bool {
	return name == "allowOpen" || name == "waitChassis" || name == "delete" || name == "after"
}

// checkVPCCount limits the VPCs of a request, unless the caller may view all VPCs.
func (c *requestContext) checkVPCCount(count, limit int) error {
	if count > limit && !c.principal.HasGlobalRole(auth.Viewer) {
		return problem.New(problem.Invalid, "the request names %d VPCs, but the limit is %d (split the request)", count, limit)
	}
	return nil
}

// planSizeLimit returns the caller's engine.Options.MaxPlanSize.
// A caller that may view all VPCs has none, so that it can restore an export.
func (c *requestContext) planSizeLimit() int {
	if c.principal.HasGlobalRole(auth.Viewer) {
		return plan.UnlimitedSize
	}
	return maxPlanSize
}
