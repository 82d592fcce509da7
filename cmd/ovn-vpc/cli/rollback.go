package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const rollbackLong = `Undo the latest change to a VPC, or restore the revision given by --to.
"ovn-vpc history" lists the revisions.

A rollback is validated like an apply and creates a new revision. It also cancels
a change that awaits confirmation. A second rollback undoes the first; use --to to
go further back. On a terminal, the command shows the plan and asks first.

A guest that an undone revision has moved to another tier moves back, unless it
has changed since; the plan then warns. Apart from that, attachments and floating
IPs are not rolled back. If the rollback would delete their tier, security group
or gateway, it is rejected (exit code 3) unless --cascade is set.
See "ovn-vpc delete --help" for its effect on a group's members.
In a VPC with spec.deletionProtection, a rollback that moves guests, or whose --cascade
deletes such resources or releases public addresses, is rejected unless you answer
the question or set --yes.

A rollback never turns spec.logConnections off, because that would delete the
recorded connections.`

const rollbackExample = `  # Preview the rollback of the latest change
  ovn-vpc rollback shop --dry-run

  # Undo the latest change
  ovn-vpc rollback shop

  # Restore revision 12 and wait for all hypervisors
  ovn-vpc rollback shop --to 12 --wait hv`

func (a *app) newRollbackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rollback VPC",
		Short:   "Roll back a VPC to an earlier revision",
		Long:    rollbackLong,
		Example: rollbackExample,
	}

	vpc := a.addRequiredVPCArg(cmd)
	var opts api.RollbackOptions
	w := a.newWriteCommand(cmd)
	w.addYesFlag()
	cmd.Flags().Lookup("yes").Usage = "Do not ask for approval on a terminal, and approve --cascade or a move in a protected VPC"
	cmd.Flags().IntVar(&opts.To, "to", 0, "Revision to restore (default: the revision before the latest change)")
	registerCompletion(cmd, "to", cobra.NoFileCompletions)
	cmd.Flags().BoolVar(&opts.Cascade, "cascade", false, "Delete the attachments and floating IPs that depend on deleted resources")

	w.setRun(func(ctx context.Context, _ []string) error {
		if cmd.Flags().Changed("to") && opts.To < 1 {
			return usageErrorf("invalid --to %d: revisions are numbered from 1", opts.To)
		}

		b, err := a.openBackend(ctx, withSouthbound)
		if err != nil {
			return err
		}
		defer b.Close()

		_, err = w.run(ctx, b, change{
			execute: func(ctx context.Context, writer backend) (*api.Result, error) {
				return writer.Rollback(ctx, *vpc, opts, w.wait)
			},
			ask: func(planned *api.Result) string {
				if len(planned.VPCs) == 0 {
					return "" // nothing would change, so do not ask
				}
				return "Roll back VPC " + *vpc + "?"
			},
		})
		return err
	})
	return cmd
}
