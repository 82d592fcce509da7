package analysis

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A VPC's resolver can forward the queries of guests to servers outside. No rule or route applies on that way,
// so the gates (gate.go) treat a change of the forwarding as a change of traffic.

// changesResolver reports whether the change of a VPC or an external network adds or removes the VPC's
// resolver, or changes the servers to which it forwards.
func (c Change) changesResolver(id model.ID) bool {
	if !c.changesSpec(id) {
		return false
	}

	changesForwarders := !slices.Equal(model.DNSForwarders(c.Before, c.VPC), model.DNSForwarders(c.After, c.VPC))
	return changesForwarders || c.hasResolver(c.Before) != c.hasResolver(c.After)
}

// cutsOffResolver reports whether the change removes the VPC's resolver, or changes servers to which it has forwarded.
func (c Change) cutsOffResolver() bool {
	forwarders := model.DNSForwarders(c.Before, c.VPC)
	changesForwarders := len(forwarders) > 0 && !slices.Equal(forwarders, model.DNSForwarders(c.After, c.VPC))
	removesResolver := c.hasResolver(c.Before) && !c.hasResolver(c.After)
	return changesForwarders || removesResolver
}

func (c Change) hasResolver(v model.View) bool {
	return model.DNSDomain(v.Get(model.VPCID(c.VPC))) != ""
}

func (c Change) changesUpstreamDNSServers() bool {
	before := model.UpstreamDNSServers(model.WithoutPreconditions(c.Before), c.VPC)
	return !slices.Equal(before, model.UpstreamDNSServers(model.WithoutPreconditions(c.After), c.VPC))
}

// WarnAboutDNSForwarding warns that forwarded queries bypass a Route with tiers, which is meant to lead all internet
// traffic of those tiers through a next hop such as a firewall. It does so if the change writes such a route, or
// starts the forwarding. Its reads add no preconditions, because a warning is not worth a conflict with other writers.
func WarnAboutDNSForwarding(c Change) (warnings diag.Diagnostics) {
	// Runtime resources, such as attachments, affect neither routes nor forwarding.
	isVersionedOrShared := func(id model.ID) bool { return id.Kind.Lifecycle() != model.Runtime }
	before := model.WithoutPreconditions(c.Before)
	after := model.WithoutPreconditions(c.After)
	if !slices.ContainsFunc(c.Changed, isVersionedOrShared) || len(model.DNSForwarders(after, c.VPC)) == 0 {
		return nil
	}

	startsForwarding := len(model.DNSForwarders(before, c.VPC)) == 0
	for _, route := range model.ListTierRoutes(after, c.VPC) {
		if startsForwarding || !model.EqualSpecs(before.Get(route.ID()), route) {
			warnings = append(warnings, route.FieldWarning("spec.tiers",
				"DNS forwarding bypasses the route: the VPC's resolver sends the queries of these tiers for other names out of the VPC",
				fmt.Sprintf("to prevent that, set spec.dns.forward of VPC %s to false", c.VPC)))
		}
	}
	return warnings
}
