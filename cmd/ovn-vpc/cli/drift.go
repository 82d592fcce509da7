package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const driftLong = `Compare the OVN rows with the stored specs, and report missing, changed and
orphaned rows. Unmanaged rows that are attached to managed rows are reported as
notes and never changed. All VPCs are read in batches, which can take minutes.

--repair rebuilds the rows from the specs, in one transaction per VPC. It cannot
restore a missing or corrupt record, and keeps rows that belong to no known
resource. If findings remain, the command lists them and exits with 1. If an
unmanaged row blocks the repair, the command names that row and exits with 3.`

const driftExample = `  # Check all VPCs
  ovn-vpc drift

  # Exit with 2 if there is drift, for monitoring
  ovn-vpc drift --exit-code

  # Repair one VPC and wait for ovn-northd
  ovn-vpc drift shop --repair --wait sb`

func (a *app) newDriftCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "drift [VPC]",
		Short:   "Find and repair differences between OVN rows and stored specs",
		Long:    driftLong,
		Example: driftExample,
	}

	vpc := a.addVPCArg(cmd, "Check only this VPC")
	repair := cmd.Flags().Bool("repair", false, "Rebuild the rows from the stored specs")
	useExitCode := cmd.Flags().Bool("exit-code", false, "Exit with 2 if there is unrepaired drift")
	var options api.ChangeOptions
	addDryRunFlag(cmd, &options.DryRun)
	var wait api.Wait
	addWaitFlag(cmd, &wait)
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		if options.DryRun && !*repair {
			return usageErrorf("--dry-run requires --repair")
		}

		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()

		report, err := withOptions(b, options).Drift(ctx, *vpc, *repair, wait)
		if err != nil {
			return err
		}
		// A VPC that does not exist has no findings either. A misspelled name must not look like success.
		if *vpc != "" && len(report.Findings) == 0 {
			if err := checkExists(ctx, b, model.VPCID(*vpc)); err != nil {
				return err
			}
		}

		unresolved := len(report.Findings) > 0 && !report.Repaired
		if unresolved && *repair {
			return a.reportIncompleteRepair(ctx, b, *vpc, report)
		}
		a.printOutput(report, func() { a.printer.PrintDrift(report) })
		if unresolved && *useExitCode {
			return errCheckFailed
		}
		return nil
	})
	return cmd
}

// reportIncompleteRepair prints the repaired and the remaining findings separately.
// It always returns an error.
func (a *app) reportIncompleteRepair(ctx context.Context, b backend, vpc string, before *api.DriftReport) error {
	incomplete := errors.New("some findings cannot be repaired automatically")
	if a.output == outputJSON || before.DryRun {
		a.printOutput(before, func() { a.printer.PrintDrift(before) })
		a.suppressJSONError()
		return incomplete
	}

	// The report does not say which findings were repaired, so check again and compare.
	after, err := b.Drift(ctx, vpc, false, api.WaitNone)
	if err != nil {
		return errors.Join(incomplete, err)
	}
	remains := map[string]bool{}
	for _, f := range after.Findings {
		remains[fmt.Sprint(f)] = true
	}
	repaired := slices.DeleteFunc(before.Findings, func(f api.DriftFinding) bool { return remains[fmt.Sprint(f)] })

	if len(repaired) > 0 {
		a.printer.PrintDrift(&api.DriftReport{Findings: repaired, Repaired: true})
	}
	a.printer.PrintDrift(after)
	return incomplete
}

// checkExists returns an api.NotFoundError if the resource does not exist.
func checkExists(ctx context.Context, b backend, id model.ID) error {
	objects, err := b.Get(ctx, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err != nil {
		return err
	}
	if len(objects) == 0 {
		return &api.NotFoundError{ID: id}
	}
	return nil
}
