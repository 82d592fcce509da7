package model

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// DHCPSpec configures OVN's DHCP servers and router advertisements for a tier. After normalization,
// DefaultRoute and IPv6Mode are zero if they have their default values, and Options are in canonical
// form. Package dhcpopt lists the supported options.
type DHCPSpec struct {
	Enabled      *bool             `json:"enabled,omitzero" output:"always" default:"true" doc:"Whether OVN serves DHCPv4, DHCPv6 and router advertisements. Default: true."`
	Guard        *bool             `json:"guard,omitempty" absent:"no guard if DHCP is disabled" doc:"Whether DHCP replies, router advertisements and IPv6 redirects from guests are dropped. Default: the value of enabled."`
	LeaseTime    int               `json:"leaseTime,omitzero" output:"always" minimum:"10" maximum:"4294967295" doc:"DHCPv4 lease time in seconds, at least 10. DHCPv6 leases never end. Default: 3600."`
	DNSServers   []netip.Addr      `json:"dnsServers,omitempty" doc:"DNS servers announced to guests. Default: the VPC's resolver if it has DNS enabled, and otherwise the dnsServers of the public gateway's network."`
	Domain       string            `json:"domain,omitempty" doc:"DNS domain announced to guests. Default: the VPC's domain if it has DNS enabled, and otherwise none."`
	DefaultRoute *bool             `json:"defaultRoute,omitempty" default:"true" doc:"Whether the gateway is announced as the default router. Default: true."`
	Routes       []DHCPRoute       `json:"routes,omitempty" doc:"Additional routes announced to guests. They do not affect the VPC's router."`
	IPv6Mode     IPv6Mode          `json:"ipv6Mode,omitempty" default:"dhcpv6" doc:"How guests get their IPv6 address: dhcpv6, or slaac, which requires a single /64. Default: dhcpv6."`
	Options      map[string]string `json:"options,omitempty" doc:"Additional DHCPv4 options by their ovn-nb(5) names, such as ntp_server. Only a fixed set is supported."`
}

// IsEnabled returns the value of Enabled, which is true by default.
func (d *DHCPSpec) IsEnabled() bool { return d.Enabled == nil || *d.Enabled }

// HasGuard reports whether the tier drops DHCP replies and router advertisements from guests.
func (d *DHCPSpec) HasGuard() bool {
	if d.Guard != nil {
		return *d.Guard
	}
	return d.IsEnabled()
}

// normalize gives equivalent specs the same stored form.
func (d *DHCPSpec) normalize() {
	d.Enabled = new(d.IsEnabled())
	d.Domain = strings.ToLower(d.Domain)
	if d.HasDefaultRoute() {
		d.DefaultRoute = nil
	}
	if d.IPv6Mode == IPv6DHCP {
		d.IPv6Mode = ""
	}
	for name, text := range d.Options {
		if value, err := dhcpopt.Parse(name, text); err == nil {
			d.Options[name] = value.String()
		}
	}
}

// checkDHCP is the part of TierSpec.checkFields that checks spec.dhcp.
func (s *TierSpec) checkDHCP(c *checker) {
	d := s.DHCP
	if d.LeaseTime < minLeaseTime || d.LeaseTime > maxLeaseTime {
		c.reject("spec.dhcp.leaseTime", fmt.Sprintf("%d is out of range", d.LeaseTime),
			fmt.Sprintf("must be between %d and %d seconds", minLeaseTime, maxLeaseTime))
	}

	for i, server := range d.DNSServers {
		if server.IsValid() && (server.IsUnspecified() || server.IsMulticast()) {
			c.reject(fieldpath.Index("spec.dhcp.dnsServers", i), fmt.Sprintf("invalid DNS server address %s", server),
				"use a unicast address")
		}
	}
	checkUnique(c, "spec.dhcp.dnsServers", d.DNSServers)
	c.checkOptional("spec.dhcp.domain", d.Domain, checkDomainName)
	c.checkUnicastDomain("spec.dhcp.domain", d.Domain)

	for _, name := range sortedKeys(d.Options) {
		_, err := dhcpopt.Parse(name, d.Options[name])
		c.rejectOnError(fieldpath.Key("spec.dhcp.options", name), err)
	}
	if len(d.Options) > 0 && allValid(s.CIDRs) && !s.hasIPv4() {
		c.warn("spec.dhcp.options", "has no effect: these are DHCPv4 options, and the tier has no IPv4 prefix", "remove the field")
	}
	d.checkBootFiles(c)
	s.checkIPv6Mode(c)

	serversFit := c.checkSizePerFamily("spec.dhcp.dnsServers", "DNS servers", d.DNSServers, maxDNSServersV4, maxDNSServersV6)
	routesFit := s.checkRoutes(c)
	if serversFit && routesFit {
		s.checkReplySize(c)
	}
}

// checkBootFiles avoids a defect of ovn-controller (seen up to 26.03). For an
// iPXE client it moves bootfile_name over bootfile_name_alt and then continues
// to parse at the old offset. Unless an option header is still there, it parses
// values as options: next_server is lost, and crafted values crash it.
func (d *DHCPSpec) checkBootFiles(c *checker) {
	name := len(d.Options["bootfile_name"])
	alt := len(d.Options["bootfile_name_alt"])
	if name > 0 && alt > 0 && alt != name && alt < name+dhcpopt.HeaderSize {
		c.reject("spec.dhcp.options.bootfile_name_alt",
			fmt.Sprintf("has %d characters and bootfile_name has %d; with these lengths OVN corrupts its replies to iPXE", alt, name),
			fmt.Sprintf("use exactly %d characters or at least %d: rename the file, or repeat ./ before its name", name,
				name+dhcpopt.HeaderSize))
	}
}

// DHCPOption is an entry in the options column of OVN's DHCP_Options table.
type DHCPOption struct {
	Name     string
	Family   int    // IP version; only DHCPv4 options are configurable so far
	Rendered string // the value in OVN's syntax
}

// DHCPOptions returns spec.Options in OVN's syntax, sorted by name. It omits invalid options, so the
// result is safe to pass to OVN even if the spec was not validated.
func DHCPOptions(spec DHCPSpec) []DHCPOption {
	var options []DHCPOption
	for _, name := range sortedKeys(spec.Options) {
		if value, err := dhcpopt.Parse(name, spec.Options[name]); err == nil {
			options = append(options, DHCPOption{Name: name, Family: 4, Rendered: value.Render()})
		}
	}
	return options
}
