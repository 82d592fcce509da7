package view

import (
	"errors"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// PrintResult prints the changes that an operation made. err is the operation's error, if any;
// it affects the summary line but is not printed.
func (p *Printer) PrintResult(result *api.Result, err error) {
	p.PrintDiagnostics(result.Diagnostics)
	var completed []api.ResourceChange
	failed := false
	for _, vpc := range result.VPCs {
		p.printVPCResult(vpc)
		if vpc.Done {
			completed = append(completed, vpc.Changes...)
		} else {
			failed = true
		}
	}
	switch {
	case failed && isUnknownOutcome(err):
		p.Printf("The outcome of the last transaction is unknown. Run the command again to finish.\n")
	case failed && !result.Changed():
		p.Printf("Nothing was changed.\n")
	case failed:
		p.Printf("Incomplete: %s. Run the command again to finish.\n", summarizeChanges(completed, completedVerb))
	case len(result.VPCs) == 0:
		p.Printf("No changes.\n")
	default:
		p.Printf("Done: %s.\n", summarizeChanges(completed, completedVerb))
	}
}

func (p *Printer) printVPCResult(r api.VPCResult) {
	p.Printf("%s: ", formatScope(r.VPC))
	verb := completedVerb
	switch {
	case r.Done:
		p.Printf("%s\n", p.colorize(green, "done"))
	case r.Committed > 0:
		p.Printf("%s after %d of %s: %s\n",
			p.colorize(red, "failed"), r.Committed, FormatCount(r.Planned, "transaction"), joinLines(r.Error))
		verb = plannedVerb // the result does not say which of the changes were committed
	default:
		p.Printf("%s: %s\n", p.colorize(red, "failed"), joinLines(r.Error))
		return
	}
	for _, c := range r.Changes {
		p.printChange(verb(c.Action), c)
	}
}

func isUnknownOutcome(err error) bool {
	return errors.As(err, new(*nbdb.UnknownOutcomeError)) || errors.As(err, new(*client.UnknownOutcomeError))
}
