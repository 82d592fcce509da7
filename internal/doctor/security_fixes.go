package doctor

import (
	"context"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// checkSecurityFixes names the chassis on which a guest can read the memory of ovn-controller. That is only
// a warning, because a distribution can fix the bugs without any change that a Chassis row would show.
func (d *doctor) checkSecurityFixes(_ context.Context, c *check.Result) {
	if d.chassis == nil {
		c.Skip(noSouthbound)
		return
	}

	names := map[ovnversion.FixStatus][]string{}
	for _, chassis := range d.chassis {
		status := ovnversion.FindFixStatus(chassis.Config)
		names[status] = append(names[status], chassis.Name)
	}
	fixedVersions := strings.Join(ovnversion.ListFixes(ovnversion.LeaksMemory), ", ")
	c.Summary = fmt.Sprintf("%d of %d chassis have the fixes", len(names[ovnversion.FixPresent]), len(d.chassis))

	if unfixed := names[ovnversion.FixMissing]; len(unfixed) > 0 {
		fix := "with the playbook, run make ovn-debs, and then the playbook with -e ovn_vpc_upgrade_ovn=true; " +
			"otherwise install a package that has the fixes (OVN has them from " + fixedVersions + ")"
		c.AddWarning(fix, "a guest can read the memory of ovn-controller (CVE-2026-5367, CVE-2026-5265) on these chassis: %s",
			strings.Join(unfixed, ", "))
	}

	if unknown := names[ovnversion.FixUnknown]; len(unknown) > 0 {
		c.Skip(fmt.Sprintf("the patch level of OVN cannot be seen on %s; "+
			"compare ovn-controller --version there with the first fixed versions: %s", diag.Abbreviate(unknown), fixedVersions))
	}
}
