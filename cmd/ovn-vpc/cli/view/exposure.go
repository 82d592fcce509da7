package view

import (
	"cmp"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PrintExposure prints a table of the traffic from external networks that reaches guests, and the
// VPCs that forward DNS queries.
func (p *Printer) PrintExposure(report *api.ExposureReport) {
	p.PrintDiagnostics(report.Diagnostics)
	if len(report.Items) == 0 {
		p.Printf("Nothing is reachable from external networks.\n")
	} else {
		p.printExposureTable(report.Items)
	}
	for _, forwarding := range report.DNSForwarding {
		p.Printf("note: %s\n", forwarding)
	}
}

func (p *Printer) printExposureTable(items []api.Exposure) {
	rows := [][]string{{"VPC", "NETWORK", "ADDRESS", "TRAFFIC", "SOURCES", "VIA", "TARGET", "RULE"}}
	for _, e := range items {
		sources := "any"
		if e.Sources != nil {
			sources = api.ShortenAddresses(e.Sources.String())
		}

		rule := api.JoinDecisions(api.ListDecisions(e.Rule, e.GroupRule))
		if e.Replies != "" {
			rule += ", replies " + e.Replies
		}

		tier := api.Endpoint{Kind: api.EndpointTier, Name: e.Tier, Groups: e.Groups}
		target := cmp.Or(e.Attachment, tier.Reference()) + " " + e.TargetTraffic
		if route := e.DescribeRoute(); route != "" {
			target += " (" + route + ")"
		}

		rows = append(rows, []string{e.VPC, e.Network, e.Address, e.Traffic, sources, string(e.Kind) + " " + e.Name, target, rule})
	}
	p.printTable("", rows)
}
