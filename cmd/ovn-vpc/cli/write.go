package cli

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// writeCommand holds the flags that are shared by the commands that change resources.
type writeCommand struct {
	app *app
	cmd *cobra.Command

	wait    api.Wait          // --wait
	options api.ChangeOptions // what flags such as --dry-run and --message ask of the backend
	yes     bool              // --yes

	// parseFlags turns --keep-closed and --allow-open into options.Openings.
	keepClosed bool
	allowOpen  []string
}

// change is one backend call that changes resources, such as Apply or Delete, for writeCommand.run.
type change struct {
	// execute makes the call on writer, a backend that has the command's options. If the user is asked,
	// execute is called twice, first with a writer that only makes dry runs.
	execute func(ctx context.Context, writer backend) (*api.Result, error)
	// warnings were found while loading the input. They are printed with the result.
	warnings diag.Diagnostics
	// ask, if not nil, returns the question to ask on a terminal about a planned change, or "" to proceed without one.
	ask func(planned *api.Result) string
}

// newWriteCommand adds --dry-run, --message, --wait, the flags of the checks and -o to a command.
// -o accepts text, json and the extra formats.
func (a *app) newWriteCommand(cmd *cobra.Command, extraFormats ...string) *writeCommand {
	w := &writeCommand{app: a, cmd: cmd, options: api.ChangeOptions{Report: true}}
	addDryRunFlag(cmd, &w.options.DryRun)
	cmd.Flags().StringVarP(&w.options.Message, "message", "m", "", "Reason for the change, for the history and the audit trail")
	registerCompletion(cmd, "message", cobra.NoFileCompletions)
	addWaitFlag(cmd, &w.wait)
	a.addOverrideFlag(cmd)
	w.addOpeningFlags()
	a.addOutputFlag(cmd, append([]string{outputText, outputJSON}, extraFormats...)...)
	return w
}

func addDryRunFlag(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "Check the change and print the plan, but write nothing")
	flag := cmd.Flags().Lookup("dry-run")
	flag.Value = dryRunValue{flag.Value}
}

// dryRunValue is a boolean flag that also accepts the values of kubectl's --dry-run.
type dryRunValue struct{ pflag.Value }

func (dryRunValue) IsBoolFlag() bool { return true }

func (v dryRunValue) Set(text string) error {
	kubectl := map[string]string{"client": "true", "server": "true", "none": "false"}
	if v.Value.Set(cmp.Or(kubectl[text], text)) != nil {
		return errors.New("omit the value, or use one of true, false, client, server, none")
	}
	return nil
}

// addYesFlag is for commands that set change.ask.
func (w *writeCommand) addYesFlag() {
	w.cmd.Flags().BoolVarP(&w.yes, "yes", "y", false, "Do not ask for approval on a terminal")
}

// addOpeningFlags adds the flags that limit the traffic that a change may open.
func (w *writeCommand) addOpeningFlags() {
	flags := w.cmd.Flags()
	flags.BoolVar(&w.keepClosed, "keep-closed", false, "Reject the change if it opens traffic that is not listed in --allow-open")
	flags.StringArrayVar(&w.allowOpen, "allow-open", nil,
		"Traffic that the change may open, such as 'shop: group/app -> db tcp 3306'; implies --keep-closed; can be repeated")
	registerCompletion(w.cmd, "allow-open", cobra.NoFileCompletions)
}

// setRun sets the command's function. fn runs only if the shared flags are valid, and is limited by --timeout.
func (w *writeCommand) setRun(fn func(ctx context.Context, args []string) error) {
	w.cmd.RunE = w.app.runWithTimeout(func(ctx context.Context, args []string) error {
		if err := w.parseFlags(); err != nil {
			return err
		}
		return fn(ctx, args)
	})
}

func (w *writeCommand) parseFlags() error {
	if err := api.CheckMessage(w.options.Message); err != nil {
		return usageErrorf("invalid --message: %w", err)
	}

	var allowed []api.Opening
	for _, value := range w.allowOpen {
		opening, err := api.ParseOpening(value)
		if err != nil {
			return usageErrorf("--allow-open: %w", err)
		}
		allowed = append(allowed, opening)
	}

	// A nil Openings lets the change open any traffic. A pointer to an empty list lets it open none.
	if w.keepClosed || len(allowed) > 0 {
		w.options.Openings = &allowed
	}
	return nil
}

// run asks for approval if necessary, makes the change with the shared flags, and prints its result.
// The result may be nil, and may accompany an error.
//
// For an approval, it shows a dry run first, and then passes the digest of that plan with the real change.
// If someone else's write has altered the plan while the user was reading it, the change fails.
func (w *writeCommand) run(ctx context.Context, b backend, c change) (*api.Result, error) {
	options := w.options
	options.ApprovePrune = w.yes // matters only in a VPC with deletion protection

	if c.ask != nil && w.isInteractive() {
		options.ApprovePrune = true // the user is asked about every deletion and move, and the digest prevents others
		options.DryRun = true
		planned, err := c.executeWith(ctx, b, options)
		if err != nil {
			return nil, err
		}
		if err := w.askApproval(planned, c.ask(planned)); err != nil {
			return nil, err
		}

		options.DryRun = false
		options.PlanDigest = planned.PlanDigest

		// Start a new time limit, because the time at the prompt must not count.
		var cancel context.CancelFunc
		ctx, cancel = w.app.withTimeout(w.cmd.Context())
		defer cancel()
	}

	result, err := c.executeWith(ctx, b, options)
	return result, w.app.reportResult(result, err)
}

// executeWith makes the call with the given options, and adds c.warnings to its diagnostics.
func (c change) executeWith(ctx context.Context, b backend, options api.ChangeOptions) (*api.Result, error) {
	result, err := c.execute(ctx, withOptions(b, options))
	if result != nil {
		result.Diagnostics = mergeDiagnostics(c.warnings, result.Diagnostics)
	}
	return result, prependWarnings(c.warnings, err)
}

// reportNoChanges prints the result for an empty input.
func (w *writeCommand) reportNoChanges(warnings diag.Diagnostics) error {
	return w.app.reportResult(&api.Result{VPCs: []api.VPCResult{}, Diagnostics: warnings, DryRun: w.options.DryRun}, nil)
}
