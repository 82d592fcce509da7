package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The supported releases of OVN. A release is named after its year and month, so releases sort as strings.
const (
	oldestRelease = "23.03"
	newestRelease = "26.03"
)

// controllerFeatures returns, by release, a key that ovn-controller sets in the other_config of its
// chassis from that release on. The southbound database does not have the version itself.
// The first entry reveals a chassis that is too old to be supported.
func controllerFeatures() map[string]string {
	return map[string]string{"22.09": "mac-binding-timestamp", "23.09": "fdb-timestamp", "24.09": "ct-commit-to-zone"}
}

// leaksControllerMemory reports whether a version of OVN, such as 25.03.0, may have CVE-2026-5367 and CVE-2026-5265.
// OVN's NEWS lists the fixes in 25.03.3, 25.09.3 and 26.03.1.
func leaksControllerMemory(version string) bool {
	var release string
	var patch int
	if _, err := fmt.Sscanf(version, "%5s.%d", &release, &patch); err != nil {
		return false
	}
	firstFixedPatch := map[string]int{"25.03": 3, "25.09": 3, "26.03": 1}
	return release < "25.03" || patch < firstFixedPatch[release]
}

// checkVersions checks the storage format, the release of ovn-northd, and that no ovn-controller is older than ovn-northd.
func (d *doctor) checkVersions(_ context.Context, c *check.Result) {
	if errors.As(d.specsErr, new(*api.FormatError)) {
		c.AddFinding("see docs/how-to/upgrade.md", "%s", d.specsErr)
	}

	version, _, _ := strings.Cut(d.liveness.Global.Options["northd_internal_version"], "-")
	release := regexp.MustCompile(`^\d\d\.\d\d`).FindString(version)
	if release == "" {
		c.Skip("ovn-northd has not reported its version")
		return
	}

	c.Summary = "ovn-northd " + version
	switch {
	case release < oldestRelease:
		c.AddFinding("upgrade OVN", "OVN %s is older than the oldest supported release, %s", version, oldestRelease)
	case release > newestRelease:
		c.AddFinding("upgrade ovn-vpc", "OVN %s is newer than the newest supported release, %s", version, newestRelease)
	}

	hasTenants := slices.ContainsFunc(d.options.Credentials, func(credential Credential) bool { return credential.IsTenant })
	if hasTenants && leaksControllerMemory(version) {
		// This is only a warning, because a distribution can fix the bugs without changing the version.
		c.AddWarning("upgrade OVN on every hypervisor and central node, unless your packages have the fixes; see docs/how-to/upgrade.md",
			"the server has tenants, and on OVN %s a guest can read the memory of ovn-controller "+
				"(CVE-2026-5367, CVE-2026-5265; fixed in 25.03.3, 25.09.3 and 26.03.1)", version)
	}

	features := controllerFeatures()
	for _, chassis := range d.chassis {
		// Every supported ovn-controller sets this key. Without it, the chassis reports no features to go by.
		if chassis.Config["port-up-notif"] == "" {
			continue
		}
		for _, since := range slices.Sorted(maps.Keys(features)) {
			if since <= release && chassis.Config[features[since]] == "" {
				c.AddFinding("upgrade OVN on that host; ovn-controller must not be older than ovn-northd",
					"ovn-controller on chassis %q is older than %s, but ovn-northd is %s", chassis.Name, since, version)
				break
			}
		}
	}
}
