package cli

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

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

The resource keeps its manager. Applying its original file again undoes the edit.`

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

// findEditable returns the only resource that matches a filter with a name. It rejects built-in resources.
func findEditable(ctx context.Context, b backend, f api.Filter) (*model.Resource, error) {
	if isBuiltin(filterToID(f)) {
		return nil, usageErrorf("%s is built in and cannot be changed", filterToID(f))
	}

	objects, err := b.Get(ctx, f)
	if err != nil {
		return nil, err
	}
	if len(objects) == 1 {
		return objects[0].Resource, nil
	}

	if objects, err = b.Get(ctx, api.Filter{Kind: f.Kind, VPC: f.VPC}); err != nil { // to suggest names
		return nil, err
	}
	object, err := matchObject(f, objects)
	return object.Resource, err
}

// maxRetryDelay limits the random delay of retryIfModified.
const maxRetryDelay = 100 * time.Millisecond

// maxRejections limits how often retryIfModified tries with the same version of a resource. The CLI computes
// the version from the fields that it knows. If a newer server stores more fields, the versions never match,
// and retrying cannot help. A real conflict looks different: the next read nearly always has a new version.
const maxRejections = 10

// retryIfModified reads the resource that a filter names, and passes it to a conditional write.
// It starts over if the resource changes in between.
func (a *app) retryIfModified(ctx context.Context, b backend, f api.Filter,
	write func(stored *model.Resource) (*api.Result, error)) (*api.Result, error) {
	rejections := map[string]int{} // by version
	for {
		stored, err := findEditable(ctx, b, f)
		if err != nil {
			return nil, err
		}
		f.VPC = stored.Metadata.VPC // a retry must not find the same name in another VPC

		result, err := write(stored)
		if !errors.Is(err, api.ErrModified) {
			return result, err
		}

		version := model.Version(stored)
		rejections[version]++
		if rejections[version] == maxRejections {
			return nil, fmt.Errorf("%s seems to have fields that this CLI does not know (upgrade it to the server's version)", stored.ID())
		}

		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(rand.N(maxRetryDelay)):
			a.newLogger().Info("retrying", "error", err)
		}
	}
}

// editResource runs an edit. If that fails after the user has changed the file, it keeps the file.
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
	if err != nil && d.body != original.String() && d.body != "" {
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
		invalid, ok := errors.AsType[*api.InvalidError](err)
		if !ok {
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

	result, err := w.run(ctx, b, change{warnings: diags, execute: func(ctx context.Context, b backend) (*api.Result, error) {
		return b.Replace(ctx, edited, model.Version(stored), w.wait)
	}})
	if err == nil {
		a.noteNewImplicitDeny([]*model.Resource{edited}, listResultChanges(result))
	}
	return err
}
