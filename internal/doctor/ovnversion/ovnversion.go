// Package ovnversion holds what doctor knows about the versions of OVN: the supported releases, their bugs, and how to
// recognize the release of a chassis. To support a new release, add a row to the table "releases".
package ovnversion

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
)

// Bug is a bug of OVN about which doctor warns. docs/reference/known-issues.md describes each.
type Bug int

// The values of Bug.
const (
	// LeaksMemory stands for CVE-2026-5367 and CVE-2026-5265: a guest can read the memory of ovn-controller.
	LeaksMemory Bug = iota
	// StandbySolicits means that a standby chassis refreshes aging MAC bindings with neighbor solicitations, even if the
	// gateway also has an IPv4 address. They have the gateway's MAC, so the physical switch sends the traffic to the standby.
	StandbySolicits
	// RecomputesForever means that ovn-controller can loop while its logical flow cache is on.
	RecomputesForever
)

// patches is a range of patch levels within one release. For example, {1, 3} stands for 25.03.1 and 25.03.2 in 25.03.
type patches struct{ since, fixedIn int }

// notFixed is higher than every patch level.
const notFixed = math.MaxInt

// release describes one release of OVN.
//
// The southbound database lacks the version of a chassis. But ovn-controller lists its features as keys in the other_config
// of its Chassis row (see controller/chassis.c), and most releases add or remove a key. A release with neither an addedKey
// nor a removedKey looks like the previous one.
type release struct {
	name string // the year and month, so that names sort as strings

	// addedKey is present from this release on, possibly with an empty value. Late patches of the previous release may have it too.
	addedKey string
	// removedKey is present in all earlier releases.
	removedKey string

	bugs map[Bug]patches
}

// releases lists the supported releases, from the oldest to the newest.
var releases = []release{{
	name:     "23.03",
	addedKey: "ovn-ct-lb-related",
	bugs:     map[Bug]patches{LeaksMemory: {0, notFixed}},
}, {
	name: "23.06",
	bugs: map[Bug]patches{LeaksMemory: {0, notFixed}},
}, {
	name:     "23.09",
	addedKey: "fdb-timestamp",
	bugs:     map[Bug]patches{LeaksMemory: {0, notFixed}},
}, {
	name:     "24.03",
	addedKey: "ct-commit-nat-v2",
	bugs:     map[Bug]patches{LeaksMemory: {0, 8}, StandbySolicits: {6, 8}},
}, {
	name:     "24.09",
	addedKey: "ovn-sample-with-registers",
	bugs:     map[Bug]patches{LeaksMemory: {0, notFixed}, StandbySolicits: {3, notFixed}},
}, {
	name:     "25.03",
	addedKey: "ct-label-flush",
	bugs:     map[Bug]patches{LeaksMemory: {0, 3}, StandbySolicits: {1, 3}, RecomputesForever: {0, 1}},
}, {
	name:     "25.09",
	addedKey: "ovn-evpn-vxlan-ports",
	bugs:     map[Bug]patches{LeaksMemory: {0, 3}, StandbySolicits: {0, 3}},
}, {
	name: "26.03",
	bugs: map[Bug]patches{LeaksMemory: {0, 1}},
}, {
	name:       "26.09",
	removedKey: "port-up-notif",
}}

// OldestRelease returns the oldest supported release, such as "23.03".
func OldestRelease() string { return releases[0].name }

// NewestRelease returns the newest release that this version of ovn-vpc knows.
func NewestRelease() string { return releases[len(releases)-1].name }

// Version is a version of OVN. For example, 25.03.2 has the release "25.03" and the patch level 2.
type Version struct {
	Release string
	Patch   int
}

var versionPattern = regexp.MustCompile(`(\d\d\.\d\d)\.(\d+)`)

// Parse returns the first version in a text, such as "ovn-controller 25.03.0" or "25.03.0-20.41.0-78.8".
func Parse(text string) (_ Version, isFound bool) {
	match := versionPattern.FindStringSubmatch(text)
	if match == nil {
		return Version{}, false
	}
	patch, err := strconv.Atoi(match[2])
	return Version{Release: match[1], Patch: patch}, err == nil
}

func (v Version) String() string { return fmt.Sprintf("%s.%d", v.Release, v.Patch) }

// Has reports whether OVN's own sources of this version have a bug. A distribution can fix a bug without changing the version.
// The result is false for a release that is not supported.
func (v Version) Has(bug Bug) bool {
	for _, r := range releases {
		if affected, isListed := r.bugs[bug]; isListed && r.name == v.Release {
			return affected.since <= v.Patch && v.Patch < affected.fixedIn
		}
	}
	return false
}

// ListFixes returns the first fixed version of each release that had a bug and got its fix, in ascending order.
func ListFixes(bug Bug) (versions []string) {
	for _, r := range releases {
		if affected, isListed := r.bugs[bug]; isListed && affected.fixedIn != notFixed {
			versions = append(versions, Version{r.name, affected.fixedIn}.String())
		}
	}
	return versions
}

// FindNewerRelease returns the oldest release that is certainly newer than the ovn-controller of a chassis. config is the
// other_config of its Chassis row. There is no such release if the chassis looks like the newest one, or reports no features.
func FindNewerRelease(config map[string]string) (name string, isFound bool) {
	if !reportsFeatures(config) {
		return "", false
	}

	if _, end := findReleaseRange(config); end < len(releases) {
		return releases[end].name, true
	}
	return "", false
}

// findReleaseRange returns the indexes of the releases that have the keys of a chassis, as for a slice
// expression. The range is empty if the chassis is older than all supported releases.
func findReleaseRange(config map[string]string) (start, end int) {
	// Start with the newest release, and stop at the first that the chassis has reached. The keys of older
	// releases prove nothing, because OVN removes a key after some years.
	end = len(releases)
	for i, r := range slices.Backward(releases) {
		if !r.changesKeys() {
			continue
		}
		if r.isReachedBy(config) {
			return i, end
		}
		end = i
	}
	return 0, end
}

func (r release) changesKeys() bool { return r.addedKey != "" || r.removedKey != "" }

// isReachedBy reports whether the keys of a chassis are those of this release or of a later one.
func (r release) isReachedBy(config map[string]string) bool {
	if r.addedKey != "" {
		return hasKey(config, r.addedKey)
	}
	return !hasKey(config, r.removedKey)
}

// reportsFeatures reports whether config has any known key. A row of "ovn-sbctl chassis-add" has none.
func reportsFeatures(config map[string]string) bool {
	return slices.ContainsFunc(releases, func(r release) bool { return hasKey(config, r.addedKey) || hasKey(config, r.removedKey) })
}

func hasKey(config map[string]string, key string) bool {
	_, isPresent := config[key]
	return isPresent
}
