package view

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxVPCAttachments limits the attachments in the description of a VPC, which can have thousands.
const maxVPCAttachments = 20

// properties holds the "Label: value" lines at the top of a description.
type properties [][]string

func (p *properties) add(label, value string) { *p = append(*p, []string{label + ":", value}) }

// addColumns adds the columns of the kind's wide table, except those that repeat the metadata.
func (p *properties) addColumns(o api.Object) {
	for _, c := range columnsFor(o.Resource.Kind) {
		if !slices.Contains([]string{"NAME", "VPC", "LABELS"}, c.title) {
			p.add(titleToLabel(c.title), c.cell(o))
		}
	}
}

// titleToLabel converts a column title such as "ROUTER-MAC" to a label such as "Router MAC".
func titleToLabel(title string) string {
	words := strings.Split(title, "-")
	for i, w := range words {
		switch w {
		case "ACL", "CIDR", "DHCP", "DNS", "ID", "IP", "MAC", "MTU", "NAT", "SNAT", "VLAN", "VPC": // acronyms stay as they are
		case "ACLS", "CIDRS", "IPS", "VPCS":
			words[i] = strings.TrimSuffix(w, "S") + "s"
		default:
			w = strings.ToLower(w)
			if i == 0 {
				w = strings.ToUpper(w[:1]) + w[1:]
			}
			words[i] = w
		}
	}
	return strings.Join(words, " ")
}

// DescribesRelated reports whether Describe uses its candidates for a kind.
func DescribesRelated(kind model.Kind) bool {
	switch kind {
	case model.KindVPC, model.KindTier, model.KindAttachment, model.KindGateway, model.KindSecurityGroup,
		model.KindExternalNetwork, model.KindVirtualIP:
		return true
	}
	return false
}

// Describe prints the details of a resource. Its children, such as the tiers of a VPC, are selected
// from candidates.
func (p *Printer) Describe(o api.Object, candidates []api.Object) {
	props := describeMetadata(o.Resource)
	switch spec := o.Resource.Spec.(type) {
	case *model.VPCSpec:
		p.describeVPC(props, o, candidates)
	case *model.TierSpec:
		p.describeTier(props, o, spec, candidates)
	case *model.ACLSpec:
		p.describeACL(props, o, spec)
	case *model.AttachmentSpec:
		p.describeAttachment(props, o, spec)
		p.printReferrers(o, candidates)
	case *model.GatewaySpec:
		p.describeGateway(props, o, spec)
		p.printReferrers(o, candidates)
	case *model.LoadBalancerSpec:
		p.describeLoadBalancer(props, o, spec)
	case *model.SecurityGroupSpec:
		p.describeSecurityGroup(props, o, spec, candidates)
	case *model.AddressGroupSpec:
		p.describeAddressGroup(props, o, spec)
	case *model.ExternalNetworkSpec:
		p.describeExternalNetwork(props, o)
		p.printReferrers(o, candidates)
	case *model.VirtualIPSpec:
		props.addColumns(o)
		p.printTable("", props)
		p.printReferrers(o, candidates)
	default:
		props.addColumns(o)
		p.printTable("", props)
	}
}

// findReferrers returns the candidates that refer to a resource, or that have it as a backend.
func findReferrers(o api.Object, candidates []api.Object) []api.Object {
	return slices.DeleteFunc(slices.Clone(candidates), func(candidate api.Object) bool {
		if balancer, ok := candidate.Resource.Spec.(*model.LoadBalancerSpec); ok && o.Resource.Kind == model.KindAttachment {
			return !balancer.HasBackend(o.Resource)
		}
		return !slices.ContainsFunc(candidate.Resource.Refs(), func(ref model.Ref) bool { return ref.To == o.Resource.ID() })
	})
}

// printReferrers prints the candidates that refer to a resource, if there are any.
func (p *Printer) printReferrers(o api.Object, candidates []api.Object) {
	if referrers := findReferrers(o, candidates); len(referrers) > 0 {
		p.Printf("\n")
		p.PrintResources(referrers, TableOptions{ShowKind: true})
	}
}

