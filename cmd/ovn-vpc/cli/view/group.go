package view

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file has the columns for "get", and the details for "describe", of security groups and address
// groups. Each column is {title, only with -o wide, cell}; see columns.go.

func securityGroupColumns() []column {
	type spec = model.SecurityGroupSpec
	type status = model.SecurityGroupStatus
	return []column{
		{"INGRESS", false, typedCell(func(_ *spec, s *status) string { return formatRuleCount(s.Ingress, model.Deny) })},
		{"EGRESS", false, typedCell(func(_ *spec, s *status) string { return formatRuleCount(s.Egress, s.DefaultEgress) })},
		{"MEMBERS", false, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.Members) })},
	}
}

func addressGroupColumns() []column {
	type spec = model.AddressGroupSpec
	type status = model.AddressGroupStatus
	return []column{
		{"PREFIXES", false, typedCell(func(s *spec, _ *status) string { return strconv.Itoa(len(s.CIDRs)) })},
		{"ACLS", false, typedCell(func(_ *spec, s *status) string { return strings.Join(s.ACLs, ",") })},
		{"SECURITY-GROUPS", false, typedCell(func(_ *spec, s *status) string { return strings.Join(s.SecurityGroups, ",") })},
	}
}

func (p *Printer) describeSecurityGroup(props properties, o api.Object, spec *model.SecurityGroupSpec, candidates []api.Object) {
	referrers := findReferrers(o, candidates)
	groups := slices.DeleteFunc(slices.Clone(referrers), func(r api.Object) bool { return r.Resource.Kind != model.KindSecurityGroup })

	props.addColumns(o)
	props.add("Used by groups", joinFunc(groups, func(group api.Object) string { return group.Resource.Metadata.Name }))
	balancers := slices.DeleteFunc(slices.Clone(referrers), func(r api.Object) bool { return r.Resource.Kind != model.KindLoadBalancer })
	if len(balancers) > 0 {
		props.add("Backend group of", joinFunc(balancers, func(balancer api.Object) string { return balancer.Resource.Metadata.Name }))
	}
	p.printTable("", props)

	if len(spec.Rules) > 0 {
		rows := [][]string{{"NUMBER", "DIRECTION", "PROTOCOL", "PORTS", "REMOTE", "DESCRIPTION"}}
		for i, r := range spec.Rules {
			rows = append(rows, []string{strconv.Itoa(i + 1), string(r.Direction), string(r.Protocol), formatPorts(r.Ports, r.ICMP),
				formatRemote(r.CIDRs, r.Tiers, r.AddressGroups, r.SecurityGroups), r.Description})
		}
		p.Printf("\nRules:\n")
		p.printTable("", rows)
	}

	p.printChildren(model.KindAttachment, referrers, func(*model.Resource) bool { return true })
}

func (p *Printer) describeAddressGroup(props properties, o api.Object, spec *model.AddressGroupSpec) {
	props.addColumns(o)
	for _, prefix := range spec.CIDRs {
		props.add("CIDR", prefix.String())
	}
	p.printTable("", props)
}
