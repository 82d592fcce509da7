package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/ipam"
)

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

func addressClaim(tier ID, addr netip.Addr) Claim {
	return Claim{Within: tier, Type: "address", Value: addr.String(), DelayReuse: true,
		problem: "%s is taken by", fix: "give one of them another address"}
}

// sharedAddressClaim keeps a virtual IP in allowedAddresses from being allocated.
func sharedAddressClaim(tier ID, addr netip.Addr) Claim {
	return Claim{Within: VPCID(tier.VPC), Type: "shared-address", Value: addr.String(), Advisory: true, Field: "spec.allowedAddresses"}
}

func macClaim(tier ID, mac MAC) Claim {
	return Claim{Within: tier, Type: "mac", Value: string(mac), Field: "spec.mac", problem: "%s is the MAC of", fix: "give one of them another"}
}

func defaultMAC(vpc string, addr netip.Addr) MAC { return MAC(ipam.MAC(vpc, addr, 0)) }

func (s *AttachmentSpec) claims(r *Resource) []Claim {
	tier := r.sibling(KindTier, s.Tier)
	port, mac := PortClaim(s.InterfaceID), macClaim(tier, s.MAC)
	port.Field, port.problem, port.fix = "spec.interfaceID", "%q is the interface ID of", "an interface ID belongs to one attachment"
	claims := []Claim{port}
	for i, addr := range s.Addresses {
		c := addressClaim(tier, addr)
		c.Field = index("spec.addresses", i)
		claims = append(claims, c)
		if i == 0 && fromInput(r) && addr.IsValid() && s.MAC == defaultMAC(tier.VPC, addr) {
			mac.derivedFrom = &c
		}
	}
	for _, allowed := range s.AllowedAddresses {
		if allowed.Prefix.IsSingleIP() {
			claims = append(claims, sharedAddressClaim(tier, allowed.Prefix.Addr()))
		}
	}
	return append(claims, mac)
}

// allocates reports whether the spec, as written, asks for an allocated address of a family.
func (s *AttachmentSpec) allocates(family IPFamily) bool {
	if len(s.IPFamilies) == 0 {
		return len(s.Addresses) == 0
	}
	return slices.Contains(s.IPFamilies, family) && !slices.ContainsFunc(s.Addresses, family.contains)
}

func (s *AttachmentSpec) isAllocated() bool { return len(s.Addresses) > 0 && s.MAC != "" }

func (s *AttachmentSpec) inherit(old *Resource) Spec {
	merged, previous := *s, old.Spec.(*AttachmentSpec)
	if previous.Tier != s.Tier {
		return s
	}
	// An address that the tier no longer covers is kept too. Validation then
	// rejects the change, instead of renumbering a running guest.
	merged.Addresses = slices.Clone(s.Addresses)
	for _, addr := range previous.Addresses {
		if s.allocates(familyOf(addr)) {
			merged.Addresses = append(merged.Addresses, addr)
		}
	}
	if len(merged.Addresses) == 0 || len(previous.Addresses) == 0 {
		return &merged
	}
	// The first address identifies the port and determines the default MAC.
	first := previous.Addresses[0]
	if i := slices.Index(merged.Addresses, first); i >= len(s.Addresses) {
		merged.Addresses = slices.Insert(slices.Delete(merged.Addresses, i, i+1), 0, first)
	}
	if s.MAC == "" && (merged.Addresses[0] == first || previous.MAC != defaultMAC(old.Metadata.VPC, first)) {
		merged.MAC = previous.MAC
	}
	return &merged
}

func (s *AttachmentSpec) allocate(a *Allocator, r *Resource, written Spec) (Spec, Diagnostics) {
	tier := a.View.Get(r.sibling(KindTier, s.Tier))
	if tier == nil {
		return s, nil
	}
	spec, wanted := *s, written.(*AttachmentSpec)
	spec.Addresses = slices.Clone(s.Addresses)
	for _, family := range []IPFamily{IPv4, IPv6} {
		if !wanted.allocates(family) || slices.ContainsFunc(spec.Addresses, family.contains) {
			continue
		}
		if err := spec.allocateAddress(a, r, tier, family); err != nil {
			return s, Diagnostics{r.Fault("spec.addresses", err.Error(), "add a prefix to the tier's cidrs, or delete attachments").Coded(CodeLimit)}
		}
	}
	for try := 0; spec.MAC == "" && len(spec.Addresses) > 0; try++ {
		mac := MAC(ipam.MAC(r.Metadata.VPC, spec.Addresses[0], try))
		if spec.Addresses[0].Is4() || !a.isTaken(r, macClaim(tier.ID(), mac)) {
			spec.MAC = mac
		}
	}
	// With SLAAC, an allocated IPv6 address only served to derive the MAC.
	if formed, ok := tier.Spec.(*TierSpec).SLAACAddress(spec.MAC); ok {
		if i := slices.IndexFunc(spec.Addresses, netip.Addr.Is6); i < 0 {
			spec.Addresses = append(spec.Addresses, formed)
		} else if wanted.allocates(IPv6) {
			spec.Addresses[i] = formed
		}
	}
	return &spec, nil
}

