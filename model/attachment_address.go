package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file gives an attachment its addresses and its MAC. When the planner writes an attachment, inherit keeps
// the values of the stored version, allocate chooses those that are still missing, and claims reserves them. The
// checks at the end belong to checkFields and validateRelations in attachment.go.

// IPFamily is an IP version.
type IPFamily string

// The IP families, spelled as in Kubernetes.
const (
	IPv4 IPFamily = "IPv4"
	IPv6 IPFamily = "IPv6"
)

func familyOf(addr netip.Addr) IPFamily {
	if addr.Is4() {
		return IPv4
	}
	return IPv6
}

func (f IPFamily) contains(addr netip.Addr) bool { return familyOf(addr) == f }

// findFirst returns the first address of the family. The result is invalid if there is none.
func (f IPFamily) findFirst(addrs []netip.Addr) netip.Addr {
	if i := slices.IndexFunc(addrs, f.contains); i >= 0 {
		return addrs[i]
	}
	return netip.Addr{}
}

// addressClaim returns the claim on an address in a tier. If the address is not allocated yet, the claim has no
// value, and Resource.Claims omits it.
func addressClaim(tier ID, addr netip.Addr) Claim {
	c := Claim{Within: tier, Type: "address", isAddress: true, DelayReuse: true,
		problem: "%s is already used by",
		fix:     "choose another address; to keep fixed addresses from being allocated, list them in the tier's spec.reserved"}
	if addr.IsValid() {
		c.Value = addr.String()
	}
	return c
}

// sharedAddressClaim keeps a virtual IP in allowedAddresses from being allocated.
func sharedAddressClaim(tier ID, addr netip.Addr) Claim {
	return Claim{Within: VPCID(tier.VPC), Type: "shared-address", Value: addr.String(), Advisory: true, Field: "spec.allowedAddresses"}
}

func defaultMAC(vpc string, addr netip.Addr) MAC { return MAC(ipam.MAC(vpc, addr)) }

// claims returns the interface ID, the addresses and the MACs, for Resource.Claims.
func (s *AttachmentSpec) claims(r *Resource) []Claim {
	tier := r.siblingID(KindTier, s.Tier)
	port := PortClaim(s.InterfaceID)
	mac := macClaim(tier, s.MAC)
	port.Field = "spec.interfaceID"
	port.problem = "%q is already used by"
	port.fix = "choose another interface ID"
	claims := []Claim{port}

	for i, addr := range s.Addresses {
		c := addressClaim(tier, addr)
		c.Field = fieldpath.Index("spec.addresses", i)
		claims = append(claims, c)
		// A duplicate address also gives a duplicate default MAC. Report only the address.
		if i == 0 && isInput(r) && addr.IsValid() && s.MAC == defaultMAC(tier.VPC, addr) {
			mac.derivedFrom = &c
		}
	}

	for _, allowed := range s.AllowedAddresses {
		if allowed.Prefix.IsSingleIP() {
			claims = append(claims, sharedAddressClaim(tier, allowed.Prefix.Addr()))
		}
	}
	for _, other := range s.listOtherMACs() {
		claims = append(claims, SharedMACClaim(tier, other))
	}
	return append(claims, mac)
}

// wantsAllocation reports whether the spec, as written, asks for an allocated address of a family.
func (s *AttachmentSpec) wantsAllocation(family IPFamily) bool {
	if len(s.IPFamilies) == 0 {
		return len(s.Addresses) == 0
	}
	return slices.Contains(s.IPFamilies, family) && !slices.ContainsFunc(s.Addresses, family.contains)
}

func (s *AttachmentSpec) isAllocated() bool { return len(s.Addresses) > 0 && s.MAC != "" }

