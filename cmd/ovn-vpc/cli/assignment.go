package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const assignmentHelp = `FIELD is relative to spec, as in tier or plug.type; "ovn-vpc explain KIND.spec"
lists the fields. metadata.description, metadata.labels.KEY and
metadata.annotations.KEY work too. The field's type determines how VALUE is read:

    string           as it is, also 123 or no
    number, boolean  1400, true
    list             a,b or YAML: '[{port: 80}, {port: 443}]'
    object           YAML: '{type: tap, name: web1}'

An empty VALUE is an error, so that an unset shell variable cannot widen access.

` + interfaceHelp + `
The usual report then goes to standard error. If libvirt could not use the
attachment, nothing is written. A dry run prints no interface.`

// assignCommand is the part that create and patch share. Both build a resource from flags such as
// "--set tier=web", and call these methods in order:
//
//  1. parseEdits parses --set and --unset.
//  2. applyEdits applies the edits to an empty resource (create) or to the stored resource (patch).
//  3. writeIfVersion stores the result.
//  4. printNotesAndInterface prints notes, and the libvirt interface if -o asks for it.
type assignCommand struct {
	*writeCommand
	vpc   *string
	set   []string
	unset []string
}

// newAssignCommand adds the arguments KIND NAME, --set and the flags of a change to a command.
func (a *app) newAssignCommand(cmd *cobra.Command) *assignCommand {
	c := &assignCommand{writeCommand: a.newWriteCommand(cmd, outputLibvirt, outputVirtInstall)}
	c.vpc = a.addVPCFlag(cmd, "VPC of the resource")
	cmd.Args = a.requireArgs(1, 2, "expected KIND NAME; specify fields with --set FIELD=VALUE")
	cmd.Flags().StringArrayVar(&c.set, "set", nil, "Set a field, as `FIELD=VALUE`; can be repeated")
	registerCompletion(cmd, "set", completeSet)
	return c
}

// fieldEdits holds the parsed values of --set and --unset.
type fieldEdits struct {
	// assignments has one element for each flag that could be parsed.
	assignments manifest.Assignments
	// rejected has an error for each other flag. applyEdits reports these together with the errors of the
	// resource, so that the user sees all mistakes at once.
	rejected diag.Diagnostics
}

// parseEdits parses --set and --unset. It puts --unset first, so that a field can be cleared and then set.
func (c *assignCommand) parseEdits(kind model.Kind) fieldEdits {
	var edits fieldEdits
	reject := func(origin string, err error) {
		problem, fix := diag.SplitError(err)
		edits.rejected = append(edits.rejected, diag.Diagnostic{Severity: diag.LevelError, File: origin, Problem: problem, Fix: fix})
	}

	for _, path := range c.unset {
		origin := "--unset " + diag.TruncateValue(path)
		field, err := schema.FindAssignable(kind, path)
		if err != nil {
			reject(origin, err)
			continue
		}
		edits.assignments = append(edits.assignments, manifest.Assignment{Origin: origin, Path: field.Path, Unset: true})
	}

	isSet := map[string]bool{}
	for _, arg := range c.set {
		origin := "--set " + diag.TruncateValue(arg)
		path, text, hasValue := strings.Cut(arg, "=")
		field, err := schema.FindAssignable(kind, path)
		switch {
		case err != nil:
			reject(origin, err)
		case !hasValue:
			reject(origin, diag.NewError("the value is missing", "write "+path+"=VALUE"))
		case isSet[field.ShortPath]:
			reject(origin, diag.NewError(field.ShortPath+" is set twice", "set it once; separate the items of a list with commas"))
		default:
			isSet[field.ShortPath] = true
			edits.assignments = append(edits.assignments,
				manifest.Assignment{Origin: origin, Path: field.Path, Syntax: field.Syntax, Text: text})
		}
	}
	return edits
}

// applyEdits returns a copy of base with the edits, and the warnings about that copy. It writes nothing.
// It fails if a flag or the copy is invalid, or if -o asks for an interface that libvirt could not use.
func (c *assignCommand) applyEdits(base *model.Resource, edits fieldEdits) (*model.Resource, diag.Diagnostics, error) {
	r, diags := edits.assignments.Load(base)
	if base.Spec != nil { // a patch: the base of create has no spec
		suggestUnset(diags)
	}

	diags = slices.Concat(edits.rejected, diags)
	if !diags.HasErrors() && isInterfaceFormat(c.app.output) {
		diags = append(diags, edits.assignments.Locate(r.ID(), checkInterface(r))...)
	}
	if diags.HasErrors() {
		return nil, nil, &api.InvalidError{Diagnostics: diags}
	}
	return r, diags, nil
}

