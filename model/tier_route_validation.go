package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// This file has the parts of a Route's hooks that apply to a tier route, a Route with spec.tiers (see the
// picture in tier_route.go). The hooks in route.go call checkTierRouteFields, detachTierRoute, listTierClaims
// and validateTierRoute.
//
// Floating IPs and public services check the same conflicts from their side, with validateTargetTier and
// rejectPrivateBackend. A tier is private if a blackhole route lists it.

func (s *RouteSpec) checkTierRouteFields(c *checker) {
	c.checkNames("spec.tiers", s.Tiers, MaxTiers, syntax.DNSLabel)
	if s.Destination.Bits() > 0 {
		c.reject("spec.destination", "must be 0.0.0.0/0 or ::/0 in a route with spec.tiers",
			fmt.Sprintf("use %s, or remove spec.tiers to route %s for all tiers", defaultRoute(s.Destination.Addr()), s.Destination))
	}

	// OVN might choose another next hop for the replies, which a stateful firewall would drop.
	if len(s.NextHops) > 1 && !s.Blackhole {
		c.reject("spec.nextHops", fmt.Sprintf("has %d next hops, but a route with spec.tiers can have only one", len(s.NextHops)),
			"for failover, use a VirtualIP as the next hop")
	}
}

// detachTierRoute implements withoutRef. A cascading deletion must not connect a tier to the gateway directly,
// so the route ends only with its last tier. Without its next hop it becomes a blackhole, as a route does in AWS.
func (s *RouteSpec) detachTierRoute(target ID) Spec {
	spec := *s
	switch target.Kind {
	case KindTier:
		spec.Tiers = removeName(s.Tiers, target.Name)
		if !spec.IsTierRoute() {
			return nil
		}
	case KindAttachment, KindVirtualIP:
		spec.NextHops = nil
		spec.Blackhole = true
	default:
		return nil
	}
	return &spec
}

func (s *RouteSpec) listTierClaims(r *Resource) (claims []Claim) {
	if !isValid(r, "spec.destination") {
		return nil
	}

	for i, tier := range s.Tiers {
		claims = append(claims, Claim{
			Within:  VPCID(r.Metadata.VPC),
			Type:    "tier-route",
			Value:   fmt.Sprintf("%s traffic of tier %s", s.family(), tier),
			Field:   fieldpath.Index("spec.tiers", i),
			problem: "the %s is already routed by",
			fix:     "list the tier in only one route for each IP family",
		})
	}
	return claims
}

// findTierRoute returns the valid tier route of a family that lists a tier. listed.r is that Route, and
// listed.field is the tier's entry in it, such as "spec.tiers[1]".
// Unlike a RoutingTable, it reads only the routes of that tier.
func findTierRoute(v View, tier ID, family IPFamily) (listed fieldRef, found bool) {
	for _, r := range v.Referrers(tier, IndexOf(KindRoute)) {
		if isValid(r, "spec") && r.Spec.(*RouteSpec).family() == family {
			return fieldRef{r, r.findRefField(tier)}, true
		}
	}
	return fieldRef{}, false
}

// validateTierRoute checks a tier route against the other tier routes and the floating IPs. Public services
// check their own backends, because every change of a route validates all Versioned resources of its VPC.
func (s *RouteSpec) validateTierRoute(v *Validator, r *Resource) {
	if !isValid(r, "spec") {
		return
	}

	for _, ref := range s.nextHopRefs(r) {
		if hop := v.view.Get(ref.To); isValid(hop, "spec") {
			s.validateNextHopTier(v, fieldRef{r, ref.Field}, hop)
		}
	}

	// A plan that lists the floating IPs fails if someone writes one meanwhile, so an unchanged route skips this.
	if v.isChanged(r) && s.family() == IPv4 {
		s.validateFloatingIPs(v, r)
	}

	s.warnAboutFamilies(v, r)
}

