package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const planLong = `Show the changes that "ovn-vpc apply" would make, and the traffic that they would
open or close. Changes in what external networks can reach come first. The
database is not modified. "ovn-vpc diff" is the same command.

Each resource is marked with its action:

    +  create
    ~  update
    -  delete
    !  repair
    >  dependent update: only its OVN rows change, because of another resource

--connections lists the real connections that the changes would break, each with
the rule or other reason. The VPC must record them: see "ovn-vpc connections".`

const planExample = `  # Preview the specs in a directory
  ovn-vpc plan -f examples/three-tier/

  # Include the changes to OVN rows and columns
  ovn-vpc plan -f shop.yaml --rows

  # See which recorded connections would break
  ovn-vpc plan -f shop.yaml --connections

  # Exit with 2 if there are changes
  ovn-vpc plan -f shop.yaml --exit-code`

// planOptions holds the flags that determine the content of a plan.
type planOptions struct {
	prune       pruneFlags
	connections bool
}

func (a *app) newPlanCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "plan -f FILE",
		Aliases: []string{"diff"},
		Short:   "Show the changes that apply would make",
		Long:    planLong,
		Example: planExample,
		Args:    a.requireNoFileArgs(),
	}

	paths := addFilenameFlag(cmd)
	var opts planOptions
	opts.prune.addTo(cmd, pruneUsage)
	cmd.Flags().BoolVar(&opts.connections, "connections", false, "Show the recorded connections that the changes would break")
	useExitCode := cmd.Flags().Bool("exit-code", false, "Exit with 2 if there are changes")
	a.addOverwriteCorruptFlag(cmd, "Allow the plan to overwrite corrupt records")
	showRows := cmd.Flags().Bool("rows", false, "Also show the changes to OVN rows and columns")
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		plan, err := a.buildPlan(ctx, *paths, opts)
		if err != nil {
			return err
		}
		a.printOutput(plan, func() {
			a.printer.PrintPlan(plan, *showRows)
			a.printer.PrintPlanConnections(plan, time.Now())
		})
		if *useExitCode && !plan.Empty() {
			return errCheckFailed
		}
		return nil
	})
	return cmd
}

func (a *app) buildPlan(ctx context.Context, paths []string, opts planOptions) (*api.Plan, error) {
	set, warnings, err := a.loadFilesToApply(ctx, paths, opts.prune)
	if err != nil {
		return nil, err
	}

	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return nil, err
	}
	defer b.Close()

	if opts.connections {
		b = withOptions(b, api.ChangeOptions{ConnectionCheck: api.ReportConnections})
	}
	plan, err := b.Plan(ctx, set, opts.prune.enabled)
	if err != nil {
		return nil, prependWarnings(warnings, err)
	}
	plan.Diagnostics = mergeDiagnostics(warnings, plan.Diagnostics)

	var changes []api.ResourceChange
	for _, vpc := range plan.VPCs {
		changes = append(changes, vpc.Changes...)
	}
	a.noteNewImplicitDeny(set.Resources, changes)
	return plan, nil
}
