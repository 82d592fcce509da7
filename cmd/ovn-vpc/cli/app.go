package cli

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// app holds the streams, flags and state of one invocation.
type app struct {
	stdin    io.Reader
	printer  *view.Printer
	getenv   func(string) string
	status   *statusLine
	terminal io.Writer // shows prompts; nil if the command is not interactive

	flags       globalFlags
	configPaths []string          // the default configuration files
	sources     map[string]string // the origins of the connection settings; nil before resolveConnection

	output        string // value of -o
	commandPath   string // current command, for the usage hint in errors
	started       bool   // the command line was parsed successfully
	awaitsChassis bool   // --wait hv, which needs the southbound database
	showsQuotas   bool   // the command prints the status of a VPC, so a local backend must count its quotas

	skipped      diag.Diagnostics // corrupt records that were already reported
	unknownKinds []model.Kind     // already reported by warnUnknownKind
}

func newApp(stdin io.Reader, stdout, stderr io.Writer, getenv func(string) string) *app {
	color := isTerminal(stdout) && getenv("NO_COLOR") == "" && getenv("TERM") != "dumb"
	status := newStatusLine(stderr)
	return &app{
		stdin:   inputReader{status, stdin},
		printer: &view.Printer{Out: bufio.NewWriter(resultWriter{status, stdout}), Err: noticeWriter{status, stderr}, Color: color},
		getenv:  getenv,
		status:  status,
		flags:   globalFlags{isSet: func(string) bool { return false }},
	}
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// runWithTimeout returns the RunE function of a command that uses a server or a database. It is like
// runOffline, but resolves the connection settings before it calls fn.
func (a *app) runWithTimeout(fn func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return a.runPrepared(func() error { return a.resolveConnection(roleClient) }, fn)
}

// runOffline returns a RunE function that validates the common flags and then calls fn with a
// context from withTimeout. On a terminal, it shows the progress of a slow command. It does not read
// the configuration file, so that a broken one stops only the commands that connect.
func (a *app) runOffline(fn func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return a.runPrepared(func() error { return nil }, fn)
}

// runPrepared implements runWithTimeout and runOffline. It calls prepare before the time limit starts.
func (a *app) runPrepared(prepare func() error, fn func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		a.started = true
		a.commandPath = cmd.CommandPath()
		if err := cmp.Or(a.flags.validate(), rejectEmptyFlags(cmd)); err != nil {
			return err
		}
		if err := prepare(); err != nil {
			return err
		}

		wait := cmd.Flags().Lookup("wait")
		a.awaitsChassis = wait != nil && wait.Value.String() == string(api.WaitHV)

		a.status.start(a.commandPath)
		defer a.status.stop()
		ctx, cancel := a.withTimeout(cmd.Context())
		defer cancel()
		return fn(ctx, args)
	}
}

// serverGrace lets a server's limit of 30 seconds expire before the default of --timeout. Only the
// server knows whether a change that has timed out was committed.
const serverGrace = 5 * time.Second

// withTimeout returns a context that expires after --timeout, and whose progress appears in the status
// line. Unless the user has set the flag, the limit starts again with each step of progress.
func (a *app) withTimeout(parent context.Context) (context.Context, context.CancelFunc) {
	parent = progress.WithObserver(parent, a.status.set)
	if a.flags.isSet("timeout") {
		return context.WithTimeout(parent, a.flags.timeout)
	}

	timeout := a.flags.timeout
	if a.flags.server != "" {
		timeout += serverGrace
	}

	ctx, cancel := progress.WithTimeout(parent, timeout)
	return progress.WithObserver(ctx, func(string) { ctx.Restart() }), cancel
}

// logLevelStep is the distance between two adjacent levels of package slog, such as warn and info.
const logLevelStep = 4

// newLogger returns the logger for commands. It logs warnings; each -v adds one level.
func (a *app) newLogger() *slog.Logger {
	level := slog.LevelWarn - slog.Level(logLevelStep*min(a.flags.verbose, 2))
	return slog.New(slog.NewTextHandler(a.printer.Err, &slog.HandlerOptions{Level: level}))
}

// newServiceLogger returns the logger for the server and the agent. They run unattended, so it logs
// at info level by default.
func (a *app) newServiceLogger(format string) *slog.Logger {
	options := &slog.HandlerOptions{
		Level:       slog.LevelInfo - slog.Level(logLevelStep*min(a.flags.verbose, 1)),
		ReplaceAttr: timeInUTC,
	}
	if format == outputJSON {
		return slog.New(slog.NewJSONHandler(a.printer.Err, options))
	}
	return slog.New(slog.NewTextHandler(a.printer.Err, options))
}

// timeInUTC converts a time of a log line to UTC, so that the lines of several servers sort by time,
// whatever their time zones are.
func timeInUTC(_ []string, attr slog.Attr) slog.Attr {
	if attr.Value.Kind() == slog.KindTime {
		return slog.Time(attr.Key, attr.Value.Time().UTC())
	}
	return attr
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
