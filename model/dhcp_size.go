package model

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file computes the size of a tier's DHCP replies, so that the validation of tiers and attachments can
// reject settings that do not fit. A table further down lists the checks.

// Size limits for DHCP replies and router advertisements. OVN checks none of them, never splits an
// option and never fragments a reply.
const (
	// maxReplySize is the largest IP packet that every DHCPv4 client accepts
	// (RFC 2131, 2). It is also the smallest MTU of a VPC.
	maxReplySize = 576
	// minReplySize covers the IP, UDP and BOOTP headers; the cookie, message type,
	// end and padding; and the netmask, server ID, lease time and MTU options.
	minReplySize = 20 + 8 + 236 + 16 + 22

	maxTierPrefixesV4 = 64
	maxRoutesV4       = 64
	maxDNSServersV4   = dhcpopt.MaxValueSize / 4

	// With all of these at their maximum a router advertisement has 1248 bytes,
	// which fits the smallest IPv6 MTU, 1280. A DHCPv6 reply is smaller.
	maxTierPrefixesV6 = 16
	maxRoutesV6       = 16
	maxDNSServersV6   = 16
	maxDomainLength   = 245 // OVN omits a DNSSL option above 255 bytes
)

func checkDomainName(text string) error {
	if len(text) > maxDomainLength {
		return syntax.TooLong(len(text), maxDomainLength)
	}
	return syntax.DNSName(text)
}

// routeOptionSize returns the size of the tier's largest classless static route option. Guests in
// the shortest prefix get it, because a guest's own prefix is not in the option.
func (s *TierSpec) routeOptionSize() int {
	shortest := -1
	for i, p := range s.CIDRs {
		isShorter := shortest < 0 || p.Bits() < s.CIDRs[shortest].Bits()
		if p.Addr().Is4() && isShorter {
			shortest = i
		}
	}
	if shortest < 0 || shortest >= len(s.GatewayAddresses) {
		return 0
	}

	// A route has one byte for the prefix length, the significant bytes of the destination, and the next hop (RFC 3442).
	size := 0
	for _, r := range s.ClasslessRoutes(shortest) {
		size += 1 + (r.Destination.Bits()+7)/8 + 4
	}
	return size
}

// replySize returns the size of the largest IP packet that the tier's DHCPv4
// server sends to a guest with this host name, or 0 if there is no server.
func (s *TierSpec) replySize(hostname string) int {
	d := s.DHCP
	if !d.IsEnabled() || !s.hasIPv4() {
		return 0
	}

	servers, _ := iputil.CountFamilies(d.DNSServers)
	sizes := map[string]int{"dns_server": 4 * servers, "domain_name": len(d.Domain), "hostname": len(hostname),
		"routes": s.routeOptionSize()}
	if d.HasDefaultRoute() {
		sizes["router"] = 4
	}
	for name, optionType := range dhcpopt.Types() {
		if value := d.Options[name]; value != "" {
			sizes[name] = optionType.Size(value)
		}
	}
	if sizes["bootfile_name_alt"] > 0 { // a reply has one of the two, and this is the longer
		delete(sizes, "bootfile_name")
	}

	total := minReplySize
	for _, size := range sizes {
		if size > 0 {
			total += dhcpopt.HeaderSize + size
		}
	}
	return total
}

// A reply gets its options from up to four resources. Each check adds some of them, and rejects the input that is to blame:
//
//	check                     adds
//	checkReplySize            the tier's own options
//	checkHostnameFits         an attachment's hostname
//	checkResolverFits         the VPC's domain and resolver, if the VPC has DNS
//	checkUpstreamServersFit   the DNS servers of the external network, otherwise

// noHostname stands for a guest without a hostname.
const noHostname = ""

func (s *TierSpec) checkReplySize(c *checker) {
	if size := s.routeOptionSize(); s.DHCP.IsEnabled() && size > dhcpopt.MaxValueSize {
		field := "spec.cidrs"
		if len(s.DHCP.Routes) > 0 {
			field = "spec.dhcp.routes"
		}
		problem := fmt.Sprintf("the tier's IPv4 prefixes and routes take %d bytes in DHCP option 121, which holds at most %d",
			size, dhcpopt.MaxValueSize)
		c.reject(field, problem, "use fewer prefixes or routes")
	} else if size := s.replySize(noHostname); size > maxReplySize {
		c.reject("spec.dhcp", "the DHCP reply "+describeOversize(size), "use fewer or shorter options, DNS servers, routes or prefixes")
	}
}

