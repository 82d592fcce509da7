package cli

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

const describeLong = `Show the fields and status of a resource, with related details such as the rules
of an ACL, the attachments of a tier or security group, or the health of a load
balancer's backends.

If several VPCs contain a resource with the name, use VPC/NAME or --vpc.`

const describeExample = `  # Describe a VPC
  ovn-vpc describe vpc shop

  # Describe tier "web" of VPC "shop"
  ovn-vpc describe tier shop/web

  # Select the VPC with a flag
  ovn-vpc describe attachment web-1 --vpc shop`

func (a *app) newDescribeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe KIND NAME",
		Short:             "Show the details of a resource",
		Long:              describeLong,
		Example:           describeExample,
		Args:              a.requireArgs(1, 2, "expected KIND NAME"),
		ValidArgsFunction: a.completeKindAndName(kindNames()),
	}
	vpc := a.addVPCFlag(cmd, "VPC of the resource")
	a.addOutputFlag(cmd, outputText, outputJSON, outputYAML)
	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter(args, *vpc)
		if err != nil {
			return err
		}
		return a.runDescribe(ctx, filter)
	})
	return cmd
}

func (a *app) runDescribe(ctx context.Context, filter api.Filter) error {
	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()
	object, others, err := findObject(ctx, b, filter)
	if err != nil {
		// Listing skips corrupt records. A read by name distinguishes them from missing ones.
		_, readErr := b.Get(ctx, filter)
		return cmp.Or(readErr, err)
	}
	if object.Resource.Kind == model.KindVPC {
		// A VPC's expectations are evaluated only when it is read by name.
		byName, err := b.Get(ctx, api.Filter{Kind: filter.Kind, Name: filter.Name})
		if err != nil {
			return err
		}
		if len(byName) == 1 {
			object.Status = byName[0].Status
		}
	}
	if a.output != outputText {
		return a.printObjects([]api.Object{object}, filter)
	}
	a.printer.Describe(object, withoutBuiltins(others))
	return nil
}
