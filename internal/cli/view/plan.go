package view

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// maxReachLines limits the reachability changes that are printed for each VPC.
const maxReachLines = 100

// PrintPlan prints the planned changes by VPC and resource, followed by their effect on
// reachability. If showRows is set, it also prints the changes to OVN rows.
func (p *Printer) PrintPlan(plan *api.Plan, showRows bool) {
	p.PrintDiagnostics(plan.Diagnostics)
	if plan.Empty() {
		p.Printf("No changes.\n")
		return
	}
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
	for _, vpc := range plan.VPCs {
		p.printReachDiff(vpc)
	}
}

// printReachDiff prints the traffic that a plan opens and closes.
func (p *Printer) printReachDiff(plan api.VPCPlan) {
	switch {
	case plan.ReachSkipped != "":
		p.Printf("Reachability changes in VPC %s were not computed: %s. Use \"ovn-vpc reach\".\n", plan.VPC, plan.ReachSkipped)
		return
	case plan.Reach == nil:
		return
	case plan.Reach.Empty():
		p.Printf("No reachability changes in VPC %s.\n", plan.VPC)
		return
	}
	p.Printf("Reachability changes in VPC %s (+ opened, - closed):\n", plan.VPC)
	colors := map[byte]string{'+': green, '-': red, '~': yellow}
	lines := slices.Collect(strings.Lines(plan.Reach.String()))
	for _, line := range lines[:min(len(lines), maxReachLines)] {
		p.Printf("  %s%s", p.colorize(colors[line[0]], line[:1]), line[1:])
	}
	if len(lines) > maxReachLines {
		p.Printf("  and %d more (use -o json to see all)\n", len(lines)-maxReachLines)
	}
}
