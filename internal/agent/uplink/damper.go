package uplink

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
)

// The numbers of consecutive checks after which the reported result changes.
const (
	checksWithLocalFailure = 2
	checksWithoutAnswer    = 3
)

// damper turns the results of single checks into the result to report. A result gets worse after a
// few checks, and better only after the recovery time, because each change makes OVN recompute its
// flows and may break connections.
type damper struct {
	recoveryTime time.Duration
	result       sbdb.UplinkResult

	localFailures, failures, notUp int       // the numbers of consecutive checks
	upSince, locallyUpSince        time.Time // zero if the last check did not show that
}

// observe adds the result of a check. UplinkUnchecked stands for a check that could not be made.
func (d *damper) observe(check sbdb.UplinkResult, now time.Time) {
	d.localFailures = countIf(isLocalFailure(check), d.localFailures)
	d.failures = countIf(check.IsFailure(), d.failures)
	d.notUp = countIf(check != sbdb.UplinkUp, d.notUp)
	d.upSince = startIf(check == sbdb.UplinkUp, d.upSince, now)
	d.locallyUpSince = startIf(!isLocalFailure(check), d.locallyUpSince, now)
	isStable := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= d.recoveryTime }

	switch {
	case check == sbdb.UplinkUp:
		if !d.result.IsFailure() || isStable(d.upSince) {
			d.result = sbdb.UplinkUp
		}
	case d.localFailures >= checksWithLocalFailure:
		d.result = check
	case d.failures >= checksWithoutAnswer:
		if !isLocalFailure(d.result) || isStable(d.locallyUpSince) {
			d.result = sbdb.UplinkNoAnswer
		}
	case check == sbdb.UplinkUnchecked && d.notUp >= checksWithoutAnswer:
		// "Up" needs evidence, and so does the end of a failure. For a local failure, that needs no probe.
		hasLocalFailureEnded := isLocalFailure(d.result) && isStable(d.locallyUpSince)
		if d.result == sbdb.UplinkUp || hasLocalFailureEnded {
			d.result = sbdb.UplinkUnchecked
		}
	}
}

// isLocalFailure reports whether the host sees a failure without a probe, such as a loss of carrier or of its default route.
func isLocalFailure(result sbdb.UplinkResult) bool {
	return result.IsFailure() && result != sbdb.UplinkNoAnswer
}

// countIf continues a count while a condition holds, and resets it otherwise.
func countIf(condition bool, count int) int {
	if condition {
		return count + 1
	}
	return 0
}

// startIf returns the time since which a condition holds, or the zero time.
func startIf(condition bool, since, now time.Time) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case since.IsZero():
		return now
	default:
		return since
	}
}