func describeMetadata(r *model.Resource) properties {
	var props properties
	props.add("Kind", string(r.Kind))
	props.add("Name", r.Metadata.Name)
	if r.Metadata.VPC != "" {
		props.add("VPC", r.Metadata.VPC)
	}
	if r.Metadata.Description != "" {
		props.add("Description", quoteIfNeeded(r.Metadata.Description))
	}
	props.add("Labels", formatMap(r.Metadata.Labels))
	for _, key := range slices.Sorted(maps.Keys(r.Metadata.Annotations)) {
		props.add("Annotation", quoteIfNeeded(key)+"="+strconv.Quote(r.Metadata.Annotations[key]))
	}
	props.add("Creator", quoteIfNeeded(r.Manager))
	return props
}

func describeResolver(props *properties, spec *model.VPCSpec, status *model.DNSStatus) {
	props.add("DNS resolver", formatList(status.Addresses))
	switch forward := spec.DNS.Forward; {
	case len(status.Forwarders) > 0:
		props.add("DNS forwarding", "to "+formatList(status.Forwarders))
	case forward != nil && !*forward:
		props.add("DNS forwarding", "none; other names are refused (spec.dns.forward is false)")
	default:
		props.add("DNS forwarding", "none; other names are refused (needs a public gateway on a network with dnsServers)")
	}

	switch missing := status.ChassisWithoutAgent; {
	case missing == nil:
		props.add("DNS agents", "unknown without the southbound database")
	case len(missing) > 0:
		props.add("DNS agents", "missing on "+strings.Join(missing, ",")+", so guests get no answers there")
	}

	if silent := status.ChassisWithSilentAgent; len(silent) > 0 {
		props.add("DNS problem", "the agent does not answer on "+strings.Join(silent, ",")+", so guests may get no answers there")
	}
	if failing := status.ChassisWithoutUpstream; len(failing) > 0 {
		props.add("DNS problem", "no upstream server answers "+strings.Join(failing, ",")+", so guests there cannot resolve other names")
	}
}

// describeVPC always lists tiers and ACLs, and other kinds if the VPC has any. The attachments come last.
func (p *Printer) describeVPC(props properties, o api.Object, candidates []api.Object) {
	spec := o.Resource.Spec.(*model.VPCSpec)
	if status, ok := o.Status.(*model.VPCStatus); ok && status.Expectations > 0 {
		text := strconv.Itoa(status.Expectations)
		if status.ExpectationsHeld != nil {
			text = fmt.Sprintf("%d of %d hold in the specs (verify also checks OVN's rows)", *status.ExpectationsHeld, status.Expectations)
		}
		props.add("Expectations", text)
	}
	props.addColumns(o)
	if spec.DeletionProtection {
		props.add("Protected", "yes (spec.deletionProtection)")
	}

	if domain := model.DNSDomain(o.Resource); domain != "" {
		props.add("DNS domain", domain)
		for _, record := range spec.DNS.Records {
			props.add("DNS record", record.FullName(domain)+"="+formatList(record.Addresses))
		}
	}
	if status, ok := o.Status.(*model.VPCStatus); ok && status.DNS != nil {
		describeResolver(&props, spec, status.DNS)
	}
	p.printTable("", props)

	if status, ok := o.Status.(*model.VPCStatus); ok && len(status.Quotas) > 0 {
		p.printQuotas(status.Quotas)
	}

	inVPC := func(r *model.Resource) bool { return r.Metadata.VPC == o.Resource.Metadata.Name }
	kinds := []model.Kind{model.KindTier, model.KindACL}
	for _, candidate := range candidates {
		if r := candidate.Resource; inVPC(r) && r.Kind != model.KindAttachment && !slices.Contains(kinds, r.Kind) {
			kinds = append(kinds, r.Kind)
		}
	}

	for _, kind := range kinds {
		p.printChildren(kind, candidates, inVPC)
	}

	attachments := slices.DeleteFunc(slices.Clone(candidates), func(candidate api.Object) bool {
		return candidate.Resource.Kind != model.KindAttachment || !inVPC(candidate.Resource)
	})
	if len(attachments) > 0 {
		p.printChildren(model.KindAttachment, attachments[:min(len(attachments), maxVPCAttachments)], inVPC)
	}
	if omitted := len(attachments) - maxVPCAttachments; omitted > 0 {
		p.Printf("... and %d more; to list all, run: ovn-vpc get attachments --vpc %s\n", omitted, o.Resource.Metadata.Name)
	}
}

