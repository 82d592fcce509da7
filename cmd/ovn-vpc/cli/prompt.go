package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file asks the user to approve a change on a terminal. writeCommand.run (write.go) decides when.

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

	// With "-f -", standard input carries the specs, and cannot carry an answer.
	readsStdin := slices.Contains(paths, "-")
	return w.app.terminal != nil && !w.yes && !w.options.DryRun && !readsStdin
}

// askApproval shows a planned change and returns nil if the user answers yes, or if the question is empty.
func (w *writeCommand) askApproval(planned *api.Result, question string) error {
	if question == "" {
		return nil
	}

	resume := w.app.status.pause()
	defer resume()
	printer := &view.Printer{Out: bufio.NewWriter(w.app.terminal), Err: w.app.terminal, Color: w.app.printer.Color}
	printer.PrintPlannedResult(planned)
	printer.Printf("%s [y/N] ", question)
	if err := printer.Out.Flush(); err != nil {
		return fmt.Errorf("showing the plan: %w", err)
	}

	line, err := bufio.NewReader(w.app.stdin).ReadString('\n')
	if err != nil { // the end of input, or Ctrl-C
		printer.Noticef("")
	}
	answer := strings.ToLower(strings.TrimSpace(line))
	isYes := answer == "y" || answer == "yes"
	if err != nil || !isYes {
		return errDeclined
	}
	return nil
}

// askAboutDeletions is a change.ask for changes that need approval only if they delete resources, or move the guests
// of a protected VPC.
func askAboutDeletions(planned *api.Result) string {
	if n := len(listDeletions(planned)); n > 0 {
		return fmt.Sprintf("Delete %s?", view.FormatCount(n, "resource"))
	}
	if len(planned.Diagnostics.FilterByCode(diag.CodeProtected)) > 0 {
		return "Move the guests?"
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