func (s *RouteSpec) validateFloatingIPs(v *Validator, r *Resource) {
	for _, fip := range List(v.view, r.Scope(), KindFloatingIP) {
		spec := fip.Spec.(*FloatingIPSpec)
		canConflict := s.Blackhole || spec.Distributed
		if !canConflict || !isValid(fip, "spec") {
			continue
		}
		if target := FloatingTargetOf(v.view, fip); target != nil && slices.Contains(s.Tiers, target.Tier) {
			spec.validateTargetTier(v, fip, target)
		}
	}
}

// validateNextHopTier rejects a next hop in a tier that any tier route lists.
//
// Suppose that a firewall in tier "dmz" is the next hop. If this route lists "dmz", the packets that the
// firewall sends on come back to it. If another route lists "dmz", its next hop sees them only on the way out,
// because the router reroutes a packet from the gateway only once.
func (s *RouteSpec) validateNextHopTier(v *Validator, at fieldRef, hop *Resource) {
	tier := s.NextHops[0].findTier(v.view, hop.Scope())
	listed, found := findTierRoute(v.view, hop.siblingID(KindTier, tier), s.family())
	if !found {
		return
	}

	problem := fmt.Sprintf("%s, the next hop of %s, is in tier %s, which %s lists", hop.ID(), at.r.ID(), tier, listed.r.ID())
	if listed.r.ID() == at.r.ID() {
		problem = fmt.Sprintf("%s, the next hop of %s, is in tier %s, which that route lists", hop.ID(), at.r.ID(), tier)
	}
	v.rejectFirstChanged(problem, "put the next hop in a tier that uses the public gateway directly", at, listed, fieldRef{hop, "spec.tier"})
}

// validateTargetTier checks a floating IP against the tier route of its target.
func (s *FloatingIPSpec) validateTargetTier(v *Validator, r *Resource, target *FloatingTarget) {
	listed, found := findTierRoute(v.view, r.siblingID(KindTier, target.Tier), IPv4)
	switch {
	case !found:
		// The tier uses the gateway directly.
	case isBlackhole(listed.r):
		rejectPrivateTarget(v, fieldRef{r, s.targetRef(r).Field}, target.Resource, target.Tier, listed)
	case s.Distributed:
		// OVN translates only on the target's hypervisor, but the packets enter and leave at the next hop's.
		v.rejectFirstChanged(
			fmt.Sprintf("%s cannot be distributed, because its target is in tier %s, which %s lists", r.ID(), target.Tier, listed.r.ID()),
			"remove spec.distributed from the floating IP, or remove the tier from the route",
			fieldRef{r, "spec.distributed"}, listed, fieldRef{target.Resource, "spec.tier"})
	}
}

// rejectPrivateBackend rejects a backend of a public service if its tier has a blackhole route.
func rejectPrivateBackend(v *Validator, s *Service, at fieldRef, backend *Resource) {
	tier := backend.Spec.(*AttachmentSpec).Tier
	listed, found := findTierRoute(v.view, backend.siblingID(KindTier, tier), s.predictFamily(v.view))
	if found && isBlackhole(listed.r) {
		rejectPrivateTarget(v, at, backend, tier, listed)
	}
}

// predictFamily returns the family of a public service, also during offline validation, which allocates no address.
func (s *Service) predictFamily(v View) IPFamily {
	if s.Address.IsValid() {
		return familyOf(s.Address)
	}
	usesFloatingIP := s.Resource.Spec.(serviceSpec).floatingIP() != ""
	if gateway := PublicGateway(v, s.Resource.Scope()); !usesFloatingIP && gateway != nil && lacksFamily(v, gateway, IPv4) {
		return IPv6
	}
	return IPv4
}

// rejectPrivateTarget reports that a field forwards a public address into a tier that a blackhole route lists.
func rejectPrivateTarget(v *Validator, at fieldRef, target *Resource, tier string, listed fieldRef) {
	v.rejectFirstChanged(
		fmt.Sprintf("%s cannot forward to %s, because %s would be a blackhole between tier %s and the public gateway",
			at.r.ID(), target.ID(), listed.r.ID(), tier),
		"use a target in another tier, remove the tier from the route, or give the route a next hop that the change keeps",
		at, listed, fieldRef{target, "spec.tier"})
}

