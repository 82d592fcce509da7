package engine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// OVN has no heartbeat. A probe increments nb_cfg, which ovn-northd copies to sb_cfg and each
// ovn-controller to its Chassis_Private row (ovn-nb(5), NB_Global).
const (
	// MinProbeInterval is the time that a probe lets pass after the previous increment.
	MinProbeInterval = time.Second
	// incrementTimeout limits the time for which one probe keeps the others of its process waiting.
	incrementTimeout = MinProbeInterval + 5*time.Second
	// backoffFactor is the time between periodic probes, in response times of ovn-northd. On OVN 23.03
	// a response takes one recompute and a probe causes up to three, so probes take at most a tenth of the time.
	backoffFactor = 30
	// MaxProbeInterval limits that time, and the interval that a user can choose.
	MaxProbeInterval = 10 * time.Minute
	// maxEvidenceAge is the time for which an answered increment shows that a component works.
	maxEvidenceAge = MaxProbeInterval + 5*time.Minute
)

// The keys of a probeRecord in the external_ids of NB_Global. Times are in milliseconds, like OVN's.
const (
	keyProbeCfg         = nbdb.KeyPrefix + "probe-nb-cfg"
	keyProbeTimestamp   = nbdb.KeyPrefix + "probe-timestamp"
	keyPreviousResponse = nbdb.KeyPrefix + "previous-response-ms"
)

// probeLimits are the times that OVN has to answer an increment.
type probeLimits struct {
	// response is the time after which a chassis is unresponsive, and ovn-northd is busy or has failed.
	response time.Duration
	// busy is the time after which a busy ovn-northd has failed. An increment can wait for three
	// recomputes, each of which takes half a minute with 1,000 VPCs.
	busy time.Duration
}

// NorthdState is whether ovn-northd processes changes.
type NorthdState string

// The values of NorthdState.
const (
	NorthdResponsive NorthdState = "responsive" // it has answered a recent increment of nb_cfg
	NorthdBusy       NorthdState = "busy"       // its answer is late, but nothing shows that it has failed
	NorthdFailed     NorthdState = "failed"     // no instance is active, or the answer is too late for a busy one
	NorthdUnknown    NorthdState = "unknown"    // there was no recent increment
)

// Northd is the state of ovn-northd.
type Northd struct {
	State NorthdState
	// Reason explains every state but NorthdResponsive.
	Reason string
	// Behind is the time for which a busy or failed ovn-northd has not answered an increment.
	Behind time.Duration
}

// IsBehind reports whether ovn-northd is busy or has failed.
func (n Northd) IsBehind() bool { return n.State == NorthdBusy || n.State == NorthdFailed }

// probeRecord describes the latest probe. All servers and commands share it, so that they agree on
// how long ovn-northd is behind and on when the next probe is due.
type probeRecord struct {
	nbCfg int
	sent  time.Time
	// previousResponse is the time that ovn-northd took for the increment before this one.
	previousResponse time.Duration
}

// readProbeRecord returns the zero value if there is no record.
func readProbeRecord(global *nbdb.NBGlobal) probeRecord {
	read := func(key string) int {
		value, _ := strconv.Atoi(global.ExternalIDs[key]) // an invalid value counts as 0
		return value
	}
	nbCfg := read(keyProbeCfg)
	if wasReset := nbCfg > global.NbCfg; wasReset || nbCfg == 0 {
		return probeRecord{}
	}
	return probeRecord{
		nbCfg:            nbCfg,
		sent:             time.UnixMilli(int64(read(keyProbeTimestamp))),
		previousResponse: time.Duration(read(keyPreviousResponse)) * time.Millisecond,
	}
}

// replaceProbeRecord returns a transaction that fails if the record has changed since global was read.
func replaceProbeRecord(global *nbdb.NBGlobal, nbCfg int, sent time.Time) txn.Transaction {
	return txn.Transaction{
		Guards: []txn.Guard{{
			Table: nbdb.NBGlobalTable,
			Row:   global.UUID,
			Defaults: map[string]string{
				keyProbeCfg:       global.ExternalIDs[keyProbeCfg],
				keyProbeTimestamp: global.ExternalIDs[keyProbeTimestamp],
			},
		}},
		Entries: []txn.EntryChange{{
			Table: nbdb.NBGlobalTable,
			Row:   global.UUID,
			Set: map[string]string{
				keyProbeCfg:         strconv.Itoa(nbCfg),
				keyProbeTimestamp:   strconv.FormatInt(sent.UnixMilli(), 10),
				keyPreviousResponse: strconv.FormatInt(measureResponse(global).Milliseconds(), 10),
			},
		}},
	}
}

// measureResponse returns the time that ovn-northd took to answer the latest increment. For a probe,
// this includes the wait for earlier work.
func measureResponse(global *nbdb.NBGlobal) time.Duration {
	if global.SbCfg == 0 {
		return 0
	}
	start := time.UnixMilli(int64(global.NbCfgTimestamp))
	if record := readProbeRecord(global); record.nbCfg == global.SbCfg && record.sent.Before(start) {
		start = record.sent
	}
	return max(time.UnixMilli(int64(global.SbCfgTimestamp)).Sub(start), 0)
}

