package model

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Size limits that apply with or without an offering.
const (
	MaxRoutes   = 256 // per VPC
	MaxNextHops = 16  // per route
)

// RouteSpec is the spec of a Route, a static route on the VPC's router.
type RouteSpec struct {
	Destination netip.Prefix `json:"destination" doc:"an IPv4 or IPv6 prefix that is not inside a tier; the longest matching prefix wins"`
	NextHops    []NextHop    `json:"nextHops,omitempty" doc:"where to forward the traffic; several next hops share it (ECMP)"`
	Blackhole   bool         `json:"blackhole,omitempty" doc:"true: drop the traffic instead of forwarding it; default false"`
}

// NextHop is a guest that forwards a route's traffic.
type NextHop struct {
	Attachment string `json:"attachment" doc:"an attachment whose allowedAddresses cover the destination"`
}

// String returns the name of the next hop.
func (h NextHop) String() string { return h.Attachment }

// NextHopAddress returns the attachment's first address in the destination's
// family. The result is invalid if there is none.
func (s *RouteSpec) NextHopAddress(attachment *AttachmentSpec) netip.Addr {
	if i := slices.IndexFunc(attachment.Addresses, s.family().contains); i >= 0 {
		return attachment.Addresses[i]
	}
	return netip.Addr{}
}

func (s *RouteSpec) family() IPFamily { return familyOf(s.Destination.Addr()) }

func nextHopField(i int) string { return index("spec.nextHops", i) + ".attachment" }

func (s *RouteSpec) setDefaults()       {}
func (s *RouteSpec) complete(*Resource) {}

func (s *RouteSpec) check(c *checker) {
	if !s.Destination.IsValid() {
		c.fault("spec.destination", "is missing", "give a prefix, such as 172.16.0.0/16")
	}
	// A destination may contain special ranges, as a default route does.
	for _, special := range specials() {
		if coveredBy(s.Destination, []netip.Prefix{special.prefix}) {
			c.fault("spec.destination", fmt.Sprintf("%s lies in %s", s.Destination, specialUse(s.Destination)), "give a routable unicast prefix")
		}
	}
	switch {
	case s.Blackhole && s.NextHops != nil:
		c.fault("spec.nextHops", "cannot be combined with spec.blackhole", "remove one of them")
	case !s.Blackhole && len(s.NextHops) == 0 && !slices.Contains(c.faulty, "spec.blackhole"):
		c.fault("spec.nextHops", "is missing or empty", "give a next hop, or set spec.blackhole to true")
	}
	c.checkSize("spec.nextHops", len(s.NextHops), MaxNextHops, "next hops")
	twice(c, "spec.nextHops", s.NextHops)
	for i, hop := range s.NextHops {
		c.required(nextHopField(i), hop.Attachment, dnsLabel)
	}
}

func (s *RouteSpec) refs(r *Resource) (refs []Ref) {
	for i, hop := range s.NextHops {
		refs = append(refs, Ref{To: r.sibling(KindAttachment, hop.Attachment), Field: nextHopField(i)})
	}
	return refs
}

// without lets an ECMP route outlive all but its last next hop.
func (s *RouteSpec) without(target ID) Spec {
	if target.Kind != KindAttachment || len(s.NextHops) < 2 {
		return nil
	}
	spec := *s
	spec.NextHops = slices.DeleteFunc(slices.Clone(s.NextHops), func(h NextHop) bool { return h.Attachment == target.Name })
	return &spec
}

func (s *RouteSpec) claims(r *Resource) []Claim {
	return []Claim{{Within: VPCID(r.Metadata.VPC), Type: "destination", Value: s.Destination.String(), Field: "spec.destination",
		problem: "%s is the destination of", fix: "list all next hops in one route"}}
}

