package probe

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// southboundPollInterval separates the reads of a southbound database that is behind ovn-northd,
// such as a relay or a database that is being rebuilt.
const southboundPollInterval = 100 * time.Millisecond

// ReadSouthboundState reports whether the southbound database answers a read in time. It sends no probe.
func (p *Prober) ReadSouthboundState(ctx context.Context) api.SouthboundState {
	if p.SB == nil && p.HasLostSB {
		return api.SouthboundUnavailable
	}
	if p.SB == nil {
		return api.SouthboundUnconfigured
	}

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	if _, _, err := p.SB.ReadCfg(ctx); err != nil {
		return api.SouthboundUnavailable
	}
	return api.SouthboundAvailable
}

// CheckSouthbound reports whether the southbound database reflects all changes that were committed
// before the call. p.SB must not be nil.
//
// Most writers do not increment nb_cfg, so equal values of nb_cfg and sb_cfg prove nothing. The proof
// is an increment that follows the changes, and that has arrived in the southbound database.
func (p *Prober) CheckSouthbound(ctx context.Context) (analysis.SouthboundCheck, error) {
	limited, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	if _, _, err := p.SB.ReadCfg(limited); err != nil { // a probe would be wasted
		return p.reportUnreadableSouthbound(ctx, err)
	}

	global, err := store.ReadGlobal(ctx, p.NB)
	if err != nil {
		return analysis.SouthboundCheck{}, err
	}
	progress.Report(ctx, "waiting for ovn-northd")
	answer, err := p.probeNorthd(ctx, request{seen: global.NbCfg, increment: true, deadline: p.chooseNorthdDeadline(ctx)})
	if err != nil {
		return analysis.SouthboundCheck{}, fmt.Errorf("probing ovn-northd: %w", err)
	}
	if answer.northd.IsBehind() {
		return analysis.SouthboundCheck{Problem: "ovn-northd has not processed the current state: " + answer.northd.Reason}, nil
	}

	// sb_cfg shows only that some southbound database once had the increment.
	timedOut, err := exceedsTimeout(ctx, p.Limits.Response, func(ctx context.Context) error {
		return p.pollSouthboundCfg(ctx, answer.nbCfg)
	})
	if err != nil {
		return p.reportUnreadableSouthbound(ctx, err)
	}
	if timedOut {
		return analysis.SouthboundCheck{Problem: "the southbound database does not have the state that ovn-northd has processed: " +
			"it was restored or replaced, or belongs to another deployment"}, nil
	}
	return analysis.SouthboundCheck{ReadOnly: answer.readOnly != nil}, nil
}

// pollSouthboundCfg waits until the southbound database has nbCfg, or a later value of the northbound database.
func (p *Prober) pollSouthboundCfg(ctx context.Context, nbCfg int) error {
	for {
		copied, initialized, err := p.SB.ReadCfg(ctx)
		if err != nil {
			return err
		}
		global, err := store.ReadGlobal(ctx, p.NB)
		if err != nil {
			return err
		}

		// A value above the northbound nb_cfg cannot be a copy of the present northbound database.
		if initialized && nbCfg <= copied && copied <= global.NbCfg {
			return nil
		}
		if !sleep.For(ctx, southboundPollInterval) {
			return ctx.Err()
		}
	}
}

// reportUnreadableSouthbound only logs the cause, because it names addresses that tenants need not know.
func (p *Prober) reportUnreadableSouthbound(ctx context.Context, cause error) (analysis.SouthboundCheck, error) {
	if err := ctx.Err(); err != nil {
		return analysis.SouthboundCheck{}, fmt.Errorf("checking the southbound database: %w", err)
	}
	p.logSouthboundError(cause)
	return analysis.SouthboundCheck{Problem: "the southbound database cannot be read"}, nil
}
