package analysis

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// SouthboundCheck reports whether the southbound database reflects the northbound database. The zero
// value means that it does.
type SouthboundCheck struct {
	// Problem explains why it may not.
	Problem string
	// ReadOnly is set if the northbound database refused a write. The check increments nb_cfg there, and waits for
	// ovn-northd to copy the number. Without that write, it covers only the changes up to the last increment.
	ReadOnly bool
}

// markUnprocessed is the last step of Verify. Correct northbound rows do not protect a guest until ovn-northd has
// processed them. So if the southbound database is out of date, the expectations that still hold become unverified.
// It warns if that cannot be checked. It must run after all reads on which the verdicts depend.
func (a *Analyzer) markUnprocessed(ctx context.Context, report *api.VerifyReport) error {
	if !slices.ContainsFunc(report.Expectations, func(v api.Verdict) bool { return v.Holds }) {
		return nil
	}

	warnUnchecked := func(reason, fix string) {
		report.Diagnostics = append(report.Diagnostics, diag.Diagnostic{
			Severity: diag.LevelWarning,
			Problem:  "did not check that ovn-northd has processed the current state: " + reason,
			Fix:      fix,
		})
	}
	if a.CheckSouthbound == nil {
		warnUnchecked("no southbound database is configured", "specify it with --sb; with --server, on the server")
		return nil
	}

	check, err := a.CheckSouthbound(ctx)
	if err != nil {
		return err
	}
	if check.ReadOnly {
		warnUnchecked("the northbound database is read-only", "allow writes, so that nb_cfg can be incremented")
	}
	if check.Problem == "" {
		return nil
	}

	for i := range report.Expectations {
		if v := &report.Expectations[i]; v.Holds {
			v.Holds = false
			v.Unverified = true
			v.Problem = "cannot verify: " + check.Problem + " (run ovn-vpc doctor)"
		}
	}
	return nil
}
