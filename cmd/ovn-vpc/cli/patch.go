package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const patchLong = `Change some fields of a resource. The change is atomic, and checked like an apply.
All other fields keep their values, also if someone changes them at the same time.

--set replaces a list as a whole, and merges an object into the existing one.
--unset returns a field to its default, even if that lifts a restriction such as
securityGroups. It takes effect before --set. An allocated address or MAC stays.

The resource keeps its manager. Applying its original file again undoes the patch.

` + assignmentHelp

const patchExample = `  # Bind an attachment to a hypervisor
  ovn-vpc patch attachment vm-1 --vpc shop --set chassis=hv1

  # Start and finish a live migration
  ovn-vpc patch attachment shop/vm-1 --set migratingTo=hv2
  ovn-vpc patch attachment shop/vm-1 --set chassis=hv2 --unset migratingTo

  # Switch a tier to another ACL, in one step
  ovn-vpc patch tier shop/web --set acl=maintenance

  # Add a label
  ovn-vpc patch tier shop/web --set metadata.labels.env=prod

  # Preview the removal of all security groups
  ovn-vpc patch attachment shop/vm-1 --unset securityGroups --dry-run`

func (a *app) newPatchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "patch KIND NAME {--set FIELD=VALUE | --unset FIELD}...",
		Short:             "Change fields of a resource",
		Long:              patchLong,
		Example:           patchExample,
		ValidArgsFunction: completeFirstArgs(2, a.completeKindsAndNames(kindNames())),
	}

	c := a.newAssignCommand(cmd)
	cmd.Flags().StringArrayVar(&c.unset, "unset", nil, "Remove a `FIELD`, so that its default applies; can be repeated")
	registerCompletion(cmd, "unset", completeUnset)

	c.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter(args, *c.vpc)
		if err != nil {
			return err
		}
		if len(c.set) == 0 && len(c.unset) == 0 {
			return usageErrorf("expected --set FIELD=VALUE or --unset FIELD")
		}
		if err := a.checkInterfaceKind(filter.Kind); err != nil {
			return err
		}
		return a.patchResource(ctx, c, filter)
	})
	return cmd
}

func (a *app) patchResource(ctx context.Context, c *assignCommand, f api.Filter) error {
	changes := c.parseChanges(f.Kind)
	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	var patched *model.Resource
	result, err := c.run(ctx, b, change{execute: func(ctx context.Context, b backend) (*api.Result, error) {
		return a.retryIfModified(ctx, b, f, func(stored *model.Resource) (*api.Result, error) {
			r, warnings, err := c.load(stored, changes)
			if err != nil {
				return nil, err
			}
			patched = r
			return c.write(ctx, b, r, model.Version(stored), changes, warnings)
		})
	}})
	if err != nil {
		return err
	}
	return c.finish(ctx, b, patched, result)
}
