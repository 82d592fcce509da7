package translate

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// GuestNet is the network configuration that a guest needs in addition to its attachment spec. It
// is stored as JSON under [KeyNet] on ports that an agent plugs, so that the agent does not need to
// read the tier and the VPC.
type GuestNet struct {
	// Addresses are the attachment's addresses, with the prefix length of their subnets.
	Addresses []netip.Prefix `json:"addresses"`
	// Gateways are the router's addresses in those subnets.
	Gateways []netip.Addr `json:"gateways"`
	// OnLink holds the tier's other prefixes in the attachment's address families.
	OnLink []netip.Prefix `json:"onLink,omitempty"`
	// VPC holds the VPC's prefixes, which are reachable through the gateways.
	VPC []netip.Prefix `json:"vpc"`
	// Routes are the tier's extra routes, each with its next hop.
	Routes []model.DHCPRoute `json:"routes,omitempty"`
	// NoDefaultRoute is true if the gateways are not default routers.
	NoDefaultRoute bool `json:"noDefaultRoute,omitempty"`
	// DNSServers and Domain are the tier's, with their defaults. They are set only for netns plugs.
	DNSServers []netip.Addr `json:"dnsServers,omitempty"`
	Domain     string       `json:"domain,omitempty"`
	// MTU is the interface MTU in bytes.
	MTU int `json:"mtu"`
}

// encodeGuestNet returns an attachment's GuestNet as JSON.
func (b *builder) encodeGuestNet(spec *model.AttachmentSpec, tier *model.TierSpec) (string, error) {
	vpc := b.vpcSpec()
	if spec.HasResolvConf() {
		tier = tier.WithDNSDefaults(b.view, b.resource.Scope())
	}
	net := GuestNet{VPC: vpc.CIDRs, MTU: vpc.MTU, NoDefaultRoute: !tier.DHCP.HasDefaultRoute()}

	// The guest has a gateway in each subnet in which it has an address.
	for i, p := range tier.CIDRs {
		hasAddress := false
		for _, a := range spec.Addresses {
			if p.Contains(a) {
				hasAddress = true
				net.Addresses = append(net.Addresses, netip.PrefixFrom(a, p.Bits()))
			}
		}

		switch {
		case hasAddress:
			net.Gateways = append(net.Gateways, tier.GatewayAddresses[i])
		case hasSameFamily(spec.Addresses, p.Addr()):
			net.OnLink = append(net.OnLink, p)
		}
	}

	// The extra routes of each family use its first gateway.
	for _, family := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		if i := slices.IndexFunc(net.Gateways, family); i >= 0 {
			net.Routes = append(net.Routes, tier.DHCP.RoutesVia(net.Gateways[i])...)
		}
	}

	if spec.HasResolvConf() {
		net.Domain = tier.DHCP.Domain
		net.DNSServers = slices.DeleteFunc(slices.Clone(tier.DHCP.DNSServers), func(server netip.Addr) bool {
			return !hasSameFamily(spec.Addresses, server)
		})
	}

	text, err := json.Marshal(net)
	if err != nil {
		return "", fmt.Errorf("encoding guest network configuration: %w", err)
	}
	return string(text), nil
}

// hasSameFamily reports whether any of addrs is in the IP family of other.
func hasSameFamily(addrs []netip.Addr, other netip.Addr) bool {
	return slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.Is4() == other.Is4() })
}
