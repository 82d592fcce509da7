package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
)

const hitsLong = `Show how much each rule of a VPC's ACLs and security groups has been used.

CONNECTIONS counts the packets that opened a connection. PACKETS and BYTES count
all packets that matched the rule. The replies of a tracked connection match no
rule. SINCE says for how long the rule has been counted. For a rule without hits,
it says for how long the rule is known to be unused. A "-" means that the use is
unknown, because no guest of the rule's tier is running or an agent did not answer.
--unused leaves out such rules. It warns if a listed rule has been watched for
less than a day, for example because a guest has moved.

` + liveHelp

// liveHelp is the end of the help of the commands that ask the agents.
const liveHelp = `The data come from "ovn-vpc agent" on the hypervisors with guests of the VPC. A
warning names each one that did not answer. The command fails if none did.
Without --server, it needs --sb and must be able to reach the agents.`

const hitsExample = `  # Show the counters of all rules
  ovn-vpc hits --vpc shop

  # List the rules that nothing has matched
  ovn-vpc hits --vpc shop --unused`

var errNoAgentAnswered = errors.New(`no agent answered (see "ovn-vpc doctor")`)

func (a *app) newHitsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "hits VPC",
		Short:   "Show the connections, packets and bytes of each rule",
		Long:    hitsLong,
		Example: hitsExample,
	}
	vpc := a.addRequiredVPCArg(cmd)
	onlyUnused := cmd.Flags().Bool("unused", false, "List only the rules without hits, and no defaults")
	a.addOutputFlag(cmd, outputTable, outputJSON)
	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		b, err := a.openBackend(ctx, withLazySouthbound)
		if err != nil {
			return err
		}
		defer b.Close()
		report, err := b.Hits(ctx, *vpc)
		if err != nil {
			return err
		}
		a.printer.WarnUnanswered(report.Unanswered)
		if len(report.Unanswered) > 0 && report.Answered == 0 {
			return errNoAgentAnswered
		}
		if *onlyUnused {
			if unknown := report.KeepUnused(); unknown > 0 {
				a.printer.Noticef("warning: left out %s whose use is unknown (no running guest, or no answer)", view.FormatCount(unknown, "rule"))
			}
			a.printer.WarnRecent(report.Rules)
		}
		a.printOutput(report, func() { a.printer.PrintHits(report, *onlyUnused, time.Now()) })
		return nil
	})
	return cmd
}
