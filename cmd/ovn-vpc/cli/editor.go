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

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const draftHeader = `# Edit the resource, then save the file and close the editor.
# To cancel, leave the file unchanged or empty it.
`

// draft is a temporary file in which the user edits a resource.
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
	data, err := os.ReadFile(d.path)
	if err != nil {
		return err
	}
	d.header = string(regexp.MustCompile(`\A(\s*#.*)*\s*(\n|\z)|\A`).Find(data))
	d.body = string(data[len(d.header):])
	return nil
}

// annotate replaces the header with a list of errors. It returns the errors with their new positions.
func (d *draft) annotate(diags diag.Diagnostics) (diag.Diagnostics, error) {
	const intro = "# The resource was not changed. Fix these errors, or close the editor to give up:\n"
	shift := 1 + len(diags) - strings.Count(d.header, "\n")
	diags, d.header = slices.Clone(diags), intro
	for i, found := range diags {
		position := ""
		if found.Line > 0 {
			diags[i].File, diags[i].Line = d.path, found.Line+shift
			position = fmt.Sprintf("line %d: ", diags[i].Line)
		}
		d.header += "#   " + position + strings.Join(strings.Fields(found.String()), " ") + "\n"
	}
	return diags, d.save()
}

// runEditor lets the user edit a draft, and loads the result.
func (a *app) runEditor(ctx context.Context, d *draft) error {
	editor := cmp.Or(a.getenv("OVN_VPC_EDITOR"), a.getenv("VISUAL"), a.getenv("EDITOR"), defaultEditor)
	cmd := newEditorCommand(ctx, editor, d.path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stderr, os.Stderr // standard output is for the result
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Second
	resume := a.status.pause()
	defer resume()
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("the editor %q failed: %w (choose one with $EDITOR)", editor, err)
	}
	return errors.Join(err, d.load())
}
