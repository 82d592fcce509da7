package ovnversion

// FixStatus says whether the ovn-controller of a chassis has the fixes for LeaksMemory.
type FixStatus int

// The values of FixStatus.
const (
	// FixUnknown means that the answer depends on the patch level, which the Chassis row does not show.
	FixUnknown FixStatus = iota
	// FixMissing means that no version of OVN with the features of the chassis has the fixes.
	FixMissing
	// FixPresent means that the chassis has our patch, or a release that never had the bug.
	FixPresent
)

const (
	// patchKey is written by packaging/ovn/length-checks.patch. Any other ovn-controller removes the key.
	patchKey = "ovn-vpc-length-checks"
	// backportedKey came with 24.03.6, 24.09.3, 25.03.1 and 25.09.0, so every patch level with the fixes has it.
	// A chassis without this key therefore lacks the fixes.
	backportedKey = "ct-state-save"
)

// FindFixStatus returns the FixStatus of a chassis. config is the other_config of its Chassis row.
func FindFixStatus(config map[string]string) FixStatus {
	if hasKey(config, patchKey) {
		return FixPresent
	}
	if !reportsFeatures(config) {
		return FixUnknown
	}

	start, end := findReleaseRange(config)
	if start == end {
		return FixMissing // no release before the supported ones has the fixes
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
		return FixPresent
	case !canHaveFix:
		return FixMissing
	}
	return FixUnknown
}
