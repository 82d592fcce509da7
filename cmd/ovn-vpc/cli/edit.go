package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const editLong = `Open a resource in an editor, and apply it when the editor exits.

The editor is $OVN_VPC_EDITOR, $VISUAL, $EDITOR or vi, and can have arguments.
Time in the editor does not count against --timeout. To cancel, leave the file
unchanged or empty it.

The change is checked like an apply. If it is rejected, the editor opens again and
shows the errors. Closing it without another change gives up (exit code 3). The
kind, name and VPC cannot be changed.

If someone else changes the resource meanwhile, nothing is written (exit code 4).
After a failure, the command names a file that contains your changes.

Applying the resource's original file again undoes the edit, except for the fields
that an apply keeps; see "ovn-vpc apply --help".`

const editExample = `  # Edit the ACL "web" of VPC "shop"
  ovn-vpc edit acl shop/web

  # Use another editor, and only show what the change would do
  EDITOR='code --wait' ovn-vpc edit tier shop/db --dry-run`

// maxEditRounds ends the loop with an editor that is a script and keeps making the input invalid.
const maxEditRounds = 20

func (a *app) newEditCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "edit KIND NAME",
		Short:             "Edit a resource in an editor",
		Long:              editLong,
		Example:           editExample,
		Args:              a.requireArgs(1, 2, "expected KIND NAME"),
		ValidArgsFunction: completeFirstArgs(2, a.completeKindsAndNames(kindNames())),
	}

	vpc := a.addVPCFlag(cmd, "VPC of the resource")
	w := a.newWriteCommand(cmd)

	w.setRun(func(ctx context.Context, args []string) error {
		filter, err := parseNamedFilter(args, *vpc)
		if err != nil {
			return err
		}

		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		stored, err := findEditable(ctx, b, filter)
		b.Close() // an idle connection might not outlast the editor
		if err != nil {
			return err
		}
		return a.editResource(w, stored)
	})
	return cmd
}

// editResource writes the resource to a temporary file, the draft, and lets the user edit and apply it.
// If that fails after the user has changed the file, it keeps the file.
func (a *app) editResource(w *writeCommand, stored *model.Resource) error {
	var original strings.Builder
	if err := manifest.EncodeYAML(&original, model.NewDocument(stored)); err != nil {
		return err
	}
	d, err := newDraft(original.String())
	if err != nil {
		return err
	}

	err = a.editUntilValid(w, stored, d)
	hasUserChanges := d.body != original.String() && d.body != ""
	if err != nil && hasUserChanges {
		a.printer.Noticef("Your changes are in %s", d.path)
	} else {
		_ = os.Remove(d.path) // the editor may have removed it
	}
	return err
}

// editUntilValid opens the editor and applies the draft. As long as the draft is rejected as invalid, it
// opens the editor again, with the errors at the top of the file.
func (a *app) editUntilValid(w *writeCommand, stored *model.Resource, d *draft) error {
	original := d.body
	var rejected diag.Diagnostics
	for range maxEditRounds {
		previous := d.body
		if err := a.runEditor(w.cmd.Context(), d); err != nil {
			return err
		}
		if d.body == "" || d.body == original {
			a.printer.Noticef("Edit canceled.")
			return w.reportNoChanges(nil)
		}
		if d.body == previous { // the user has seen the errors, and gives up
			break
		}

		err := a.applyDraft(w, stored, d)
		invalid, isInvalid := errors.AsType[*api.InvalidError](err)
		if !isInvalid { // success, or a failure that editing cannot fix
			return err
		}
		if rejected, err = d.annotate(invalid.Diagnostics); err != nil {
			return err
		}
	}
	return &api.InvalidError{Diagnostics: rejected}
}

// applyDraft replaces a resource with the content of a draft, within a new --timeout.
func (a *app) applyDraft(w *writeCommand, stored *model.Resource, d *draft) error {
	id := stored.ID()
	// The input has no name, because the result would refer to a file that is gone.
	edited, diags := manifest.LoadOne(manifest.Input{Data: []byte(d.header + d.body)}, id)
	if edited != nil && edited.ID() != id {
		diags = slices.Insert(diags, 0, edited.FieldError("metadata", "the kind, name and VPC cannot be changed",
			fmt.Sprintf("restore them to %s; to create a copy, use apply", id)))
	}
	if diags.HasErrors() {
		return &api.InvalidError{Diagnostics: diags}
	}

	ctx, cancel := a.withTimeout(w.cmd.Context())
	defer cancel()
	b, err := a.openBackend(ctx, withSouthbound)
	if err != nil {
		return err
	}
	defer b.Close()

	// The version makes the write fail if someone else has changed the resource while the editor was open.
	replace := func(ctx context.Context, writer backend) (*api.Result, error) {
		return writer.Replace(ctx, edited, model.Version(stored), w.wait)
	}
	result, err := w.run(ctx, b, change{execute: replace, warnings: diags})
	if err == nil {
		a.noteNewImplicitDeny([]*model.Resource{edited}, listResultChanges(result))
	}
	return err
}