// inherit keeps the stored MAC and addresses where the user has written none, for Resource.Inherit.
func (s *AttachmentSpec) inherit(old *Resource) Spec {
	merged := *s
	previous := old.Spec.(*AttachmentSpec)
	merged.MAC = cmp.Or(s.MAC, previous.MAC)

	// An address that the tier no longer covers is kept too. Validation then rejects the change, instead of
	// renumbering a running guest. Only if the guest moves to another tier does allocate replace the address.
	merged.Addresses = slices.Clone(s.Addresses)
	for _, addr := range previous.Addresses {
		if s.wantsAllocation(familyOf(addr)) {
			merged.Addresses = append(merged.Addresses, addr)
		}
	}
	if len(merged.Addresses) == 0 || len(previous.Addresses) == 0 {
		return &merged
	}

	// The first address identifies the port's row. If the old first address was inherited, it now stands behind
	// the addresses that the user wrote, so move it back to the front.
	first := previous.Addresses[0]
	if i := slices.Index(merged.Addresses, first); i >= len(s.Addresses) {
		merged.Addresses = slices.Insert(slices.Delete(merged.Addresses, i, i+1), 0, first)
	}
	return &merged
}

// allocate chooses the missing addresses and the MAC, for Allocator.Allocate.
func (s *AttachmentSpec) allocate(a *Allocator, r *Resource, written Spec) (Spec, diag.Diagnostics) {
	tier := a.View.Get(r.siblingID(KindTier, s.Tier))
	if tier == nil {
		return s, nil // validation reports the missing tier
	}

	spec := *s
	wanted := written.(*AttachmentSpec)
	spec.Addresses = slices.DeleteFunc(slices.Clone(s.Addresses), func(addr netip.Addr) bool {
		return !slices.Contains(wanted.Addresses, addr) && a.isLeftBehind(r, s.Tier, addr)
	})
	for _, family := range []IPFamily{IPv4, IPv6} {
		if !wanted.wantsAllocation(family) || slices.ContainsFunc(spec.Addresses, family.contains) {
			continue
		}
		if err := spec.allocateAddress(a, r, tier, family); err != nil {
			d := r.FieldError("spec.addresses", err.Error(), "add a prefix to the tier's cidrs, or delete attachments")
			return s, diag.Diagnostics{d.WithCode(diag.CodeLimit)}
		}
	}

	if spec.MAC == "" && len(spec.Addresses) > 0 {
		first := spec.Addresses[0]
		spec.MAC = a.pickMAC(r, tier.ID(), first, defaultMAC(r.Metadata.VPC, first), ipam.SpareGuestMACs)
	}

	// With SLAAC, the guest forms its IPv6 address from its MAC. That address replaces an allocated one, which
	// only served to derive the MAC.
	if formed, ok := tier.Spec.(*TierSpec).SLAACAddress(spec.MAC); ok {
		if i := slices.IndexFunc(spec.Addresses, netip.Addr.Is6); i < 0 {
			spec.Addresses = append(spec.Addresses, formed)
		} else if wanted.wantsAllocation(IPv6) {
			spec.Addresses[i] = formed
		}
	}
	return &spec, nil
}

// allocateAddress appends an address of the family, if the tier has that family.
// An IPv6 address embeds the attachment's IPv4 address where possible.
func (s *AttachmentSpec) allocateAddress(a *Allocator, r, tier *Resource, family IPFamily) error {
	pools := tier.Spec.(*TierSpec).poolsOf(family)
	if len(pools) == 0 {
		return nil
	}

	taken := func(addr netip.Addr) bool {
		return a.isTaken(r, addressClaim(tier.ID(), addr)) || a.isTaken(r, sharedAddressClaim(tier.ID(), addr))
	}

	request := addressRequest{within: tier.ID(), pools: pools, taken: taken, role: roleOwn}
	if addr, ok := a.recoverAddress(r, request); ok {
		s.Addresses = append(s.Addresses, addr)
		return nil
	}

	for _, pool := range pools {
		if len(s.Addresses) == 0 {
			break
		}
		first := s.Addresses[0]
		if addr, ok := ipam.Embed(pool.Prefix, first); ok && request.isAvailable(addr) && !a.isAwaited(tier.ID(), addr.String(), first) {
			s.Addresses = append(s.Addresses, addr)
			return nil
		}
	}

	addr, err := a.pickNewAddress(r, request)
	s.Addresses = append(s.Addresses, addr)
	return err
}

