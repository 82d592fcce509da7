package model

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/ipam"
)

// TierSpec is the spec of a Tier.
type TierSpec struct {
	CIDRs    []netip.Prefix `json:"cidrs" doc:"the tier's subnets, IPv4 or IPv6: one L2 segment with one or more prefixes; at least one"`
	Gateways []netip.Addr   `json:"gateways" doc:"the router's address in each prefix; default the first usable address"` // one per prefix, in the order of CIDRs
	Reserved []AddrRange    `json:"reserved,omitempty" doc:"addresses or ranges a-b that are never allocated automatically"`
	ACL      string         `json:"acl" doc:"the list in force at this tier's boundary; default default-deny"`
	DHCP     DHCPSpec       `json:"dhcp" doc:"what DHCP and router advertisements say"`
}

// Bounds of a lease in seconds: below the first, guests do little but renew;
// the last means forever (RFC 2131, 3.3).
const (
	DefaultLeaseTime = 3600
	minLeaseTime     = 10
	maxLeaseTime     = math.MaxUint32
)

func (s *TierSpec) setDefaults() {
	s.ACL = ACLDefaultDeny
	s.DHCP = DHCPSpec{Enabled: true, LeaseTime: DefaultLeaseTime}
}

// complete brings the gateways into the order of the prefixes, the missing
// ones filled in. Those that belong to no prefix, or are too many, follow:
// check refuses them.
func (s *TierSpec) complete(r *Resource) {
	s.DHCP.normalize()
	given := s.Gateways
	gateways := make([]netip.Addr, len(s.CIDRs))
	order := make([]int, len(s.CIDRs))
	for i := range order {
		order[i] = -1
	}
	for i, gateway := range given {
		at := prefixOf(s.CIDRs, gateway)
		if at >= 0 && !gateways[at].IsValid() {
			gateways[at], order[at] = gateway, i
			continue
		}
		gateways, order = append(gateways, gateway), append(order, i)
	}
	for i, p := range s.CIDRs {
		if p.IsValid() && !gateways[i].IsValid() {
			gateways[i] = FirstUsable(p)
		}
	}
	s.Gateways = gateways
	r.reorder("spec.gateways", order)
}

func (s *TierSpec) check(c *checker) {
	if len(s.CIDRs) == 0 {
		c.fault("spec.cidrs", "is missing", "give at least one prefix, such as 10.0.1.0/24")
	}
	if c.limitFamilies("spec.cidrs", "prefixes", networkAddrs(s.CIDRs), maxTierPrefixesV4, maxTierPrefixesV6) {
		c.networks(s.CIDRs, minTierV4, minTierV6)
	}
	s.checkGateways(c)
	c.checkSize("spec.reserved", len(s.Reserved), MaxReserved, "entries")
	for i, reserved := range s.Reserved {
		s.checkReserved(c, index("spec.reserved", i), reserved)
	}
	c.required("spec.acl", s.ACL, dnsLabel)
	s.checkDHCP(c)
}

func (s *TierSpec) checkGateways(c *checker) {
	for i, gateway := range s.Gateways {
		field := index("spec.gateways", i)
		// A default is right if its prefix is.
		if !gateway.IsValid() || i < len(s.CIDRs) && gateway == FirstUsable(s.CIDRs[i]) {
			continue
		}
		at := prefixOf(s.CIDRs, gateway)
		switch {
		case at < 0:
			if s.readable() {
				c.fault(field, fmt.Sprintf("%s lies in none of the tier's prefixes", gateway), "one of "+join(s.CIDRs))
			}
		case at != i:
			c.fault(field, fmt.Sprintf("%s is a second gateway in %s", gateway, s.CIDRs[at]), "one gateway for each prefix")
		case unusable(s.CIDRs[at], gateway) != "":
			c.fault(field, fmt.Sprintf("%s is %s of %s", gateway, unusable(s.CIDRs[at], gateway), s.CIDRs[at]),
				"such as "+FirstUsable(s.CIDRs[at]).String())
		}
	}
}

// readable tells whether there are prefixes and all could be read.
func (s *TierSpec) readable() bool {
	for _, p := range s.CIDRs {
		if !p.IsValid() {
			return false
		}
	}
	return len(s.CIDRs) > 0
}

func (s *TierSpec) checkReserved(c *checker, field string, r AddrRange) {
	if !r.First.IsValid() || !s.readable() {
		return
	}
	at := prefixOf(s.CIDRs, r.First)
	switch {
	case at < 0:
		c.fault(field, fmt.Sprintf("%s lies in none of the tier's prefixes", r.First), "one of "+join(s.CIDRs))
	case !s.CIDRs[at].Contains(r.Last):
		c.fault(field, fmt.Sprintf("%s reaches beyond %s", r, s.CIDRs[at]), "end it inside the prefix")
	}
}

