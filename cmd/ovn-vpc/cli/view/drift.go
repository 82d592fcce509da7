package view

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// PrintDrift prints the findings and notes of a drift report, followed by a summary.
func (p *Printer) PrintDrift(report *api.DriftReport) {
	for _, f := range report.Findings {
		p.printFinding(p.colorize(red, string(f.Kind)), f)
	}
	for _, f := range report.Notes {
		p.printFinding(p.colorize(cyan, "note: "+string(f.Kind)), f)
	}

	switch n := len(report.Findings); {
	case n == 0:
		p.Printf("No drift.\n")
	case report.Repaired && report.DryRun:
		p.Printf("Plan: %s to repair.\n", FormatCount(n, "finding"))
	case report.Repaired:
		p.Printf("Repaired: %s.\n", FormatCount(n, "finding"))
	default:
		p.Printf("Drift: %s.\n", FormatCount(n, "finding"))
	}
	if report.DryRun {
		p.Printf("%s\n", DryRunNotice)
	}
}

// maxTrafficFindings limits the findings that accompany the result of an analysis.
const maxTrafficFindings = 10

// PrintTrafficDrift prints the drift that can affect the result of an analysis, and its fixes.
func (p *Printer) PrintTrafficDrift(findings []api.DriftFinding) {
	if len(findings) == 0 {
		return
	}

	p.Printf("\nDrift that can affect traffic:\n")
	var fixes []string
	for i, f := range findings {
		if i < maxTrafficFindings {
			p.Printf("  %s  %s\n", p.colorize(red, string(f.Kind)), f.Summary())
		}
		if !slices.Contains(fixes, f.Fix) {
			fixes = append(fixes, f.Fix)
		}
	}
	if more := len(findings) - maxTrafficFindings; more > 0 {
		p.Printf("  and %d more, which ovn-vpc drift lists\n", more)
	}

	for _, fix := range fixes {
		p.Printf("Fix: %s\n", fix)
	}
}

func (p *Printer) printFinding(label coloredText, f api.DriftFinding) {
	p.Printf("%s", label)
	if f.Resource != "" {
		p.Printf("  %s", f.Resource)
	}
	if f.Table != "" {
		p.Printf("  %s %s", f.Table, formatRowName(f.Key, f.Name, f.Row))
	}
	p.Printf(": %s", joinLines(f.Problem))
	if len(f.Columns) > 0 {
		p.Printf("; to repair it:")
	}
	p.Printf("\n")

	for _, c := range f.Columns {
		p.printColumnChange("    ", c, txn.Update, nil)
	}
}