// allocateAddress appends an address of the family, if the tier has that family.
// An IPv6 address embeds the attachment's IPv4 address where possible.
func (s *AttachmentSpec) allocateAddress(a *Allocator, r, tier *Resource, family IPFamily) error {
	pools := tier.Spec.(*TierSpec).pools(family)
	if len(pools) == 0 {
		return nil
	}
	taken := func(addr netip.Addr) bool {
		return a.isTaken(r, addressClaim(tier.ID(), addr)) || a.isTaken(r, sharedAddressClaim(tier.ID(), addr)) ||
			s.MAC == "" && addr.Is4() && a.isTaken(r, macClaim(tier.ID(), defaultMAC(r.Metadata.VPC, addr)))
	}
	for _, pool := range pools {
		if len(s.Addresses) == 0 {
			break
		}
		if addr, ok := ipam.Embed(pool.Prefix, s.Addresses[0]); ok && pool.Contains(addr) && !taken(addr) {
			s.Addresses = append(s.Addresses, addr)
			return nil
		}
	}
	addr, err := a.pickAddress(r, tier.ID(), pools, taken)
	s.Addresses = append(s.Addresses, addr)
	return err
}

func (s *AttachmentSpec) checkIPFamilies(c *checker) {
	twice(c, "spec.ipFamilies", s.IPFamilies)
	for i, family := range s.IPFamilies {
		if family != IPv4 && family != IPv6 {
			c.fault(index("spec.ipFamilies", i), "unknown IP family "+quote(string(family)), "use IPv4 or IPv6")
			return
		}
	}
	for i, addr := range s.Addresses {
		if len(s.IPFamilies) > 0 && addr.IsValid() && !slices.Contains(s.IPFamilies, familyOf(addr)) {
			c.fault(index("spec.addresses", i), fmt.Sprintf("%s is not in spec.ipFamilies", familyOf(addr)), "add the family, or remove the address")
		}
	}
}

func (s *AttachmentSpec) validateFamilies(v *Validator, r, tier *Resource) {
	tierSpec := tier.Spec.(*TierSpec)
	for _, family := range []IPFamily{IPv4, IPv6} {
		offered := slices.ContainsFunc(networkAddrs(tierSpec.CIDRs), family.contains)
		formed := family == IPv6 && tierSpec.DHCP.IPv6Mode == IPv6SLAAC
		switch requested := slices.Contains(s.IPFamilies, family); {
		case requested && !offered:
			v.reject(fieldRef{r, "spec.ipFamilies"}, "", fmt.Sprintf("%s has no %s prefix", tier.ID(), family), "remove the family, or add a prefix to the tier")
		case len(s.IPFamilies) > 0 && formed && !requested:
			v.reject(fieldRef{r, "spec.ipFamilies"}, "", fmt.Sprintf("%s uses SLAAC, so every guest has an IPv6 address", tier.ID()), "add IPv6")
		case len(s.IPFamilies) == 0 && offered && !formed && len(s.Addresses) > 0 && isValid(r, "spec.addresses") &&
			!slices.ContainsFunc(s.Addresses, family.contains) && v.Previous(r.ID()) == nil:
			v.warn(fieldRef{r, "spec.addresses"}, fmt.Sprintf("the attachment gets no %s address, although %s has that family", family, tier.ID()),
				"set spec.ipFamilies to [IPv4, IPv6] to allocate one, or to a single family if this is intended")
		}
	}
}

// validateAddress checks an address against its tier. A fixed address may be a
// reserved one, because reservations only restrict allocation.
func validateAddress(v *Validator, at fieldRef, addr netip.Addr, tier *Resource) {
	spec := tier.Spec.(*TierSpec)
	in := prefixOf(spec.CIDRs, addr)
	if in < 0 {
		if prefixOf(v.removedPrefixes(tier), addr) < 0 { // otherwise the tier reports it
			v.reject(at, "", fmt.Sprintf("%s lies in none of the prefixes of %s", addr, tier.ID()), "one of "+join(spec.CIDRs))
		}
		return
	}
	if what := unusable(spec.CIDRs[in], addr); what != "" {
		v.reject(at, "", fmt.Sprintf("%s is %s of %s", addr, what, spec.CIDRs[in]), "give a host's address")
	}
	if i := slices.Index(spec.Gateways, addr); i >= 0 {
		v.rejectEither(
			at, CodeTaken, fmt.Sprintf("%s is the gateway of %s", addr, tier.ID()),
			fieldRef{tier, index("spec.gateways", i)}, CodeTaken, fmt.Sprintf("%s is the address of %s", addr, at.r.ID()),
			"give one of them another address")
	}
}
