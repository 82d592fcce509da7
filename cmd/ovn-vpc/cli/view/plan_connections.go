package view

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintPlanConnections prints the recorded connections that a plan would deny, for each VPC that was checked.
func (p *Printer) PrintPlanConnections(plan *api.Plan, now time.Time) {
	for _, part := range plan.VPCs {
		for _, impact := range part.Impacts() {
			if impact.Connections != nil {
				p.printPrediction(impact.VPC, impact.Connections, now)
			}
		}
	}
}

func (p *Printer) printPrediction(vpc string, predicted *api.PlanConnections, now time.Time) {
	noun := "recorded connection"
	hasUnchecked := slices.ContainsFunc(predicted.Coverage.Gaps, func(gap api.Gap) bool { return gap.Reason == api.GapOutdated })
	if hasUnchecked {
		noun = "checked connection"
	}
	checked := FormatCount(predicted.Checked, noun)

	switch {
	case !predicted.Coverage.LogConnections:
		p.Printf("The connections of VPC %s cannot be checked: they are not recorded. Apply spec.logConnections first.\n", vpc)
		return
	case predicted.Skipped != "":
		p.Printf("The connections of VPC %s cannot be checked: %s.\n", vpc, predicted.Skipped)
	case predicted.Checked == 0 && hasUnchecked:
		p.Printf("None of the recorded connections in VPC %s can be checked.\n", vpc)
	case predicted.Checked == 0:
		p.Printf("VPC %s has no recorded connections to check.\n", vpc)
	case len(predicted.Denied) == 0 && predicted.Checked == 1:
		p.Printf("The change would not break the only %s in VPC %s.\n", noun, vpc)
	case len(predicted.Denied) == 0:
		p.Printf("The change would break none of the %s in VPC %s.\n", checked, vpc)
	default:
		p.Printf("The change would break %d of the %s in VPC %s:\n", len(predicted.Denied), checked, vpc)
		p.printDenied(predicted.Denied, now)
	}

	p.Printf("  %s\n", describeCoverage(predicted.Coverage, now))
	for _, warning := range predicted.Coverage.ListWarnings() {
		p.Printf("  Warning: %s\n", warning)
	}
}

func (p *Printer) printDenied(denied []api.DeniedConnection, now time.Time) {
	rows := [][]string{{"CLIENT", "SERVER", "TRAFFIC", "LAST SEEN", "DENIED BY"}}
	for _, c := range denied[:min(len(denied), maxReachLines)] {
		service := formatConnectionTraffic(c.Connection)
		if c.State == api.ConnectionUnconfirmed {
			service += " (unconfirmed)"
		}
		lastSeen := formatAge(now.Sub(c.LastSeen))
		rows = append(rows, []string{c.Client.Name(), formatServer(c.Connection), service, lastSeen, c.Reason})
	}
	p.printTable("  ", rows)
	if len(denied) > maxReachLines {
		p.Printf("  and %d more (use -o json to see all)\n", len(denied)-maxReachLines)
	}
}

// describeCoverage returns a sentence that says since when the recorded connections are complete.
func describeCoverage(coverage api.Coverage, now time.Time) string {
	const startSkew = 5 * time.Second // the agents do not begin at the same moment
	switch {
	case coverage.Since.IsZero():
		return "Nothing is being recorded: no guest is running, or no agent has begun to record."
	case coverage.CompleteSince.IsZero():
		return fmt.Sprintf("The recording began %s, and is incomplete.", formatAge(now.Sub(coverage.Since)))
	}

	since := coverage.CompleteSince
	complete := fmt.Sprintf("has run without a break since %s (%s)", since.UTC().Format(time.RFC3339), formatAge(now.Sub(since)))
	hasOngoingGap := slices.ContainsFunc(coverage.Gaps, func(gap api.Gap) bool { return gap.Until.IsZero() })
	if hasOngoingGap {
		complete += ", except as noted below"
	}

	if since.Sub(coverage.Since) < startSkew {
		return fmt.Sprintf("The recording %s.", complete)
	}
	return fmt.Sprintf("The recording began %s, and %s.", formatAge(now.Sub(coverage.Since)), complete)
}
