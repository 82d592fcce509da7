package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// addDHCPRows adds one DHCP_Options row for each prefix of a tier.
//
// ovn-controller answers a guest's DHCP requests itself, from the row to which the guest's port refers
// (see findDHCPOptions). The options are described in ovn-nb(5), DHCP_Options.
func (b *builder) addDHCPRows(spec *model.TierSpec, vpc *model.VPCSpec) {
	m := b.resource.Metadata
	for i, p := range spec.CIDRs {
		key := tierDHCPKey(m.VPC, m.Name, p)
		row := &nbdb.DHCPOptions{UUID: b.rowUUID(nbdb.DHCPOptionsTable, key), Cidr: p.String(), ExternalIDs: b.ownerLabels(key)}
		if p.Addr().Is4() {
			row.Options = b.buildDHCPv4Options(spec, i, vpc.MTU)
		} else {
			row.Options = b.buildDHCPv6Options(spec)
		}
		b.addRow(row)
	}
}

// buildDHCPv4Options returns the options for spec.CIDRs[cidrIndex].
func (b *builder) buildDHCPv4Options(spec *model.TierSpec, cidrIndex, mtu int) map[string]string {
	gateway := spec.GatewayAddresses[cidrIndex].String()
	options := map[string]string{
		"server_id":  gateway,
		"server_mac": string(RouterMAC(b.resource.Metadata.VPC, spec.GatewayAddresses)),
		"lease_time": strconv.Itoa(spec.DHCP.LeaseTime),
		"mtu":        strconv.Itoa(mtu),
	}

	if spec.DHCP.HasDefaultRoute() {
		options["router"] = gateway
	}
	var routes []string
	for _, r := range spec.ClasslessRoutes(cidrIndex) {
		routes = append(routes, r.Destination.String()+","+r.NextHop.String())
	}
	if len(routes) > 0 {
		options["classless_static_route"] = "{" + strings.Join(routes, ", ") + "}"
	}

	if s := formatAddrSet(spec.DHCP.DNSServers, netip.Addr.Is4); s != "" {
		options["dns_server"] = s
	}
	if spec.DHCP.Domain != "" {
		options["domain_name"] = quoteString(spec.DHCP.Domain)
	}

	addCustomOptions(spec.DHCP, 4, options)
	return options
}

func (b *builder) buildDHCPv6Options(spec *model.TierSpec) map[string]string {
	options := map[string]string{"server_id": string(RouterMAC(b.resource.Metadata.VPC, spec.GatewayAddresses))}
	if s := formatAddrSet(spec.DHCP.DNSServers, netip.Addr.Is6); s != "" {
		options["dns_server"] = s
	}

	// OVN encodes the whole name as one label, which corrupts a name with dots.
	// Router advertisements carry every name correctly.
	if domain := spec.DHCP.Domain; domain != "" && !strings.Contains(domain, ".") {
		options["domain_search"] = quoteString(domain)
	}

	if spec.DHCP.IPv6Mode == model.IPv6SLAAC {
		options["dhcpv6_stateless"] = "true"
	}
	addCustomOptions(spec.DHCP, 6, options)
	return options
}

// addCustomOptions adds the user-defined options for IP version 4 or 6.
func addCustomOptions(spec model.DHCPSpec, family int, options map[string]string) {
	for _, option := range model.DHCPOptions(spec) {
		if option.Family == family {
			options[option.Name] = option.Rendered
		}
	}
}

// buildRAConfigs returns the router port's ipv6_ra_configs (ovn-nb(5)).
func buildRAConfigs(spec model.DHCPSpec, mtu int) map[string]string {
	options := map[string]string{"address_mode": "dhcpv6_stateful", "send_periodic": "true", "mtu": strconv.Itoa(mtu)}
	if spec.IPv6Mode == model.IPv6SLAAC {
		// An advertisement holds one DNS server; stateless DHCPv6 has them all.
		options["address_mode"] = "dhcpv6_stateless"
	}
	if !spec.HasDefaultRoute() {
		// OVN cannot advertise a router lifetime of zero.
		options["router_preference"] = "LOW"
	}

	var routes []string
	for _, r := range spec.Routes {
		if r.Destination.Addr().Is6() {
			routes = append(routes, "MEDIUM-"+r.Destination.String())
		}
	}
	if len(routes) > 0 {
		options["route_info"] = strings.Join(routes, ",")
	}

	for _, a := range spec.DNSServers {
		if a.Is6() {
			options["rdnss"] = a.String()
			break
		}
	}
	if spec.Domain != "" {
		options["dnssl"] = spec.Domain
	}
	return options
}

// formatAddrSet formats the addresses of one family as "{a, b}". It returns "" if there are none.
func formatAddrSet(addrs []netip.Addr, family func(netip.Addr) bool) string {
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

// quoteString returns s as an OVN string constant. Validation ensures that s contains no quotes or
// backslashes.
func quoteString(s string) string { return `"` + s + `"` }

// dhcpOptionNames returns every option that a spec can produce.
func dhcpOptionNames() []string {
	return slices.AppendSeq([]string{"server_id", "server_mac", "lease_time", "mtu", "router", "classless_static_route",
		"dns_server", "domain_name", "domain_search", "dhcpv6_stateless"}, maps.Keys(dhcpopt.Types()))
}
