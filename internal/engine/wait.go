package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// A committed change is not yet in effect. OVN shows its progress with three counters in the NB_Global row:
//
//	nb_cfg   a writer increments it, for example to 7
//	sb_cfg   becomes 7 when ovn-northd has written that state to the southbound database (api.WaitSB)
//	hv_cfg   becomes 7 when all chassis have applied it
//
// One dead chassis holds back hv_cfg. So api.WaitHV prefers the counters of the individual chassis in the
// southbound database, and waits only for those that the change concerns (wait_scope.go).

// progressTimeout limits the reads that explain an unfinished wait.
const progressTimeout = 2 * time.Second

// Bump increments nb_cfg and returns the new value. Awaiting it awaits all earlier changes.
func (e *Engine) Bump(ctx context.Context) (nbCfg int, err error) {
	if e.DryRun {
		return 0, nil
	}

	nbCfg, err = e.NB.Commit(ctx, txn.Transaction{}, true)
	if lost, ok := errors.AsType[*nbdb.UnknownOutcomeError](err); ok {
		err = lostBumpError{lost}
	}
	if err != nil {
		return 0, fmt.Errorf("incrementing nb_cfg: %w", err)
	}
	return nbCfg, nil
}

// lostBumpError rewords a lost reply to Bump. Reads increment nb_cfg too, so their errors must not mention a commit.
type lostBumpError struct{ lost *nbdb.UnknownOutcomeError }

func (e lostBumpError) Error() string { return "no response from the database: " + e.lost.Err.Error() }

func (e lostBumpError) Unwrap() error { return e.lost }

// waitFor is awaitOrFail after a write.
func (e *Engine) waitFor(ctx context.Context, wait api.Wait, nbCfg int, scope api.WaitScope) error {
	if err := e.awaitOrFail(ctx, wait, nbCfg, scope); err != nil {
		return fmt.Errorf("the change is in the northbound database, but waiting for %s failed: %w", wait, err)
	}
	return nil
}

// awaitOrFail is Await for the CLI: it returns an error that names the lagging components.
func (e *Engine) awaitOrFail(ctx context.Context, wait api.Wait, nbCfg int, scope api.WaitScope) error {
	pending, err := e.Await(ctx, wait, nbCfg, scope)
	if pending != nil {
		return fmt.Errorf("%s: %w", pending, context.DeadlineExceeded)
	}
	return err
}

// Await waits until the change with this nb_cfg has propagated, or all earlier changes if nbCfg is 0.
// If the context's deadline passes first, it returns the progress so far and no error. Without
// a southbound database, api.WaitHV ignores the scope and waits for all chassis.
func (e *Engine) Await(ctx context.Context, wait api.Wait, nbCfg int, scope api.WaitScope) (_ *api.Pending, err error) {
	if !wait.Enabled() || e.DryRun {
		return nil, nil
	}

	start := e.Now()
	if nbCfg == 0 {
		if nbCfg, err = e.Bump(ctx); err != nil {
			return nil, err
		}
	}

	progress.Report(ctx, "waiting for ovn-northd")
	if err = e.NB.WaitCfg(ctx, "sb_cfg", nbCfg); err == nil && wait == api.WaitHV {
		progress.Report(ctx, "waiting for the hypervisors")
		err = e.waitForChassis(ctx, nbCfg, scope)
	}

	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return e.readPending(ctx, wait, nbCfg, scope)
	}
	if err == nil && e.Observer != nil {
		e.Observer.Propagated(wait, e.Now().Sub(start))
	}
	return nil, err
}

// waitForChassis waits until the chassis of a scope have applied nbCfg.
func (e *Engine) waitForChassis(ctx context.Context, nbCfg int, scope api.WaitScope) error {
	if e.SB != nil {
		isConcerned, err := e.resolveScope(ctx, scope)
		if err == nil {
			err = e.Prober().WaitForChassis(ctx, nbCfg, isConcerned)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		e.logSouthboundError(err)
	}

	// Without the southbound database, only the counter for all chassis is available.
	return e.NB.WaitCfg(ctx, "hv_cfg", nbCfg)
}

// readPending explains an expired wait. It returns nil if the change has propagated in the meantime.
func (e *Engine) readPending(ctx context.Context, wait api.Wait, nbCfg int, scope api.WaitScope) (*api.Pending, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), progressTimeout)
	defer cancel()

	global, err := store.ReadGlobal(ctx, e.NB)
	if err != nil {
		return nil, fmt.Errorf("reading the progress: %w", err)
	}

	pending := &api.Pending{For: wait, Target: nbCfg, Reached: global.SbCfg, Northd: global.SbCfg < nbCfg}
	if wait == api.WaitHV {
		// If the individual chassis cannot be read, hv_cfg tells how far the slowest has come.
		if err := e.addLaggingChassis(ctx, pending, scope); err != nil && !pending.Northd {
			pending.Reached = global.HvCfg
		}
	}

	if pending.Reached >= nbCfg {
		return nil, nil
	}
	return pending, nil
}

// addLaggingChassis names the chassis of a scope that have not reached the target.
func (e *Engine) addLaggingChassis(ctx context.Context, pending *api.Pending, scope api.WaitScope) error {
	if e.SB == nil {
		return probe.ErrNoSouthbound
	}
	isConcerned, err := e.resolveScope(ctx, scope)
	if err != nil {
		return err
	}
	progress, err := e.SB.ReadProgress(ctx)
	if err != nil {
		return err
	}

	pending.Selective = true // the wait covers only the scope's chassis
	for _, name := range probe.ListLagging(progress, pending.Target, isConcerned) {
		pending.Chassis = append(pending.Chassis, name)
		// While ovn-northd itself is behind, Reached keeps showing its progress.
		if !pending.Northd {
			pending.Reached = min(pending.Reached, progress[name].NBCfg)
		}
	}
	return nil
}
