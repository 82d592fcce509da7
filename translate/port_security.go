package translate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// portAddresses returns the addresses column of an attachment's port.
//
// A port that may use other MACs gets "unknown", so that it is offered frames
// for MACs that no port owns; port security then selects among them. Listing
// those MACs instead would tie each to one port and prevent VRRP failover.
func portAddresses(spec *model.AttachmentSpec) []string {
	addresses := []string{formatPortAddresses(spec.MAC, spec.Addresses)}
	hasOtherMAC := func(a model.AllowedAddress) bool { return a.MAC != "" && a.MAC != spec.MAC }
	mayUseOtherMACs := !spec.HasPortSecurity() || slices.ContainsFunc(spec.AllowedAddresses, hasOtherMAC)

	// For a disabled port, ovn-northd would refer to a multicast group that it does not create.
	if spec.IsEnabled() && mayUseOtherMACs {
		addresses = append(addresses, "unknown")
	}
	return addresses
}

// portSecurity returns the port_security column, with one element per MAC.
//
// The attachment's own addresses are valid with every MAC, because VRRP
// advertisements are sent from them (RFC 9568, 7.2). Every allowed address is
// valid with the attachment's own MAC, because Linux routes replies that way.
// Link-local ranges exclude the router's address, which is the IPv6 default
// gateway of every guest in the tier.
func portSecurity(spec *model.AttachmentSpec, virtual []netip.Addr, routerMAC model.MAC) ([]string, error) {
	own := slices.Concat(spec.Addresses, virtual)
	// Any IPv6 address lets the guest send neighbor discovery and MLD, which no ACL
	// can stop, so an IPv4-only port does not get the link-local address.
	if slices.ContainsFunc(own, netip.Addr.Is6) {
		own = append(own, LinkLocal(spec.MAC))
	}

	// An element has the form "MAC ADDRESS...", such as "02:00:00:00:00:0a 10.0.1.11 172.16.0.0/16".
	elements := map[model.MAC]string{spec.MAC: formatPortAddresses(spec.MAC, own)}
	var linkLocal netipx.IPSetBuilder
	for _, a := range spec.AllowedAddresses {
		if a.IsLinkLocalRange() {
			linkLocal.AddPrefix(a.Prefix)
			continue
		}
		elements[spec.MAC] += " " + formatPrefix(a.Prefix)
		if a.MAC != "" && a.MAC != spec.MAC {
			elements[a.MAC] = cmp.Or(elements[a.MAC], formatPortAddresses(a.MAC, own)) + " " + formatPrefix(a.Prefix)
		}
	}

	linkLocal.Remove(LinkLocal(routerMAC))
	set, err := linkLocal.IPSet()
	if err != nil {
		return nil, fmt.Errorf("computing the allowed link-local addresses: %w", err)
	}
	for _, p := range set.Prefixes() {
		elements[spec.MAC] += " " + formatPrefix(p)
	}

	return slices.Sorted(maps.Values(elements)), nil
}

// formatPrefix omits the length of a single address.
func formatPrefix(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}
