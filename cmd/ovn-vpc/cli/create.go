package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const createLong = `Create one resource from the fields in --set. The change is checked like an apply.
If the name exists, nothing is written (exit code 4).

"apply --prune" keeps the resource, unless your files have listed it since.
The default --manager is ` + model.CreateManager + `.

` + assignmentHelp

const createExample = `  # Create a VPC with a tier
  ovn-vpc create vpc shop --set cidrs=10.10.0.0/16
  ovn-vpc create tier shop/web --set cidrs=10.10.1.0/24 --set acl=default-allow

  # Create an attachment, and start a VM on it
  net=$(ovn-vpc create attachment vm-1 --vpc shop --set tier=web --set interfaceID=$(uuidgen) -o virt-install)
  virt-install --import --disk debian.qcow2 --osinfo debian11 --network "$net"

  # Give it a public address
  ovn-vpc create floatingip vm-1 --vpc shop --set attachment=vm-1`

func (a *app) newCreateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "create KIND NAME [--set FIELD=VALUE]...",
		Short:             "Create a resource without a file",
		Long:              createLong,
		Example:           createExample,
		ValidArgsFunction: completeFirstArgs(1, cobra.FixedCompletions(kindNames(), cobra.ShellCompDirectiveNoFileComp)),
	}
	assign := a.newAssignCommand(cmd)

	assign.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter(args, *assign.vpc)
		if err != nil {
			return err
		}
		if filter.VPC == "" && !filter.Kind.Global() {
			return usageErrorf("kind %s belongs to a VPC: specify VPC/NAME or --vpc", filter.Kind)
		}

		// -o libvirt and -o virt-install print the network interface of a VM, so they need an attachment.
		if err := a.checkInterfaceKind(filter.Kind); err != nil {
			return err
		}
		return a.createResource(ctx, assign, filterToID(filter))
	})
	return cmd
}

// createResource builds a resource from --set, writes it unless it exists, and prints the result.
func (a *app) createResource(ctx context.Context, assign *assignCommand, id model.ID) error {
	edits := assign.parseEdits(id.Kind)
	empty := model.Placeholder(id)
	resource, warnings, err := assign.applyEdits(empty, edits)
	if err != nil {
		return err
	}

	if !a.flags.isSet("manager") {
		a.flags.manager = model.CreateManager
	}
	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	create := func(ctx context.Context, writer backend) (*api.Result, error) {
		// With NoVersion, the write succeeds only if the resource does not exist.
		result, err := assign.writeIfVersion(ctx, writer, resource, model.NoVersion, edits, warnings)
		if errors.Is(err, api.ErrModified) {
			return nil, &api.ConflictError{Err: fmt.Errorf("%s already exists (choose another name, or change it with ovn-vpc patch)", id)}
		}
		return result, err
	}

	result, err := assign.run(ctx, b, change{execute: create})
	if err != nil {
		return err
	}
	return assign.printNotesAndInterface(ctx, b, resource, result)
}