// suggestUnset adds a hint to the errors in fields that no flag has set. For example, a stored tier has
// default gateway addresses in its CIDRs. After "--set cidrs=...", those are invalid, and
// "--unset gatewayAddresses" lets them follow the new CIDRs.
func suggestUnset(diags diag.Diagnostics) {
	for i, d := range diags {
		field, isInSpec := strings.CutPrefix(d.Field, "spec.")
		isFromFlag := d.File != "" // in place of a file name, File has the flag, such as "--set tier=web"
		if d.Severity == diag.LevelError && !isFromFlag && isInSpec && d.Fix != "" {
			field, _, _ = strings.Cut(field, "[") // the whole list, not one item
			diags[i].Fix += "; for its default, add --unset " + field
		}
	}
}

// locateResult makes the diagnostics of a write, in its result and its error, name the flag that set the field.
func (edits fieldEdits) locateResult(id model.ID, result *api.Result, err error) {
	if result != nil {
		result.Diagnostics = edits.assignments.Locate(id, result.Diagnostics)
	}
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		invalid.Diagnostics = edits.assignments.Locate(id, invalid.Diagnostics)
	}
}

// writeIfVersion writes r if the stored resource has the given model.Version, and returns api.ErrModified
// otherwise. It adds the warnings, which come from applyEdits, to the diagnostics of the write.
func (c *assignCommand) writeIfVersion(ctx context.Context, b backend, r *model.Resource, version string, edits fieldEdits,
	warnings diag.Diagnostics) (*api.Result, error) {
	result, err := b.Replace(ctx, r, version, c.wait)
	edits.locateResult(r.ID(), result, err)
	if result != nil {
		result.Diagnostics = mergeDiagnostics(warnings, result.Diagnostics)
	}
	return result, prependWarnings(warnings, err)
}

// printNotesAndInterface follows the report of a successful write of r. It prints a note if a tier now denies
// all routed traffic because it names no ACL, and the interface for a VM if -o asks for it.
func (c *assignCommand) printNotesAndInterface(ctx context.Context, b backend, r *model.Resource, result *api.Result) error {
	a := c.app
	a.noteNewImplicitDeny([]*model.Resource{r}, listResultChanges(result))

	if !isInterfaceFormat(a.output) {
		return nil
	}
	if c.options.DryRun {
		a.printer.Noticef("note: a dry run prints no interface")
		return nil
	}
	return a.printStoredInterface(ctx, b, r.ID())
}

// parseKindArg returns the kind in the arguments KIND NAME or KIND/NAME.
func parseKindArg(args []string) (model.Kind, bool) {
	if len(args) == 0 {
		return "", false
	}
	word, _, _ := strings.Cut(args[0], "/")
	return model.ParseKind(word)
}

// completeSet completes FIELD=, and then the value if the field has only a few.
func completeSet(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	kind, ok := parseKindArg(args)
	if !ok {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	if path, _, hasValue := strings.Cut(prefix, "="); hasValue {
		field, err := schema.FindAssignable(kind, path)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		values := field.Enum
		if field.Type == "boolean" {
			values = []string{"true", "false"}
		}
		return prependToEach(path+"=", values), cobra.ShellCompDirectiveNoFileComp
	}

	var words []string
	for _, field := range schema.ListAssignable(kind) {
		separator := "="
		if field.IsMap() {
			separator = "."
		}
		words = append(words, cobra.CompletionWithDesc(spellLike(prefix, field)+separator, field.Type))
	}
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

func completeUnset(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	var words []string
	if kind, ok := parseKindArg(args); ok {
		for _, field := range schema.ListAssignable(kind) {
			words = append(words, spellLike(prefix, field))
		}
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

// spellLike returns the path of a field, with the optional "spec." if the user has typed it.
func spellLike(typed string, field schema.AssignableField) string {
	if strings.HasPrefix(typed, "spec.") && field.Path[0].Name == "spec" {
		return "spec." + field.ShortPath
	}
	return field.ShortPath
}
