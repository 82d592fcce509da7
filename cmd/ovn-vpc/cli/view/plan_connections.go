package view

import (
	"fmt"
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
	checked := FormatCount(predicted.Checked, "recorded connection")
	switch {
	case !predicted.Coverage.LogConnections:
		p.Printf("The connections of VPC %s cannot be checked: they are not recorded. Set spec.logConnections first.\n", vpc)
		return
	case predicted.Skipped != "":
		p.Printf("The connections of VPC %s cannot be checked: %s.\n", vpc, predicted.Skipped)
	case predicted.Checked == 0:
		p.Printf("VPC %s has no recorded connections to check.\n", vpc)
	case len(predicted.Denied) == 0:
		p.Printf("The change would break none of the %s in VPC %s.\n", checked, vpc)
	default:
		p.Printf("The change would break %d of the %s in VPC %s:\n", len(predicted.Denied), checked, vpc)
		p.printDenied(predicted.Denied, now)
	}
	p.Printf("  %s\n", describeCoverage(predicted.Coverage, now))
	for _, warning := range predicted.Coverage.ListWarnings() {
		p.Printf("  Not seen: %s\n", stripControl(warning))
	}
}

func (p *Printer) printDenied(denied []api.DeniedConnection, now time.Time) {
	rows := [][]string{{"CLIENT", "SERVER", "TRAFFIC", "LAST SEEN", "DENIED BY"}}
	for _, c := range denied[:min(len(denied), maxReachLines)] {
		ends := formatEndNames(c.Connection)
		service := formatConnectionTraffic(c.Connection)
		if c.State == api.ConnectionUnconfirmed {
			service += " (unconfirmed)"
		}
		rows = append(rows, []string{ends[0], ends[1], service, formatAge(now.Sub(c.LastSeen)), stripControl(c.Reason)})
	}
	p.printTable("  ", rows)
	if len(denied) > maxReachLines {
		p.Printf("  and %d more (use -o json to see all)\n", len(denied)-maxReachLines)
	}
}

// describeCoverage returns a sentence that says since when the recorded connections are complete.
func describeCoverage(coverage api.Coverage, now time.Time) string {
	describeTime := func(t time.Time) string {
		return fmt.Sprintf("%s (%s)", t.UTC().Format(time.RFC3339), formatAge(now.Sub(t)))
	}
	switch {
	case coverage.Since.IsZero():
		return "No running guest is being recorded."
	case coverage.CompleteSince.IsZero():
		return fmt.Sprintf("The recording began %s, and is incomplete.", formatAge(now.Sub(coverage.Since)))
	case formatAge(now.Sub(coverage.Since)) == formatAge(now.Sub(coverage.CompleteSince)):
		return fmt.Sprintf("The recording is complete since %s.", describeTime(coverage.CompleteSince))
	}
	return fmt.Sprintf("The recording began %s, and is complete since %s.",
		formatAge(now.Sub(coverage.Since)), describeTime(coverage.CompleteSince))
}
