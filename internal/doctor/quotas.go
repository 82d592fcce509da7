package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// checkQuotas warns about a tenant's offering that lacks a limit. An offering is a tenant's if a
// credential names it, or if it limits the number of VPCs, which has no other use. The owner of an
// installation may use other offerings with few limits or none.
func (d *doctor) checkQuotas(_ context.Context, c *check) {
	if d.graph == nil {
		c.skip(noResources)
		return
	}
	for _, offering := range model.List(d.graph, model.SharedScope, model.KindVPCOffering) {
		limits := offering.Spec.(*model.VPCOfferingSpec).Limits
		isForTenants := limits.VPCs != nil || slices.Contains(d.tenantOfferings, offering.Metadata.Name)
		if missing := limits.Missing(); isForTenants && len(missing) > 0 {
			c.addWarning("set them in spec.limits; 0 forbids a feature",
				"%s leaves shared resources unlimited for its tenants: %s", offering.ID(), strings.Join(missing, ", "))
		}
	}
	if len(c.Findings) == 0 {
		c.Summary = "no tenant's offering lacks a limit"
	}
}
