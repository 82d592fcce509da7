package ovnversion

// Leak says whether the ovn-controller of a chassis has the bug LeaksMemory.
type Leak int

// The values of Leak.
const (
	// LeakUnknown means that the answer depends on the patch level, which the Chassis row does not show.
	LeakUnknown Leak = iota
	// LeakOpen means that no version of OVN with the features of the chassis has the fixes.
	LeakOpen
	// LeakFixed means that the chassis has our patch, or a release that never had the bug.
	LeakFixed
)

const (
	// patchKey is written by packaging/ovn/length-checks.patch. Any other ovn-controller removes the key.
	patchKey = "ovn-vpc-length-checks"
	// backportedKey came with 24.03.6, 24.09.3, 25.03.1 and 25.09.0, so every patch level with the fixes has it.
	backportedKey = "ct-state-save"
)

// JudgeLeak reports whether a chassis has the bug LeaksMemory. config is the other_config of its Chassis row.
func JudgeLeak(config map[string]string) Leak {
	if hasKey(config, patchKey) {
		return LeakFixed
	}
	if !reportsFeatures(config) {
		return LeakUnknown
	}

	start, end := findReleaseRange(config)
	if start == end {
		return LeakOpen // no release before the supported ones has the fixes
	}

	canHaveBug := false
	canHaveFix := false
	for _, r := range releases[start:end] {
		affected, hadBug := r.bugs[LeaksMemory]
		if !hadBug {
			canHaveFix = true
			continue
		}

		canHaveBug = true
		if affected.fixedIn != notFixed && hasKey(config, backportedKey) {
			canHaveFix = true
		}
	}

	switch {
	case !canHaveBug:
		return LeakFixed
	case !canHaveFix:
		return LeakOpen
	}
	return LeakUnknown
}
