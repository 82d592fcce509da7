package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// checkVersions checks the storage format, the version of ovn-northd, and that no ovn-controller is older than ovn-northd.
func (d *doctor) checkVersions(_ context.Context, c *check.Result) {
	if errors.As(d.specsErr, new(*api.FormatError)) {
		c.AddFinding("see docs/how-to/upgrade.md", "%s", d.specsErr)
	}

	northd, isKnown := ovnversion.Parse(d.liveness.Global.Options["northd_internal_version"])
	if !isKnown {
		c.Skip("ovn-northd has not reported its version")
		return
	}

	c.Summary = "ovn-northd " + northd.String()
	switch {
	case northd.Release < ovnversion.OldestRelease():
		c.AddFinding("upgrade OVN", "OVN %s is older than the oldest supported release, %s", northd, ovnversion.OldestRelease())
	case northd.Release > ovnversion.NewestRelease():
		c.AddWarning("look for a newer ovn-vpc, and check yourself that no ovn-controller is older than ovn-northd",
			"OVN %s is newer than the newest supported release, %s", northd, ovnversion.NewestRelease())
	}

	d.checkControllerReleases(c, northd)
	d.warnAboutBugs(c, northd)
}

// checkControllerReleases reports each chassis whose ovn-controller is older than ovn-northd. Such a chassis
// may be unable to parse the logical flows. It then forwards nothing, but still confirms each change.
func (d *doctor) checkControllerReleases(c *check.Result, northd ovnversion.Version) {
	for _, chassis := range d.chassis {
		newer, isFound := ovnversion.FindNewerRelease(chassis.Config)
		if !isFound || newer > northd.Release {
			continue
		}

		// After an upgrade with "ovn-ctl restart_controller", the row can lack the new keys until another key changes.
		// ovn-controller restores iface-types at once, and nothing in OVN reads that key.
		fix := fmt.Sprintf("upgrade OVN on that host; if you have done so, let it report its features again with "+
			"ovn-sbctl --no-leader-only remove Chassis %s other_config iface-types", chassis.Name)
		c.AddFinding(fix, "ovn-controller on chassis %q is older than %s, but ovn-northd is %s, so its guests may have no traffic",
			chassis.Name, newer, northd)
	}
}

// warnAboutBugs reports the bugs of OVN that affect this installation. The bugs are in ovn-controller, whose patch
// level is unknown, so that of ovn-northd stands in for it. They are only warnings, because a distribution can
// fix a bug without changing the version.
func (d *doctor) warnAboutBugs(c *check.Result, northd ovnversion.Version) {
	const fix = "upgrade OVN on every hypervisor and central node, unless your packages have the fixes; see docs/how-to/upgrade.md"
	listFixes := func(bug ovnversion.Bug) string { return strings.Join(ovnversion.ListFixes(bug), ", ") }

	hasTenants := slices.ContainsFunc(d.options.Credentials, func(credential Credential) bool { return credential.IsTenant })
	if hasTenants && northd.Has(ovnversion.LeaksMemory) {
		c.AddWarning(fix, "the server has tenants, and on OVN %s a guest can read the memory of ovn-controller "+
			"(CVE-2026-5367, CVE-2026-5265; fixed in %s)", northd, listFixes(ovnversion.LeaksMemory))
	}

	if d.specs != nil && len(d.specs.agingDualStackGateways) > 0 && northd.Has(ovnversion.StandbySolicits) {
		c.AddWarning(fix+"; until then, garp-max-timeout-sec on the hypervisors limits each outage",
			"on OVN %s, gateways with IPv4 and IPv6 lose incoming traffic to their standby chassis (fixed in %s): %s",
			northd, listFixes(ovnversion.StandbySolicits), abbreviateIDs(d.specs.agingDualStackGateways))
	}
}
