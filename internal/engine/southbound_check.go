package engine

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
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
	limited, cancel := context.WithTimeout(ctx, responseTimeout)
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
	probe, err := e.probeNorthd(ctx, global.NbCfg, func() (int, error) { return e.incrementAfter(ctx, mark, global.NbCfg) })
	if err != nil {
		return analysis.SouthboundCheck{}, fmt.Errorf("probing ovn-northd: %w", err)
	}
	if probe.northdFailed {
		problem := fmt.Sprintf("ovn-northd has not processed the current state within %s", responseTimeout)
		return analysis.SouthboundCheck{Problem: problem}, nil
	}

	// sb_cfg shows only that some southbound database once had the increment.
	timedOut, err := exceedsResponseTimeout(ctx, func(ctx context.Context) error { return e.pollSouthboundCfg(ctx, probe.nbCfg) })
	if err != nil {
		return e.reportUnreadableSouthbound(ctx, err)
	}
	if timedOut {
		return analysis.SouthboundCheck{Problem: "the southbound database does not have the state that ovn-northd has processed: " +
			"it was restored or replaced, or belongs to another deployment"}, nil
	}
	return analysis.SouthboundCheck{ReadOnly: probe.readOnly != nil}, nil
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
	nbCfg, err := e.incrementForProbe(ctx, seen, 0)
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