func (p *Printer) printQuotas(quotas []model.QuotaStatus) {
	rows := [][]string{{"NAME", "USED", "LIMIT"}}
	for _, quota := range quotas {
		rows = append(rows, []string{quota.Name, strconv.Itoa(quota.Used), strconv.Itoa(quota.Limit)})
	}
	p.Printf("\nQuotas:\n")
	p.printTable("", rows)
}

// printChildren prints a table of the candidates of one kind for which isChild returns true.
func (p *Printer) printChildren(kind model.Kind, candidates []api.Object, isChild func(*model.Resource) bool) {
	var children []api.Object
	for _, o := range candidates {
		if o.Resource.Kind == kind && isChild(o.Resource) {
			children = append(children, o)
		}
	}

	if len(children) == 0 {
		p.Printf("\n%s: none\n", pluralizeKind(kind))
		return
	}

	p.Printf("\n%s:\n", pluralizeKind(kind))
	columns := slices.DeleteFunc(columnsFor(kind), func(c column) bool { return c.wide || c.title == "VPC" })
	p.printTable("", formatTable(columns, children))
}

func (p *Printer) describeTier(props properties, o api.Object, spec *model.TierSpec, candidates []api.Object) {
	meta := o.Resource.Metadata
	dhcp := spec.DHCP

	props.add("ACL", spec.ACL)
	props.add("Reserved", formatList(spec.Reserved))
	props.add("DHCP", formatBool(dhcp.IsEnabled()))
	props.add("DHCP guard", formatBool(dhcp.HasGuard()))

	if dhcp.IsEnabled() {
		props.add("Lease time", strconv.Itoa(dhcp.LeaseTime)+"s")
		if status, ok := o.Status.(*model.TierStatus); ok {
			props.add("DNS servers", formatList(status.DNSServers))
			props.add("Domain", status.Domain)
		}
		props.add("DHCP options", formatMap(dhcp.Options))
	}
	if !dhcp.HasDefaultRoute() || len(dhcp.Routes) > 0 {
		props.add("Default route", formatBool(dhcp.HasDefaultRoute()))
		props.add("Routes", formatList(dhcp.Routes))
	}
	if dhcp.IPv6Mode != "" {
		props.add("IPv6 mode", string(dhcp.IPv6Mode))
	}

	status, hasStatus := o.Status.(*model.TierStatus)
	if hasStatus {
		props.add("Router MAC", string(status.RouterMAC))
	}
	p.printTable("", props)

	if hasStatus {
		rows := [][]string{{"PREFIX", "GATEWAY", "USED", "FREE"}}
		for i, prefix := range status.Prefixes {
			used, free := formatAddressCount(prefix.Used), formatAddressCount(prefix.Free)
			rows = append(rows, []string{prefix.CIDR.String(), spec.GatewayAddresses[i].String(), used, free})
		}
		p.Printf("\nPrefixes:\n")
		p.printTable("", rows)
	}

	p.printChildren(model.KindAttachment, candidates, func(r *model.Resource) bool {
		attachment, ok := r.Spec.(*model.AttachmentSpec)
		return ok && r.Metadata.VPC == meta.VPC && attachment.Tier == meta.Name
	})
}

