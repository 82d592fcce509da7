package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

const getLong = `List stored resources with their status.

KIND is "all" or one of the following, with short names in parentheses:

%s
Kinds are case-insensitive, and can be plural or hyphenated, as in floating-ips.
NAME can be written as VPC/NAME.

JSON and YAML output can be passed to "ovn-vpc apply". The built-in ACLs
default-allow and default-deny are shown only when requested by name.`

const getExample = `  # List the tiers of all VPCs
  ovn-vpc get tiers

  # List the attachments of a VPC that have a label, with more columns
  ovn-vpc get attachments --vpc shop -l env=prod -o wide

  # Print an ACL as YAML
  ovn-vpc get acl shop/web -o yaml

  # List the names of all resources
  ovn-vpc get all -o name`

func (a *app) newGetCommand() *cobra.Command {
	kinds := append(kindNames(), kindAll)
	cmd := &cobra.Command{
		Use:               "get KIND [NAME]",
		Short:             "List resources with their status",
		Long:              fmt.Sprintf(getLong, formatKindList()),
		Example:           getExample,
		Args:              a.requireArgs(1, 2, "expected KIND [NAME]"),
		ValidArgsFunction: a.completeKindAndName(kinds),
	}
	vpc := a.addVPCFlag(cmd, "List only resources of this VPC")
	selector := cmd.Flags().StringP("selector", "l", "", "Label selector, such as key1=value1,key2=value2")
	a.addOutputFlag(cmd, outputTable, outputWide, outputJSON, outputYAML, outputName)
	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		filters, err := parseFilters(args, *vpc, kinds)
		if err != nil {
			return err
		}
		filter := filters[0]
		if filter.Selector, err = api.ParseSelector(*selector); err != nil {
			return &usageError{err}
		}
		b, err := a.openBackend(ctx, withSouthbound)
		if err != nil {
			return err
		}
		defer b.Close()
		return a.runGet(ctx, b, filter)
	})
	return cmd
}

// formatKindList returns one indented line for each kind.
func formatKindList() string {
	var b strings.Builder
	for _, kind := range model.Kinds() {
		b.WriteString("    " + strings.ToLower(string(kind)))
		if info, _ := kind.Info(); len(info.Aliases) > 0 {
			b.WriteString(" (" + info.Aliases[0] + ")")
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (a *app) runGet(ctx context.Context, b backend, filter api.Filter) error {
	objects, err := b.Get(ctx, filter)
	if err != nil {
		return err
	}
	if len(objects) == 0 {
		if err := checkEmptyResult(ctx, b, filter); err != nil {
			return err
		}
	}
	if filter.Name == "" {
		objects = withoutBuiltins(objects)
	}
	return a.printObjects(objects, filter)
}

// checkEmptyResult is called for a filter that matched nothing. It returns a not-found error if the
// filter names a resource, or a VPC that does not exist.
func checkEmptyResult(ctx context.Context, b backend, filter api.Filter) error {
	if filter.Name == "" {
		if filter.VPC == "" {
			return nil
		}
		filter = api.Filter{Kind: model.KindVPC, Name: filter.VPC}
		if vpc, err := b.Get(ctx, filter); err != nil || len(vpc) != 0 {
			return err
		}
	}
	all, err := b.Get(ctx, api.Filter{Kind: filter.Kind})
	if err != nil {
		return err
	}
	return newNotFoundError(filter, all)
}

func isBuiltin(id model.ID) bool { return id.Kind == model.KindACL && model.IsBuiltinACL(id.Name) }

func withoutBuiltins(objects []api.Object) []api.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o api.Object) bool { return isBuiltin(o.Resource.ID()) })
}

// printObjects prints resources in the format of -o. In JSON, a single resource that was requested
// by name is printed as an object instead of a list.
func (a *app) printObjects(objects []api.Object, filter api.Filter) error {
	switch a.output {
	case outputJSON, outputYAML:
		documents := make([]model.Document, len(objects))
		for i, o := range objects {
			documents[i] = model.NewDocument(o.Resource, o.Status)
		}
		if a.output == outputJSON && filter.Name != "" && len(documents) == 1 {
			a.printer.PrintJSON(documents[0])
			return nil
		}
		return a.printDocuments(documents)
	case outputName:
		for _, o := range objects {
			a.printer.Printf("%s/%s\n", strings.ToLower(string(o.Resource.Kind)), qualifiedName(o.Resource.ID()))
		}
	default:
		a.printer.PrintResources(objects, view.TableOptions{Wide: a.output == outputWide, ShowKind: filter.Kind == ""})
	}
	return nil
}
