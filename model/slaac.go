package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// With SLAAC, a guest forms its own IPv6 address from the tier's prefix and its MAC. The attachment must have
// exactly that address. This file computes it for allocation, and has the checks of tiers and attachments.

// IPv6Mode selects how the guests of a tier get their IPv6 address.
type IPv6Mode string

// The IPv6 modes. The default is IPv6DHCP.
const (
	IPv6DHCP  IPv6Mode = "dhcpv6"
	IPv6SLAAC IPv6Mode = "slaac"
)

// EUI64 returns the first 64 bits of network followed by the MAC's modified
// EUI-64 interface identifier (RFC 4291, appendix A).
func (m MAC) EUI64(network netip.Addr) netip.Addr {
	addr := network.As16()
	hw := m.hardwareAddr()
	copy(addr[8:], []byte{hw[0] ^ 2, hw[1], hw[2], 0xff, 0xfe, hw[3], hw[4], hw[5]})
	return netip.AddrFrom16(addr)
}

// SLAACAddress returns the address that a guest with this MAC forms (RFC 4862).
// It returns false if the tier does not use SLAAC or the MAC is empty.
func (s *TierSpec) SLAACAddress(mac MAC) (netip.Addr, bool) {
	if s.DHCP.IPv6Mode == IPv6SLAAC && mac != "" {
		if prefixes := s.ipv6Prefixes(); len(prefixes) > 0 {
			return mac.EUI64(prefixes[0].Addr()), true
		}
	}
	return netip.Addr{}, false
}

func (s *TierSpec) checkIPv6Mode(c *checker) {
	const field = "spec.dhcp.ipv6Mode"
	mode := s.DHCP.IPv6Mode
	prefixes := s.ipv6Prefixes()
	hasSingle64 := len(prefixes) == 1 && prefixes[0].Bits() == 64

	switch {
	case mode == "" || mode == IPv6DHCP:
	case mode != IPv6SLAAC:
		c.reject(field, "unknown IPv6 mode "+diag.Quote(string(mode)), "use dhcpv6 or slaac")
	case !s.DHCP.IsEnabled():
		c.reject(field, "SLAAC requires router advertisements", "set spec.dhcp.enabled to true, or remove the mode")
	case allValid(s.CIDRs) && !hasSingle64:
		c.reject(field, "SLAAC requires exactly one IPv6 prefix, of length 64", "change spec.cidrs, or use dhcpv6")
	}
}

// checkSLAACAddress rejects IPv6 addresses that the guest would not form.
func (v *Validator) checkSLAACAddress(r *Resource, spec *AttachmentSpec, tier *Resource) {
	formed, ok := tier.Spec.(*TierSpec).SLAACAddress(spec.MAC)
	if !ok || !isValid(r, "spec.mac") || !isValid(tier, "spec.cidrs") {
		return
	}

	if isInput(tier) && !isInput(r) && !slices.ContainsFunc(spec.Addresses, netip.Addr.Is6) {
		v.reject(fieldRef{tier, "spec.dhcp.ipv6Mode"}, diag.CodeInUse,
			fmt.Sprintf("%s has no IPv6 address, but would form %s with SLAAC", r.ID(), formed),
			"apply the attachment together with the tier")
	}

	for i, addr := range spec.Addresses {
		if addr.Is6() && addr != formed {
			v.rejectEither(
				conflictSide{fieldRef{r, fieldpath.Index("spec.addresses", i)}, "",
					fmt.Sprintf("%s uses SLAAC: a guest with MAC %s forms %s, not %s", tier.ID(), spec.MAC, formed, addr)},
				conflictSide{fieldRef{tier, "spec.dhcp.ipv6Mode"}, diag.CodeInUse,
					fmt.Sprintf("%s has %s, but would form %s with SLAAC", r.ID(), addr, formed)},
				"remove the IPv6 address from the attachment's spec.addresses in the same change, or use ipv6Mode dhcpv6")
		}
	}
}
