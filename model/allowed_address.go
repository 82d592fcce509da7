package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// AllowedAddress is an additional address or prefix that port security lets a
// guest use. It is written "PREFIX" or, as in ovn-nb(5), "MAC PREFIX".
type AllowedAddress struct {
	Prefix netip.Prefix
	// MAC may be used with Prefix, besides the attachment's own MAC. It is optional.
	MAC MAC
}

// ParseAllowedAddress parses an address or prefix with an optional MAC before it.
func ParseAllowedAddress(text string) (AllowedAddress, error) {
	const fix = `use an address or prefix, optionally after a MAC, as in "00:00:5e:00:01:07 10.0.1.77"`

	first, rest, hasSpace := strings.Cut(text, " ")
	mac, err := ParseMAC(first)
	switch {
	case err == nil && rest == "":
		return AllowedAddress{}, diag.NewError(diag.Quote(text)+" is a MAC without an IP address", fix)
	case err == nil:
		text = strings.TrimSpace(rest)
	case hasSpace:
		return AllowedAddress{}, diag.NewError(diag.Quote(text)+" contains a space but does not start with a MAC", fix)
	}

	prefix, err := parseHostPrefix(text)
	return AllowedAddress{Prefix: prefix, MAC: mac}, err
}

// String returns the form that ParseAllowedAddress accepts.
func (a AllowedAddress) String() string {
	if a.MAC == "" {
		return a.Prefix.String()
	}
	return string(a.MAC) + " " + a.Prefix.String()
}

// MarshalText implements encoding.TextMarshaler.
func (a AllowedAddress) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *AllowedAddress) UnmarshalText(text []byte) (err error) {
	*a, err = ParseAllowedAddress(string(text))
	return err
}

// IsLinkLocalRange reports whether the entry is a range of IPv6 link-local
// addresses, such as fe80::/64, rather than a single address.
func (a AllowedAddress) IsLinkLocalRange() bool {
	return a.Prefix.Addr().Is6() && a.Prefix.Addr().IsLinkLocalUnicast() && !a.Prefix.IsSingleIP()
}

// MaxAllowedMACs limits the distinct MACs in an attachment's allowedAddresses.
// Each of them repeats the port security flows of the attachment's own addresses.
const MaxAllowedMACs = 16

func (s *AttachmentSpec) checkAllowedMACs(c *checker) {
	macs := map[MAC]bool{}
	for i, a := range s.AllowedAddresses {
		if a.MAC == "" {
			continue
		}

		macs[a.MAC] = true
		field := fieldpath.Index("spec.allowedAddresses", i)
		checkGuestMAC(c, field, a.MAC)

		// Excluding the router's address splits a range into dozens of prefixes,
		// which would cost hundreds of flows for every MAC.
		if a.IsLinkLocalRange() {
			c.reject(field, "a link-local prefix cannot be combined with a MAC", "list the single link-local address that this MAC uses")
		}
	}

	if len(macs) > MaxAllowedMACs {
		c.reject("spec.allowedAddresses", fmt.Sprintf("has %d different MACs", len(macs)),
			fmt.Sprintf("use at most %d, or set portSecurity to false", MaxAllowedMACs))
	}
}

// AllowedPrefixes returns the prefixes of AllowedAddresses without their MACs.
func (s *AttachmentSpec) AllowedPrefixes() []netip.Prefix {
	var prefixes []netip.Prefix
	for _, a := range s.AllowedAddresses {
		prefixes = append(prefixes, a.Prefix)
	}
	return prefixes
}

// losesAllowedAddress reports whether an allowed address or prefix is inside a prefix that the tier has lost,
// and does not fit into the tier's new prefixes. A prefix that covers the whole subnet is for forwarding, and never counts.
func (s *AttachmentSpec) losesAllowedAddress(tier *TierSpec, removed netip.Prefix) bool {
	return slices.ContainsFunc(s.AllowedPrefixes(), func(p netip.Prefix) bool {
		if p.Bits() <= removed.Bits() || !removed.Contains(p.Addr()) {
			return false
		}
		if p.IsSingleIP() {
			return !tier.hasHostAddress(p.Addr()) || slices.Contains(tier.GatewayAddresses, p.Addr())
		}
		return !iputil.CoveredBy(p, tier.CIDRs)
	})
}

// validateAllowedAfterRollback applies losesAllowedAddress to a tier that shrinks without being in the input.
// That happens when the planner validates an attachment against the tier that a rollback would restore.
func (s *AttachmentSpec) validateAllowedAfterRollback(v *Validator, r, tier *Resource) {
	replaced := v.Previous(tier.ID())
	if replaced == nil || isInput(tier) {
		return
	}

	spec := tier.Spec.(*TierSpec)
	for _, p := range replaced.Spec.(*TierSpec).CIDRs {
		if !iputil.CoveredBy(p, spec.CIDRs) && s.losesAllowedAddress(spec, p) {
			v.reject(fieldRef{r, "spec.allowedAddresses"}, "", fmt.Sprintf("an allowed address in %s does not fit into %s", p, tier.ID()),
				"use an address in "+joinValues(spec.CIDRs))
		}
	}
}

// ExtraSources returns the source addresses that the guest can use besides its own and its virtual
// IPs. Without port security, these are all addresses. A disabled attachment has none.
func (s *AttachmentSpec) ExtraSources() []netip.Prefix {
	switch {
	case !s.IsEnabled():
		return nil
	case !s.HasPortSecurity():
		return []netip.Prefix{defaultRoute(netip.IPv4Unspecified()), defaultRoute(netip.IPv6Unspecified())}
	}
	return s.AllowedPrefixes()
}

// listsAddress reports whether ExtraSources has the address in a prefix of more than the given length.
func (s *AttachmentSpec) listsAddress(addr netip.Addr, bits int) bool {
	return slices.ContainsFunc(s.ExtraSources(), func(p netip.Prefix) bool { return p.Bits() > bits && p.Contains(addr) })
}
