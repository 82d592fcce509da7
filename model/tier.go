package model

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// TierSpec is the spec of a Tier: a layer 2 segment with one or more subnets. After normalization,
// GatewayAddresses[i] is the gateway of CIDRs[i].
type TierSpec struct {
	CIDRs            []netip.Prefix `json:"cidrs" doc:"IPv4 and IPv6 subnets of the tier. They must be inside the VPC's cidrs and must not overlap other tiers. Required."`
	GatewayAddresses []netip.Addr   `json:"gatewayAddresses,omitzero" output:"always" computed:"derived" dependsOn:"cidrs" doc:"Router addresses, at most one per subnet. Default: the first host address of each subnet, which stays when the subnet grows."`
	Reserved         []AddrRange    `json:"reserved,omitempty" doc:"Addresses or ranges (FIRST-LAST) to exclude from automatic allocation."`
	ACL              string         `json:"acl,omitzero" output:"always" doc:"Name of the ACL that filters traffic entering and leaving the tier. Default: default-deny."`
	DHCP             DHCPSpec       `json:"dhcp" doc:"Settings for DHCP and IPv6 router advertisements."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK                              CALLED BY
//	setDefaults                       NewSpec
//	normalize                         Resource.FinishDecoding, ParseStored
//	checkFields                       Resource.FinishDecoding, Resource.Check
//	refs                              Resource.Refs
//	allocate (tier_gateway.go)        Allocator.Allocate
//	nextState (tier_gateway.go)       Resource.UpdateState
//	validateRelations                 Validator.Validate
//	affectedReferrers                 Dependents
//	routeEntries                      RoutingTableOf
//	disruptions (disruption_tier.go)  Transition.Disruptions
//	status                            Resource.Status
var (
	_ allocating       = (*TierSpec)(nil)
	_ dependencyFilter = (*TierSpec)(nil)
	_ stateKeeper      = (*TierSpec)(nil)
	_ statusReporter   = (*TierSpec)(nil)
)

// The default and limits of a DHCP lease time, in seconds.
const (
	DefaultLeaseTime = 3600
	minLeaseTime     = 10             // with less, guests would renew constantly
	maxLeaseTime     = math.MaxUint32 // means infinite (RFC 2131, 3.3)
)

// The minimum prefix lengths of a tier.
const (
	minTierBitsV4 = 8
	minTierBitsV6 = 16
)

func (s *TierSpec) setDefaults() {
	s.ACL = ACLDefaultDeny
	s.DHCP = DHCPSpec{Enabled: new(true), LeaseTime: DefaultLeaseTime}
}

func (s *TierSpec) normalize(r *Resource) {
	s.DHCP.normalize()
	s.GatewayAddresses = normalizeGateways(r, s.CIDRs, s.GatewayAddresses)
}

func (s *TierSpec) checkFields(c *checker) {
	if len(s.CIDRs) == 0 {
		c.reject("spec.cidrs", "is required", "add at least one prefix, such as 10.0.1.0/24")
	}
	if c.checkSizePerFamily("spec.cidrs", "prefixes", iputil.NetworkAddrs(s.CIDRs), maxTierPrefixesV4, maxTierPrefixesV6) {
		c.checkCIDRs(s.CIDRs, subnetLengths(minTierBitsV4, minTierBitsV6))
	}
	c.checkGateways("tier", s.CIDRs, s.GatewayAddresses)

	c.checkSize("spec.reserved", len(s.Reserved), MaxReserved, "entries")
	for i, reserved := range s.Reserved {
		c.checkAddrRange(fieldpath.Index("spec.reserved", i), "tier", s.CIDRs, reserved)
	}

	c.checkRequired("spec.acl", s.ACL, syntax.DNSLabel)
	s.checkDHCP(c)
}

func (s *TierSpec) hasIPv4() bool {
	for _, p := range s.CIDRs {
		if p.Addr().Is4() {
			return true
		}
	}
	return false
}

// hasHostAddress reports whether addr is in one of the tier's prefixes, and is not its network or broadcast address.
func (s *TierSpec) hasHostAddress(addr netip.Addr) bool {
	i := iputil.FindPrefix(s.CIDRs, addr)
	return i >= 0 && iputil.CheckHostAddr(s.CIDRs[i], addr) == nil
}

func (s *TierSpec) ipv6Prefixes() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(s.CIDRs), func(p netip.Prefix) bool { return !p.Addr().Is6() })
}

// describeSubnets returns the prefix length and the gateway for each address, or nothing if an address is
// outside the tier.
func (s *TierSpec) describeSubnets(addresses []netip.Addr) (lengths []int, gateways []netip.Addr) {
	for _, addr := range addresses {
		i := iputil.FindPrefix(s.CIDRs, addr)
		if i < 0 {
			return nil, nil
		}
		lengths = append(lengths, s.CIDRs[i].Bits())
		gateways = append(gateways, s.GatewayAddresses[i])
	}
	return lengths, gateways
}

// WithACL returns a copy of a tier that uses another ACL.
func WithACL(tier *Resource, acl string) *Resource {
	spec := *tier.Spec.(*TierSpec)
	spec.ACL = acl
	return tier.WithSpec(&spec)
}

func (s *TierSpec) refs(r *Resource) []Ref {
	return []Ref{{To: r.siblingID(KindACL, s.ACL), Field: "spec.acl", Optional: IsBuiltinACL(s.ACL)}}
}

// affectedReferrers ignores the fields that attachments do not depend on.
func (s *TierSpec) affectedReferrers(old Spec) Index {
	previous := *old.(*TierSpec)
	previous.ACL = s.ACL
	previous.Reserved = s.Reserved
	previous.DHCP.LeaseTime = s.DHCP.LeaseTime
	previous.DHCP.Guard = s.DHCP.Guard
	if reflect.DeepEqual(&previous, s) {
		return indexNone
	}
	return IndexAll
}

func (s *TierSpec) routeEntries(_ View, r *Resource) []RouteEntry {
	if !isValid(r, "spec.cidrs") {
		return nil
	}
	var entries []RouteEntry
	for _, p := range s.CIDRs {
		entries = append(entries, RouteEntry{Prefix: p, Type: RouteTier, Owner: r, field: "spec.cidrs"})
	}
	return entries
}

func (s *TierSpec) validateRelations(v *Validator, r *Resource) {
	validateStatelessTier(v, r)
	v.checkOwnDNSServers(r)
	v.checkRoutesToResolver(r)
	v.checkDNSDefaultsFit(r)

	if !isInput(r) {
		return
	}
	s.warnAboutPublicAddresses(v, r)

	if vpc := v.view.Get(VPCID(r.Metadata.VPC)); isValid(vpc, "spec.cidrs") {
		allowed := vpc.Spec.(*VPCSpec).CIDRs
		for i, p := range s.CIDRs {
			if at := (fieldRef{r, fieldpath.Index("spec.cidrs", i)}); isValid(r, at.field) && !iputil.CoveredBy(p, allowed) {
				v.reject(at, "", fmt.Sprintf("%s is outside %s", p, vpc.ID()),
					"use a prefix inside "+joinValues(allowed)+", or add a prefix to the VPC")
			}
		}
	}

	for _, p := range v.removedPrefixes(r) {
		if users := v.listDisplacedAttachments(r, p); len(users) > 0 {
			fix := "keep or enlarge the prefix, or move or delete the attachments first"
			if p.Addr().Is6() && !hasIPv6(r) {
				fix = "keep the prefix, or first remove IPv6 from spec.addresses, spec.ipFamilies and spec.allowedAddresses of the attachments"
			}
			v.reject(fieldRef{r, "spec.cidrs"}, diag.CodeInUse,
				fmt.Sprintf("%s cannot shrink or be removed while attachments have addresses that would no longer fit: %s",
					p, diag.Abbreviate(users)),
				fix)
		}
	}
}

// removedPrefixes returns the stored prefixes that an input tier no longer covers.
func (v *Validator) removedPrefixes(tier *Resource) []netip.Prefix {
	old := v.Previous(tier.ID())
	if old == nil || !isInput(tier) || !isValid(tier, "spec.cidrs") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(old.Spec.(*TierSpec).CIDRs), func(p netip.Prefix) bool {
		return iputil.CoveredBy(p, tier.Spec.(*TierSpec).CIDRs)
	})
}

// listDisplacedAttachments returns the names of the tier's attachments that have an address in the removed prefix,
// unless that is also a host address of a new prefix. That includes their allowedAddresses.
// The other users of addresses check them in validateVirtualAddress.
func (v *Validator) listDisplacedAttachments(tier *Resource, removed netip.Prefix) []string {
	spec := tier.Spec.(*TierSpec)
	isDisplaced := func(addr netip.Addr) bool { return removed.Contains(addr) && !spec.hasHostAddress(addr) }

	return namesOf(slices.DeleteFunc(v.view.Referrers(tier.ID(), IndexOf(KindAttachment)), func(r *Resource) bool {
		// Offline validation runs without the planner, which inherits and releases addresses.
		if old := v.Previous(r.ID()); old != nil {
			var written *Resource
			if isInput(r) {
				written = r
			}
			r = r.Inherit(old).WithState(old.State).WithoutAllocatedIPv6(written, v.Previous(tier.ID()), tier)
		}
		attachment := r.Spec.(*AttachmentSpec)
		return !slices.ContainsFunc(attachment.Addresses, isDisplaced) && !attachment.losesAllowedAddress(spec, removed)
	}))
}

// checkTierOverlaps reports tiers of a VPC that share addresses, for Validator.Validate.
func (v *Validator) checkTierOverlaps(vpc string) {
	if v.lastInput(vpc, KindTier) == nil {
		return
	}

	type subnet struct {
		fieldRef
		prefix netip.Prefix
	}
	var subnets, enclosing []subnet
	for _, r := range List(v.view, vpc, KindTier) {
		for i, p := range r.Spec.(*TierSpec).CIDRs {
			if at := (fieldRef{r, fieldpath.Index("spec.cidrs", i)}); isValid(r, at.field) {
				subnets = append(subnets, subnet{at, p})
			}
		}
	}

	slices.SortFunc(subnets, func(a, b subnet) int {
		return cmp.Or(a.prefix.Addr().Compare(b.prefix.Addr()), cmp.Compare(a.prefix.Bits(), b.prefix.Bits()),
			cmp.Compare(v.position[a.r.ID()], v.position[b.r.ID()]))
	})

	// In address order, a prefix can overlap only the earlier prefixes that contain it. enclosing is the stack
	// of those, with the narrowest on top. Of two tiers that overlap, the later one in the input gets the error.
	for _, inner := range subnets {
		for len(enclosing) > 0 && !enclosing[len(enclosing)-1].prefix.Overlaps(inner.prefix) {
			enclosing = enclosing[:len(enclosing)-1]
		}

		if len(enclosing) > 0 && enclosing[len(enclosing)-1].r != inner.r {
			first := enclosing[len(enclosing)-1]
			later := inner
			if v.position[first.r.ID()] > v.position[later.r.ID()] {
				first, later = later, first
			}
			v.reject(later.fieldRef, diag.CodeTaken,
				fmt.Sprintf("%s overlaps %s of %s (%s)", later.prefix, first.prefix, first.r.ID(), first.r.describeOrigin()),
				"change one of the two prefixes")
		}

		enclosing = append(enclosing, inner)
	}
}

// Pool returns the addresses of one of the tier's prefixes that may be allocated.
func (s *TierSpec) Pool(prefix netip.Prefix) *ipam.Pool {
	var excluded []netipx.IPRange
	for _, gateway := range s.GatewayAddresses {
		excluded = append(excluded, netipx.IPRangeFrom(gateway, gateway))
	}
	for _, reserved := range s.Reserved {
		excluded = append(excluded, netipx.IPRangeFrom(reserved.First, reserved.Last))
	}
	return ipam.NewPool(prefix, excluded)
}

func (s *TierSpec) poolsOf(family IPFamily) (pools []*ipam.Pool) {
	for _, p := range s.CIDRs {
		if family.contains(p.Addr()) {
			pools = append(pools, s.Pool(p))
		}
	}
	return pools
}

// TierStatus is the status of a Tier.
type TierStatus struct {
	Attachments int            `json:"attachments" doc:"Number of attachments in the tier."`
	RouterMAC   MAC            `json:"routerMAC" doc:"MAC address of the tier's gateway."`
	Prefixes    []PrefixStatus `json:"prefixes" doc:"Address usage of each subnet."`
	DNSServers  []netip.Addr   `json:"dnsServers,omitempty" doc:"DNS servers for the guests: spec.dhcp.dnsServers or its default."`
	Domain      string         `json:"domain,omitempty" doc:"Search domain for the guests: spec.dhcp.domain or its default."`
}

func (s *TierSpec) status(r *Resource, v View, _ OVNState) any {
	dhcp := s.WithDNSDefaults(v, r.Scope()).DHCP
	return &TierStatus{
		Attachments: v.Count(r.ID(), IndexOf(KindAttachment)),
		RouterMAC:   MAC(ipam.RouterMAC(r.Metadata.VPC, s.GatewayAddresses)),
		Prefixes:    PrefixUsage(r, v.Referrers(r.ID(), IndexAll)),
		DNSServers:  dhcp.DNSServers,
		Domain:      dhcp.Domain,
	}
}

// ACLOf returns the spec of a tier's ACL, or nil if the view lacks it.
func ACLOf(v View, tier *Resource) *ACLSpec {
	name := tier.Spec.(*TierSpec).ACL
	if IsBuiltinACL(name) {
		return BuiltinACL(name)
	}
	if acl := v.Get(tier.siblingID(KindACL, name)); acl != nil {
		return acl.Spec.(*ACLSpec)
	}
	return nil
}

// ExplainAddressConflict describes why an unmanaged port on the switch of parent
// must not have this address. It returns "" if the address is safe to use. inUse is false for a conflict that can only arise later.
func ExplainAddressConflict(v View, parent ID, addr netip.Addr) (conflict string, inUse bool) {
	tier := v.Get(parent)
	if tier == nil || parent.Kind != KindTier {
		return "", false
	}

	spec := tier.Spec.(*TierSpec)
	reserved := func(r AddrRange) bool { return r.Contains(addr) }
	switch holders := v.Holders(addressClaim(parent, addr)); {
	case len(holders) > 0:
		return "a duplicate of the address of " + holders[0].String(), true
	case slices.Contains(spec.GatewayAddresses, addr):
		return "a duplicate of the gateway's address", true
	case iputil.ContainsAddr(spec.CIDRs, addr) && !slices.ContainsFunc(spec.Reserved, reserved):
		return "which is not reserved, so an attachment may get it too: add it to spec.reserved", false
	}
	return "", false
}
