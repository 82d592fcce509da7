package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const waitLong = `Wait until resources are up, deleted or created.

Select the resources by name or address as in "ovn-vpc get", with -l, or with --all.

    up      All are up at the same time. They must exist already. An attachment
            is up if it is enabled and a responsive chassis has bound it, a gateway
            if its active chassis is alive and has no failed uplink, and a
            peering if it is active.
    delete  The resources that matched at the start no longer exist.
    create  Each name exists, or at least one resource matches.

Gateways and the liveness of a chassis need the southbound database (--sb).
After --timeout, the command names the remaining resources and exits with 1.`

const waitExample = `  # Wait until two guests are connected
  ovn-vpc wait attachment web-1 web-2 --vpc shop --for=up --timeout 2m

  # Wait for all attachments with a label
  ovn-vpc wait attachments -l app=web --for=up

  # Wait until a VPC is gone
  ovn-vpc wait vpc/shop --for=delete`

// Values of --for.
const (
	conditionUp     = "up"
	conditionDelete = "delete"
	conditionCreate = "create"
)

// maxPendingShown limits the resources that a timeout error names.
const maxPendingShown = 20

func (a *app) newWaitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "wait KIND {NAME... | -l SELECTOR | --all}",
		Short:             "Wait until resources are up, deleted or created",
		Long:              waitLong,
		Example:           waitExample,
		Args:              a.requireArgs(1, math.MaxInt, "expected KIND NAME..."),
		ValidArgsFunction: a.completeKindsAndNames(kindNames()),
	}

	condition := conditionUp
	addEnumFlag(cmd, &condition, "for", "", "Condition to wait for", conditionUp, conditionDelete, conditionCreate)
	vpc := a.addVPCFlag(cmd, "VPC of the resources")
	selector := addSelectorFlag(cmd)
	all := cmd.Flags().Bool("all", false, "Select all resources of the kind")

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, args []string) error {
		filters, err := parseLookup(args, *vpc, *selector, kindNames())
		if err != nil {
			return err
		}
		switch hasName := filters[0].Name != ""; {
		case hasName && *all:
			return usageErrorf("a name and --all cannot be used together")
		case !hasName && !*all && len(filters[0].Selector) == 0:
			return usageErrorf("expected a name after %q, -l or --all", args[0])
		}

		for _, f := range filters {
			if condition == conditionUp && !canBeUp(f.Kind) {
				kinds := slices.DeleteFunc(model.Kinds(), func(kind model.Kind) bool { return !canBeUp(kind) })
				return usageErrorf("--for=up requires one of the kinds %s: use --for=create to wait for others", formatKinds(kinds))
			}
		}

		b, err := a.openBackend(ctx, withSouthbound)
		if err != nil {
			return err
		}
		defer b.Close()

		w := &waiter{backend: b, condition: condition, filters: filters}
		if err := w.selectTargets(ctx); err != nil {
			return err
		}
		return a.runWait(ctx, w)
	})
	return cmd
}

func canBeUp(kind model.Kind) bool {
	info, _ := kind.Info()
	if info.NewStatus == nil {
		return false
	}
	_, ok := info.NewStatus().(model.UpReporter)
	return ok
}

func formatKinds(kinds []model.Kind) string {
	names := make([]string, len(kinds))
	for i, kind := range kinds {
		names[i] = strings.ToLower(string(kind))
	}
	return strings.Join(names, ", ")
}

