package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxDriftFindings limits the findings of the drift check.
const maxDriftFindings = 10

// DriftPass describes a server's periodic drift check.
type DriftPass struct {
	// Unusable says why there is no result to rely on. It is empty if the last pass was complete.
	Unusable string
	// Age is the time since that pass ended.
	Age time.Duration
	// Suspects lists the scopes that had findings, notes that affect traffic, or an error.
	Suspects []string
}

// checkDrift compares all VPCs, unless a server has already done so.
func (d *doctor) checkDrift(ctx context.Context, c *check.Result) {
	switch pass := d.options.DriftPass; {
	case errors.As(d.specsErr, new(*api.FormatError)):
		c.Skip(noResources)
	case pass == nil:
		d.checkAllScopes(ctx, c)
	case pass.Unusable != "":
		d.checkAllScopes(ctx, c)
		extendSummary(c, "checked now, because "+pass.Unusable)
	default:
		d.checkSuspects(ctx, c, pass)
	}
}

func (d *doctor) checkAllScopes(ctx context.Context, c *check.Result) {
	found, err := d.engine.InspectDrift(ctx, nil)
	if err != nil {
		addDriftError(c, err)
		return
	}

	findings := listFindings(found)
	addDriftFindings(c, findings)
	switch {
	case len(findings) == 0:
		c.Summary = "the rows match the specs"
	case len(findings) > maxDriftFindings:
		c.Summary = fmt.Sprintf("the first %d of %d findings; ovn-vpc drift lists all", maxDriftFindings, len(findings))
	}
}

// checkSuspects relies on the pass for the scopes that it found in order, and checks the others again.
// The server therefore need not keep findings, and a repair shows before the next pass.
func (d *doctor) checkSuspects(ctx context.Context, c *check.Result, pass *DriftPass) {
	defer extendSummary(c, fmt.Sprintf("the server's last drift check ended %s ago", pass.Age.Truncate(time.Second)))
	if err := d.engine.CheckWritable(ctx); err != nil { // the database may have been restored since the pass
		addDriftError(c, err)
		return
	}

	var findings []api.DriftFinding
	checked := 0
	// Suspects that are checked together share the reads of their peers. One such chunk usually fills the list.
	for scopes := range slices.Chunk(pass.Suspects, maxDriftFindings+1) {
		progress.ReportVPCs(ctx, "checking for drift", checked, len(pass.Suspects))
		checked += len(scopes)
		found, err := d.engine.InspectDrift(ctx, scopes)
		if err != nil {
			addDriftFindings(c, findings)
			addDriftError(c, err)
			return
		}

		findings = append(findings, listFindings(found)...)
		if len(findings) > maxDriftFindings && slices.ContainsFunc(findings, isManaged) {
			break // the list is full, and the check fails
		}
	}

	addDriftFindings(c, findings)
	switch {
	case len(findings) == 0:
		c.Summary = "no known drift (to check again now, run ovn-vpc drift)"
	case len(findings) > maxDriftFindings:
		c.Summary = fmt.Sprintf("the first %d findings; ovn-vpc drift lists all", maxDriftFindings)
	}
}

// listFindings returns each finding once, with its fix. Those that affect traffic come first. They
// include notes about unmanaged rows.
func listFindings(found *engine.DriftInspection) (findings []api.DriftFinding) {
	for _, scope := range slices.Sorted(maps.Keys(found.Traffic)) {
		findings = append(findings, found.Traffic[scope]...)
	}
	for _, f := range found.Findings {
		id, _ := model.ParseID(f.Resource)
		f.Fix = drift.SuggestFix(f, id.Scope())
		findings = append(findings, f)
	}

	seen := map[string]bool{}
	return slices.DeleteFunc(findings, func(f api.DriftFinding) bool {
		key := f.Row + f.Summary()
		isRepeated := seen[key]
		seen[key] = true
		return isRepeated
	})
}

// addDriftFindings only warns about unmanaged rows. An operator may add such rows, and a tenant can
// cause a conflict with one, for example by taking the address of an unmanaged port in its tier.
func addDriftFindings(c *check.Result, findings []api.DriftFinding) {
	// The limit must not hide the findings that fail the check.
	managed := slices.DeleteFunc(slices.Clone(findings), isUnmanaged)
	for _, f := range managed[:min(len(managed), maxDriftFindings)] {
		c.AddFinding(f.Fix, "%s", f.Summary())
	}

	for _, f := range findings {
		if isUnmanaged(f) && len(c.Findings) < maxDriftFindings {
			c.AddWarning("if that is not intended, "+f.Fix, "%s; this can affect traffic", f.Summary())
		}
	}
}

func isUnmanaged(f api.DriftFinding) bool { return f.Kind == api.DriftUnmanaged }

func isManaged(f api.DriftFinding) bool { return !isUnmanaged(f) }

func addDriftError(c *check.Result, err error) {
	fix := "run ovn-vpc drift, and follow its advice"
	if errors.Is(err, context.DeadlineExceeded) {
		fix = "omit or increase --timeout, or run ovn-vpc drift"
	}
	c.AddFinding(fix, "cannot compare the rows with the specs: %s", err)
}

func extendSummary(c *check.Result, text string) {
	if c.Summary != "" {
		c.Summary += "; "
	}
	c.Summary += text
}
