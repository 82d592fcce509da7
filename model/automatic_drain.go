package model

import (
	"maps"
	"slices"
	"time"
)

// The server drains a chassis whose uplink is down, or that is unresponsive, so that gateways avoid it (see
// drain.go). Package health makes that decision, and package drain stores it with WithAutomaticDrains.
//
// A chassis that fails again and again would move its gateways back and forth. From its second failure on, it
// therefore stays drained for a while after it has recovered. That wait is the hold-down.
//
// An unresponsive chassis no longer applies changes, but it need not be dead. Suppose that a gateway is active on
// hv1, and hv1 loses only its connection to the southbound database. hv1 still forwards the gateway's packets, and
// would not learn that it should stop. If the gateway moved to hv2, both chassis would answer for its addresses.
// So that gateway is "kept": it ignores the drain of hv1, while all other gateways avoid hv1.

const (
	// minHoldDown is the hold-down after the second failure of a chassis. Each further failure doubles it.
	minHoldDown = 30 * time.Second
	// maxFailureCount limits the hold-down to 16 minutes.
	maxFailureCount = 7
	// failureMemory is the time for which a chassis must work until its earlier failures are forgotten.
	failureMemory = time.Hour
)

// AutomaticDrains are the drains of an external network that the server decides. Each list has sorted chassis.
type AutomaticDrains struct {
	UplinkDown   []string
	Unresponsive []string
	HoldDown     []string

	// Kept has the gateways that stay on a chassis in Unresponsive, because they are already active there. It maps
	// the ID of each gateway to that chassis. The map is shared with the network's State, and must not be modified.
	Kept map[string]string
}

// Equal reports whether two decisions are the same.
func (a AutomaticDrains) Equal(b AutomaticDrains) bool {
	return slices.Equal(a.UplinkDown, b.UplinkDown) && slices.Equal(a.Unresponsive, b.Unresponsive) &&
		slices.Equal(a.HoldDown, b.HoldDown) && maps.Equal(a.Kept, b.Kept)
}

// HasFailed reports whether a chassis is drained because of a failure that has not ended.
func (a AutomaticDrains) HasFailed(chassis string) bool {
	return slices.Contains(a.UplinkDown, chassis) || slices.Contains(a.Unresponsive, chassis)
}

// Has reports whether a chassis is drained because of a failure, or is held down after one.
func (a AutomaticDrains) Has(chassis string) bool {
	return a.HasFailed(chassis) || slices.Contains(a.HoldDown, chassis)
}

// Failures records how often the server has drained a chassis on an external network.
type Failures struct {
	// Count is the number of recent failures, up to maxFailureCount.
	Count int `json:"count"`
	// Recovered is the end of the latest failure. It is zero while that failure lasts.
	Recovered time.Time `json:"recovered,omitzero"`
}

// HoldDown returns the time for which the chassis must work before its gateways return. It is 0 after a single failure.
func (f Failures) HoldDown() time.Duration {
	if f.Count < 2 {
		return 0
	}
	return minHoldDown << (min(f.Count, maxFailureCount) - 2)
}

// HasWorkedFor reports whether the latest failure ended at least d ago. A time in the future counts
// like one in the past, so that a wrong clock at most doubles a wait.
func (f Failures) HasWorkedFor(d time.Duration, now time.Time) bool {
	return now.Sub(f.Recovered).Abs() >= d
}

// AutomaticDrains returns the stored decision of the server.
func (n NetworkChassis) AutomaticDrains() AutomaticDrains {
	return AutomaticDrains{
		UplinkDown:   n.Drained(DrainUplinkDown),
		Unresponsive: n.Drained(DrainUnresponsive),
		HoldDown:     n.Drained(DrainHoldDown),
		Kept:         n.Network.State.Kept,
	}
}

// WithAutomaticDrains returns a copy that has another decision, and has recorded the failures that begin or end with it.
func (n NetworkChassis) WithAutomaticDrains(next AutomaticDrains, now time.Time) NetworkChassis {
	present := n.AutomaticDrains()
	state := n.Network.State
	state.Kept = next.Kept

	state.Failures = map[string]Failures{}
	for _, chassis := range n.Chassis {
		failures := n.Network.State.Failures[chassis]
		switch {
		case next.HasFailed(chassis) && !present.HasFailed(chassis):
			// A failure begins.
			if failures.HasWorkedFor(failureMemory, now) {
				failures.Count = 0
			}
			failures = Failures{Count: min(failures.Count+1, maxFailureCount)}
		case present.HasFailed(chassis) && !next.HasFailed(chassis):
			// A failure ends.
			failures.Recovered = now.UTC().Truncate(time.Second)
		}

		if failures.Count > 0 {
			state.Failures[chassis] = failures
		}
	}

	// Every call of WithDrained removes the entries of Kept whose chassis is not drained as unresponsive. Those
	// drains must therefore be set first, or a chassis that has just failed would lose its kept gateways.
	return NetworkChassisOf(n.Network.WithState(state)).
		WithDrained(DrainUnresponsive, next.Unresponsive).
		WithDrained(DrainUplinkDown, next.UplinkDown).
		WithDrained(DrainHoldDown, next.HoldDown)
}

// WithoutFailures returns a copy that has forgotten the earlier failures of a chassis, and so does not hold it down.
func (n NetworkChassis) WithoutFailures(chassis string) NetworkChassis {
	state := n.Network.State
	state.Failures = keepEntries(state.Failures, func(name string, _ Failures) bool { return name != chassis })
	return NetworkChassisOf(n.Network.WithState(state)).WithoutDrain(chassis, DrainHoldDown)
}

// forGateway returns a copy with only the Drains that apply to a gateway. Usually all do. If the gateway is kept on
// hv1, the copy lacks the drain "hv1 (unresponsive)", so that this drain does not move the gateway.
func (n NetworkChassis) forGateway(gateway *Resource) NetworkChassis {
	if chassis, isKept := n.Network.State.Kept[gateway.ID().String()]; isKept {
		// This runs for each gateway, so it avoids WithoutDrain, which copies the network's whole State.
		isIgnored := func(d Drain) bool { return d.Chassis == chassis && d.Reason == DrainUnresponsive }
		n.Drains = slices.DeleteFunc(slices.Clone(n.Drains), isIgnored)
	}
	return n
}

// keepEntries returns a copy of a map with the selected entries. The copy is nil if it has none, as in the zero State.
func keepEntries[V any](m map[string]V, isSelected func(string, V) bool) map[string]V {
	selected := maps.Clone(m)
	maps.DeleteFunc(selected, func(key string, value V) bool { return !isSelected(key, value) })
	if len(selected) == 0 {
		return nil
	}
	return selected
}
