package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
)

// Size limits that apply with or without an offering.
const (
	MaxVirtualIPs           = 256 // per VPC
	MaxVirtualIPAddresses   = 16  // per virtual IP
	MaxVirtualIPAttachments = 16  // per virtual IP
)

// VirtualIPSpec is the spec of a VirtualIP: addresses that move between attachments, as with VRRP
// (RFC 9568). The attachment that last announced an address with ARP or neighbor discovery holds it.
type VirtualIPSpec struct {
	Tier        string       `json:"tier" doc:"Tier that contains the addresses and the attachments. Required."`
	Addresses   []netip.Addr `json:"addresses,omitempty" computed:"allocated" dependsOn:"tier" doc:"Up to 16 addresses inside the tier. Default: one allocated address for each IP family of the tier."`
	Attachments []string     `json:"attachments,omitempty" doc:"Up to 16 attachments that may hold the addresses. Deleting an attachment removes it from this list. Default: none; the addresses are only reserved."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	claims             Resource.Claims
//	inherit            Resource.Inherit
//	allocate           Allocator.Allocate
//	isAllocated        ParseRecord
//	withoutRef         Resource.Detach
//	status             Resource.Status
var (
	_ claimer        = (*VirtualIPSpec)(nil)
	_ detacher       = (*VirtualIPSpec)(nil)
	_ allocatable    = (*VirtualIPSpec)(nil)
	_ statusReporter = (*VirtualIPSpec)(nil)
)

// VirtualAddressesOf returns the addresses of the virtual IPs that an attachment may hold.
func VirtualAddressesOf(v View, attachment ID) (addresses []netip.Addr) {
	for _, r := range v.Referrers(attachment, IndexOf(KindVirtualIP)) {
		addresses = append(addresses, r.Spec.(*VirtualIPSpec).Addresses...)
	}
	return addresses
}

func (s *VirtualIPSpec) setDefaults() {}

func (s *VirtualIPSpec) normalize(*Resource) {
	s.Addresses = nilIfEmpty(s.Addresses)
	s.Attachments = nilIfEmpty(s.Attachments)
}

func (s *VirtualIPSpec) checkFields(c *checker) {
	c.checkRequired("spec.tier", s.Tier, syntax.DNSLabel)
	c.checkSize("spec.addresses", len(s.Addresses), MaxVirtualIPAddresses, "addresses")
	checkUnique(c, "spec.addresses", s.Addresses)
	c.checkNames("spec.attachments", s.Attachments, MaxVirtualIPAttachments, syntax.DNSLabel)
}

func (s *VirtualIPSpec) refs(r *Resource) []Ref {
	refs := r.refsTo(KindAttachment, "spec.attachments", s.Attachments)
	for i := range refs {
		refs[i].Weak = true          // deleting the attachment only removes it from the list
		refs[i].AffectsTarget = true // the attachment's port security must admit the addresses
	}
	return append(refs, Ref{To: r.siblingID(KindTier, s.Tier), Field: "spec.tier"})
}

func (s *VirtualIPSpec) withoutRef(target ID) Spec {
	if target.Kind != KindAttachment {
		return nil
	}
	spec := *s
	spec.Attachments = removeName(s.Attachments, target.Name)
	return &spec
}

func (s *VirtualIPSpec) claims(r *Resource) (claims []Claim) {
	for i, addr := range s.Addresses {
		c := addressClaim(r.siblingID(KindTier, s.Tier), addr)
		c.Field = fieldpath.Index("spec.addresses", i)
		claims = append(claims, c)

		// Each address has a switch port of its own, whose MAC no attachment may have.
		if addr.IsValid() {
			mac := macClaim(c.Within, VirtualPortMAC(addr))
			mac.Field = c.Field
			mac.problem = "the address needs the MAC %s, which is already used by"
			mac.fix = c.fix
			mac.derivedFrom = &c
			mac.DelayReuse = false // it returns with the address
			claims = append(claims, mac)
		}
	}
	return claims
}

// VirtualPortMAC returns the MAC of the switch port for one address of a virtual IP.
func VirtualPortMAC(addr netip.Addr) MAC { return MAC(ipam.ExternalMAC(addr)) }

func (s *VirtualIPSpec) isAllocated() bool { return len(s.Addresses) > 0 }

func (s *VirtualIPSpec) inherit(old *Resource) Spec {
	spec := *s
	if !s.isAllocated() {
		spec.Addresses = old.Spec.(*VirtualIPSpec).Addresses
	}
	return &spec
}

func (s *VirtualIPSpec) allocate(a *Allocator, r *Resource, written Spec) (Spec, diag.Diagnostics) {
	isLeftBehind := func(addr netip.Addr) bool { return a.isLeftBehind(r, s.Tier, addr) }
	keepsAll := s.isAllocated() && !slices.ContainsFunc(s.Addresses, isLeftBehind)
	if keepsAll || written.(*VirtualIPSpec).isAllocated() {
		return s, nil
	}

	spec := *s
	spec.Addresses = slices.DeleteFunc(slices.Clone(s.Addresses), isLeftBehind)
	for _, family := range []IPFamily{IPv4, IPv6} {
		if slices.ContainsFunc(spec.Addresses, family.contains) {
			continue
		}
		addr, diags := a.allocateVirtualAddress(r, "spec.addresses", s.Tier, roleOwn, family)
		if diags != nil {
			return s, diags
		}
		if addr.IsValid() {
			spec.Addresses = append(spec.Addresses, addr)
		}
	}
	return &spec, nil
}

func (s *VirtualIPSpec) validateRelations(v *Validator, r *Resource) {
	if !isValid(r, "spec") {
		return
	}

	for i, addr := range s.Addresses {
		validateVirtualAddress(v, fieldRef{r, fieldpath.Index("spec.addresses", i)}, addr, s.Tier)
	}

	for _, ref := range r.refsTo(KindAttachment, "spec.attachments", s.Attachments) {
		attachment := v.view.Get(ref.To)
		if !isValid(attachment, "spec") {
			continue
		}
		tier := attachment.Spec.(*AttachmentSpec).Tier
		if tier == s.Tier {
			continue
		}

		needsTier := fmt.Sprintf("%s needs it in tier %s", r.ID(), s.Tier)
		if ChangesTier(v.Previous(ref.To), attachment) && !v.isChanged(r) {
			v.reject(fieldRef{attachment, "spec.tier"}, diag.CodeInUse, needsTier,
				"remove the attachment from the virtual IP, or move the virtual IP and all its attachments in one apply")
			continue
		}

		v.reject(fieldRef{r, ref.Field}, "", fmt.Sprintf("%s is in tier %s", ref.To, tier), "list only attachments of tier "+s.Tier)
		// A virtual IP that a rollback would restore can list the name of a new attachment.
		if !isInput(r) && v.Previous(ref.To) == nil {
			v.reject(fieldRef{attachment, "spec.tier"}, diag.CodeInUse, needsTier, "use another name")
		}
	}

	// If the virtual IP is a next hop, the allowedAddresses of its attachments must cover the route's
	// destination. A change of an attachment validates only its referrers, and the Route is not one of them. So
	// check it from here.
	for _, route := range v.view.Referrers(r.ID(), IndexOf(KindRoute)) {
		route.Spec.validateRelations(v, route)
	}
}

// VirtualIPStatus is the status of a VirtualIP.
type VirtualIPStatus struct {
	Addresses []netip.Addr `json:"addresses" doc:"The assigned addresses."`
	Holder    string       `json:"holder,omitempty" doc:"Attachment that holds the first address. Absent if none does, or if the southbound database is not available."`
}

func (s *VirtualIPSpec) status(r *Resource, v View, state OVNState) any {
	status := &VirtualIPStatus{Addresses: s.Addresses}
	for _, name := range s.Attachments {
		attachment := v.Get(r.siblingID(KindAttachment, name))
		if attachment != nil && attachment.Spec.(*AttachmentSpec).InterfaceID == state.VirtualParent {
			status.Holder = name
		}
	}
	return status
}
