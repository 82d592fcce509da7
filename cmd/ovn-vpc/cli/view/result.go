package view

import (
	"errors"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// DryRunNotice is the last line of the output of a dry run.
const DryRunNotice = "Dry run: nothing was changed."

// PrintPlannedResult prints the result of a dry run as a plan.
func (p *Printer) PrintPlannedResult(result *api.Result) {
	plan := &api.Plan{Diagnostics: result.Diagnostics}
	for _, r := range result.VPCs {
		// A result has only the number of transactions. Empty ones suffice, because the rows are not shown.
		plan.VPCs = append(plan.VPCs, api.VPCPlan{VPC: r.VPC, Changes: r.Changes, Transactions: make([]txn.Transaction, r.Planned),
			Reach: r.Reach, ReachSkipped: r.ReachSkipped, Affected: r.Affected})
	}
	p.PrintPlan(plan, false)
	p.printRollbackTarget("The rollback restores", result)
}

func (p *Printer) printRollbackTarget(prefix string, result *api.Result) {
	switch {
	case result.RollbackTo == nil || len(result.VPCs) == 0:
	case *result.RollbackTo == 0:
		p.Printf("%s the state before the VPC was created.\n", prefix)
	default:
		p.Printf("%s revision %d.\n", prefix, *result.RollbackTo)
	}
}

// PrintResult prints the changes that an operation made. err is the operation's error, if any;
// it affects the summary line but is not printed.
func (p *Printer) PrintResult(result *api.Result, err error) {
	if result.DryRun {
		p.PrintPlannedResult(result)
		p.Printf("%s\n", DryRunNotice)
		return
	}

	p.PrintDiagnostics(result.Diagnostics)
	var completed []api.ResourceChange
	var impacts []api.Impact
	planned := 0
	failed := false
	for _, vpc := range result.VPCs {
		p.printVPCResult(vpc)
		completed = append(completed, vpc.CommittedChanges()...)
		planned += len(vpc.Changes)
		if vpc.Done {
			impacts = append(impacts, vpc.Impacts()...)
		} else {
			failed = true
		}
	}

	p.printExposureDiffs(impacts)
	for _, impact := range impacts {
		// Unlike a plan, a result does not say "No reachability changes".
		if impact.Reach == nil || impact.Reach.String() != "" {
			p.printReachDiff(impact)
		}
	}

	switch {
	case failed && isUnknownOutcome(err):
		if result.Changed() {
			p.Printf("Incomplete: %s.\n", summarizeChanges(completed, completedVerb))
		}
		p.Printf("The outcome of the last transaction is unknown. Run the command again to finish.\n")
	case failed && !result.Changed():
		p.Printf("Nothing was changed.\n")
	case failed:
		p.Printf("Incomplete: %s; %s not committed. Resolve the error, and run the command again to finish.\n",
			summarizeChanges(completed, completedVerb), FormatCount(planned-len(completed), "change"))
	case len(result.VPCs) == 0:
		p.Printf("No changes.\n")
	default:
		p.printRollbackTarget("Restored", result)
		p.Printf("Done: %s.\n", summarizeChanges(completed, completedVerb))
	}
}

// printVPCResult prints the outcome for one VPC, and the changes that were committed.
func (p *Printer) printVPCResult(r api.VPCResult) {
	p.Printf("%s: ", formatScope(r.VPC))
	switch {
	case r.Done:
		p.Printf("%s\n", p.colorize(green, "done"))
	case r.Committed > 0:
		p.Printf("%s after %d of %s: %s\n",
			p.colorize(red, "failed"), r.Committed, FormatCount(r.Planned, "transaction"), joinLines(r.Error))
	default:
		p.Printf("%s: %s\n", p.colorize(red, "failed"), joinLines(r.Error))
	}
	for _, c := range r.CommittedChanges() {
		p.printChange(completedVerb(c.Action), c)
	}
}

func isUnknownOutcome(err error) bool {
	return errors.As(err, new(*nbdb.UnknownOutcomeError)) || errors.As(err, new(*client.UnknownOutcomeError))
}
