package model

import (
	"fmt"
	"net/netip"
	"strings"
)

// DHCPSpec configures OVN's DHCP servers and router advertisements for a tier.
type DHCPSpec struct {
	Enabled      bool              `json:"enabled" doc:"serve DHCPv4, DHCPv6 and router advertisements; default true"`
	LeaseTime    int               `json:"leaseTime" doc:"seconds; default 3600"`
	DNSServers   []netip.Addr      `json:"dnsServers,omitempty" doc:"name servers that guests are told"`
	Domain       string            `json:"domain,omitempty" doc:"domain name that guests are told"`
	DefaultRoute *bool             `json:"defaultRoute,omitempty" doc:"announce the gateway as the default router; default true"` // nil for true
	Routes       []DHCPRoute       `json:"routes,omitempty" doc:"extra routes for guests"`
	IPv6Mode     IPv6Mode          `json:"ipv6Mode,omitempty" doc:"how guests get their IPv6 address: dhcpv6 (default) or slaac"`         // empty for IPv6DHCP
	Options      map[string]string `json:"options,omitempty" doc:"further DHCPv4 options by the names of ovn-nb(5), from a closed table"` // checked against DHCPOptionTypes; canonical text
}

// normalize gives equivalent specs the same stored form.
func (d *DHCPSpec) normalize() {
	d.Domain = strings.ToLower(d.Domain)
	if d.HasDefaultRoute() {
		d.DefaultRoute = nil
	}
	if d.IPv6Mode == IPv6DHCP {
		d.IPv6Mode = ""
	}
	for name, text := range d.Options {
		if canonical, err := canonicalOption(name, text); err == nil {
			d.Options[name] = canonical
		}
	}
}

func (s *TierSpec) checkDHCP(c *checker) {
	d := s.DHCP
	if d.LeaseTime < minLeaseTime || d.LeaseTime > maxLeaseTime {
		c.fault("spec.dhcp.leaseTime", fmt.Sprintf("%d is out of range", d.LeaseTime),
			fmt.Sprintf("between %d and %d seconds", minLeaseTime, maxLeaseTime))
	}
	for i, server := range d.DNSServers {
		if server.IsValid() && (server.IsUnspecified() || server.IsMulticast()) {
			c.fault(index("spec.dhcp.dnsServers", i), fmt.Sprintf("%s can't be a server's address", server), "give a unicast address")
		}
	}
	twice(c, "spec.dhcp.dnsServers", d.DNSServers)
	c.optional("spec.dhcp.domain", d.Domain, domainName)
	for _, name := range sortedKeys(d.Options) {
		if _, err := canonicalOption(name, d.Options[name]); err != nil {
			c.fault(member("spec.dhcp.options", name), err.problem, err.fix)
		}
	}
	if len(d.Options) > 0 && s.readable() && !s.hasIPv4() {
		c.warn("spec.dhcp.options", "has no effect: the options are of DHCPv4 and the tier has no IPv4 prefix", "remove it")
	}
	d.checkBootFiles(c)
	s.checkIPv6Mode(c)
	serversFit := c.limitFamilies("spec.dhcp.dnsServers", "DNS servers", d.DNSServers, maxDNSServersV4, maxDNSServersV6)
	if routesFit := s.checkRoutes(c); serversFit && routesFit {
		s.checkReplySize(c)
	}
}

// checkBootFiles avoids a defect of ovn-controller (seen up to 26.03). For an
// iPXE client it moves bootfile_name over bootfile_name_alt and then continues
// to parse at the old offset. Unless an option header is still there, it takes
// values for options: next_server is lost, and crafted values crash it.
func (d *DHCPSpec) checkBootFiles(c *checker) {
	name, alt := len(d.Options["bootfile_name"]), len(d.Options["bootfile_name_alt"])
	if name > 0 && alt > 0 && alt != name && alt < name+optionHeaderSize {
		c.fault("spec.dhcp.options.bootfile_name_alt",
			fmt.Sprintf("has %d characters and bootfile_name has %d; with these lengths OVN corrupts its replies to iPXE", alt, name),
			fmt.Sprintf("use exactly %d characters or at least %d: rename the file, or repeat ./ before its name", name, name+optionHeaderSize))
	}
}
