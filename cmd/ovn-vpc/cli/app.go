package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// app holds the streams, flags and state of one invocation.
type app struct {
	stdin        io.Reader
	printer      *view.Printer
	getenv       func(string) string
	showProgress bool      // standard error is a terminal
	terminal     io.Writer // shows prompts; nil if the command is not interactive

	flags         globalFlags
	output        string           // value of -o
	commandPath   string           // current command, for the usage hint in errors
	started       bool             // the command line was parsed successfully
	awaitsChassis bool             // --wait hv, which needs the southbound database
	skipped       diag.Diagnostics // corrupt records that were already reported
	unknownKinds  []model.Kind     // already reported by warnUnknownKind
}

func newApp(stdin io.Reader, stdout, stderr io.Writer, getenv func(string) string) *app {
	color := isTerminal(stdout) && getenv("NO_COLOR") == "" && getenv("TERM") != "dumb"
	return &app{
		stdin:        stdin,
		printer:      &view.Printer{Out: bufio.NewWriter(stdout), Err: stderr, Color: color},
		getenv:       getenv,
		showProgress: isTerminal(stderr),
		flags:        globalFlags{isSet: func(string) bool { return false }},
	}
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// runWithTimeout returns a RunE function that validates the common flags and then calls fn with a
// context that expires after --timeout.
func (a *app) runWithTimeout(fn func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		a.started, a.commandPath = true, cmd.CommandPath()
		if err := cmp.Or(a.flags.validate(), rejectEmptyFlags(cmd)); err != nil {
			return err
		}
		wait := cmd.Flags().Lookup("wait")
		a.awaitsChassis = wait != nil && wait.Value.String() == string(api.WaitHV)
		ctx, cancel := context.WithTimeout(cmd.Context(), a.flags.timeout)
		defer cancel()
		return fn(ctx, args)
	}
}

// newLogger returns the logger for commands. It logs warnings; each -v adds one level.
func (a *app) newLogger() *slog.Logger {
	level := slog.LevelWarn - slog.Level(4*min(a.flags.verbose, 2))
	return slog.New(slog.NewTextHandler(a.printer.Err, &slog.HandlerOptions{Level: level}))
}

// newServiceLogger returns the logger for the server and the agent. They run unattended, so it logs
// at info level by default.
func (a *app) newServiceLogger(format string) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelInfo - slog.Level(4*min(a.flags.verbose, 1))}
	if format == outputJSON {
		return slog.New(slog.NewJSONHandler(a.printer.Err, options))
	}
	return slog.New(slog.NewTextHandler(a.printer.Err, options))
}

// newProgressFunc returns a callback that shows the progress of a multi-transaction change.
// It returns nil if standard error is not a terminal.
func (a *app) newProgressFunc() func(done, total int) {
	if !a.showProgress {
		return nil
	}
	return func(done, total int) {
		if total < 2 {
			return
		}
		line := fmt.Sprintf("\r%d of %d transactions", done, total)
		if done == total {
			line += "\n"
		}
		_, _ = io.WriteString(a.printer.Err, line)
	}
}

// warnUnknownKind reports that the resources of a kind are skipped, at most once per invocation.
func (a *app) warnUnknownKind(id model.ID) {
	if !slices.Contains(a.unknownKinds, id.Kind) {
		a.unknownKinds = append(a.unknownKinds, id.Kind)
		a.printer.PrintWarning(diag.Diagnostic{Severity: diag.LevelWarning,
			Problem: "skipping resources of unknown kind " + diag.Quote(string(id.Kind)), Fix: "upgrade ovn-vpc to the server's version"})
	}
}

// warnSkipped reports a skipped corrupt record, at most once per invocation.
func (a *app) warnSkipped(d diag.Diagnostic) {
	if !slices.Contains(a.skipped, d) {
		a.skipped = append(a.skipped, d)
		a.printer.PrintWarning(d)
	}
}
