package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// dhcpRows are the DHCP_Options of a tier, one per prefix (ovn-nb(5)).
func (b *builder) dhcpRows(spec *model.TierSpec, vpc *model.VPCSpec) {
	m := b.resource.Metadata
	for i, p := range spec.CIDRs {
		key := tierDHCPKey(m.VPC, m.Name, p)
		row := &nbdb.DHCPOptions{UUID: b.rowUUID(nbdb.DHCPOptionsTable, key), Cidr: p.String(), ExternalIDs: b.labels(key)}
		if p.Addr().Is4() {
			row.Options = b.dhcpv4(spec, i, vpc.MTU)
		} else {
			row.Options = b.dhcpv6(spec)
		}
		b.addRow(row)
	}
}

func (b *builder) dhcpv4(spec *model.TierSpec, prefix, mtu int) map[string]string {
	gateway := spec.Gateways[prefix].String()
	o := map[string]string{
		"server_id":  gateway,
		"server_mac": string(RouterMAC(b.resource.Metadata.VPC, spec.Gateways)),
		"lease_time": strconv.Itoa(spec.DHCP.LeaseTime),
		"mtu":        strconv.Itoa(mtu),
	}
	if spec.DHCP.HasDefaultRoute() {
		o["router"] = gateway
	}
	var routes []string
	for _, r := range spec.ClasslessRoutes(prefix) {
		routes = append(routes, r.Destination.String()+","+r.NextHop.String())
	}
	if len(routes) > 0 {
		o["classless_static_route"] = "{" + strings.Join(routes, ", ") + "}"
	}
	if s := addrList(spec.DHCP.DNSServers, netip.Addr.Is4); s != "" {
		o["dns_server"] = s
	}
	if spec.DHCP.Domain != "" {
		o["domain_name"] = quote(spec.DHCP.Domain)
	}
	b.extraOptions(spec.DHCP, 4, o)
	return o
}

func (b *builder) dhcpv6(spec *model.TierSpec) map[string]string {
	o := map[string]string{"server_id": string(RouterMAC(b.resource.Metadata.VPC, spec.Gateways))}
	if s := addrList(spec.DHCP.DNSServers, netip.Addr.Is6); s != "" {
		o["dns_server"] = s
	}
	// OVN encodes the whole name as one label, which corrupts a name with dots.
	// Router advertisements carry every name correctly.
	if domain := spec.DHCP.Domain; domain != "" && !strings.Contains(domain, ".") {
		o["domain_search"] = quote(domain)
	}
	if spec.DHCP.IPv6Mode == model.IPv6SLAAC {
		o["dhcpv6_stateless"] = "true"
	}
	b.extraOptions(spec.DHCP, 6, o)
	return o
}

func (b *builder) extraOptions(spec model.DHCPSpec, family int, o map[string]string) {
	for _, x := range model.DHCPOptions(spec) {
		if x.Family == family {
			o[x.Name] = x.Rendered
		}
	}
}

// routerAdvertisement returns the router port's ipv6_ra_configs (ovn-nb(5)).
func routerAdvertisement(spec model.DHCPSpec, mtu int) map[string]string {
	o := map[string]string{"address_mode": "dhcpv6_stateful", "send_periodic": "true", "mtu": strconv.Itoa(mtu)}
	if spec.IPv6Mode == model.IPv6SLAAC {
		// An advertisement holds one DNS server; stateless DHCPv6 has them all.
		o["address_mode"] = "dhcpv6_stateless"
	}
	if !spec.HasDefaultRoute() {
		// OVN cannot advertise a router lifetime of zero.
		o["router_preference"] = "LOW"
	}
	var routes []string
	for _, r := range spec.Routes {
		if r.Destination.Addr().Is6() {
			routes = append(routes, "MEDIUM-"+r.Destination.String())
		}
	}
	if len(routes) > 0 {
		o["route_info"] = strings.Join(routes, ",")
	}
	for _, a := range spec.DNSServers {
		if a.Is6() {
			o["rdnss"] = a.String()
			break
		}
	}
	if spec.Domain != "" {
		o["dnssl"] = spec.Domain
	}
	return o
}

// addrList renders the addresses of a family as OVN's lists are written.
func addrList(addrs []netip.Addr, family func(netip.Addr) bool) string {
	var out []string
	for _, a := range addrs {
		if family(a) {
			out = append(out, a.String())
		}
	}
	if len(out) == 0 {
		return ""
	}
	return "{" + strings.Join(out, ", ") + "}"
}

// quote makes an OVN string constant of a text that model has checked to hold
// neither quotes nor backslashes.
func quote(s string) string { return `"` + s + `"` }

// dhcpOptionNames returns every option that a spec can produce.
func dhcpOptionNames() []string {
	return slices.AppendSeq([]string{"server_id", "server_mac", "lease_time", "mtu", "router", "classless_static_route",
		"dns_server", "domain_name", "domain_search", "dhcpv6_stateless"}, maps.Keys(model.DHCPOptionTypes()))
}
