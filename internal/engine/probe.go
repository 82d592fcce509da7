package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// MinProbeInterval is the time that a probe lets pass after the previous increment of nb_cfg.
	MinProbeInterval = time.Second
	// incrementTimeout limits the time for which one probe keeps the others of its process waiting.
	incrementTimeout = MinProbeInterval + 5*time.Second
)

// chooseNorthdDeadline returns the time until which a request waits for a busy ovn-northd. It leaves
// a third of the request's time for the steps that follow.
func (e *Engine) chooseNorthdDeadline(ctx context.Context) time.Time {
	limit := e.probeLimits.Busy + e.probeLimits.Response
	if remaining, ok := progress.Remaining(ctx); ok {
		limit = min(limit, remaining/3*2)
	}
	return time.Now().Add(limit)
}

// waitForNorthd waits until ovn-northd has answered nbCfg or has failed, or the deadline has passed.
func (e *Engine) waitForNorthd(ctx context.Context, nbCfg int, deadline time.Time) (health.Northd, error) {
	start := e.Now()
	for {
		// The lower limit gives a call near the deadline the time to see an answer.
		timeout := min(e.probeLimits.Response, max(time.Until(deadline), MinProbeInterval))
		isLate, err := exceedsTimeout(ctx, timeout, func(ctx context.Context) error { return e.NB.WaitCfg(ctx, "sb_cfg", nbCfg) })
		if err != nil {
			return health.Northd{}, err
		}
		if !isLate {
			return health.Northd{State: health.NorthdResponsive}, nil
		}
		northd, err := e.diagnoseNorthd(ctx, nbCfg, start)
		if err != nil || northd.State != health.NorthdBusy || time.Now().After(deadline) {
			return northd, err
		}
	}
}

// diagnoseNorthd finds out why ovn-northd has not answered nbCfg, which was committed before since.
func (e *Engine) diagnoseNorthd(ctx context.Context, nbCfg int, since time.Time) (health.Northd, error) {
	global, err := e.readGlobal(ctx)
	if err != nil {
		return health.Northd{}, err
	}
	if global.SbCfg >= min(nbCfg, global.NbCfg) { // the answer has just arrived, or nb_cfg was reset
		return health.Northd{State: health.NorthdResponsive}, nil
	}
	if record := health.ReadProbeRecord(global); record.NBCfg <= global.SbCfg {
		// The increment is not from a probe. Record it, so that later calls know how long it has waited.
		if _, err := e.NB.Commit(ctx, health.ReplaceProbeRecord(global, nbCfg, since), false); err != nil {
			e.Log.Debug("cannot record an unanswered increment of nb_cfg", "error", err)
		}
	} else if record.Sent.Before(since) {
		since = record.Sent
	}
	northd := e.probeLimits.DescribeLateNorthd(e.Now().Sub(since))
	isActive, err := e.hasActiveNorthd(ctx)
	switch {
	case err != nil:
		e.Log.Debug("cannot find out whether an ovn-northd is active", "error", err)
		if northd.State == health.NorthdBusy {
			northd.Reason = fmt.Sprintf("ovn-northd is busy or stopped: a probe is unanswered after %s", northd.Behind.Round(time.Second))
		}
	case !isActive:
		northd.State = health.NorthdFailed
		northd.Reason = "ovn-northd is not running, is paused, or is not connected to the southbound database"
	}
	return northd, nil
}

func (e *Engine) hasActiveNorthd(ctx context.Context) (bool, error) {
	if e.SB == nil {
		return false, errNoSouthbound
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	return e.SB.HasActiveNorthd(ctx)
}

// exceedsTimeout reports whether wait is still waiting after the timeout.
func exceedsTimeout(ctx context.Context, timeout time.Duration, wait func(context.Context) error) (bool, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := wait(limited)
	if err != nil && ctx.Err() == nil && errors.Is(limited.Err(), context.DeadlineExceeded) {
		return true, nil
	}
	return false, err
}

// incrementForProbe returns a value of nb_cfg that is newer than seen. Concurrent probes share one
// increment, also with other processes. It returns an *nbdb.RejectedError if the database is read-only.
func (e *Engine) incrementForProbe(ctx context.Context, seen int) (int, error) {
	e.probing.Lock()
	defer e.probing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, incrementTimeout)
	defer cancel()
	for waited := false; ; waited = true {
		global, err := e.readGlobal(ctx)
		if err != nil {
			return 0, err
		}
		if global.NbCfg > seen {
			return global.NbCfg, nil
		}
		if age := health.MeasureAnswerAge(global, e.Now()); age < MinProbeInterval && !waited {
			if err := sleep(ctx, MinProbeInterval-age); err != nil {
				return 0, err
			}
			continue
		}
		if e.DryRun {
			return 0, nil
		}
		nbCfg, err := e.NB.Commit(ctx, health.ReplaceProbeRecord(global, global.NbCfg+1, e.Now()), true)
		if hasErrorType[*nbdb.ConflictError](err) { // another process has sent a probe
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("incrementing nb_cfg: %w", err)
		}
		return nbCfg, nil
	}
}
