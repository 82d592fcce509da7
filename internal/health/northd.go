package health

import (
	"fmt"
	"strconv"
	"time"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// OVN has no heartbeat. A probe increments nb_cfg, which ovn-northd copies to sb_cfg and each
// ovn-controller to its Chassis_Private row (ovn-nb(5), NB_Global).
const (
	// backoffFactor is the time between periodic probes, in response times of ovn-northd. On OVN 23.03
	// a response takes one recompute and a probe causes up to three, so probes take at most a tenth of the time.
	backoffFactor = 30
	// MaxProbeInterval limits that time, and the interval that a user can choose.
	MaxProbeInterval = 10 * time.Minute
	// maxEvidenceAge is the time for which an answered increment shows that a component works.
	maxEvidenceAge = MaxProbeInterval + 5*time.Minute
	// busyTimePerVPC is more than twice the time that each VPC adds to three recomputes.
	busyTimePerVPC = 200 * time.Millisecond
)

// The keys of a ProbeRecord in the external_ids of NB_Global. Times are in milliseconds, like OVN's.
const (
	keyProbeCfg         = nbdb.KeyPrefix + "probe-nb-cfg"
	keyProbeTimestamp   = nbdb.KeyPrefix + "probe-timestamp"
	keyPreviousResponse = nbdb.KeyPrefix + "previous-response-ms"
)

// Limits are the times that OVN has to answer an increment.
type Limits struct {
	// Response is the time after which a chassis is unresponsive, and ovn-northd is busy or has failed.
	Response time.Duration
	// Busy is the time after which a busy ovn-northd has failed. An increment can wait for three
	// recomputes, each of which takes half a minute with 1,000 VPCs.
	Busy time.Duration
	// MinBusy replaces Busy if the databases are known to be almost empty. See ReviseNorthd.
	MinBusy time.Duration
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

// ProbeRecord describes the latest probe. All servers and commands share it, so that they agree on
// how long ovn-northd is behind and on when the next probe is due.
type ProbeRecord struct {
	NBCfg int
	Sent  time.Time
	// previousResponse is the time that ovn-northd took for the increment before this one.
	previousResponse time.Duration
}

// ReadProbeRecord returns the zero value if there is no record.
func ReadProbeRecord(global *nbdb.NBGlobal) ProbeRecord {
	read := func(key string) int {
		value, _ := strconv.Atoi(global.ExternalIDs[key]) // an invalid value counts as 0
		return value
	}

	nbCfg := read(keyProbeCfg)
	if wasReset := nbCfg > global.NbCfg; wasReset || nbCfg == 0 {
		return ProbeRecord{}
	}

	return ProbeRecord{
		NBCfg:            nbCfg,
		Sent:             time.UnixMilli(int64(read(keyProbeTimestamp))),
		previousResponse: time.Duration(read(keyPreviousResponse)) * time.Millisecond,
	}
}

// ReplaceProbeRecord returns a transaction that records a new probe. It fails if the record has changed since global
// was read. The precondition uses Defaults, which also accepts missing keys, because the first probe finds no record.
func ReplaceProbeRecord(global *nbdb.NBGlobal, nbCfg int, sent time.Time) txn.Transaction {
	return txn.Transaction{
		Preconditions: []txn.Precondition{{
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
	if record := ReadProbeRecord(global); record.NBCfg == global.SbCfg && record.Sent.Before(start) {
		start = record.Sent
	}
	return max(time.UnixMilli(int64(global.SbCfgTimestamp)).Sub(start), 0)
}

// BackOff returns the time between periodic probes. It takes two slow responses to lengthen it, because
// one may be due to a restart of ovn-northd, or to a recompute that the probe did not cause.
func BackOff(global *nbdb.NBGlobal, interval time.Duration) time.Duration {
	response := min(measureResponse(global), ReadProbeRecord(global).previousResponse, MaxProbeInterval/backoffFactor)
	return max(interval, backoffFactor*response)
}

// MeasureAnswerAge returns the time since the latest increment that ovn-northd has answered. A time in
// the future counts like one in the past, so that a wrong clock does not keep an answer recent.
func MeasureAnswerAge(global *nbdb.NBGlobal, now time.Time) time.Duration {
	age := now.Sub(time.UnixMilli(int64(global.SbCfgTimestamp))).Abs()
	if record := ReadProbeRecord(global); record.NBCfg <= global.SbCfg {
		age = min(age, now.Sub(record.Sent).Abs())
	}
	return age
}

// describeNorthd returns the state that earlier increments have revealed.
func (l Limits) describeNorthd(global *nbdb.NBGlobal, now time.Time) Northd {
	record := ReadProbeRecord(global)
	isUnanswered := record.NBCfg > global.SbCfg
	if behind := now.Sub(record.Sent); isUnanswered && behind > l.Response {
		return l.DescribeLateNorthd(behind)
	}

	if MeasureAnswerAge(global, now) > maxEvidenceAge {
		return Northd{State: NorthdUnknown, Reason: fmt.Sprintf("there was no probe in the last %.0f minutes", maxEvidenceAge.Minutes())}
	}
	return Northd{State: NorthdResponsive}
}

// DescribeLateNorthd judges ovn-northd only by the time for which it has not answered.
func (l Limits) DescribeLateNorthd(behind time.Duration) Northd {
	rounded := behind.Round(time.Second)
	if behind > l.Busy {
		return Northd{State: NorthdFailed, Behind: behind,
			Reason: fmt.Sprintf("ovn-northd is not running or not responding: a test change is still not processed after %s", rounded)}
	}
	return Northd{State: NorthdBusy, Behind: behind,
		Reason: fmt.Sprintf("ovn-northd is busy: a test change is still not processed after %s", rounded)}
}

// ReviseNorthd decides that a busy ovn-northd has failed if the size of the deployment cannot explain its delay.
//
// Only the delay tells a busy instance from one that cannot reach the northbound leader. Both hold the southbound
// lock, and neither writes anything meanwhile: even nb_cfg_timestamp is committed after the recompute.
func (l Limits) ReviseNorthd(northd Northd, size Size) Northd {
	limit := l.MinBusy + time.Duration(size)*busyTimePerVPC
	if northd.State != NorthdBusy || northd.Behind <= limit {
		return northd
	}
	return Northd{State: NorthdFailed, Behind: northd.Behind, Reason: fmt.Sprintf(
		"ovn-northd cannot reach both databases or is not responding: "+
			"a test change is still not processed after %s, which is too long for databases of this size",
		northd.Behind.Round(time.Second))}
}
