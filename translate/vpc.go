package translate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A VPC becomes a router, and the two built-in ACLs that its tiers can use:
//
//	kind: VPC
//	metadata: {name: shop}
//	spec: {cidrs: [10.0.0.0/16]}
//
//	Logical_Router  shop
//	Port_Group      ovnvpc.shop.default_allow  with an ACL row for each direction; see acl.go
//	Port_Group      ovnvpc.shop.default_deny   likewise
//
// Tiers, gateways and peerings add their own ports to the router. The VPC also owns the rows that its resources
// share, such as the meters for logging and for ovn-controller.

// learnedMACSeconds is the lifetime of a MAC that a router or a switch has learned.
// Before OVN 23.09, a switch ignores the option.
const learnedMACSeconds = "300"

// optionMACBindingAge is the option of a Logical_Router for that lifetime; see setGatewayAging for its exceptions.
// Without the option, a learned MAC never expires.
const optionMACBindingAge = "mac_binding_age_threshold"

// addVPC adds a VPC's router and its two built-in ACLs.
func (b *builder) addVPC(spec *model.VPCSpec) {
	name := b.resource.Metadata.Name
	router := &nbdb.LogicalRouter{UUID: RouterUUID(b.owner, name), Name: RouterName(name), ExternalIDs: b.ownerLabels(VPCKey(name))}
	router.Options = map[string]string{optionMACBindingAge: learnedMACSeconds}

	if model.HasGateways(b.view, name) {
		router.Options = gatewayRouterOptions()
		if gateway := model.PublicGateway(b.view, name); gateway != nil {
			if !b.requireRefs(gateway) {
				return
			}
			b.setGatewayAging(router.Options, model.UplinkOf(b.view, gateway))
		}

		// The links to peers and private gateways are in this prefix too, but their routes are longer.
		b.addDiscardRoute(model.LinkLocalIPv4())
	}
	if model.DiscardsUnusedAddresses(b.view, name) {
		b.addDiscardRoutes(spec)
	}

	if !spec.IsDistributed() {
		router.Options["chassis"] = spec.Chassis
	}
	router.Copp = b.controlPlaneProtection()
	b.addRow(router)

	b.addControlPlaneProtection(spec)
	if spec.DNS.Enabled {
		b.addResolver(spec)
	}
	if hasIPv6(spec.CIDRs) {
		b.addLinkLocalPolicy(name)
	}

	for _, acl := range []string{model.ACLDefaultAllow, model.ACLDefaultDeny} {
		b.addACL(acl, model.BuiltinACL(acl))
	}
	b.addLogMeters()
	b.addTierSets(spec)
	if b.hasSecurityGroups() {
		b.addMemberDefaults()
	}
}

// addDiscardRoutes keeps packets to unused parts of the VPC from following a default route.
func (b *builder) addDiscardRoutes(spec *model.VPCSpec) {
	routes := model.List(b.view, b.resource.Scope(), model.KindRoute)
	for _, p := range spec.CIDRs {
		// OVN would balance between a Route and a discard route with the same prefix.
		hasSamePrefix := func(r *model.Resource) bool { return r.Spec.(*model.RouteSpec).Destination == p }
		if !slices.ContainsFunc(routes, hasSamePrefix) {
			b.addDiscardRoute(p)
		}
	}
}

func (b *builder) addDiscardRoute(p netip.Prefix) {
	vpc := b.resource.Scope()
	b.addStaticRoute(RouterUUID(b.owner, vpc), VPCKey(vpc)+"/discard/"+p.String(), p, "discard")
}

// addLinkLocalPolicy prevents the router from forwarding packets with a link-local source (RFC
// 4291, 2.5.6). ovn-northd exempts MLD from ACLs, and older OVN versions would then route it to
// another tier.
func (b *builder) addLinkLocalPolicy(vpc string) {
	linkLocal := netip.MustParsePrefix("fe80::/10")
	b.addPolicy(vpc, vpcPolicyKey(vpc, "link-local"), prioLinkLocalPolicy, "drop",
		match.And(match.Addrs(match.IP6Src, linkLocal), match.Not(match.Addrs(match.IP6Dst, linkLocal))))
}

// addPolicy adds a policy to the VPC's router.
func (b *builder) addPolicy(vpc, key string, priority int, action string, m match.Expr) *nbdb.LogicalRouterPolicy {
	policy := &nbdb.LogicalRouterPolicy{
		UUID:        b.rowUUID(nbdb.LogicalRouterPolicyTable, key),
		Priority:    priority,
		Match:       match.Render(m),
		Action:      action,
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(policy)
	b.addEdge(nbdb.LogicalRouterTable, RouterUUID(b.owner, vpc), "policies", policy.UUID)
	return policy
}

func hasIPv6(prefixes []netip.Prefix) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().Is6() })
}
