package model

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Size limits that apply with or without an offering.
const (
	MaxRoutes   = 256 // per VPC
	MaxNextHops = 16  // per route

	// MaxRouteMatches limits the VPC's tier prefixes multiplied by the number of its Routes that need router policies.
	// Such a Route costs two to four OpenFlow flows for each tier prefix.
	MaxRouteMatches = 20_000
)

// RouteSpec is the spec of a Route, a static route on the VPC's router.
type RouteSpec struct {
	Destination netip.Prefix `json:"destination" doc:"IPv4 or IPv6 prefix to route. Must not be inside a tier. The longest matching prefix wins. SNAT covers only the VPC's cidrs: if hosts in this prefix need it, add the prefix there. Required."`
	Tiers       []string     `json:"tiers,omitzero" absent:"an ordinary route for the whole VPC" doc:"Restricts the route to the traffic between these tiers and the public gateway, in both directions. That traffic passes the next hop, such as a firewall VM. With blackhole, the tiers are private. Needs the destination 0.0.0.0/0 or ::/0. Default: an ordinary route for the whole VPC."`
	NextHops    []NextHop    `json:"nextHops,omitzero" doc:"Up to 16 next hops, which share the traffic (ECMP). Only one with tiers. Required unless blackhole is true."`
	Blackhole   bool         `json:"blackhole,omitempty" doc:"If true, the traffic is dropped. Cannot be combined with next hops. Default: false."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                               CALLED BY
//	setDefaults                        NewSpec
//	normalize                          Resource.FinishDecoding, ParseStored
//	checkFields                        Resource.FinishDecoding, Resource.Check
//	refs                               Resource.Refs
//	validateRelations                  Validator.Validate
//	claims                             Resource.Claims
//	withoutRef                         Resource.Detach
//	routeEntries                       RoutingTableOf
//	disruptions (disruption_route.go)  Transition.Disruptions
var (
	_ claimer  = (*RouteSpec)(nil)
	_ detacher = (*RouteSpec)(nil)
)

// NextHop names the guest that forwards a route's traffic. Exactly one field is set.
type NextHop struct {
	Attachment string `json:"attachment,omitempty" doc:"Name of the attachment to forward to. With port security, its allowedAddresses must cover the destination."`
	VirtualIP  string `json:"virtualIP,omitempty" doc:"Name of a VirtualIP to forward to instead, for failover. The allowedAddresses of all its attachments must cover the destination."`
}

// ID returns the resource that the next hop names in a VPC.
func (h NextHop) ID(vpc string) ID {
	if h.VirtualIP != "" {
		return ID{KindVirtualIP, vpc, h.VirtualIP}
	}
	return ID{KindAttachment, vpc, h.Attachment}
}

// String returns the name of the next hop.
func (h NextHop) String() string { return h.ID("").Name }

// SyntaxHint returns the fix to suggest if a next hop is not written as a mapping.
func (NextHop) SyntaxHint() string {
	return "use {attachment: NAME} or {virtualIP: NAME}; a next hop is a resource, not an IP address"
}

// NextHopAddress returns the first address of an attachment or virtual IP in the destination's
// family. The result is invalid if there is none.
func (s *RouteSpec) NextHopAddress(hop Spec) netip.Addr {
	if vip, ok := hop.(*VirtualIPSpec); ok {
		return s.family().findFirst(vip.Addresses)
	}
	return s.family().findFirst(hop.(*AttachmentSpec).Addresses)
}

// IsSpread reports whether the route spreads connections over several next hops.
func (s *RouteSpec) IsSpread() bool { return len(s.NextHops) > 1 }

// ListSpreadDestinations returns the destinations of a VPC's Routes that have several next hops.
func ListSpreadDestinations(v View, vpc string) (destinations []netip.Prefix) {
	for _, r := range List(v, vpc, KindRoute) {
		if spec := r.Spec.(*RouteSpec); spec.IsSpread() {
			destinations = append(destinations, spec.Destination)
		}
	}
	return destinations
}

// NeedsChoice reports whether router policies select the route's next hop. They do if the route has several next hops,
// or if it takes a part of such a route's destination. spread is the result of ListSpreadDestinations.
func (s *RouteSpec) NeedsChoice(spread []netip.Prefix) bool {
	if s.IsTierRoute() || s.Blackhole {
		return false
	}
	return slices.ContainsFunc(spread, func(p netip.Prefix) bool {
		return p.Bits() <= s.Destination.Bits() && p.Contains(s.Destination.Addr())
	})
}

// countRouteMatches returns a VPC's usage of MaxRouteMatches.
func countRouteMatches(v View, vpc string) int {
	spread := ListSpreadDestinations(v, vpc)
	routes := 0
	for _, r := range List(v, vpc, KindRoute) {
		if r.Spec.(*RouteSpec).NeedsChoice(spread) {
			routes++
		}
	}
	return routes * totalPrefixes(List(v, vpc, KindTier))
}

func (s *RouteSpec) family() IPFamily { return familyOf(s.Destination.Addr()) }

func (s *RouteSpec) nextHopField(i int) string {
	if s.NextHops[i].VirtualIP != "" {
		return fieldpath.Index("spec.nextHops", i) + ".virtualIP"
	}
	return fieldpath.Index("spec.nextHops", i) + ".attachment"
}

func (s *RouteSpec) setDefaults()        {}
func (s *RouteSpec) normalize(*Resource) {}

func (s *RouteSpec) checkFields(c *checker) {
	c.checkDestination("spec.destination", s.Destination)
	switch {
	case s.Blackhole && s.NextHops != nil:
		c.reject("spec.nextHops", "cannot be combined with spec.blackhole", "remove one of them")
	case !s.Blackhole && len(s.NextHops) == 0 && c.decodedWithoutError("spec.blackhole"):
		c.reject("spec.nextHops", "at least one next hop is required", "add a next hop, or set spec.blackhole to true")
	}

	if s.IsTierRoute() {
		s.checkTierRouteFields(c)
	} else {
		c.checkSize("spec.nextHops", len(s.NextHops), MaxNextHops, "next hops")
	}

	checkUnique(c, "spec.nextHops", s.NextHops)
	for i, hop := range s.NextHops {
		// A malformed virtualIP looks absent, and would cause a second error about a missing attachment.
		if !c.decodedWithoutError(fieldpath.Index("spec.nextHops", i) + ".virtualIP") {
			continue
		}
		c.checkRequired(s.nextHopField(i), hop.String(), syntax.DNSLabel)
		if hop.Attachment != "" && hop.VirtualIP != "" {
			c.reject(s.nextHopField(i), "cannot be combined with attachment", "remove one of them, or list two next hops")
		}
	}
}

func (c *checker) checkDestination(field string, destination netip.Prefix) {
	if !destination.IsValid() {
		c.reject(field, "is required", "use a prefix, such as 172.16.0.0/16")
	}
	// A destination may contain special ranges, as a default route does.
	if special, ok := iputil.FindSpecialRange(destination); ok && special.Prefix.Bits() <= destination.Bits() {
		c.reject(field, fmt.Sprintf("%s is in %s", destination, special), "use a routable unicast prefix")
	}
}

func (s *RouteSpec) refs(r *Resource) []Ref {
	return append(s.nextHopRefs(r), r.refsTo(KindTier, "spec.tiers", s.Tiers)...)
}

func (s *RouteSpec) nextHopRefs(r *Resource) (refs []Ref) {
	for i, hop := range s.NextHops {
		refs = append(refs, Ref{To: hop.ID(r.Scope()), Field: s.nextHopField(i)})
	}
	return refs
}

// withoutRef lets an ECMP route outlive all but its last next hop.
func (s *RouteSpec) withoutRef(target ID) Spec {
	if s.IsTierRoute() {
		return s.detachTierRoute(target)
	}
	if target.Kind == KindVPC || len(s.NextHops) < 2 {
		return nil
	}

	spec := *s
	spec.NextHops = slices.DeleteFunc(slices.Clone(s.NextHops), func(h NextHop) bool { return h.ID(target.VPC) == target })
	return &spec
}

// isOrdinary reports whether the route is for the whole VPC. It returns false if spec.tiers is empty or malformed.
func (s *RouteSpec) isOrdinary(r *Resource) bool { return !s.IsTierRoute() && isValid(r, "spec.tiers") }

func (s *RouteSpec) claims(r *Resource) []Claim {
	if !s.isOrdinary(r) {
		return s.listTierClaims(r)
	}

	claim := destinationClaim(r, s.Destination, "spec.destination")
	if s.Destination.Bits() == 0 {
		claim.fix = "beside a public gateway, list the tiers that use this route in spec.tiers; otherwise list all next hops in one route"
	}
	return []Claim{claim}
}

// destinationClaim returns the claim on an entry of the VPC's routing table.
func destinationClaim(r *Resource, destination netip.Prefix, field string) Claim {
	return Claim{Within: VPCID(r.Metadata.VPC), Type: "destination", Value: destination.String(), Field: field,
		problem: "%s is already the destination of", fix: "use another prefix, or list all next hops in one route"}
}

func (s *RouteSpec) routeEntries(_ View, r *Resource) []RouteEntry {
	if !s.isOrdinary(r) {
		return nil // a route with spec.tiers applies after the lookup in the table: see RoutingTable.LookupFrom
	}
	return []RouteEntry{s.newRouteEntry(r)}
}

func (s *RouteSpec) newRouteEntry(r *Resource) RouteEntry {
	entry := RouteEntry{Prefix: s.Destination, Type: RouteNextHop, Owner: r, field: "spec.destination"}
	if s.Blackhole {
		entry.Type = RouteBlackhole
	}
	return entry
}

func (s *RouteSpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec.destination") {
		return
	}

	if !s.isOrdinary(r) {
		s.validateTierRoute(v, r)
	} else if isInput(r) || v.lastInput(r.Metadata.VPC, KindTier) != nil {
		s.validateDestination(v, r)
	}

	hopsInTier := map[string]int{}
	for _, ref := range s.nextHopRefs(r) {
		at := fieldRef{r, ref.Field}
		hop := v.view.Get(ref.To)
		if !isValid(r, ref.Field) || !isValid(hop, "spec") {
			continue
		}

		switch spec := hop.Spec.(type) {
		case *AttachmentSpec:
			requireAddress(v, at, hop, s.family())
			s.validateAllowedAddresses(v, at, hop)
			hopsInTier[spec.Tier]++
		case *VirtualIPSpec:
			s.validateVirtualNextHop(v, at, hop)
			hopsInTier[spec.Tier] += len(spec.Attachments)
		}
	}

	// The warning counts a tier's attachments, which makes the plan fail if someone adds one meanwhile. A route
	// that is only stored therefore skips it. So does a tier route, which the neighbors of its next hop do not
	// use.
	if isInput(r) && s.isOrdinary(r) && isValid(r, "spec.nextHops") {
		for _, tier := range sortedKeys(hopsInTier) {
			warnAboutSharedTier(v, r, tier, hopsInTier[tier])
		}
	}
}

// validateDestination rejects a route that would take traffic from a tier. Gateways and peerings
// report their own conflicts with routes.
func (s *RouteSpec) validateDestination(v *Validator, r *Resource) {
	entry := s.newRouteEntry(r)
	for _, other := range v.routingTable(r.Scope()).findConflicts(entry) {
		if other.Type == RouteTier {
			v.rejectEither(
				conflictSide{entry.cause(), diag.CodeTaken, fmt.Sprintf("%s is inside %s", s.Destination, other.Owner.ID())},
				conflictSide{other.cause(), diag.CodeTaken, fmt.Sprintf("covers %s, the destination of %s", s.Destination, r.ID())},
				"change one of the two prefixes")
		}
	}
}

func (s *RouteSpec) validateVirtualNextHop(v *Validator, at fieldRef, vip *Resource) {
	spec := vip.Spec.(*VirtualIPSpec)
	if spec.isAllocated() && !s.NextHopAddress(spec).IsValid() {
		v.rejectFirstInput(fmt.Sprintf("%s, a next hop of %s, has no %s address", vip.ID(), at.r.ID(), s.family()),
			"add an address of that family to the virtual IP, or use another next hop", at, fieldRef{vip, "spec.addresses"})
	}

	for _, ref := range vip.refsTo(KindAttachment, "spec.attachments", spec.Attachments) {
		cause := at
		if !isInput(at.r) && isInput(vip) {
			cause = fieldRef{vip, ref.Field}
		}
		if attachment := v.view.Get(ref.To); isValid(attachment, "spec") {
			s.validateAllowedAddresses(v, cause, attachment)
		}
	}
}

// validateAllowedAddresses checks that port security lets an attachment forward the route's traffic.
func (s *RouteSpec) validateAllowedAddresses(v *Validator, at fieldRef, hop *Resource) {
	spec := hop.Spec.(*AttachmentSpec)
	var allowed netipx.IPSetBuilder
	for _, p := range spec.AllowedPrefixes() {
		allowed.AddPrefix(p)
	}
	set, err := allowed.IPSet()
	coversDestination := err == nil && set.ContainsPrefix(s.Destination)

	if spec.HasPortSecurity() && !coversDestination {
		v.rejectEither(
			conflictSide{at, "", fmt.Sprintf("the allowedAddresses of %s do not cover %s", hop.ID(), s.Destination)},
			conflictSide{fieldRef{hop, "spec.allowedAddresses"}, diag.CodeInUse,
				fmt.Sprintf("must cover %s, the destination of %s", s.Destination, at.r.ID())},
			"add the prefix to the attachment's allowedAddresses, or change the route")
	}
}

// requireAddress rejects a reference to an attachment without an address of the family. It reports
// whether the attachment has such an address already.
func requireAddress(v *Validator, at fieldRef, attachment *Resource, family IPFamily) bool {
	found := family.findFirst(attachment.Spec.(*AttachmentSpec).Addresses).IsValid()
	if !found && !awaitsAddress(v, attachment, family) {
		v.rejectEither(
			conflictSide{at, "", fmt.Sprintf("%s has no %s address", attachment.ID(), family)},
			conflictSide{fieldRef{attachment, "spec.addresses"}, diag.CodeInUse, fmt.Sprintf("%s needs an %s address", at.r.ID(), family)},
			"add an address of that family to the attachment, or use another attachment")
	}
	return found
}

// awaitsAddress reports whether allocation may yet give an attachment an address
// of the family. Offline validation runs without allocation.
func awaitsAddress(v *Validator, attachment *Resource, family IPFamily) bool {
	if !isInput(attachment) {
		return false
	}

	spec := attachment.Spec.(*AttachmentSpec)
	tier := v.view.Get(attachment.siblingID(KindTier, spec.Tier))
	if !isValid(tier, "spec") {
		return true
	}

	tierSpec := tier.Spec.(*TierSpec)
	usesSLAAC := family == IPv6 && tierSpec.DHCP.IPv6Mode == IPv6SLAAC
	wantsAddress := spec.wantsAllocation(family) || usesSLAAC
	return len(tierSpec.poolsOf(family)) > 0 && wantsAddress
}

// warnAboutSharedTier warns of asymmetric paths. A next hop replies to its
// neighbors directly, so connection tracking sees only one direction.
func warnAboutSharedTier(v *Validator, route *Resource, name string, nextHops int) {
	tier := v.view.Get(route.siblingID(KindTier, name))
	if tier == nil {
		return
	}

	acl := ACLOf(v.view, tier)
	if acl != nil && !acl.Stateless && v.view.Count(tier.ID(), IndexOf(KindAttachment)) > nextHops {
		v.warn(fieldRef{route, "spec.nextHops"},
			fmt.Sprintf("a next hop shares the stateful %s with other attachments, whose TCP connections over this route will stall",
				tier.ID()),
			"give the next hops a tier of their own, or use a stateless ACL")
	}
}
