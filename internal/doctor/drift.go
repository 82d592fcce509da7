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

	findings, notes := listFindings(found)
	addDriftFindings(c, findings, notes)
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

	var findings, notes []api.DriftFinding
	for i, scope := range pass.Suspects {
		progress.ReportVPCs(ctx, "checking for drift", i, len(pass.Suspects))
		found, err := d.engine.InspectDrift(ctx, []string{scope})
		if err != nil {
			addDriftFindings(c, findings, notes)
			addDriftError(c, err)
			return
		}

		scopeFindings, scopeNotes := listFindings(found)
		findings = append(findings, scopeFindings...)
		notes = append(notes, scopeNotes...)
		if len(findings) > maxDriftFindings {
			c.Summary = fmt.Sprintf("the first %d findings; ovn-vpc drift lists all", maxDriftFindings)
			break
		}
	}

	addDriftFindings(c, findings, notes)
	if len(findings) == 0 {
		c.Summary = "no known drift (to check again now, run ovn-vpc drift)"
	}
}

// listFindings returns each finding once, with its fix. Those that affect traffic come first.
// It also returns the notes about unmanaged rows that can affect traffic.
func listFindings(found *engine.DriftInspection) (findings, notes []api.DriftFinding) {
	keyOf := func(f api.DriftFinding) string { return f.Row + f.Summary() }

	var all []api.DriftFinding
	for _, scope := range slices.Sorted(maps.Keys(found.Traffic)) {
		all = append(all, found.Traffic[scope]...)
	}
	isFinding := map[string]bool{}
	for _, f := range found.Findings {
		id, _ := model.ParseID(f.Resource)
		f.Fix = drift.SuggestFix(f, id.Scope())
		all = append(all, f)
		isFinding[keyOf(f)] = true
	}

	seen := map[string]bool{}
	for _, f := range all {
		key := keyOf(f)
		switch {
		case seen[key]:
		case isFinding[key]:
			findings = append(findings, f)
		default:
			notes = append(notes, f)
		}
		seen[key] = true
	}
	return findings, notes
}

// addDriftFindings fails the check only if "ovn-vpc drift" would report drift. Users may add rows of their own.
func addDriftFindings(c *check.Result, findings, notes []api.DriftFinding) {
	for _, f := range findings[:min(len(findings), maxDriftFindings)] {
		c.AddFinding(f.Fix, "%s", f.Summary())
	}

	for _, note := range notes[:min(len(notes), maxDriftFindings)] {
		c.AddWarning("if that is not intended, "+note.Fix, "%s; this can affect traffic, so expectations cannot be verified", note.Summary())
	}
	if omitted := len(notes) - maxDriftFindings; omitted > 0 {
		c.AddWarning("run ovn-vpc drift, which lists them as notes", "more unmanaged rows that can affect traffic: %d", omitted)
	}
}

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
