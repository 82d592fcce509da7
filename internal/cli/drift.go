package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

func (a *app) driftCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drift", Short: "Find and repair differences between OVN rows and stored specs",
		Long: `Compare OVN's rows with the stored specs, and report missing, changed and leftover
rows. Unmanaged rows that are attached to managed ones are noted and never changed.

--repair rebuilds the rows from the specs, in one transaction per VPC. It cannot
restore a missing or corrupt record, and keeps rows that name no known resource.
If findings remain, they are listed with the exit code 1. If an unmanaged row
blocks the repair of a VPC, the error names that row (exit 3).`,
		Example: `  ovn-vpc drift
  ovn-vpc drift --exit-code                  # 0: none, 2: drift
  ovn-vpc drift --vpc shop --repair --wait sb`,
		Args: a.noArgs(),
	}
	vpc := a.vpcFlag(cmd, "only this VPC")
	repair := cmd.Flags().Bool("repair", false, "rebuild the rows from the stored specs")
	pending := cmd.Flags().Bool("exit-code", false, "exit with 2 when there is drift that is not repaired")
	wait := waitFlag(cmd)
	a.outputFlag(cmd, outputText, outputJSON)
	cmd.RunE = a.action(func(ctx context.Context, _ *cobra.Command, _ []string) error {
		b, done, err := a.connect(ctx, false)
		if err != nil {
			return err
		}
		defer done()
		report, err := b.Drift(ctx, *vpc, *repair, api.Wait(*wait))
		if err != nil {
			return err
		}
		if *vpc != "" && len(report.Findings) == 0 {
			if err := exists(ctx, b, model.ID{Kind: model.KindVPC, Name: *vpc}); err != nil {
				return err
			}
		}
		switch unresolved := len(report.Findings) > 0 && !report.Repaired; {
		case unresolved && *repair:
			return a.reportIncompleteRepair(ctx, b, *vpc, report)
		case unresolved && *pending:
			err = errPending
		}
		a.showDrift(report)
		return err
	})
	return cmd
}

// reportIncompleteRepair prints the repaired findings apart from the remaining
// ones. It always returns an error.
func (a *app) reportIncompleteRepair(ctx context.Context, b backend, vpc string, before *api.DriftReport) error {
	incomplete := errors.New("some findings cannot be repaired automatically")
	if a.output == outputJSON {
		a.printJSON(before)
		a.output = "" // the report is the only object on stdout
		return incomplete
	}
	after, err := b.Drift(ctx, vpc, false, api.WaitNone)
	if err != nil {
		return errors.Join(incomplete, err)
	}
	remains := map[string]bool{}
	for _, f := range after.Findings {
		remains[fmt.Sprint(f)] = true
	}
	if repaired := slices.DeleteFunc(before.Findings, func(f api.DriftFinding) bool { return remains[fmt.Sprint(f)] }); len(repaired) > 0 {
		a.showDrift(&api.DriftReport{Findings: repaired, Repaired: true})
	}
	a.showDrift(after)
	return incomplete
}

// exists is nil if the resource does, and else a NotFoundError.
func exists(ctx context.Context, b backend, id model.ID) error {
	found, err := b.Get(ctx, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return &api.NotFoundError{ID: id}
	}
	return nil
}