func (p *Printer) describeACL(props properties, o api.Object, spec *model.ACLSpec) {
	if status, ok := o.Status.(*model.ACLStatus); ok {
		props.add("Used by", strings.Join(status.UsedBy, ","))
	}
	props.add("Stateless", formatBool(spec.Stateless))
	p.printTable("", props)

	rows := [][]string{{"DIRECTION", "NUMBER", "ACTION", "PROTOCOL", "PORTS", "REMOTE", "LOG", "DESCRIPTION"}}
	addRules := func(direction model.Direction, defaultAction model.Action) {
		for _, rule := range spec.Rules {
			if rule.Direction == direction {
				rows = append(rows, formatRule(rule))
			}
		}
		rows = append(rows, []string{string(direction), "default", string(defaultAction), string(model.ProtoAll), "", "any", "", ""})
	}
	addRules(model.Ingress, spec.Defaults.Ingress)
	addRules(model.Egress, spec.Defaults.Egress)

	// A later server can know more directions. Hiding such a rule would make the ACL look stricter than it is.
	for _, rule := range spec.Rules {
		if rule.Direction != model.Ingress && rule.Direction != model.Egress {
			rows = append(rows, formatRule(rule))
		}
	}

	p.Printf("\nRules:\n")
	p.printTable("", rows)
}

// formatRule returns the table cells for a rule.
func formatRule(r model.Rule) []string {
	return []string{string(r.Direction), strconv.Itoa(r.Number), string(r.Action), string(r.Protocol), formatPorts(r.Ports, r.ICMP),
		formatRemote(r.CIDRs, r.Tiers, r.AddressGroups, nil), string(r.Log), r.Description}
}

// formatPorts formats a rule's ports, or its ICMP type and code.
func formatPorts(ports []model.PortRange, icmp *model.ICMP) string {
	switch {
	case icmp == nil:
		return formatList(ports)
	case icmp.CodeOrAny() < 0:
		return fmt.Sprintf("type %d", icmp.TypeOrAny())
	}
	return fmt.Sprintf("type %d code %d", icmp.TypeOrAny(), icmp.CodeOrAny())
}

// formatRemote formats the remote side of a rule.
func formatRemote(cidrs []netip.Prefix, tiers, addressGroups, securityGroups []string) string {
	var remotes []string
	for _, p := range cidrs {
		remotes = append(remotes, p.String())
	}
	addNames := func(kind string, names []string) {
		for _, name := range names {
			remotes = append(remotes, kind+":"+name)
		}
	}
	addNames("tier", tiers)
	addNames("addressgroup", addressGroups)
	addNames("securitygroup", securityGroups)
	return cmp.Or(strings.Join(remotes, ","), "any")
}

func (p *Printer) describeAttachment(props properties, o api.Object, spec *model.AttachmentSpec) {
	props.add("Requested chassis", spec.Chassis)
	props.add("Migrating to", spec.MigratingTo)
	props.add("Port security", formatBool(spec.HasPortSecurity()))
	props.add("Allowed addresses", formatList(spec.AllowedAddresses))
	props.add("IP families", formatField(reflect.ValueOf(spec.IPFamilies)))
	props.add("Hostname", spec.Hostname)
	props.add("Enabled", formatBool(spec.Enabled == nil || *spec.Enabled))
	if spec.Suspended {
		props.add("Suspended", formatBool(spec.Suspended))
	}
	if spec.Bandwidth != (model.Bandwidth{}) {
		props.add("Ingress limit", string(spec.Bandwidth.Ingress))
		props.add("Egress limit", string(spec.Bandwidth.Egress))
	}

	props.addColumns(o)
	if status, ok := o.Status.(*model.AttachmentStatus); ok {
		props.add("Prefix lengths", joinFunc(status.PrefixLengths, strconv.Itoa))
		props.add("Gateway addresses", formatList(status.GatewayAddresses))
		props.add("MTU", formatMTU(status.MTU))
		if status.PlugError != "" {
			props.add("Agent problem", status.PlugError)
		}
	}
	p.printTable("", props)
}
