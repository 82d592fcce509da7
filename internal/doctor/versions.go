package doctor

import (
	"context"
	"errors"
	"fmt"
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
	d.warnAboutStandbys(c, northd)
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

// warnAboutStandbys reports the gateways that the bug ovnversion.StandbySolicits affects. The bug is in ovn-controller,
// whose patch level is unknown, so that of ovn-northd stands in for it. This is only a warning, because a distribution
// can fix a bug without changing the version.
func (d *doctor) warnAboutStandbys(c *check.Result, northd ovnversion.Version) {
	if d.specs == nil || len(d.specs.agingDualStackGateways) == 0 || !northd.Has(ovnversion.StandbySolicits) {
		return
	}

	const fix = "upgrade OVN on every hypervisor and central node, unless your packages have the fixes; see docs/how-to/upgrade.md; " +
		"until then, garp-max-timeout-sec on the hypervisors limits each outage"
	c.AddWarning(fix, "on OVN %s, gateways with IPv4 and IPv6 lose incoming traffic to their standby chassis (fixed in %s): %s",
		northd, strings.Join(ovnversion.ListFixes(ovnversion.StandbySolicits), ", "), abbreviateIDs(d.specs.agingDualStackGateways))
}