func (s *TierSpec) hasIPv4() bool {
	for _, p := range s.CIDRs {
		if p.Addr().Is4() {
			return true
		}
	}
	return false
}

func (s *TierSpec) ipv6Prefixes() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(s.CIDRs), func(p netip.Prefix) bool { return !p.Addr().Is6() })
}

func join[T fmt.Stringer](list []T) string {
	texts := make([]string, len(list))
	for i, value := range list {
		texts[i] = value.String()
	}
	return strings.Join(texts, ", ")
}

// WithACL returns a copy of a tier that uses another ACL.
func WithACL(tier *Resource, acl string) *Resource {
	spec := *tier.Spec.(*TierSpec)
	spec.ACL = acl
	return tier.WithSpec(&spec)
}

func (s *TierSpec) refs(r *Resource) []Ref {
	return []Ref{{To: r.sibling(KindACL, s.ACL), Field: "spec.acl", Optional: BuiltinName(s.ACL)}}
}

// affectsReferrers ignores the fields that attachments do not depend on.
func (s *TierSpec) affectsReferrers(old Spec) bool {
	previous := *old.(*TierSpec)
	previous.ACL, previous.Reserved, previous.DHCP.LeaseTime = s.ACL, s.Reserved, s.DHCP.LeaseTime
	return !reflect.DeepEqual(&previous, s)
}

func (s *TierSpec) validate(v *Validator, r *Resource) {
	if !fromInput(r) {
		return
	}
	if vpc := v.view.Get(VPCID(r.Metadata.VPC)); isValid(vpc, "spec.cidrs") {
		allowed := vpc.Spec.(*VPCSpec).CIDRs
		for i, p := range s.CIDRs {
			if at := (fieldRef{r, index("spec.cidrs", i)}); isValid(r, at.field) && !coveredBy(p, allowed) {
				v.reject(at, "", fmt.Sprintf("%s lies in none of the prefixes of %s", p, vpc.ID()), "stay inside "+join(allowed)+", or add a prefix to the VPC")
			}
		}
	}
	if s.DHCP.Options["next_server"] != "" {
		v.requireSchema(fieldRef{r, "spec.dhcp.options.next_server"}, 6, 3, "needs OVN 22.06 or newer", "upgrade OVN, or use tftp_server")
	}
	for _, p := range v.removedPrefixes(r) {
		if users := v.attachmentsIn(r, p); len(users) > 0 {
			v.reject(fieldRef{r, "spec.cidrs"}, CodeInUse, fmt.Sprintf("%s cannot shrink or be removed while attachments have addresses in it: %s", p, Abbreviate(users)),
				"keep or enlarge the prefix, or delete the attachments first")
		}
	}
	s.warnAboutMovedGateways(v, r)
}

// warnAboutMovedGateways covers a prefix that grows downwards, which moves its default gateway.
func (s *TierSpec) warnAboutMovedGateways(v *Validator, r *Resource) {
	old := v.Previous(r.ID())
	if old == nil || !isValid(r, "spec") {
		return
	}
	previous := old.Spec.(*TierSpec)
	for i, p := range previous.CIDRs {
		gateway := previous.Gateways[i]
		if !slices.Contains(s.CIDRs, p) && coveredBy(p, s.CIDRs) && !slices.Contains(s.Gateways, gateway) && len(v.attachmentsIn(r, p)) > 0 {
			v.warn(fieldRef{r, "spec.cidrs"}, fmt.Sprintf("the gateway is no longer %s: running guests lose their route until they renew their lease", gateway),
				fmt.Sprintf("list %s in spec.gateways to keep it", gateway))
		}
	}
}

// removedPrefixes returns the stored prefixes that an input tier no longer covers.
func (v *Validator) removedPrefixes(tier *Resource) []netip.Prefix {
	old := v.Previous(tier.ID())
	if old == nil || !fromInput(tier) || !isValid(tier, "spec.cidrs") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(old.Spec.(*TierSpec).CIDRs), func(p netip.Prefix) bool {
		return coveredBy(p, tier.Spec.(*TierSpec).CIDRs)
	})
}

// attachmentsIn returns the names of the tier's attachments with an address in p.
func (v *Validator) attachmentsIn(tier *Resource, p netip.Prefix) []string {
	return namesOf(slices.DeleteFunc(v.view.Referrers(tier.ID(), IndexOf(KindAttachment)), func(r *Resource) bool {
		if old := v.Previous(r.ID()); old != nil {
			r = r.Inherit(old) // Check runs without allocation
		}
		return !slices.ContainsFunc(r.Spec.(*AttachmentSpec).Addresses, p.Contains)
	}))
}

