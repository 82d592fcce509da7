package cli

import (
	"cmp"
	"context"
	"math"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const describeLong = `Show the fields and status of a resource, with related details such as the rules
of an ACL, the attachments of a tier or security group, or the health of a load
balancer's backends.

If several VPCs contain a resource with the name, use VPC/NAME or --vpc.
Several kinds, names and IP or MAC addresses are accepted as in "ovn-vpc get".`

const describeExample = `  # Describe a VPC
  ovn-vpc describe vpc shop

  # Describe tier "web" of VPC "shop"
  ovn-vpc describe tier shop/web

  # Select the VPC with a flag
  ovn-vpc describe attachment web-1 --vpc shop

  # Describe the attachment that has an address
  ovn-vpc describe attachment 10.10.3.10`

func (a *app) newDescribeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe KIND[,KIND...] {NAME | ADDRESS}...",
		Short:             "Show the details of a resource",
		Long:              describeLong,
		Example:           describeExample,
		Args:              a.requireArgs(1, math.MaxInt, "expected KIND NAME"),
		ValidArgsFunction: a.completeKindsAndNames(kindNames()),
	}

	vpc := a.addVPCFlag(cmd, "VPC of the resource")
	a.addOutputFlag(cmd, outputText, outputJSON, outputYAML)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		filters, err := parseLookup(args, *vpc, "", kindNames())
		if err != nil {
			return err
		}
		if filters[0].Name == "" {
			return usageErrorf("expected a name after %q", args[0])
		}
		return a.runDescribe(ctx, filters)
	})
	return cmd
}

func (a *app) runDescribe(ctx context.Context, filters []api.Filter) error {
	a.showsQuotas = true
	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	if err := resolveAddresses(ctx, b, filters); err != nil {
		return err
	}
	found, err := lookUp(ctx, b, filters)
	for _, f := range filters {
		err = cmp.Or(err, checkUnambiguous(f, found.objects))
	}
	if err != nil {
		return err
	}

	missing := found.checkMissing(ctx, b)
	if a.output != outputText {
		return a.printFound(found.objects, missing, filters, getOptions{})
	}

	related := map[string][]api.Object{} // by scope
	for i, o := range found.objects {
		scope := o.Resource.Scope()
		if related[scope] == nil && view.DescribesRelated(o.Resource.Kind) {
			filter := api.Filter{VPC: scope}
			if scope == model.SharedScope { // any VPC may refer to the resource
				filter.VPC = model.AllVPCs
			}
			if related[scope], err = b.Get(ctx, filter); err != nil {
				return err
			}
		}

		if i > 0 {
			a.printer.Printf("\n\n")
		}
		a.printer.Describe(o, withoutBuiltins(related[scope]))
	}
	return missing
}
