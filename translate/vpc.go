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

func (b *builder) vpcRows(spec *model.VPCSpec) error {
	name := b.resource.Metadata.Name
	ids, err := b.principal(VPCKey(name))
	if err != nil {
		return err
	}
	router := &nbdb.LogicalRouter{UUID: RouterUUID(b.Owner, name), Name: RouterName(name), ExternalIDs: ids}
	if spec.Offering != "" {
		ids[KeyOffering] = spec.Offering
	}
	router.Options = map[string]string{"mac_binding_age_threshold": learnedMACSeconds}
	if !spec.DistributedRouting {
		router.Options["chassis"] = spec.Chassis
	}
	b.row(router)
	if hasIPv6(spec.CIDRs) {
		b.linkLocalPolicy(name)
	}
	for _, list := range []string{model.ACLDefaultAllow, model.ACLDefaultDeny} {
		home := b.ids(aclKey(name, list))
		if list == model.ACLDefaultDeny {
			home[KeyVPCSpec] = ids[KeySpec]
			b.brought(home)
		}
		b.listRows(name, list, home, model.BuiltinACL(list))
	}
	return nil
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
		UUID:        b.uuid(nbdb.TableLogicalRouterPolicy, key),
		Priority:    priority,
		Match:       match.Render(m),
		Action:      action,
		ExternalIDs: b.ids(key),
	}
	b.row(policy)
	b.edge(nbdb.TableLogicalRouter, RouterUUID(b.Owner, vpc), "policies", policy.UUID)
}

func hasIPv6(prefixes []netip.Prefix) bool {
	for _, p := range prefixes {
		if p.Addr().Is6() {
			return true
		}
	}
	return false
}