// checkTierOverlaps reports tiers of a VPC that share addresses. In address
// order, a prefix can overlap only the earlier prefixes that contain it.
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
			if at := (fieldRef{r, index("spec.cidrs", i)}); isValid(r, at.field) {
				subnets = append(subnets, subnet{at, p})
			}
		}
	}
	slices.SortFunc(subnets, func(a, b subnet) int {
		return cmp.Or(a.prefix.Addr().Compare(b.prefix.Addr()), cmp.Compare(a.prefix.Bits(), b.prefix.Bits()),
			cmp.Compare(v.position[a.r.ID()], v.position[b.r.ID()]))
	})
	for _, inner := range subnets {
		for len(enclosing) > 0 && !enclosing[len(enclosing)-1].prefix.Overlaps(inner.prefix) {
			enclosing = enclosing[:len(enclosing)-1]
		}
		if len(enclosing) > 0 && enclosing[len(enclosing)-1].r != inner.r {
			first, later := enclosing[len(enclosing)-1], inner
			if v.position[first.r.ID()] > v.position[later.r.ID()] {
				first, later = later, first
			}
			v.reject(later.fieldRef, CodeTaken, fmt.Sprintf("%s overlaps %s of %s (%s)", later.prefix, first.prefix, first.r.ID(), first.r.place()),
				"give one of them another prefix")
		}
		enclosing = append(enclosing, inner)
	}
}

// Pool returns the addresses of one of the tier's prefixes that may be allocated.
func (s *TierSpec) Pool(prefix netip.Prefix) *ipam.Pool {
	var excluded []netipx.IPRange
	for _, gateway := range s.Gateways {
		excluded = append(excluded, netipx.IPRangeFrom(gateway, gateway))
	}
	for _, reserved := range s.Reserved {
		excluded = append(excluded, netipx.IPRangeFrom(reserved.First, reserved.Last))
	}
	return ipam.NewPool(prefix, excluded)
}

func (s *TierSpec) pools(family IPFamily) (pools []*ipam.Pool) {
	for _, p := range s.CIDRs {
		if family.contains(p.Addr()) {
			pools = append(pools, s.Pool(p))
		}
	}
	return pools
}

// TierStatus is the status of a Tier.
type TierStatus struct {
	Attachments int            `json:"attachments"`
	RouterMAC   MAC            `json:"routerMAC"`
	Prefixes    []PrefixStatus `json:"prefixes"`
}

// PrefixStatus counts the addresses of a prefix that attachments have, and those left for allocation.
type PrefixStatus struct {
	CIDR netip.Prefix `json:"cidr"`
	Used uint64       `json:"used"`
	Free uint64       `json:"free"`
}

func (s *TierSpec) status(r *Resource, v View, _ PortState) any {
	var attached []*AttachmentSpec
	for _, attachment := range v.Referrers(r.ID(), IndexOf(KindAttachment)) {
		attached = append(attached, attachment.Spec.(*AttachmentSpec))
	}
	return &TierStatus{Attachments: len(attached), RouterMAC: MAC(ipam.RouterMAC(r.Metadata.VPC, s.Gateways)), Prefixes: Occupancy(s, attached)}
}

// Occupancy counts the addresses in each prefix of a tier, given the tier's attachments.
func Occupancy(tier *TierSpec, attached []*AttachmentSpec) []PrefixStatus {
	var statuses []PrefixStatus
	for _, p := range tier.CIDRs {
		pool := tier.Pool(p)
		status := PrefixStatus{CIDR: p, Free: pool.Size()}
		for _, attachment := range attached {
			for _, addr := range attachment.Addresses {
				if p.Contains(addr) {
					status.Used++
				}
				if pool.Contains(addr) && status.Free > 0 {
					status.Free--
				}
			}
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// ExplainAddressConflict describes why an unmanaged port on the switch of parent
// must not have this address. It returns "" if the address is safe to use.
func ExplainAddressConflict(v View, parent ID, addr netip.Addr) string {
	tier := v.Get(parent)
	if tier == nil || parent.Kind != KindTier {
		return ""
	}
	spec := tier.Spec.(*TierSpec)
	reserved := func(r AddrRange) bool { return netipx.IPRangeFrom(r.First, r.Last).Contains(addr) }
	switch holders := v.Holders(addressClaim(parent, addr)); {
	case len(holders) > 0:
		return "a duplicate of the address of " + holders[0].String()
	case slices.Contains(spec.Gateways, addr):
		return "a duplicate of the gateway's address"
	case prefixOf(spec.CIDRs, addr) >= 0 && !slices.ContainsFunc(spec.Reserved, reserved):
		return "which is not reserved, so an attachment may get it too: add it to spec.reserved"
	}
	return ""
}
