package uplink

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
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
	result       ovs.UplinkResult

	localFailures, failures, notUp int       // the numbers of consecutive checks
	upSince, locallyUpSince        time.Time // zero if the last check did not show that
}

// observe adds the result of a check. UplinkUnchecked stands for a check that could not be made.
func (d *damper) observe(check ovs.UplinkResult, now time.Time) {
	d.localFailures = countIf(isLocalFailure(check), d.localFailures)
	d.failures = countIf(check.IsFailure(), d.failures)
	d.notUp = countIf(check != ovs.UplinkUp, d.notUp)
	d.upSince = startIf(check == ovs.UplinkUp, d.upSince, now)
	d.locallyUpSince = startIf(!isLocalFailure(check), d.locallyUpSince, now)
	isStable := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= d.recoveryTime }

	switch {
	case check == ovs.UplinkUp:
		if !d.result.IsFailure() || isStable(d.upSince) {
			d.result = ovs.UplinkUp
		}
	case d.localFailures >= checksWithLocalFailure:
		d.result = check
	case d.failures >= checksWithoutAnswer:
		if !isLocalFailure(d.result) || isStable(d.locallyUpSince) {
			d.result = ovs.UplinkNoAnswer
		}
	case check == ovs.UplinkUnchecked && d.notUp >= checksWithoutAnswer:
		// "Up" needs evidence, and so does the end of a failure. For a local failure, that needs no probe.
		hasLocalFailureEnded := isLocalFailure(d.result) && isStable(d.locallyUpSince)
		if d.result == ovs.UplinkUp || hasLocalFailureEnded {
			d.result = ovs.UplinkUnchecked
		}
	}
}

// isLocalFailure reports whether the host sees a failure without a probe, such as a loss of carrier or of its default route.
func isLocalFailure(result ovs.UplinkResult) bool {
	return result.IsFailure() && result != ovs.UplinkNoAnswer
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
