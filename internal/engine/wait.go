package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// progressTimeout limits the reads that explain an unfinished wait.
const progressTimeout = 2 * time.Second

// Bump increments nb_cfg and returns the new value. Awaiting it awaits all earlier changes.
func (e *Engine) Bump(ctx context.Context) (nbCfg int, err error) {
	if e.DryRun {
		return 0, nil
	}
	if nbCfg, err = e.NB.Commit(ctx, txn.Transaction{}, true); err != nil {
		return 0, fmt.Errorf("incrementing nb_cfg: %w", err)
	}
	return nbCfg, nil
}

// waitFor waits until nbCfg has propagated. If nbCfg is 0, it waits for all earlier changes.
func (e *Engine) waitFor(ctx context.Context, wait api.Wait, nbCfg int) (err error) {
	if !wait.Enabled() || e.DryRun {
		return nil
	}
	start := e.Now()
	if nbCfg == 0 {
		nbCfg, err = e.Bump(ctx)
	}
	if err == nil {
		err = e.NB.WaitCfg(ctx, string(wait)+"_cfg", nbCfg)
	}
	if err != nil {
		return fmt.Errorf("the change is in the northbound database, but waiting for %s failed: %w", wait, err)
	}
	if e.Observer != nil {
		e.Observer.Propagated(wait, e.Now().Sub(start))
	}
	return nil
}

// Await waits until the change with this nb_cfg has propagated. If the context's
// deadline passes first, it returns the progress so far and no error.
func (e *Engine) Await(ctx context.Context, wait api.Wait, nbCfg int) (*api.Pending, error) {
	if err := e.waitFor(ctx, wait, nbCfg); err == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), progressTimeout)
	defer cancel()
	global, err := e.readGlobal(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the progress: %w", err)
	}
	pending := &api.Pending{For: wait, Target: nbCfg, Reached: global.SbCfg}
	if wait == api.WaitHV {
		pending.Reached = global.HvCfg
	}
	if nbCfg > 0 && pending.Reached >= nbCfg {
		return nil, nil
	}
	if wait == api.WaitHV && e.SB != nil {
		pending.Chassis, err = e.SB.ReadLaggingChassis(ctx, nbCfg)
		e.logSouthboundError(err)
	}
	return pending, nil
}

func (e *Engine) readGlobal(ctx context.Context) (*nbdb.NBGlobal, error) {
	results, err := e.NB.Select(ctx, nbdb.Query{Table: nbdb.NBGlobalTable})
	if err != nil {
		return nil, err
	}
	if len(results[0]) != 1 {
		return nil, &api.UninitializedError{Globals: len(results[0])}
	}
	return results[0][0].(*nbdb.NBGlobal), nil
}