func (s *AttachmentSpec) checkIPFamilies(c *checker) {
	checkUnique(c, "spec.ipFamilies", s.IPFamilies)
	for i, family := range s.IPFamilies {
		if family != IPv4 && family != IPv6 {
			c.reject(fieldpath.Index("spec.ipFamilies", i), "unknown IP family "+diag.Quote(string(family)), "use IPv4 or IPv6")
			return
		}
	}

	for i, addr := range s.Addresses {
		if len(s.IPFamilies) > 0 && addr.IsValid() && !slices.Contains(s.IPFamilies, familyOf(addr)) {
			c.reject(fieldpath.Index("spec.addresses", i), fmt.Sprintf("%s is not in spec.ipFamilies", familyOf(addr)),
				"add the family, or remove the address")
		}
	}
}

// validateFamilies checks the attachment's IP families against those of its tier.
func (s *AttachmentSpec) validateFamilies(v *Validator, r, tier *Resource) {
	tierSpec := tier.Spec.(*TierSpec)
	for _, family := range []IPFamily{IPv4, IPv6} {
		offered := slices.ContainsFunc(iputil.NetworkAddrs(tierSpec.CIDRs), family.contains)
		formed := family == IPv6 && tierSpec.DHCP.IPv6Mode == IPv6SLAAC
		requested := slices.Contains(s.IPFamilies, family)
		// For example, the user gives a fixed IPv4 address in a dual-stack tier, and may expect IPv6 too.
		omitted := len(s.IPFamilies) == 0 && len(s.Addresses) > 0 && !slices.ContainsFunc(s.Addresses, family.contains)

		switch {
		case requested && !offered:
			v.reject(fieldRef{r, "spec.ipFamilies"}, "", fmt.Sprintf("%s has no %s prefix", tier.ID(), family),
				"remove the family, or add a prefix to the tier")
		case len(s.IPFamilies) > 0 && formed && !requested:
			v.reject(fieldRef{r, "spec.ipFamilies"}, "", fmt.Sprintf("%s uses SLAAC, so every guest has an IPv6 address", tier.ID()),
				"add IPv6")
		case omitted && offered && !formed && isValid(r, "spec.addresses") && v.Previous(r.ID()) == nil:
			v.warn(fieldRef{r, "spec.addresses"},
				fmt.Sprintf("the attachment gets no %s address, although %s has that family", family, tier.ID()),
				"set spec.ipFamilies to [IPv4, IPv6] to allocate one, or to a single family if this is intended")
		}
	}
}

// validateAddress checks an address against its tier. A fixed address may be a
// reserved one, because reservations only restrict allocation.
func validateAddress(v *Validator, at fieldRef, addr netip.Addr, tier *Resource) {
	spec := tier.Spec.(*TierSpec)
	if !spec.hasHostAddress(addr) && iputil.ContainsAddr(v.removedPrefixes(tier), addr) {
		return // the tier reports it
	}

	prefix := iputil.FindPrefix(spec.CIDRs, addr)
	if prefix < 0 {
		fix := "use an address in " + joinValues(spec.CIDRs)
		if ChangesTier(v.Previous(at.r.ID()), at.r) {
			fix += ", or remove spec.addresses to allocate one"
		}
		v.reject(at, "", fmt.Sprintf("%s is outside %s", addr, tier.ID()), fix)
		return
	}

	if err := iputil.CheckHostAddr(spec.CIDRs[prefix], addr); err != nil {
		v.reject(at, "", err.Error(), "use a host address")
	}
	if i := slices.Index(spec.GatewayAddresses, addr); i >= 0 {
		v.rejectEither(
			conflictSide{at, diag.CodeTaken, fmt.Sprintf("%s is the gateway of %s", addr, tier.ID())},
			conflictSide{fieldRef{tier, fieldpath.Index("spec.gatewayAddresses", i)}, diag.CodeTaken,
				fmt.Sprintf("%s is already used by %s", addr, at.r.ID())},
			"choose another address")
	}
}