// backOff returns the time between periodic probes. It takes two slow responses to lengthen it, because
// one may be due to a restart of ovn-northd, or to a recompute that the probe did not cause.
func backOff(global *nbdb.NBGlobal, interval time.Duration) time.Duration {
	response := min(measureResponse(global), readProbeRecord(global).previousResponse, MaxProbeInterval/backoffFactor)
	return max(interval, backoffFactor*response)
}

// measureAnswerAge returns the time since the latest increment that ovn-northd has answered. A time in
// the future counts like one in the past, so that a wrong clock does not keep an answer recent.
func measureAnswerAge(global *nbdb.NBGlobal, now time.Time) time.Duration {
	age := now.Sub(time.UnixMilli(int64(global.SbCfgTimestamp))).Abs()
	if record := readProbeRecord(global); record.nbCfg <= global.SbCfg {
		age = min(age, now.Sub(record.sent).Abs())
	}
	return age
}

// describeNorthd returns the state that earlier increments have revealed.
func (e *Engine) describeNorthd(global *nbdb.NBGlobal, now time.Time) Northd {
	record := readProbeRecord(global)
	if behind := now.Sub(record.sent); record.nbCfg > global.SbCfg && behind > e.probeLimits.response {
		return e.describeLateNorthd(behind)
	}
	if measureAnswerAge(global, now) > maxEvidenceAge {
		return Northd{State: NorthdUnknown, Reason: fmt.Sprintf("there was no probe in the last %.0f minutes", maxEvidenceAge.Minutes())}
	}
	return Northd{State: NorthdResponsive}
}

// describeLateNorthd judges ovn-northd only by the time for which it has not answered.
func (e *Engine) describeLateNorthd(behind time.Duration) Northd {
	rounded := behind.Round(time.Second)
	if behind > e.probeLimits.busy {
		return Northd{State: NorthdFailed, Behind: behind,
			Reason: fmt.Sprintf("ovn-northd is not running or not responding: a probe is unanswered after %s", rounded)}
	}
	return Northd{State: NorthdBusy, Behind: behind, Reason: fmt.Sprintf("ovn-northd is busy: a probe is unanswered after %s", rounded)}
}

// chooseNorthdDeadline returns the time until which a request waits for a busy ovn-northd. It leaves
// a third of the request's time for the steps that follow.
func (e *Engine) chooseNorthdDeadline(ctx context.Context) time.Time {
	patience := e.probeLimits.busy + e.probeLimits.response
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/3*2)
	}
	return time.Now().Add(patience)
}

// waitForNorthd waits until ovn-northd has answered nbCfg or has failed, or the deadline has passed.
func (e *Engine) waitForNorthd(ctx context.Context, nbCfg int, deadline time.Time) (Northd, error) {
	start := e.Now()
	for {
		// The lower limit gives a call near the deadline the time to see an answer.
		timeout := min(e.probeLimits.response, max(time.Until(deadline), MinProbeInterval))
		isLate, err := exceedsTimeout(ctx, timeout, func(ctx context.Context) error { return e.NB.WaitCfg(ctx, "sb_cfg", nbCfg) })
		if err != nil {
			return Northd{}, err
		}
		if !isLate {
			return Northd{State: NorthdResponsive}, nil
		}
		northd, err := e.diagnoseNorthd(ctx, nbCfg, start)
		if err != nil || northd.State != NorthdBusy || time.Now().After(deadline) {
			return northd, err
		}
	}
}

// diagnoseNorthd finds out why ovn-northd has not answered nbCfg, which was committed before since.
func (e *Engine) diagnoseNorthd(ctx context.Context, nbCfg int, since time.Time) (Northd, error) {
	global, err := e.readGlobal(ctx)
	if err != nil {
		return Northd{}, err
	}
	if global.SbCfg >= min(nbCfg, global.NbCfg) { // the answer has just arrived, or nb_cfg was reset
		return Northd{State: NorthdResponsive}, nil
	}
	if record := readProbeRecord(global); record.nbCfg <= global.SbCfg {
		// The increment is not from a probe. Record it, so that later calls know how long it has waited.
		if _, err := e.NB.Commit(ctx, replaceProbeRecord(global, nbCfg, since), false); err != nil {
			e.Log.Debug("cannot record an unanswered increment of nb_cfg", "error", err)
		}
	} else if record.sent.Before(since) {
		since = record.sent
	}
	northd := e.describeLateNorthd(e.Now().Sub(since))
	isActive, err := e.hasActiveNorthd(ctx)
	switch {
	case err != nil:
		e.Log.Debug("cannot find out whether an ovn-northd is active", "error", err)
		if northd.State == NorthdBusy {
			northd.Reason = fmt.Sprintf("ovn-northd is busy or stopped: a probe is unanswered after %s", northd.Behind.Round(time.Second))
		}
	case !isActive:
		northd.State = NorthdFailed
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
	// context.WithTimeout would rely on an earlier deadline of ctx, which can still move.
	limited, cancel := progress.WithTimeout(ctx, timeout)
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
		if age := measureAnswerAge(global, e.Now()); age < MinProbeInterval && !waited {
			if err := sleep(ctx, MinProbeInterval-age); err != nil {
				return 0, err
			}
			continue
		}
		if e.DryRun {
			return 0, nil
		}
		nbCfg, err := e.NB.Commit(ctx, replaceProbeRecord(global, global.NbCfg+1, e.Now()), true)
		if hasErrorType[*nbdb.ConflictError](err) { // another process has sent a probe
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("incrementing nb_cfg: %w", err)
		}
		return nbCfg, nil
	}
}
