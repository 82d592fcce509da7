package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const verifyLong = `Check that the ACLs and security groups satisfy all Expectation resources.

For each expectation that does not hold, the output shows the violating traffic
and the rules that match it. Denied traffic includes the DNS queries that the
VPC forwards. Allowed traffic needs a holder of its destination address, and for
TCP and SCTP the replies. A tier includes its free addresses, which no security
group filters.

Without -f, the command also compares OVN's rows with the specs. An expectation
cannot be verified if drift or unmanaged rows can affect its traffic, or if
ovn-northd has not processed the current state. To find that out, the command
increments nb_cfg and waits for up to two thirds of --timeout (20 seconds with
--server). It warns instead if there is no southbound database (--sb), or if the
northbound is read-only.

` + analysisFilesHelp + "\n" + analysisPruneHelp + `

The exit code is 0 if all expectations hold, and 2 if any does not or cannot be
verified. With --prune, it is 0 if apply --prune would accept the files, and 2 if
an expectation or another check of the change would make it reject them.
If the apply will have --yes, give verify that flag too.`

const verifyExample = `  # Verify the stored expectations of a VPC
  ovn-vpc verify shop

  # Verify specs before applying them
  ovn-vpc verify -f examples/expectations/

  # Check a pull request that is applied with the same flags after the merge
  ovn-vpc verify -f shop/ --manager net --prune-in shop

  # Write a JUnit report for CI
  ovn-vpc verify -f shop/ -o junit > verify.xml`

func (a *app) newVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "verify [VPC]",
		Short:   "Check expectations against the rules",
		Long:    verifyLong,
		Example: verifyExample,
	}

	files := addAnalysisFlags(cmd)
	vpc := a.addVPCArg(cmd, "Verify only this VPC (default: all VPCs, or with -f the VPCs in the files)")
	yes := cmd.Flags().BoolP("yes", "y", false, "With --prune, check an apply that approves a prune in a protected VPC")
	a.addOutputFlag(cmd, outputTable, outputJSON, outputJUnit)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		dbs := northboundOnly
		if len(*files.paths) == 0 {
			dbs = withLazySouthbound // an unreachable database must make the result unknown
		}
		return a.runAnalysis(ctx, files, dbs, func(b backend, in analysisInput) error {
			return a.runVerify(ctx, withOptions(b, api.ChangeOptions{ApprovePrune: *yes}), in, *vpc)
		})
	})
	return cmd
}

func (a *app) runVerify(ctx context.Context, b backend, in analysisInput, vpc string) error {
	report, err := b.Verify(ctx, in.set, vpc)
	if err != nil {
		return prependWarnings(in.warnings, err)
	}
	report.Diagnostics = mergeDiagnostics(in.warnings, report.Diagnostics)

	passes := report.Holds()
	if in.set != nil && in.set.AnalyzeWithPrune {
		passes = !report.Diagnostics.HasErrors() // the errors are those of the apply
	}

	if err := a.printVerifyReport(report, passes); err != nil {
		return err
	}
	if !passes {
		return errCheckFailed
	}
	return nil
}

func (a *app) printVerifyReport(report *api.VerifyReport, passes bool) error {
	if a.output == outputJSON {
		a.printer.PrintJSON(report)
		return nil
	}

	a.printer.PrintDiagnostics(report.Diagnostics)
	if len(report.Expectations) == 0 {
		a.printer.Noticef("No expectations found.")
	}
	if a.output == outputJUnit {
		return a.printer.PrintJUnit(report, passes)
	}
	a.printer.PrintVerdicts(report.Expectations)
	a.printer.PrintTrafficDrift(report.Drift)
	return nil
}
