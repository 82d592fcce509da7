package translate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A stateful tier normally tracks only the connections that pass the router. Once its VPC has a service or a
// security group, it must track those inside the tier too. This file has the rows that addTier adds for that.

// tracksInTier reports whether the tiers with this ACL track traffic inside the tier, and evaluate
// egress rules after load balancing. Load balancers need both: a backend's reply to a client in its
// own tier must be translated back, and egress rules must see the backend instead of the VIP.
// Security groups need both too: they are stateful, and must also filter broadcasts.
func (b *builder) tracksInTier(acl *model.ACLSpec) bool {
	return !acl.Stateless && (model.HasServices(b.view, b.resource.Scope()) || b.hasSecurityGroups())
}

// applyAfterLoadBalancing moves the from-lport rows to OVN's second ACL stage.
func applyAfterLoadBalancing(rows ...*nbdb.ACL) {
	for _, row := range rows {
		if row.Direction == fromLport {
			row.Options = map[string]string{"apply-after-lb": "true"}
		}
	}
}

// buildTrackedInTierACLs returns the rows that replace those at prioInTier if tracksInTier is true.
// A packet inside the tier is tracked only if both of its addresses belong there. Otherwise a forged
// address would create a connection whose replies bypass the ACL.
func (b *builder) buildTrackedInTierACLs(spec *model.TierSpec) (rows []*nbdb.ACL) {
	outside := listOutsidePrefixes(spec)
	for _, direction := range []string{fromLport, toLport} {
		for i, field := range []match.Field{match.IP4Src, match.IP4Dst, match.IP6Src, match.IP6Dst} {
			m := match.And(matchInTier(direction), match.Addrs(field, outside...))
			rows = append(rows, b.newSystemACL(direction, prioOutsideAddress-i, m, actionUntracked))
		}

		tracked := b.newSystemACL(direction, prioTrackedInTier, match.Is(match.IP), actionTracked)
		applyAfterLoadBalancing(tracked)
		rows = append(rows, tracked)
	}

	// A packet to a VIP must go to the router's MAC. Any other is not tracked, and therefore not balanced.
	if v4, v6 := hostPrefixesByFamily(b.listInternalVIPs()); len(v4)+len(v6) > 0 {
		m := match.And(matchInTier(fromLport), matchDestination(append(v4, v6...)...))
		rows = append(rows, b.newSystemACL(fromLport, prioSwitchedVIP, m, actionUntracked))
	}
	return rows
}

// listOutsidePrefixes returns all addresses that are not on a tier's link.
func listOutsidePrefixes(spec *model.TierSpec) []netip.Prefix {
	if hasIPv6(spec.CIDRs) {
		return complementOf(append(slices.Clone(spec.CIDRs), netip.MustParsePrefix("fe80::/10")))
	}
	return complementOf(spec.CIDRs)
}

// listInternalVIPs returns the addresses of the internal load balancers in the builder's tier.
func (b *builder) listInternalVIPs() (vips []netip.Addr) {
	for _, r := range model.List(b.view, b.resource.Scope(), model.KindLoadBalancer) {
		if spec := r.Spec.(*model.LoadBalancerSpec); spec.Tier == b.resource.Metadata.Name {
			vips = append(vips, spec.Address)
		}
	}
	return vips
}

// validatesSources reports whether a tier needs the policies of addSourcePolicies.
func (b *builder) validatesSources(tier *model.Resource) bool {
	vpc := b.resource.Scope()
	if b.hasSecurityGroups() || model.HasPeerings(b.view, vpc) {
		return true
	}
	if !model.HasServices(b.view, vpc) {
		return false
	}

	acl := b.tierACL(tier)
	return acl != nil && b.tracksInTier(acl)
}

// addSourcePolicies drops routed packets with a source in the tier unless they come from that tier.
// Such a packet could pass the ACL as part of a tracked connection inside the tier.
func (b *builder) addSourcePolicies(spec *model.TierSpec) {
	m := b.resource.Metadata
	source := matchSource(spec.CIDRs...)
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "own-source"), prioOwnSourcePolicy, "allow",
		match.And(match.Port(match.Inport, RouterPortName(m.VPC, m.Name)), source))
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "spoofed-source"), prioSpoofedSourcePolicy, "drop",
		match.And(matchRouted(toLport), source))
}
