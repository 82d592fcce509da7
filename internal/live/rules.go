package live

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Reader.Hits starts its report from this list, so that a rule without any hits appears too.
// The rule number 0 stands for a default.

// otherTraffic is the traffic of a default.
const otherTraffic = "all other traffic"

// listRules returns the rules and defaults of a VPC without counts, in the order of api.HitReport. It
// includes a built-in ACL only if a tier uses it.
func listRules(graph *model.Graph, vpc string) []api.RuleHits {
	acls := map[string]*model.ACLSpec{}
	for _, r := range model.List(graph, vpc, model.KindACL) {
		acls[r.Metadata.Name] = r.Spec.(*model.ACLSpec)
	}
	for _, tier := range model.List(graph, vpc, model.KindTier) {
		acls[tier.Spec.(*model.TierSpec).ACL] = model.ACLOf(graph, tier)
	}

	groups := model.List(graph, vpc, model.KindSecurityGroup)
	rules := []api.RuleHits{}
	for _, name := range slices.Sorted(maps.Keys(acls)) {
		for _, rule := range listACLRules(name, acls[name]) {
			if isDefaultDeny := rule.Rule == 0 && rule.Action == model.Deny; isDefaultDeny && len(groups) > 0 {
				rule.Traffic += ", also if security groups deny it" // OVN has one row for both; see indexRules
			}
			rules = append(rules, rule)
		}
	}

	for _, group := range groups {
		rules = append(rules, listGroupRules(group.Metadata.Name, group.Spec.(*model.SecurityGroupSpec))...)
	}
	if len(groups) > 0 {
		for _, direction := range []model.Direction{model.Ingress, model.Egress} {
			rules = append(rules, api.RuleHits{Direction: direction, Action: model.Deny, Traffic: otherTraffic + " of members"})
		}
	}
	return rules
}

func listACLRules(name string, spec *model.ACLSpec) (rules []api.RuleHits) {
	add := func(rule api.RuleHits) {
		rule.ACL = name
		if rule.Action == model.Allow && !spec.Stateless {
			rule.Connections = new(uint64)
		}
		rules = append(rules, rule)
	}

	for _, r := range spec.Rules {
		add(api.RuleHits{Direction: r.Direction, Rule: r.Number, Action: r.Action, Traffic: describeTraffic(r, nil)})
	}
	add(api.RuleHits{Direction: model.Ingress, Action: spec.Defaults.Ingress, Traffic: otherTraffic})
	add(api.RuleHits{Direction: model.Egress, Action: spec.Defaults.Egress, Traffic: otherTraffic})
	return rules
}

// listGroupRules omits the defaults that deny, which all groups share.
func listGroupRules(name string, spec *model.SecurityGroupSpec) (rules []api.RuleHits) {
	add := func(direction model.Direction, number int, traffic string) {
		rules = append(rules, api.RuleHits{
			SecurityGroup: name, Direction: direction, Rule: number, Action: model.Allow, Traffic: traffic, Connections: new(uint64),
		})
	}

	for i, r := range spec.Rules {
		add(r.Direction, i+1, describeTraffic(r.ToACLRule(), r.SecurityGroups))
	}
	if spec.DefaultEgress() == model.Allow {
		add(model.Egress, 0, otherTraffic)
	}
	return rules
}

// describeTraffic returns a text such as "tcp 80, 443 from 10.0.0.0/8, tier web".
func describeTraffic(r model.Rule, securityGroups []string) string {
	text := string(r.Protocol)
	var ports []string
	for _, port := range r.Ports {
		ports = append(ports, port.String())
	}
	if len(ports) > 0 {
		text += " " + strings.Join(ports, ", ")
	}
	if r.ICMP != nil && r.ICMP.TypeOrAny() >= 0 {
		text += fmt.Sprintf(" type %d", r.ICMP.TypeOrAny())
	}
	if r.ICMP != nil && r.ICMP.CodeOrAny() >= 0 {
		text += fmt.Sprintf(" code %d", r.ICMP.CodeOrAny())
	}

	var remotes []string
	for _, prefix := range r.CIDRs {
		remotes = append(remotes, prefix.String())
	}
	addNames := func(noun string, names []string) {
		for _, name := range names {
			remotes = append(remotes, noun+" "+name)
		}
	}
	addNames("tier", r.Tiers)
	addNames("address group", r.AddressGroups)
	addNames("group", securityGroups)

	preposition := " from "
	if r.Direction == model.Egress {
		preposition = " to "
	}
	return text + preposition + cmp.Or(diag.Abbreviate(remotes), "anywhere")
}
