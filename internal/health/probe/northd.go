package probe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// MinInterval is the time that a probe lets pass after the previous increment of nb_cfg.
	MinInterval = time.Second
	// incrementTimeout limits an increment, including that pause.
	incrementTimeout = MinInterval + 5*time.Second
	// lockTimeout limits the test for an active ovn-northd.
	lockTimeout = 2 * time.Second
)

// request describes one probe of ovn-northd.
type request struct {
	// seen is the nb_cfg that the caller has read.
	seen int
	// increment asks for a value that is newer than seen. Otherwise seen itself serves as the probe.
	increment bool
	// deadline ends the wait for a busy ovn-northd.
	deadline time.Time
}

// outcome is the result of a request.
type outcome struct {
	nbCfg    int // the value that served as the probe
	northd   health.Northd
	readOnly error // why the database rejected the increment
}

// probeNorthd is the only way to send a probe. It waits until ovn-northd has answered or has failed,
// or the deadline has passed.
func (p *Prober) probeNorthd(ctx context.Context, r request) (outcome, error) {
	// Wait for the previous increment first, so that increments do not pile up while ovn-northd is behind.
	northd, err := p.waitForNorthd(ctx, r.seen, r.deadline)
	if err != nil || northd.IsBehind() || !r.increment {
		return outcome{nbCfg: r.seen, northd: northd}, err
	}

	nbCfg, err := p.increment(ctx, r.seen)
	if errors.As(err, new(*nbdb.RejectedError)) {
		return outcome{nbCfg: r.seen, northd: northd, readOnly: err}, nil
	}
	if err != nil {
		return outcome{}, err
	}

	northd, err = p.waitForNorthd(ctx, nbCfg, r.deadline)
	return outcome{nbCfg: nbCfg, northd: northd}, err
}

// chooseNorthdDeadline returns the time until which a request waits for a busy ovn-northd. It leaves
// a third of the request's time for the steps that follow.
func (p *Prober) chooseNorthdDeadline(ctx context.Context) time.Time {
	limit := p.Limits.Busy + p.Limits.Response
	if remaining, ok := progress.Remaining(ctx); ok {
		limit = min(limit, remaining/3*2)
	}
	return time.Now().Add(limit)
}

// waitForNorthd waits until ovn-northd has answered nbCfg or has failed, or the deadline has passed.
func (p *Prober) waitForNorthd(ctx context.Context, nbCfg int, deadline time.Time) (health.Northd, error) {
	start := p.Now()
	for {
		// The lower limit gives a call near the deadline the time to see an answer.
		timeout := min(p.Limits.Response, max(time.Until(deadline), MinInterval))
		isLate, err := exceedsTimeout(ctx, timeout, func(ctx context.Context) error { return p.NB.WaitCfg(ctx, "sb_cfg", nbCfg) })
		if err != nil {
			return health.Northd{}, err
		}
		if !isLate {
			return health.Northd{State: health.NorthdResponsive}, nil
		}

		northd, err := p.diagnoseNorthd(ctx, nbCfg, start)
		if err != nil || northd.State != health.NorthdBusy || time.Now().After(deadline) {
			return northd, err
		}
	}
}

// diagnoseNorthd finds out why ovn-northd has not answered nbCfg, which was committed before since.
func (p *Prober) diagnoseNorthd(ctx context.Context, nbCfg int, since time.Time) (health.Northd, error) {
	global, err := store.ReadGlobal(ctx, p.NB)
	if err != nil {
		return health.Northd{}, err
	}
	if global.SbCfg >= min(nbCfg, global.NbCfg) { // the answer has just arrived, or nb_cfg was reset
		return health.Northd{State: health.NorthdResponsive}, nil
	}

	// Find out how long ovn-northd has been behind. Another process may have started to wait earlier.
	if record := health.ReadProbeRecord(global); record.NBCfg <= global.SbCfg {
		// The increment is not from a probe. Record it, so that later calls know how long it has waited.
		if _, err := p.NB.Commit(ctx, health.ReplaceProbeRecord(global, nbCfg, since), false); err != nil {
			p.Log.Debug("cannot record an unanswered increment of nb_cfg", "error", err)
		}
	} else if record.Sent.Before(since) {
		since = record.Sent
	}
	northd := p.Limits.DescribeLateNorthd(p.Now().Sub(since))

	// The southbound lock tells a busy instance from a stopped one.
	isActive, err := p.hasActiveNorthd(ctx)
	switch {
	case err != nil:
		p.Log.Debug("cannot find out whether an ovn-northd is active", "error", err)
		if northd.State == health.NorthdBusy {
			northd.Reason = fmt.Sprintf("ovn-northd is busy or stopped: a test change is still not processed after %s",
				northd.Behind.Round(time.Second))
		}
	case !isActive:
		northd.State = health.NorthdFailed
		northd.Reason = "ovn-northd is not running, is paused, or is not connected to the southbound database"
	}
	return northd, nil
}

func (p *Prober) hasActiveNorthd(ctx context.Context) (bool, error) {
	if p.SB == nil {
		return false, ErrNoSouthbound
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	return p.SB.HasActiveNorthd(ctx)
}

// increment returns a value of nb_cfg that is newer than seen. Concurrent probes share one
// increment, also with other processes. It returns an *nbdb.RejectedError if the database is read-only.
func (p *Prober) increment(ctx context.Context, seen int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, incrementTimeout)
	defer cancel()
	for waited := false; ; waited = true {
		global, err := store.ReadGlobal(ctx, p.NB)
		if err != nil {
			return 0, err
		}
		if global.NbCfg > seen { // another client has incremented it
			return global.NbCfg, nil
		}

		if age := health.MeasureAnswerAge(global, p.Now()); age < MinInterval && !waited {
			if !sleep.For(ctx, MinInterval-age) {
				return 0, ctx.Err()
			}
			continue
		}

		const incrementNbCfg = true
		nbCfg, err := p.NB.Commit(ctx, health.ReplaceProbeRecord(global, global.NbCfg+1, p.Now()), incrementNbCfg)
		if errors.As(err, new(*nbdb.ConflictError)) { // another probe was first
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("incrementing nb_cfg: %w", err)
		}
		return nbCfg, nil
	}
}
