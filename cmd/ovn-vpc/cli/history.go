package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const historyLong = `Show the last 20 changes to a VPC, with their time, user, manager and message.
The user is the name of the token, or the login name for direct database access.

Each change creates a numbered revision. Changes to attachments and floating IPs
are not recorded, except for the moves that are part of a revision.
--show prints the specs of a revision in a form that "ovn-vpc apply" accepts.`

const historyExample = `  # List the revisions of VPC "shop"
  ovn-vpc history shop

  # Save the specs of revision 12
  ovn-vpc history shop --show 12 > shop-12.yaml`

func (a *app) newHistoryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "history VPC",
		Short:   "Show the revision history of a VPC",
		Long:    historyLong,
		Example: historyExample,
	}

	vpc := a.addRequiredVPCArg(cmd)
	revision := cmd.Flags().Int("show", 0, "Print the specs of this revision as YAML")
	registerCompletion(cmd, "show", cobra.NoFileCompletions)
	a.addOutputFlag(cmd, outputTable, outputJSON, outputYAML)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		if cmd.Flags().Changed("show") && *revision < 1 {
			return usageErrorf("invalid --show %d: revisions are numbered from 1", *revision)
		}

		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()

		if *revision > 0 {
			resources, err := b.HistoryState(ctx, *vpc, *revision)
			if err != nil {
				return err
			}
			return manifest.EncodeYAML(a.printer.Out, toDocuments(resources)...)
		}

		history, err := b.History(ctx, *vpc)
		if err != nil {
			return err
		}
		if a.output == outputYAML {
			return manifest.EncodeYAML(a.printer.Out, history)
		}
		a.printOutput(history, func() { a.printer.PrintHistory(history) })
		return nil
	})
	return cmd
}