func (s *RouteSpec) validate(v *Validator, r *Resource) {
	if !isValid(r, "spec.destination") {
		return
	}
	if fromInput(r) || v.lastInput(r.Metadata.VPC, KindTier) != nil {
		s.validateDestination(v, r)
	}
	hopsInTier := map[string]int{}
	for _, ref := range s.refs(r) {
		if hop := v.view.Get(ref.To); isValid(r, ref.Field) && isValid(hop, "spec") {
			s.validateNextHop(v, fieldRef{r, ref.Field}, hop)
			hopsInTier[hop.Spec.(*AttachmentSpec).Tier]++
		}
	}
	// Counting a tier's attachments conflicts with concurrent writers, so stored routes skip it.
	if fromInput(r) && isValid(r, "spec.nextHops") {
		for _, tier := range sortedKeys(hopsInTier) {
			warnAboutSharedTier(v, r, tier, hopsInTier[tier])
		}
	}
}

// validateDestination rejects a route that would take traffic from a tier.
func (s *RouteSpec) validateDestination(v *Validator, r *Resource) {
	for _, tier := range List(v.view, r.Metadata.VPC, KindTier) {
		if isValid(tier, "spec.cidrs") && coveredBy(s.Destination, tier.Spec.(*TierSpec).CIDRs) {
			v.rejectEither(
				fieldRef{r, "spec.destination"}, CodeTaken, fmt.Sprintf("%s lies inside %s", s.Destination, tier.ID()),
				fieldRef{tier, "spec.cidrs"}, CodeTaken, fmt.Sprintf("covers %s, the destination of %s", s.Destination, r.ID()),
				"give one of them another prefix")
		}
	}
}

func (s *RouteSpec) validateNextHop(v *Validator, at fieldRef, hop *Resource) {
	spec := hop.Spec.(*AttachmentSpec)
	if !s.NextHopAddress(spec).IsValid() && !awaitsAddress(v, hop, s.family()) {
		v.rejectEither(
			at, "", fmt.Sprintf("%s has no %s address", hop.ID(), s.family()),
			fieldRef{hop, "spec.addresses"}, CodeInUse, fmt.Sprintf("a next hop of %s needs an %s address", at.r.ID(), s.family()),
			"give the attachment such an address, or change the route")
	}
	var allowed netipx.IPSetBuilder
	for _, p := range spec.AllowedPrefixes() {
		allowed.AddPrefix(p)
	}
	if set, err := allowed.IPSet(); spec.PortSecurity && (err != nil || !set.ContainsPrefix(s.Destination)) {
		v.rejectEither(
			at, "", fmt.Sprintf("the allowedAddresses of %s do not cover %s", hop.ID(), s.Destination),
			fieldRef{hop, "spec.allowedAddresses"}, CodeInUse, fmt.Sprintf("must cover %s, the destination of %s", s.Destination, at.r.ID()),
			"add the prefix to the attachment's allowedAddresses, or change the route")
	}
}

// awaitsAddress reports whether allocation may yet give an attachment an address
// of the family. Check runs without allocation.
func awaitsAddress(v *Validator, attachment *Resource, family IPFamily) bool {
	if !fromInput(attachment) {
		return false
	}
	spec := attachment.Spec.(*AttachmentSpec)
	tier := v.view.Get(attachment.sibling(KindTier, spec.Tier))
	if !isValid(tier, "spec") {
		return true
	}
	tierSpec := tier.Spec.(*TierSpec)
	return len(tierSpec.pools(family)) > 0 && (spec.allocates(family) || family == IPv6 && tierSpec.DHCP.IPv6Mode == IPv6SLAAC)
}

// warnAboutSharedTier warns of asymmetric paths. A next hop replies to its
// neighbors directly, so connection tracking sees only one direction.
func warnAboutSharedTier(v *Validator, route *Resource, name string, nextHops int) {
	tier := v.view.Get(route.sibling(KindTier, name))
	if tier == nil {
		return
	}
	aclName := tier.Spec.(*TierSpec).ACL
	acl := BuiltinACL(aclName)
	if r := v.view.Get(route.sibling(KindACL, aclName)); r != nil {
		acl = r.Spec.(*ACLSpec)
	}
	if acl != nil && !acl.Stateless && v.view.Count(tier.ID(), IndexOf(KindAttachment)) > nextHops {
		v.warn(fieldRef{route, "spec.nextHops"},
			fmt.Sprintf("a next hop shares the stateful %s with other attachments, whose TCP connections over this route will stall", tier.ID()),
			"give the next hops a tier of their own, or use a stateless ACL")
	}
}
