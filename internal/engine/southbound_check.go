package engine

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// southboundPollInterval separates the reads of a southbound database that is behind ovn-northd,
// such as a relay or a database that is being rebuilt.
const southboundPollInterval = 100 * time.Millisecond

// coveringProbe is the latest increment of nb_cfg that checkSouthbound has used.
type coveringProbe struct {
	mu    sync.Mutex
	nbCfg int
	mark  nbdb.ChangeMark // the changes up to this mark were committed before the increment
}

// checkSouthbound reports whether the southbound database reflects all changes that were committed
// before the call. e.SB must not be nil.
//
// Most writers do not increment nb_cfg, so equal values of nb_cfg and sb_cfg prove nothing. The proof
// is an increment that follows the changes, and that has arrived in the southbound database.
func (e *Engine) checkSouthbound(ctx context.Context) (analysis.SouthboundCheck, error) {
	limited, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	if _, _, err := e.SB.ReadCfg(limited); err != nil { // a probe would be wasted
		return e.reportUnreadableSouthbound(ctx, err)
	}
	// The mark must be taken first: an increment that follows the read of nb_cfg then follows the mark.
	mark, err := e.NB.MarkChanges(ctx)
	if err != nil {
		return analysis.SouthboundCheck{}, err
	}
	global, err := e.readGlobal(ctx)
	if err != nil {
		return analysis.SouthboundCheck{}, err
	}
	probe, err := e.probeNorthdAfter(ctx, mark, global.NbCfg)
	if err != nil {
		return analysis.SouthboundCheck{}, fmt.Errorf("probing ovn-northd: %w", err)
	}
	if probe.northd.IsBehind() {
		return analysis.SouthboundCheck{Problem: "ovn-northd has not processed the current state: " + probe.northd.Reason}, nil
	}

	// sb_cfg shows only that some southbound database once had the increment.
	timedOut, err := exceedsTimeout(ctx, e.probeLimits.Response, func(ctx context.Context) error {
		return e.pollSouthboundCfg(ctx, probe.nbCfg)
	})
	if err != nil {
		return e.reportUnreadableSouthbound(ctx, err)
	}
	if timedOut {
		return analysis.SouthboundCheck{Problem: "the southbound database does not have the state that ovn-northd has processed: " +
			"it was restored or replaced, or belongs to another deployment"}, nil
	}
	return analysis.SouthboundCheck{ReadOnly: probe.readOnly != nil}, nil
}

// probeNorthdAfter waits until ovn-northd has answered an increment that follows the mark. seen is a
// value of nb_cfg that was read after the mark.
func (e *Engine) probeNorthdAfter(ctx context.Context, mark nbdb.ChangeMark, seen int) (r probeResult, err error) {
	progress.Report(ctx, "waiting for ovn-northd")
	deadline := e.chooseNorthdDeadline(ctx)
	// Wait for the previous increment first, so that increments do not pile up while ovn-northd is behind.
	r.nbCfg = seen
	r.northd, err = e.waitForNorthd(ctx, seen, deadline)
	if err != nil || r.northd.IsBehind() {
		return r, err
	}
	next, err := e.incrementAfter(ctx, mark, seen)
	if hasErrorType[*nbdb.RejectedError](err) {
		r.readOnly = err
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.nbCfg = next
	r.northd, err = e.waitForNorthd(ctx, next, deadline)
	return r, err
}

// incrementAfter returns a value of nb_cfg that was committed after the mark. seen is a value that
// was read after the mark. If nothing has changed since the previous call, it returns the same value.
func (e *Engine) incrementAfter(ctx context.Context, mark nbdb.ChangeMark, seen int) (int, error) {
	last := e.lastProbe
	last.mu.Lock()
	defer last.mu.Unlock()
	if last.mark.Covers(mark) {
		global, err := e.readGlobal(ctx)
		if err != nil {
			return 0, err
		}
		if wasReset := global.NbCfg < last.nbCfg; !wasReset {
			return last.nbCfg, nil
		}
	}
	nbCfg, err := e.incrementForProbe(ctx, seen)
	if err != nil {
		return 0, err
	}
	last.nbCfg = nbCfg
	last.mark = mark
	return nbCfg, nil
}

// pollSouthboundCfg waits until the southbound database has nbCfg, or a later value of the northbound database.
func (e *Engine) pollSouthboundCfg(ctx context.Context, nbCfg int) error {
	for {
		copied, initialized, err := e.SB.ReadCfg(ctx)
		if err != nil {
			return err
		}
		global, err := e.readGlobal(ctx)
		if err != nil {
			return err
		}
		if initialized && nbCfg <= copied && copied <= global.NbCfg {
			return nil
		}
		if err := sleep(ctx, southboundPollInterval); err != nil {
			return err
		}
	}
}

// reportUnreadableSouthbound only logs the cause, because it names addresses that tenants need not know.
func (e *Engine) reportUnreadableSouthbound(ctx context.Context, cause error) (analysis.SouthboundCheck, error) {
	if err := ctx.Err(); err != nil {
		return analysis.SouthboundCheck{}, fmt.Errorf("checking the southbound database: %w", err)
	}
	e.logSouthboundError(cause)
	return analysis.SouthboundCheck{Problem: "the southbound database cannot be read"}, nil
}