// checkDNSDefaultsFit checks a tier with the options that TierSpec.WithDNSDefaults adds.
func (v *Validator) checkDNSDefaultsFit(tier *Resource) {
	vpc := v.view.Get(VPCID(tier.Scope()))
	if !isValid(tier, "spec") {
		return
	}

	at := fieldRef{tier, "spec.dhcp"}
	domain := DNSDomain(vpc)
	if domain == "" {
		v.checkUpstreamServersFit(tier, noHostname, at)
		return
	}

	spec := tier.Spec.(*TierSpec).withResolver(domain)
	if spec.DHCP.IsEnabled() && spec.routeOptionSize() > dhcpopt.MaxValueSize {
		problem := fmt.Sprintf("the routes of %s leave no room in DHCP option 121 for the route to the VPC's resolver", tier.ID())
		fix := "use fewer prefixes or routes"
		v.rejectFirstInput(problem, fix, at, fieldRef{vpc, "spec.dns"})
		return
	}

	v.checkResolverFits(vpc, tier, noHostname, at)
}

func (v *Validator) checkHostnameFits(r *Resource, spec *AttachmentSpec, tier *Resource) {
	if spec.Hostname == noHostname || !isValid(r, "spec.hostname") || !isValid(tier, "spec.cidrs") {
		return
	}

	at := fieldRef{r, "spec.hostname"}
	if size := tier.Spec.(*TierSpec).replySize(spec.Hostname); size > maxReplySize {
		onAttachment := conflictSide{at: at, problem: fmt.Sprintf("with the options of %s the DHCP reply %s", tier.ID(), describeOversize(size))}
		onTier := conflictSide{
			at:      fieldRef{tier, "spec.dhcp"},
			code:    diag.CodeInUse,
			problem: fmt.Sprintf("with the hostname of %s the DHCP reply %s", r.ID(), describeOversize(size)),
		}
		v.rejectEither(onAttachment, onTier, "shorten the hostname or the tier's DHCP options")
		return
	}

	vpc := v.view.Get(VPCID(tier.Scope()))
	switch {
	case !isValid(tier, "spec"):
		// The tier has an error of its own.
	case DNSDomain(vpc) == "":
		v.checkUpstreamServersFit(tier, spec.Hostname, at)
	default:
		v.checkResolverFits(vpc, tier, spec.Hostname, at)
	}
}

// checkResolverFits rejects at, the VPC or the tier, whichever comes first among those that are in the input.
func (v *Validator) checkResolverFits(vpc, tier *Resource, hostname string, at fieldRef) {
	if size := tier.Spec.(*TierSpec).withResolver(DNSDomain(vpc)).replySize(hostname); size > maxReplySize {
		problem := fmt.Sprintf("with the VPC's DNS settings the DHCP reply for %s %s", at.r.ID(), describeOversize(size))
		fix := "shorten the domain, the hostname or the tier's DHCP options"
		v.rejectFirstInput(problem, fix, at, fieldRef{vpc, "spec.dns"}, fieldRef{tier, "spec.dhcp"})
	}
}

// checkUpstreamServersFit only warns, because a tenant's options must not block a change of the network.
func (v *Validator) checkUpstreamServersFit(tier *Resource, hostname string, at fieldRef) {
	spec := tier.Spec.(*TierSpec)
	// Only a reply near the limit is worth a read of the network.
	if room := maxReplySize - spec.replySize(hostname); room >= dhcpopt.HeaderSize+4*maxUpstreamDNSServers {
		return
	}

	if size := spec.WithDNSDefaults(v.view, tier.Scope()).replySize(hostname); size > maxReplySize {
		v.warn(at, "with the DNS servers of the external network the DHCP reply "+describeOversize(size),
			"shorten the hostname or the tier's DHCP options")
	}
}

func describeOversize(size int) string {
	return fmt.Sprintf("takes %d bytes, but clients may drop a reply above %d", size, maxReplySize)
}
