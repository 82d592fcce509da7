package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// This file defines spec.dns of a VPC, and keeps the VPC's DNS names unique. The hooks of VPCSpec call the
// methods of DNSSpec that have the same names. For how guests reach the resolver, see dns_resolver.go.

// Size limits that apply with or without an offering.
const (
	MaxDNSRecords         = 256 // per VPC
	MaxDNSRecordAddresses = 8   // per record

	maxDNSDomainLength = 253 - 64 // leaves room for a dot and any resource name (RFC 1035, 2.3.4)
)

// DNSSpec configures the resolver that the agent runs for the guests of a VPC. Attachments, virtual
// IPs, internal load balancers and records share one namespace.
type DNSSpec struct {
	Enabled bool        `json:"enabled" doc:"Whether guests get a resolver at 169.254.169.254 and fd00:ec2::254. It answers A, AAAA and PTR queries for attachments, virtual IPs and internal load balancers, as NAME.DOMAIN. Requires the agent on the hypervisors. Default: false."`
	Domain  string      `json:"domain,omitempty" doc:"Domain of those names, and the default search domain of the tiers. Default: VPC.internal."`
	Forward *bool       `json:"forward,omitempty" default:"true" absent:"that queries for other names leave the VPC" doc:"Whether queries for other names go to the dnsServers of the public gateway's network. They leave the VPC whatever its ACLs and security groups say. Default: true."`
	Records []DNSRecord `json:"records,omitempty" doc:"Up to 256 additional names. Default: none."`
}

// SyntaxHint returns the fix to suggest if the settings are not written as a mapping.
func (DNSSpec) SyntaxHint() string { return "use {enabled: true}" }

// DNSRecord holds the A and AAAA records of one name.
type DNSRecord struct {
	Name      string       `json:"name" doc:"A name in the VPC's domain, such as db, or a full name with dots, such as git.example.com. Required."`
	Addresses []netip.Addr `json:"addresses" doc:"Up to 8 IPv4 and IPv6 addresses, inside or outside the VPC. Required."`
}

// SyntaxHint returns the fix to suggest if a record is not written as a mapping.
func (DNSRecord) SyntaxHint() string { return "use {name: db, addresses: [10.0.1.5]}" }

// FullName returns the fully qualified name, without a trailing dot.
func (r DNSRecord) FullName(domain string) string {
	if strings.Contains(r.Name, ".") {
		return r.Name
	}
	return r.Name + "." + domain
}

// DNSDomain returns the domain of a VPC. It returns "" if DNS is disabled, or if vpc is nil.
func DNSDomain(vpc *Resource) string {
	if !isValid(vpc, "spec.dns") || !vpc.Spec.(*VPCSpec).DNS.Enabled {
		return ""
	}
	return vpc.Spec.(*VPCSpec).DNS.domainOf(vpc.Metadata.Name)
}

func (d *DNSSpec) domainOf(vpc string) string { return cmp.Or(d.Domain, vpc+".internal") }

// normalize converts names to lowercase, because DNS ignores case (RFC 4343).
func (d *DNSSpec) normalize() {
	if d.forwards() {
		d.Forward = nil
	}
	d.Domain = strings.ToLower(d.Domain)
	for i := range d.Records {
		d.Records[i].Name = strings.ToLower(d.Records[i].Name)
	}
	if len(d.Records) == 0 {
		d.Records = nil
	}
}

func (d *DNSSpec) forwards() bool { return d.Forward == nil || *d.Forward }

func dnsRecordField(i int) string { return fieldpath.Index("spec.dns.records", i) }

func (d *DNSSpec) checkFields(c *checker) {
	hasSettings := d.Domain != "" || !d.forwards() || len(d.Records) > 0
	if !d.Enabled && hasSettings {
		c.warn("spec.dns", "has no effect when enabled is false", "set spec.dns.enabled to true")
	}

	c.checkOptional("spec.dns.domain", d.Domain, checkForwardName)
	c.checkSize("spec.dns.domain", len(d.Domain), maxDNSDomainLength, "characters")
	c.checkUnicastDomain("spec.dns.domain", d.Domain)

	c.checkSize("spec.dns.records", len(d.Records), MaxDNSRecords, "records")
	names := make([]string, len(d.Records))
	for i, record := range d.Records {
		c.checkRequired(dnsRecordField(i)+".name", record.Name, checkForwardName)
		if isFullName := strings.Contains(record.Name, "."); isFullName {
			c.checkUnicastDomain(dnsRecordField(i)+".name", record.Name)
		}

		field := dnsRecordField(i) + ".addresses"
		if len(record.Addresses) == 0 {
			c.reject(field, "is required", "add an IPv4 or IPv6 address")
		}
		c.checkSize(field, len(record.Addresses), MaxDNSRecordAddresses, "addresses")
		checkUnique(c, field, record.Addresses)

		if syntax.DNSName(record.Name) == nil {
			names[i] = record.FullName(d.domainOf(c.resource.Metadata.Name))
		}
	}
	checkUnique(c, "spec.dns.records", names)
}

