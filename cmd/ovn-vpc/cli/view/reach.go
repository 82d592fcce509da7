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
		switch {
		case !slices.ContainsFunc(result.Paths, func(p api.ReachPath) bool { return !p.NewGuestsOnly }):
			p.Printf("No traffic is allowed.\n")
		case showRules:
			p.Printf("%s", FormatReachRuleTable(result))
		default:
			p.Printf("%s", FormatReachTable(result))
		}
		for _, note := range result.Notes {
			p.Printf("note: %s\n", note)
		}
	}
}
