package view

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxReachLines limits the reachability changes that are printed for each VPC.
const maxReachLines = 100

// PrintPlan prints the changes in exposure, the planned changes by VPC and resource, and their effect on
// reachability. If showRows is set, it also prints the changes to OVN rows.
func (p *Printer) PrintPlan(plan *api.Plan, showRows bool) {
	p.PrintDiagnostics(plan.Diagnostics)
	if plan.Empty() {
		p.Printf("No changes.\n")
		return
	}

	var impacts []api.Impact
	for _, vpc := range plan.VPCs {
		impacts = append(impacts, vpc.Impacts()...)
	}
	p.printExposureDiffs(impacts)

	var changes []api.ResourceChange
	for _, vpc := range plan.VPCs {
		p.Printf("%s:\n", formatScope(vpc.VPC))
		for _, c := range vpc.Changes {
			p.printChange(styleFor(c.Action).symbol, c)
		}
		if showRows {
			p.printTransactions(vpc.Transactions)
		} else if n := len(vpc.Transactions); n > 1 {
			p.Printf("  (%d transactions)\n", n)
		}
		changes = append(changes, vpc.Changes...)
	}
	p.Printf("Plan: %s.\n", summarizeChanges(changes, plannedVerb))

	for _, impact := range impacts {
		p.printReachDiff(impact)
	}
}

func (p *Printer) printExposureDiffs(impacts []api.Impact) {
	for _, impact := range impacts {
		if impact.Reach == nil {
			continue
		}
		if text := impact.Reach.Exposure.String(); text != "" {
			p.Printf("Exposure changes in VPC %s (+ opened, - closed):\n", impact.VPC)
			p.printDiffLines(text)
		}
	}
}

// printReachDiff prints the traffic that a plan opens and closes.
func (p *Printer) printReachDiff(plan api.Impact) {
	switch {
	case plan.ReachSkipped != "":
		p.Printf("Reachability changes in VPC %s were not computed: %s. Use \"ovn-vpc reach\".\n", plan.VPC, plan.ReachSkipped)
		return
	case plan.Reach == nil:
		return
	case plan.Reach.Empty() && len(plan.Reach.Notes) == 0:
		p.Printf("No reachability changes in VPC %s.\n", plan.VPC)
		return
	}
	if text := plan.Reach.String(); text != "" {
		p.Printf("Reachability changes in VPC %s (+ opened, - closed):\n", plan.VPC)
		p.printDiffLines(text)
	}
}

// printDiffLines prints up to maxReachLines lines of a traffic diff, and colors the sign that starts each.
func (p *Printer) printDiffLines(text string) {
	colors := map[byte]string{'+': green, '-': red, '~': yellow}
	lines, rest := api.CutChanges(text, maxReachLines)
	for _, line := range lines {
		p.Printf("  %s%s\n", p.colorize(colors[line[0]], line[:1]), strings.TrimSuffix(line[1:], "\n"))
	}
	if rest != "" {
		p.Printf("  %s (use -o json to see all)\n", rest)
	}
}
