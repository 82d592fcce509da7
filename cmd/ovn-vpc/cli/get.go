package cli

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const getLong = `List stored resources with their status.

KIND is "all" or one of the following, with short names in parentheses:

%s
Kinds are case-insensitive, and can be plural or hyphenated, as in floating-ips.
Separate several kinds with commas. NAME can be written as VPC/NAME, and several
resources as KIND/NAME KIND/VPC/NAME. An IP or MAC address in place of NAME selects
the resources that hold it. If a name or address is not found, the command prints
the others and exits with 1.

-l takes a Kubernetes label selector: a comma-separated list of key=value,
key!=value, key in (a,b), key notin (a,b), key and !key.

A Go template or a JSONPath template, as in kubectl, receives the JSON output: the
resource if one name selects one resource, and otherwise a list in .items.

` + interfaceHelp + `

--watch prints the resources and then each change, until it is interrupted or an
explicit --timeout expires. The column EVENT, or the field "event" in JSON, YAML
and templates, is ADDED, MODIFIED or DELETED. Templates run once for each change.

JSON and YAML output can be passed to "ovn-vpc apply". The built-in ACLs
default-allow and default-deny are shown only when requested by name.`

const getExample = `  # List the tiers of all VPCs
  ovn-vpc get tiers

  # List the attachments of a VPC that have a label, with more columns
  ovn-vpc get attachments --vpc shop -l env=prod -o wide

  # Print an ACL as YAML
  ovn-vpc get acl shop/web -o yaml

  # List the names of all resources
  ovn-vpc get all -o name

  # List two kinds
  ovn-vpc get tiers,acls --vpc shop

  # Find the holder of an address
  ovn-vpc get all 10.10.3.10

  # Print the MAC address of an attachment
  ovn-vpc get attachment shop/web-1 -o go-template='{{.status.mac}}'
  ovn-vpc get attachment shop/web-1 -o jsonpath='{.status.mac}'

  # Print an attachment as the interface of a libvirt domain
  ovn-vpc get attachment shop/vm-1 -o libvirt

  # Follow the changes of attachments
  ovn-vpc get attachments --watch`

// getOptions holds the flags of the get command that affect its output.
type getOptions struct {
	noHeaders bool
	template  executor // nil unless -o selects a template
}

func (a *app) newGetCommand() *cobra.Command {
	kinds := append(kindNames(), kindAll)
	cmd := &cobra.Command{
		Use:               "get KIND[,KIND...] [NAME | ADDRESS]...",
		Short:             "List resources with their status",
		Long:              fmt.Sprintf(getLong, formatKindList()),
		Example:           getExample,
		Args:              a.requireArgs(1, math.MaxInt, "expected KIND [NAME]"),
		ValidArgsFunction: a.completeKindsAndNames(kinds),
	}

	vpc := a.addVPCFlag(cmd, "List only resources of this VPC")
	selector := addSelectorFlag(cmd)
	watch := cmd.Flags().BoolP("watch", "w", false, "Print each change after the current state")
	var opts getOptions
	cmd.Flags().BoolVar(&opts.noHeaders, "no-headers", false, "Omit the headers of tables")
	a.addOutputFlag(cmd, outputTable, outputWide, outputJSON, outputYAML, outputName, outputTemplate, outputJSONPath,
		outputLibvirt, outputVirtInstall)
	output := acceptTemplates(cmd)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		filters, err := parseLookup(args, *vpc, *selector, kinds)
		if err != nil {
			return err
		}
		for _, f := range filters {
			if err := a.checkInterfaceKind(f.Kind); err != nil {
				return err
			}
		}
		if *watch && isInterfaceFormat(a.output) {
			return usageErrorf("--watch and -o %s cannot be used together", a.output)
		}
		if opts.template, err = a.parseTemplate(output); err != nil {
			return err
		}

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
		if err != nil {
			return err
		}
		if missing := found.checkMissing(ctx, b); missing != nil || !*watch {
			return a.printFound(found.objects, missing, filters, opts)
		}

		// A watch has no time limit by default. Unlike ctx, the command's own context ends only on a signal.
		if !a.flags.isSet("timeout") {
			ctx = cmd.Context()
		}
		return a.runWatch(ctx, b, filters, found.objects, opts)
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

func addSelectorFlag(cmd *cobra.Command) *string {
	selector := cmd.Flags().StringP("selector", "l", "", "Label selector, such as 'env=prod,app in (web,db),!old'")
	registerCompletion(cmd, "selector", cobra.NoFileCompletions)
	return selector
}

func isBuiltin(id model.ID) bool { return id.Kind == model.KindACL && model.IsBuiltinACL(id.Name) }

func withoutBuiltins(objects []api.Object) []api.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o api.Object) bool { return isBuiltin(o.Resource.ID()) })
}

// printFound prints the resources that were found, and passes on the error about the missing ones.
func (a *app) printFound(objects []api.Object, missing error, filters []api.Filter, opts getOptions) error {
	printsNothing := len(objects) == 0 || isInterfaceFormat(a.output)
	if missing != nil && printsNothing {
		return missing
	}
	if err := a.printObjects(objects, filters, opts); err != nil {
		return err
	}
	a.suppressJSONError()
	return missing
}

// printObjects prints resources in the format of -o. In JSON and templates, a single resource that was
// requested by kind and name or address is an object instead of a list.
func (a *app) printObjects(objects []api.Object, filters []api.Filter, opts getOptions) error {
	documents := make([]model.Document, len(objects))
	for i, o := range objects {
		documents[i] = model.NewStoredDocument(o.Resource, o.Status)
	}

	var value any = map[string]any{"items": documents}
	first := filters[0]
	hasNameOrAddress := first.Name != "" || first.Address != ""
	asksForOne := len(filters) == 1 && first.Kind != "" && hasNameOrAddress
	if asksForOne && len(documents) == 1 {
		value = documents[0]
	}

	switch a.output {
	case outputJSON:
		a.printer.PrintJSON(value)
	case outputYAML:
		return a.printDocuments(documents)
	case outputTemplate, outputJSONPath:
		return a.printTemplate(opts.template, value)
	case outputLibvirt, outputVirtInstall:
		return a.printInterface(objects)
	case outputName:
		for _, o := range objects {
			a.printer.Printf("%s\n", formatRef(o.Resource.ID()))
		}
	default:
		a.printer.PrintResources(objects, a.tableOptions(filters, opts))
	}
	return nil
}

func (a *app) tableOptions(filters []api.Filter, opts getOptions) view.TableOptions {
	severalKinds := slices.ContainsFunc(filters, func(f api.Filter) bool { return f.Kind == "" || f.Kind != filters[0].Kind })
	return view.TableOptions{Wide: a.output == outputWide, ShowKind: severalKinds, NoHeaders: opts.noHeaders}
}
