package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const draftHeader = `# Edit the resource, then save the file and close the editor.
# To cancel, leave the file unchanged or empty it.
`

// draft is a temporary file in which the user of "ovn-vpc edit" changes a resource; see editUntilValid.
type draft struct {
	path string
	// header holds the comments and blank lines at the top of the file, and body the rest.
	header, body string
}

func newDraft(body string) (*draft, error) {
	f, err := os.CreateTemp("", "ovn-vpc-edit-*.yaml")
	if err != nil {
		return nil, fmt.Errorf("creating a file to edit: %w", err)
	}
	d := &draft{path: f.Name(), header: draftHeader, body: body}
	return d, errors.Join(f.Close(), d.save())
}

func (d *draft) save() error { return os.WriteFile(d.path, []byte(d.header+d.body), 0o600) }

func (d *draft) load() error {
	data, err := textfile.Read(d.path, manifest.MaxFileSize)
	if err != nil {
		return err
	}

	// This matches the comment lines and blank lines at the start of the file, or else the empty string.
	leadingComments := regexp.MustCompile(`\A(\s*#.*)*\s*(\n|\z)|\A`)
	d.header = string(leadingComments.Find(data))
	d.body = string(data[len(d.header):])
	return nil
}

// annotate replaces the header with a list of errors. It returns the errors with their new positions.
func (d *draft) annotate(diags diag.Diagnostics) (diag.Diagnostics, error) {
	const intro = "# The resource was not changed. Fix these errors, or close the editor to give up:\n"

	// The new header has the intro and one line for each error, so the lines of the body move.
	shift := 1 + len(diags) - strings.Count(d.header, "\n")

	diags = slices.Clone(diags)
	d.header = intro
	for i, found := range diags {
		position := ""
		if found.Line > 0 {
			diags[i].File = d.path
			diags[i].Line = found.Line + shift
			position = fmt.Sprintf("line %d: ", diags[i].Line)
		}
		oneLine := diag.Escape(strings.Join(strings.Fields(found.String()), " "))
		d.header += "#   " + position + oneLine + "\n"
	}
	return diags, d.save()
}

// runEditor lets the user edit a draft, and loads the result.
func (a *app) runEditor(ctx context.Context, d *draft) error {
	editor := cmp.Or(a.getenv("OVN_VPC_EDITOR"), a.getenv("VISUAL"), a.getenv("EDITOR"), defaultEditor)
	cmd := newEditorCommand(ctx, editor, d.path)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stderr // standard output is for the result
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Second

	resume := a.status.pause()
	defer resume()
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("the editor %q failed: %w (choose one with $EDITOR)", editor, err)
	}

	// Load the file even if the editor has failed, so that editResource keeps what the user has saved.
	return errors.Join(err, d.load())
}
