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

// maxRouterFailover is the longest reported silence that can be a failover of the upstream router.
// With their default timers, VRRP needs up to 4 seconds, and HSRP 10.
const maxRouterFailover = 30 * time.Second

// damper turns the results of single checks into the result to report. A result gets worse after a
// few checks, and better only after the recovery time, because each change makes OVN recompute its
// flows and may break connections.
//
//	check:     up  no carrier  no carrier  up          ... recoveryTime ...  up
//	reported:  up  up          no carrier  no carrier                        up
//
// A single short silence is the exception: it ends with the first answer. Suppose that the upstream router
// fails over in 3 seconds. hv1 misses three answers, and hv2, which checks half a second later, only two.
// If hv1 reported "no answer" for the recovery time, the server would move its gateways to hv2.
type damper struct {
	recoveryTime time.Duration
	result       sbdb.UplinkResult

	// The numbers of consecutive checks with a local failure, with any failure, and with any result but up.
	localFailures, failures, notUp int
	// The times since which all checks were up, and had no local failure. Each is zero if the last check differed.
	upSince, locallyUpSince time.Time

	// excusedUntil is the time before which an answer ends the reported failure at once. It is zero unless that failure is a single silence.
	excusedUntil time.Time
	// excusedAt is the time at which an answer last did so.
	excusedAt time.Time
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
	case check == sbdb.UplinkUp && now.Before(d.excusedUntil):
		d.result = sbdb.UplinkUp
		d.excusedUntil = time.Time{}
		d.excusedAt = now
	case check == sbdb.UplinkUp:
		if !d.result.IsFailure() || isStable(d.upSince) {
			d.result = sbdb.UplinkUp
		}
	case d.localFailures >= checksWithLocalFailure:
		d.result = check
		d.excusedUntil = time.Time{}
	case d.failures >= checksWithoutAnswer:
		isSingleSilence := !d.result.IsFailure() && now.Sub(d.excusedAt) >= d.recoveryTime
		if isSingleSilence {
			d.excusedUntil = now.Add(maxRouterFailover)
		}

		// "No answer" counts as better than a local failure, so that change waits for the recovery time too.
		if !isLocalFailure(d.result) || isStable(d.locallyUpSince) {
			d.result = sbdb.UplinkNoAnswer
		}
	case check == sbdb.UplinkUnchecked && d.notUp >= checksWithoutAnswer:
		// The checks cannot be made, so stop claiming that the uplink is up. "No answer" stays until a router answers.
		// A local failure can end without a probe, for example when the carrier returns.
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