// listGatewayFamilies returns the families that a gateway has or will get, or false if that is unknown.
func listGatewayFamilies(v View, gateway *Resource) (families []IPFamily, known bool) {
	if !isValid(gateway, "spec") {
		return nil, false
	}

	spec := gateway.Spec.(*GatewaySpec)
	for _, addr := range spec.Addresses {
		families = append(families, familyOf(addr))
	}
	if len(families) > 0 {
		return families, true
	}

	// The addresses are not allocated yet, so the pools of the network decide.
	uplink := UplinkOf(v, gateway)
	if uplink == nil {
		return nil, false
	}
	return slices.DeleteFunc([]IPFamily{IPv4, IPv6}, func(f IPFamily) bool { return !uplink.hasFamily(f) }), true
}

// lacksFamily reports whether a gateway certainly has no address of a family.
func lacksFamily(v View, gateway *Resource, family IPFamily) bool {
	families, known := listGatewayFamilies(v, gateway)
	return known && !slices.Contains(families, family)
}

// warnAboutFamilies warns if a tier route has no effect, or leaves the other IP family of a tier open.
func (s *RouteSpec) warnAboutFamilies(v *Validator, r *Resource) {
	family := s.family()
	isComplete := v.isComplete(r.Scope())
	gateway := PublicGateway(v.view, r.Scope())
	switch {
	case gateway == nil && isComplete:
		v.warn(fieldRef{r, "spec.tiers"}, fmt.Sprintf("the route has no effect, because VPC %s has no public gateway", r.Scope()),
			"create a Gateway of type public, or remove spec.tiers for a default route of the whole VPC")
	case lacksFamily(v.view, gateway, family):
		v.warn(fieldRef{r, "spec.destination"}, fmt.Sprintf("the route has no effect, because %s has no %s address", gateway.ID(), family),
			"add an address of that family to the gateway, or change the destination")
	}

	for _, ref := range r.refsTo(KindTier, "spec.tiers", s.Tiers) {
		at := fieldRef{r, ref.Field}
		tier := v.view.Get(ref.To)
		if !isValid(tier, "spec.cidrs") {
			continue
		}

		cidrs := tier.Spec.(*TierSpec).CIDRs
		if !slices.ContainsFunc(cidrs, s.Destination.Overlaps) {
			v.warn(at, fmt.Sprintf("the route has no effect on %s, which has no %s prefix", tier.ID(), family),
				"remove the tier from the route, or change the destination")
		}

		isOtherFamily := func(p netip.Prefix) bool { return !family.contains(p.Addr()) }
		if i := slices.IndexFunc(cidrs, isOtherFamily); i >= 0 && isComplete {
			warnAboutDirectFamily(v, at, tier, gateway, defaultRoute(cidrs[i].Addr()))
		}
	}
}

// warnAboutDirectFamily warns if a tier that a route lists has no route to the destination of its other family. gateway may be nil.
func warnAboutDirectFamily(v *Validator, listed fieldRef, tier, gateway *Resource, destination netip.Prefix) {
	family := familyOf(destination.Addr())
	gatewayFamilies, _ := listGatewayFamilies(v.view, gateway)
	if _, isRouted := findTierRoute(v.view, tier.ID(), family); isRouted || !slices.Contains(gatewayFamilies, family) {
		return
	}

	// If the route is only stored, the tier or the gateway may have gained the family.
	for _, cause := range []fieldRef{listed, {tier, "spec.cidrs"}, {gateway, "spec.addresses"}} {
		if isInput(listed.r) || v.isChanged(cause.r) {
			v.warn(cause, fmt.Sprintf("the %s traffic between %s and %s is not restricted, because %s is for the other IP family",
				family, tier.ID(), gateway.ID(), listed.r.ID()),
				fmt.Sprintf("add a route with that tier and the destination %s", destination))
			return
		}
	}
}
