package view

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintReach prints a table of the allowed traffic in each VPC. If showRules is set, the tables
// include the rules that allow the traffic.
func (p *Printer) PrintReach(results []*api.ReachResult, showRules bool) {
	for i, result := range results {
		if i > 0 {
			p.Printf("\n")
		}
		if len(results) > 1 {
			p.Printf("VPC %s:\n", result.VPC)
		}

		// A path with NewGuestsOnly concerns no guest that exists now.
		hasTraffic := slices.ContainsFunc(result.Paths, func(path api.ReachPath) bool { return !path.NewGuestsOnly })
		switch {
		case !hasTraffic:
			p.Printf("No traffic is allowed.\n")
		case showRules:
			p.PrintLines(FormatReachRuleTable(result))
		default:
			p.PrintLines(FormatReachTable(result))
		}

		for _, note := range result.Notes {
			p.Printf("note: %s\n", note)
		}
	}
}
