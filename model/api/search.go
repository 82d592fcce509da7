package api

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Search selects resources by a text that a person has typed, in upper or lower case. The zero value selects all.
//
//	web, 10.0.1.   a part of a name, an IP address, a CIDR or a MAC address
//	10.0.1.0/24    the resources with an address or a CIDR that overlaps that prefix
//	shop/web       either of those, in one VPC
//	tier/web       either of those, of one kind, as in a trace
//	10.0.1.7:443   that address, as in a trace
//
// Inside one VPC, the console filters by text alone, and without a request.
type Search struct {
	// qualifiers are the words before the slashes. Each must be the VPC or the kind of a resource.
	qualifiers []string

	text   string
	prefix netip.Prefix
}

// ParseSearch accepts any text.
func ParseSearch(text string) Search {
	text = strings.ToLower(strings.TrimSpace(text))
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return Search{prefix: prefix}
	}
	if address, err := ParseAddress(text); err == nil {
		return Search{text: address}
	}
	if socket, err := netip.ParseAddrPort(text); err == nil {
		return ParseSearch(socket.Addr().String())
	}

	qualifier, rest, isQualified := strings.Cut(text, "/")
	if !isQualified {
		return Search{text: text}
	}
	search := ParseSearch(rest)
	if qualifier != "" {
		search.qualifiers = append(search.qualifiers, qualifier)
	}
	return search
}

// Matches reports whether the search finds a resource.
func (s Search) Matches(r *model.Resource) bool {
	for _, qualifier := range s.qualifiers {
		if qualifier != r.Scope() && !strings.EqualFold(qualifier, string(r.Kind)) {
			return false
		}
	}
	if !s.prefix.IsValid() && strings.Contains(r.Metadata.Name, s.text) {
		return true
	}

	prefixes, mac := listSearchedAddresses(r)
	if s.prefix.IsValid() {
		return slices.ContainsFunc(prefixes, s.prefix.Overlaps)
	}
	if strings.Contains(mac, strings.ReplaceAll(s.text, "-", ":")) {
		return true
	}
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return strings.Contains(p.Addr().String(), s.text) })
}

// listSearchedAddresses returns the CIDRs and the IP addresses of a resource as prefixes, and its MAC address if it has one.
func listSearchedAddresses(r *model.Resource) (prefixes []netip.Prefix, mac string) {
	var addresses []netip.Addr
	switch spec := r.Spec.(type) {
	case *model.VPCSpec:
		prefixes = spec.CIDRs
	case *model.ExternalNetworkSpec:
		prefixes = spec.CIDRs
		addresses = spec.GatewayAddresses
	case *model.AddressGroupSpec:
		prefixes = spec.CIDRs
	case *model.RouteSpec:
		prefixes = []netip.Prefix{spec.Destination}
	case *model.TierSpec:
		prefixes = spec.CIDRs
		addresses = spec.GatewayAddresses
		mac = ipam.RouterMAC(r.Scope(), spec.GatewayAddresses)
	case *model.AttachmentSpec:
		addresses = spec.Addresses
		mac = string(spec.MAC)
	case *model.GatewaySpec:
		addresses = spec.Addresses
		mac = string(model.ExternalMACOf(r))
	case *model.VirtualIPSpec:
		addresses = spec.Addresses
	case *model.FloatingIPSpec:
		addresses = []netip.Addr{spec.Address}
	case *model.PortForwardSpec:
		addresses = []netip.Addr{spec.Address}
	case *model.LoadBalancerSpec:
		addresses = []netip.Addr{spec.Address}
	}

	prefixes = slices.Clone(prefixes)
	for _, address := range addresses {
		if address.IsValid() {
			prefixes = append(prefixes, iputil.HostPrefix(address))
		}
	}
	return prefixes, mac
}