// runWait checks the condition after each change. It also checks at an interval, because a watch does
// not report changes of the southbound database.
func (a *app) runWait(ctx context.Context, w *waiter) error {
	a.status.set("waiting for the condition " + w.condition)
	progress, readErr := w.check(ctx)
	if readErr != nil {
		return readErr
	}

	if len(progress.pending) > 0 {
		for _, err := range watchBatches(ctx, w.backend, w.filters) {
			if err != nil {
				return err
			}
			latest, err := w.check(ctx)
			if errors.As(err, new(*api.NotFoundError)) {
				return err
			}

			// Other errors do not end the wait, because the connection may come back. Remember the last
			// error for the timeout message, unless the end of the wait has caused it.
			if err == nil {
				progress = latest
			}
			if ctx.Err() == nil {
				readErr = err
			}
			if len(progress.pending) == 0 {
				break
			}
		}
	}

	for _, id := range progress.met {
		a.printer.Printf("%s condition met\n", formatRef(id))
	}
	if len(progress.pending) == 0 {
		return nil
	}

	pending := progress.pending
	if more := len(pending) - maxPendingShown; more > 0 {
		pending = append(pending[:maxPendingShown], fmt.Sprintf("and %d more", more))
	}
	if readErr != nil {
		pending = append(pending, fmt.Sprintf("the last check failed: %v", readErr))
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return errors.New(strings.Join(pending, "; "))
	}
	return fmt.Errorf("timed out after %s: %s", a.flags.timeout, strings.Join(pending, "; "))
}

// waiter evaluates the condition of the wait command.
type waiter struct {
	backend   backend
	condition string
	filters   []api.Filter
	targets   []model.ID // the resources that matched at the start; unused for conditionCreate
}

// waitProgress is the result of one check.
type waitProgress struct {
	met     []model.ID
	pending []string // one sentence for each resource that does not meet the condition
}

// selectTargets finds the resources to wait for.
func (w *waiter) selectTargets(ctx context.Context) error {
	if err := resolveAddresses(ctx, w.backend, w.filters); err != nil {
		return err
	}
	if w.condition == conditionCreate { // the resources need not exist yet
		return nil
	}

	found, err := lookUp(ctx, w.backend, w.filters)
	if err != nil {
		return err
	}

	for i, f := range w.filters {
		// Later checks must still find a target that has lost its label or address. It would otherwise
		// look deleted.
		w.filters[i].Selector = nil
		w.filters[i].Address = ""
		if err := checkUnambiguous(f, found.objects); err != nil {
			return err
		}
	}
	for _, o := range found.objects {
		w.targets = append(w.targets, o.Resource.ID())
	}

	if w.condition == conditionDelete { // a missing resource already meets the condition
		return nil
	}
	if err := found.checkMissing(ctx, w.backend); err != nil {
		return err
	}
	if len(w.targets) == 0 {
		return errors.New("no matching resources found")
	}
	return nil
}

// check reads the current state. It returns an *api.NotFoundError if a target can no longer come up.
func (w *waiter) check(ctx context.Context) (progress waitProgress, err error) {
	found, err := lookUp(ctx, w.backend, w.filters)
	if err != nil || w.condition == conditionCreate {
		return checkCreated(found), err
	}

	statuses := map[model.ID]any{}
	for _, o := range found.objects {
		statuses[o.Resource.ID()] = o.Status
	}

	for _, id := range w.targets {
		status, exists := statuses[id]
		problem := ""
		if w.condition == conditionUp && !exists {
			return progress, fmt.Errorf("%w: it was deleted while waiting", &api.NotFoundError{ID: id})
		} else if w.condition == conditionDelete && exists {
			problem = "still exists"
		} else if reporter, ok := status.(model.UpReporter); ok && reporter.DownReason() != "" {
			problem = "is not up: " + reporter.DownReason()
		}

		if problem == "" {
			progress.met = append(progress.met, id)
		} else {
			progress.pending = append(progress.pending, formatRef(id)+" "+problem)
		}
	}
	return progress, nil
}

func checkCreated(found lookupResult) (progress waitProgress) {
	for _, o := range found.objects {
		progress.met = append(progress.met, o.Resource.ID())
	}
	for _, f := range found.unmatched {
		if f.Name != "" {
			progress.pending = append(progress.pending, formatRef(filterToID(f))+" does not exist")
		} else if f.Address != "" {
			progress.pending = append(progress.pending, "no matching resource has the address "+f.Address)
		}
	}
	if len(progress.met)+len(progress.pending) == 0 {
		progress.pending = []string{"no matching resource exists"}
	}
	return progress
}