// checkUnicastDomain warns about a domain or a full name under .local, which belongs to multicast DNS (RFC 6762, 3).
func (c *checker) checkUnicastDomain(field, domain string) {
	if strings.HasSuffix("."+domain, ".local") {
		c.warn(field, "names under .local are for multicast DNS, so guests with systemd-resolved may not ask a DNS server for them",
			"use a domain under .internal")
	}
}

// checkForwardName rejects names that could collide with those of PTR records.
func checkForwardName(text string) error {
	if strings.HasSuffix("."+text, ".in-addr.arpa") || strings.HasSuffix("."+text, ".ip6.arpa") {
		return diag.NewError(diag.Quote(text)+" is reserved for reverse lookups", "use a name outside in-addr.arpa and ip6.arpa")
	}
	return syntax.DNSName(text)
}

// DNSAddressesOf returns the addresses that a resource's name resolves to if DNS is enabled. named is
// false if the resource has no DNS name.
func DNSAddressesOf(r *Resource) (addresses []netip.Addr, named bool) {
	switch spec := r.Spec.(type) {
	case *AttachmentSpec:
		return spec.Addresses, true
	case *VirtualIPSpec:
		return spec.Addresses, true
	case *LoadBalancerSpec:
		if spec.Scheme == SchemeInternal {
			return []netip.Addr{spec.Address}, true
		}
	}
	return nil, false
}

func hasDNSName(r *Resource) bool {
	if r == nil {
		return false
	}
	_, named := DNSAddressesOf(r)
	return named
}

// findDNSHolder returns a resource of another kind than except that has a name in the VPC's domain, or
// nil. Its reads become preconditions, so concurrent writers cannot both take the name.
func (v *Validator) findDNSHolder(vpc, name string, except Kind) *Resource {
	for _, kind := range []Kind{KindAttachment, KindVirtualIP, KindLoadBalancer} {
		if kind == except {
			continue
		}

		// Get would add one precondition for each name, and a request can create many attachments. Count is
		// called only for its single precondition, which covers all resources of the kind.
		view := v.view
		if kind.Lifecycle() == Versioned {
			v.view.Count(VPCID(vpc), IndexOf(kind))
			view = WithoutPreconditions(v.view)
		}

		if r := view.Get(ID{Kind: kind, VPC: vpc, Name: name}); hasDNSName(r) {
			return r
		}
	}
	return nil
}

const dnsCollisionFix = "rename one of them"

// checkDNSName rejects a resource whose DNS name belongs to another resource or to a record.
// Validator.Validate calls it for the resources of every kind.
func (v *Validator) checkDNSName(r *Resource) {
	if !hasDNSName(r) {
		return
	}
	vpc := v.view.Get(VPCID(r.Scope()))
	domain := DNSDomain(vpc)
	if domain == "" {
		return
	}

	at := fieldRef{r, "metadata.name"}
	name := r.Metadata.Name + "." + domain

	// Of two resources with one name, the later one in the input reports the collision. Two stored resources can
	// collide too, when the VPC enables DNS. Both then have position 0, so their IDs decide.
	other := v.findDNSHolder(r.Scope(), r.Metadata.Name, r.Kind)
	if other != nil && cmp.Or(v.position[r.ID()]-v.position[other.ID()], CompareIDs(r.ID(), other.ID())) > 0 {
		problem := fmt.Sprintf("%s and %s would both have the DNS name %s", other.ID(), r.ID(), name)
		v.rejectEither(conflictSide{at, diag.CodeTaken, problem},
			conflictSide{fieldRef{vpc, "spec.dns.enabled"}, diag.CodeTaken, problem}, dnsCollisionFix)
	}

	// If the VPC is in the input, its record gets the error instead: see DNSSpec.validateRelations.
	for i, record := range vpc.Spec.(*VPCSpec).DNS.Records {
		hasSameName := record.Name == r.Metadata.Name || record.Name == name
		if !isInput(vpc) && hasSameName {
			v.reject(at, diag.CodeTaken, fmt.Sprintf("DNS name %s is already used by %s of %s", name, dnsRecordField(i), vpc.ID()), dnsCollisionFix)
		}
	}
}

// validateRelations rejects the records of an input VPC that have the DNS name of a resource.
func (d *DNSSpec) validateRelations(v *Validator, vpc *Resource) {
	domain := DNSDomain(vpc)
	if domain == "" || !isInput(vpc) {
		return
	}

	for i, record := range d.Records {
		label := strings.TrimSuffix(record.Name, "."+domain)
		// A VPC has no DNS name, so the exception KindVPC leaves out nothing.
		if holder := v.findDNSHolder(vpc.Metadata.Name, label, KindVPC); holder != nil {
			v.reject(fieldRef{vpc, dnsRecordField(i) + ".name"}, diag.CodeTaken,
				fmt.Sprintf("DNS name %s is already used by %s", record.FullName(domain), holder.ID()), dnsCollisionFix)
		}
	}
}
