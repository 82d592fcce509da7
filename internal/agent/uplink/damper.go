package uplink

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
)

// The numbers of consecutive checks after which the reported result changes.
const (
	checksWithoutCarrier = 2
	checksWithoutAnswer  = 3
)

// damper turns the results of single checks into the result to report. A result gets worse after a
// few checks, and better only after the recovery time, because each change makes OVN recompute its
// flows and may break connections.
type damper struct {
	recoveryTime time.Duration
	result       ovs.UplinkResult

	noCarrier, noAnswer, notUp int       // the numbers of consecutive checks
	upSince, carrierSince      time.Time // zero if the last check did not show that
}

// observe adds the result of a check. UplinkUnchecked stands for a check that could not be made.
func (d *damper) observe(check ovs.UplinkResult, now time.Time) {
	d.noCarrier = countIf(check == ovs.UplinkNoCarrier, d.noCarrier)
	d.noAnswer = countIf(isFailure(check), d.noAnswer)
	d.notUp = countIf(check != ovs.UplinkUp, d.notUp)
	d.upSince = startIf(check == ovs.UplinkUp, d.upSince, now)
	d.carrierSince = startIf(check != ovs.UplinkNoCarrier, d.carrierSince, now)
	isStable := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= d.recoveryTime }

	switch {
	case check == ovs.UplinkUp:
		if !isFailure(d.result) || isStable(d.upSince) {
			d.result = ovs.UplinkUp
		}
	case d.noCarrier >= checksWithoutCarrier:
		d.result = ovs.UplinkNoCarrier
	case d.noAnswer >= checksWithoutAnswer:
		if d.result != ovs.UplinkNoCarrier || isStable(d.carrierSince) {
			d.result = ovs.UplinkNoAnswer
		}
	case check == ovs.UplinkUnchecked && d.notUp >= checksWithoutAnswer:
		// "Up" needs evidence, and so does the end of a failure. For a loss of carrier, that needs no probe.
		hasRegainedCarrier := d.result == ovs.UplinkNoCarrier && isStable(d.carrierSince)
		if d.result == ovs.UplinkUp || hasRegainedCarrier {
			d.result = ovs.UplinkUnchecked
		}
	}
}

func isFailure(result ovs.UplinkResult) bool {
	return result == ovs.UplinkNoAnswer || result == ovs.UplinkNoCarrier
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
