package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// learnedMACSeconds is the lifetime of a MAC that a router (OVN 22.09 and later)
// or a switch (23.09 and later) has learned. Older versions ignore the options.
const learnedMACSeconds = "300"

func (b *builder) addVPC(spec *model.VPCSpec) {
	name := b.resource.Metadata.Name
	router := &nbdb.LogicalRouter{UUID: RouterUUID(b.owner, name), Name: RouterName(name), ExternalIDs: b.labels(VPCKey(name))}
	router.Options = map[string]string{"mac_binding_age_threshold": learnedMACSeconds}
	if !spec.DistributedRouting {
		router.Options["chassis"] = spec.Chassis
	}
	b.addRow(router)
	if hasIPv6(spec.CIDRs) {
		b.linkLocalPolicy(name)
	}
	for _, acl := range []string{model.ACLDefaultAllow, model.ACLDefaultDeny} {
		b.addACL(acl, model.BuiltinACL(acl))
	}
}

// linkLocalPolicy keeps the router from forwarding packets with a link-local
// source (RFC 4291, 2.5.6): northd lets MLD past the lists, and old routers
// then pass it on to another tier.
func (b *builder) linkLocalPolicy(vpc string) {
	linkLocal := netip.MustParsePrefix("fe80::/10")
	b.addPolicy(vpc, vpcPolicyKey(vpc, "link-local"), prioLinkLocalPolicy, "drop",
		match.And(match.Addrs(match.IP6Src, linkLocal), match.Not(match.Addrs(match.IP6Dst, linkLocal))))
}

// addPolicy adds a policy to the VPC's router.
func (b *builder) addPolicy(vpc, key string, priority int, action string, m match.Expr) {
	policy := &nbdb.LogicalRouterPolicy{
		UUID:        b.rowUUID(nbdb.LogicalRouterPolicyTable, key),
		Priority:    priority,
		Match:       match.Render(m),
		Action:      action,
		ExternalIDs: b.labels(key),
	}
	b.addRow(policy)
	b.addEdge(nbdb.LogicalRouterTable, RouterUUID(b.owner, vpc), "policies", policy.UUID)
}

func hasIPv6(prefixes []netip.Prefix) bool {
	for _, p := range prefixes {
		if p.Addr().Is6() {
			return true
		}
	}
	return false
}
