package cli

import (
	"context"

	"github.com/spf13/cobra"
)

const exposureLong = `List all traffic from external networks that reaches a guest, through floating
IPs, port forwards, load balancers and routed tiers. Each row shows the address and
ports that clients use, the allowed sources, the target, and the rule that allows
the traffic. Connections that are not listed cannot be opened from outside.

The source "any" means every address that the public gateway accepts.

A note names each VPC whose resolver forwards DNS queries, because names can then
leave the VPC whatever its rules say.

` + analysisFilesHelp + "\n" + analysisPruneHelp

const exposureExample = `  # Show what external networks can reach in a VPC
  ovn-vpc exposure shop

  # Evaluate files before applying them
  ovn-vpc exposure -f shop.yaml

  # Print the exposure of all VPCs as JSON
  ovn-vpc exposure -o json`

func (a *app) newExposureCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "exposure [VPC]",
		Short:   "List what external networks can reach",
		Long:    exposureLong,
		Example: exposureExample,
	}

	files := addAnalysisFlags(cmd)
	vpc := a.addVPCArg(cmd, "Show only this VPC (default: all VPCs, or with -f the VPCs in the files)")
	a.addOutputFlag(cmd, outputTable, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		return a.runAnalysis(ctx, files, northboundOnly, func(b backend, in analysisInput) error {
			report, err := b.Exposure(ctx, in.set, *vpc)
			if err != nil {
				return prependWarnings(in.warnings, err)
			}
			report.Diagnostics = mergeDiagnostics(in.warnings, report.Diagnostics)
			a.printOutput(report, func() { a.printer.PrintExposure(report) })
			return nil
		})
	})
	return cmd
}
