package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// Credential is the part of a server's token or client certificate that decides about quotas.
type Credential struct {
	Name string
	// Offering is assigned to the VPCs that the holder creates. It is empty if there is none.
	Offering string
	// IsTenant is set if the holder can create VPCs, but is not trusted to manage their offerings.
	IsTenant bool
}

// checkQuotas warns about a tenant without an offering, and about a tenant's offering that lacks a limit.
// An offering is a tenant's if a credential names it, or if it limits the number of VPCs, which has
// no other use. The owner of an installation may use other offerings with few limits or none.
func (d *doctor) checkQuotas(_ context.Context, c *check.Result) {
	if d.specs == nil {
		c.Skip(noResources)
		return
	}

	exists := map[string]bool{}
	for _, offering := range d.specs.offerings {
		name := offering.Metadata.Name
		exists[name] = true
		limits := offering.Spec.(*model.VPCOfferingSpec).Limits

		isNamed := slices.ContainsFunc(d.options.Credentials, func(credential Credential) bool { return credential.Offering == name })
		isForTenants := limits.VPCs != nil || isNamed
		if missing := limits.Missing(); isForTenants && len(missing) > 0 {
			c.AddWarning("set these limits in spec.limits; 0 forbids a feature",
				"%s leaves shared resources unlimited for its tenants: %s", offering.ID(), strings.Join(missing, ", "))
		}
	}

	seen := map[Credential]bool{} // a token that is being rotated has two lines
	for _, credential := range d.options.Credentials {
		switch {
		case seen[credential]:
		case credential.Offering == "" && credential.IsTenant:
			c.AddWarning("add offering=NAME to its line in the token file",
				"credential %q has no offering, so the VPCs that it creates have no quotas", credential.Name)
		case credential.Offering != "" && !exists[credential.Offering]:
			c.AddWarning("create the offering, or correct offering=NAME in the token file",
				"credential %q names the offering %q, which does not exist", credential.Name, credential.Offering)
		}
		seen[credential] = true
	}

	if len(c.Findings) == 0 {
		c.Summary = "all offerings for tenants set every limit"
	}
}
