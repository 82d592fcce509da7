package cli

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const confirmLong = `Confirm a change that was applied with --confirm-within, so that it is not rolled
back.

The command fails with exit code 4 if no change awaits confirmation, or if the
deadline has passed and the change can be rolled back.`

const confirmExample = `  # Keep the pending change to VPC "shop"
  ovn-vpc confirm shop`

const confirmPollInterval = 500 * time.Millisecond

func (a *app) newConfirmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "confirm VPC",
		Short:   "Confirm a change that was applied with --confirm-within",
		Long:    confirmLong,
		Example: confirmExample,
	}

	vpc := a.addRequiredVPCArg(cmd)
	var options api.ChangeOptions
	addDryRunFlag(cmd, &options.DryRun)
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()

		change, err := withOptions(b, options).Confirm(ctx, *vpc)
		if err != nil {
			return err
		}

		a.printOutput(change, func() {
			if options.DryRun {
				a.printer.Printf("VPC %s: revision %d would be confirmed.\n%s\n", change.VPC, change.Number, view.DryRunNotice)
			} else {
				a.printer.Printf("VPC %s: revision %d confirmed.\n", change.VPC, change.Number)
			}
		})
		return nil
	})
	return cmd
}

// confirmTimeout is the value of apply's --confirm-within. Zero means that no confirmation is required.
type confirmTimeout time.Duration

func (t *confirmTimeout) Type() string { return "duration" }

func (t *confirmTimeout) String() string {
	if *t == 0 {
		return ""
	}
	return time.Duration(*t).String()
}

func (t *confirmTimeout) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < api.MinConfirm || d > api.MaxConfirm || d%time.Second != 0 {
		return fmt.Errorf("must be a whole number of seconds between %s and %s", api.MinConfirm, api.MaxConfirm)
	}
	*t = confirmTimeout(d)
	return nil
}

// awaitConfirmations is the last step of "apply --confirm-within". It waits until all changes are confirmed,
// for example by "ovn-vpc confirm" in another terminal. When the deadline passes or ctx is canceled,
// it rolls back the unconfirmed changes and returns an error for each.
func (a *app) awaitConfirmations(ctx context.Context, b backend, changes []api.Unconfirmed) error {
	if len(changes) == 0 {
		a.printer.Noticef("No changes require confirmation.")
		return nil
	}

	// The rollback must happen even if the output is closed. finishCommand handles write errors.
	signal.Ignore(syscall.SIGPIPE)
	_ = a.printer.Out.Flush()
	for _, change := range changes {
		a.printer.Noticef("VPC %s: revision %d will be rolled back in %s unless you run: ovn-vpc confirm %s",
			change.VPC, change.Number, a.flags.confirmWithin, change.VPC)
	}

	ctx, cancel := context.WithTimeout(ctx, a.flags.confirmWithin)
	defer cancel()

	// The changes that are still in effect come first in the error.
	var failed, others []error
	for _, change := range changes {
		if err := a.awaitOrRollBack(ctx, b, change); errors.Is(err, errRollbackFailed) {
			failed = append(failed, err)
		} else {
			others = append(others, err)
		}
	}
	return errors.Join(append(failed, others...)...)
}

// awaitOrRollBack polls for the confirmation of a change, and rolls it back when ctx is done.
func (a *app) awaitOrRollBack(ctx context.Context, b backend, change api.Unconfirmed) error {
	ticker := time.NewTicker(confirmPollInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
			if state, err := a.pollConfirmation(ctx, b, change); state == changeResolved {
				return err
			}
		}
	}

	// The deadline has passed, or the user has interrupted. The rollback needs a context that is not done.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.flags.timeout)
	defer cancel()
	_, rollbackErr := b.Rollback(ctx, change.VPC, api.RollbackOptions{Unconfirmed: change.Number}, api.WaitNone)

	if rollbackErr == nil {
		history, err := b.History(ctx, change.VPC)
		if err != nil { // for example, the rollback has deleted a new VPC
			return newRolledBackError(change, nil)
		}
		return newRolledBackError(change, history.Entries)
	}

	// Another client may have confirmed or rolled back the change since the last poll.
	state, err := a.pollConfirmation(ctx, b, change)
	if state == changeResolved {
		return err
	}
	return newRollbackFailedError(change, state, rollbackErr)
}

// changeState is what the history says about a change that was applied with --confirm-within.
type changeState int

const (
	changeUnknown  changeState = iota // the history cannot be read
	changePending                     // still in effect, and not confirmed
	changeResolved                    // confirmed or rolled back
)

// pollConfirmation returns the state of a change. It returns an error only if the change was rolled back.
func (a *app) pollConfirmation(ctx context.Context, b backend, change api.Unconfirmed) (changeState, error) {
	history, err := b.History(ctx, change.VPC)
	switch {
	case errors.As(err, new(*api.NotFoundError)): // rolling back a new VPC deletes it
		return changeResolved, newRolledBackError(change, nil)
	case err != nil:
		a.newLogger().Info("cannot read the confirmation status", "vpc", change.VPC, "error", err)
		return changeUnknown, nil
	case history.Unconfirmed != nil && history.Unconfirmed.ID == change.ID:
		return changePending, nil
	case history.RolledBack(&change):
		return changeResolved, newRolledBackError(change, history.Entries)
	}

	a.printer.Noticef("VPC %s: revision %d confirmed.", change.VPC, change.Number)
	return changeResolved, nil
}

// newRolledBackError reports a rollback, and names the resources that it has dropped according to the VPC's history.
func newRolledBackError(change api.Unconfirmed, entries []api.HistoryEntry) error {
	var dropped []string
	for _, e := range entries {
		if e.To != nil && *e.To == change.Number-1 {
			dropped = append(dropped, e.Dropped...)
		}
	}

	text := fmt.Sprintf("VPC %s: revision %d was not confirmed and has been rolled back", change.VPC, change.Number)
	if len(dropped) > 0 {
		text += "; " + view.DescribeDropped(dropped)
	}
	return errors.New(text)
}

// newRollbackFailedError does not wrap the cause, because printError would then show only the diagnostics of the cause.
func newRollbackFailedError(change api.Unconfirmed, state changeState, cause error) error {
	verb := "is still"
	if state == changeUnknown {
		verb = "may still be" // a server may have rolled it back
	}
	fix := fmt.Sprintf(`remove the cause and run "%s", or keep the change with "ovn-vpc confirm %s"`, change.RollbackCommand(), change.VPC)
	return fmt.Errorf("VPC %s: revision %d %s in effect, because %w (%s): %s",
		change.VPC, change.Number, verb, errRollbackFailed, fix, cause.Error())
}
