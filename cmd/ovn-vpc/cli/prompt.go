package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

var errDeclined = errors.New("canceled: nothing was changed")

// findTerminal returns the stream for prompts, or nil if nobody can see and answer them.
func findTerminal(stdin io.Reader, stdout, stderr io.Writer) io.Writer {
	for _, stream := range []io.Writer{stderr, stdout} {
		if isTerminal(stdin) && isTerminal(stream) {
			return stream
		}
	}
	return nil
}

// isInteractive reports whether the command should ask for approval.
func (w *writeCommand) isInteractive() bool {
	paths, _ := w.cmd.Flags().GetStringArray("filename") // not every command has the flag
	return w.app.terminal != nil && !w.yes && !w.options.DryRun && !slices.Contains(paths, "-")
}

// askApproval shows a planned change and returns nil if the user answers yes, or if the question is empty.
func (w *writeCommand) askApproval(ctx context.Context, b backend, planned *api.Result, question string) error {
	if question == "" {
		return nil
	}
	resume := w.app.status.pause()
	defer resume()
	printer := &view.Printer{Out: bufio.NewWriter(w.app.terminal), Err: w.app.terminal, Color: w.app.printer.Color}
	printer.PrintPlannedResult(planned)
	if warning := describeActiveDeletions(ctx, b, planned); warning != "" {
		printer.Printf("%s\n", warning)
	}
	printer.Printf("%s [y/N] ", question)
	if err := printer.Out.Flush(); err != nil {
		return fmt.Errorf("showing the plan: %w", err)
	}
	line, err := bufio.NewReader(w.app.stdin).ReadString('\n')
	if err != nil { // the end of input, or Ctrl-C
		printer.Noticef("")
	}
	if answer := strings.ToLower(strings.TrimSpace(line)); err != nil || answer != "y" && answer != "yes" {
		return errDeclined
	}
	return nil
}

// askAboutDeletions is a change.ask for changes that need approval only if they delete resources.
func askAboutDeletions(planned *api.Result) string {
	if n := len(listDeletions(planned)); n > 0 {
		return fmt.Sprintf("Delete %s?", view.FormatCount(n, "resource"))
	}
	return ""
}

func listDeletions(result *api.Result) (ids []model.ID) {
	for _, c := range listResultChanges(result) {
		if c.Action == api.ActionDelete {
			ids = append(ids, c.ID())
		}
	}
	return ids
}

// describeActiveDeletions returns a warning if a change deletes attachments that are up, and "" otherwise.
func describeActiveDeletions(ctx context.Context, b backend, planned *api.Result) string {
	deleted, vpcs := map[model.ID]bool{}, map[string]bool{}
	for _, id := range listDeletions(planned) {
		if id.Kind == model.KindAttachment {
			deleted[id], vpcs[id.VPC] = true, true
		}
	}
	var up []string
	for _, vpc := range slices.Sorted(maps.Keys(vpcs)) {
		objects, err := b.Get(ctx, api.Filter{Kind: model.KindAttachment, VPC: vpc})
		if err != nil {
			return fmt.Sprintf("warning: cannot check whether the attachments to delete are up: %v", err)
		}
		for _, o := range objects {
			if status, ok := o.Status.(*model.AttachmentStatus); ok && deleted[o.Resource.ID()] && status.Up != nil && *status.Up {
				up = append(up, qualifiedName(o.Resource.ID()))
			}
		}
	}
	if len(up) == 0 {
		return ""
	}
	return "warning: these attachments are up, and their guests will be disconnected: " + diag.Abbreviate(up)
}
