package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
)

const hitsLong = `Show how much each rule of a VPC's ACLs and security groups has been used.

    CONNECTIONS      the packets that opened a connection
    PACKETS, BYTES   all packets that matched the rule; the replies of a tracked
                     connection match no rule, so they are not counted
    LAST HIT         when the rule last matched a packet
    SINCE            when the counting began; a rule without hits has been unused
                     at least since then

If all counters of a rule show "-", its use is unknown: no guest of the rule's
tier is running, or an agent did not answer.

To find rules that you may be able to remove, use --unused. That list omits the
rules whose use is unknown. A warning names the listed rules that have been
counted for less than a day, for example because a guest has moved.

` + liveHelp

// liveHelp is the end of the help of the commands that ask the agents.
const liveHelp = `The data come from the agents ("ovn-vpc agent") on the hypervisors. If an agent
does not answer, and its hypervisor runs guests of the VPC, a warning says so. If no
agent answers, the command fails. Without --server, the command asks the agents
itself, and needs the southbound database (--sb) to find them.`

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
	onlyUnused := cmd.Flags().Bool("unused", false, "List only the rules without hits, and omit the rows for default actions")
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
				a.printer.Noticef("warning: the list omits %s whose use is unknown, because no guest is running or an agent did not answer",
					view.FormatCount(unknown, "rule"))
			}
			a.printer.WarnRecent(report.Rules)
		}
		a.printOutput(report, func() { a.printer.PrintHits(report, *onlyUnused, time.Now()) })
		return nil
	})
	return cmd
}
