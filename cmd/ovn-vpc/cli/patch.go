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

Setting the tier of an attachment moves the guest. It gets addresses of the new
tier, unless you set addresses too, and keeps its MAC and all other fields.

Applying the resource's original file again undoes the patch, except for the fields
that an apply keeps; see "ovn-vpc apply --help".

` + assignmentHelp

const patchExample = `  # Bind an attachment to a hypervisor
  ovn-vpc patch attachment vm-1 --vpc shop --set chassis=hv1

  # Start and finish a live migration
  ovn-vpc patch attachment shop/vm-1 --set migratingTo=hv2
  ovn-vpc patch attachment shop/vm-1 --set chassis=hv2 --unset migratingTo

  # Move a guest to another tier
  ovn-vpc patch attachment shop/vm-1 --set tier=db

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

	assign := a.newAssignCommand(cmd)
	cmd.Flags().StringArrayVar(&assign.unset, "unset", nil, "Remove a `FIELD`, so that its default applies; can be repeated")
	registerCompletion(cmd, "unset", completeUnset)

	assign.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter(args, *assign.vpc)
		if err != nil {
			return err
		}
		if len(assign.set) == 0 && len(assign.unset) == 0 {
			return usageErrorf("expected --set FIELD=VALUE or --unset FIELD")
		}

		// -o libvirt and -o virt-install print the network interface of a VM, so they need an attachment.
		if err := a.checkInterfaceKind(filter.Kind); err != nil {
			return err
		}
		return a.patchResource(ctx, assign, filter)
	})
	return cmd
}

// patchResource applies --set and --unset to the stored resource that the filter names, and prints the result.
func (a *app) patchResource(ctx context.Context, assign *assignCommand, filter api.Filter) error {
	edits := assign.parseEdits(filter.Kind)

	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	p := &patcher{assign: assign, filter: filter, edits: edits}
	result, err := assign.run(ctx, b, change{execute: p.patch})
	if err != nil {
		return err
	}
	return assign.printNotesAndInterface(ctx, b, p.written, result)
}

// patcher applies edits to the resource that a filter names.
type patcher struct {
	assign *assignCommand
	filter api.Filter
	edits  fieldEdits

	written *model.Resource // the patched resource of the last attempt
}

// patch reads the resource, edits it and writes it back, because a backend replaces only whole resources.
// If someone else changes the resource in between, the write fails, and all three steps are repeated.
func (p *patcher) patch(ctx context.Context, writer backend) (*api.Result, error) {
	return p.assign.app.retryIfModified(ctx, writer, p.filter, func(stored *model.Resource) (*api.Result, error) {
		patched, warnings, err := p.assign.applyEdits(stored, p.edits)
		if err != nil {
			return nil, err
		}

		p.written = patched
		return p.assign.writeIfVersion(ctx, writer, patched, model.Version(stored), p.edits, warnings)
	})
}
