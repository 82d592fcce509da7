package oracle

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Decide returns the matching rule of the tier's ACL that has the lowest number, or else the default.
func (t *Tier) Decide(direction model.Direction, p Packet) api.Decision {
	decision := api.Decision{ACL: t.ACLName, Direction: direction, Action: t.ACL.Defaults.Ingress}
	if direction == model.Egress {
		decision.Action = t.ACL.Defaults.Egress
	}
	for _, rule := range t.ACL.Rules {
		isFirst := decision.Rule == 0 || rule.Number < decision.Rule
		if isFirst && rule.Direction == direction && t.VPC.matchesRule(rule, nil, p) {
			decision.Rule = rule.Number
			decision.Action = rule.Action
		}
	}
	return decision
}

// Filter applies the ACL of the guest's tier and the guest's security groups to a routed packet.
func (g *Guest) Filter(direction model.Direction, p Packet) model.Action {
	action := g.Tier.Decide(direction, p).Action
	if action != model.Allow || g.passesGroups(direction, p) {
		return action
	}
	// If the groups deny a packet, the ACL's blocking rules decide how, even those below the rule that
	// allows it. See "Security groups" in docs/reference/packet-flow.md.
	blocking := *g.Tier.ACL
	blocking.Rules = filter(blocking.Rules, func(r model.Rule) bool { return r.Action != model.Allow })
	tier := *g.Tier
	tier.ACL = &blocking
	if tier.Decide(direction, p).Action == model.Reject {
		return model.Reject
	}
	return model.Deny
}

// passesGroups reports whether the guest has no security groups, or one of them allows the packet.
func (g *Guest) passesGroups(direction model.Direction, p Packet) bool {
	v := g.Tier.VPC
	return len(g.Groups) == 0 || slices.ContainsFunc(g.Groups, func(name string) bool {
		return v.groupAllows(v.securityGroups[name], direction, p)
	})
}

func (v *VPC) groupAllows(group *model.SecurityGroupSpec, direction model.Direction, p Packet) bool {
	hasRules := false
	for _, r := range group.Rules {
		if r.Direction != direction {
			continue
		}
		hasRules = true
		rule := model.Rule{Action: model.Allow, Direction: direction, Protocol: r.Protocol, Ports: r.Ports, ICMP: r.ICMP,
			CIDRs: r.CIDRs, Tiers: r.Tiers, AddressGroups: r.AddressGroups}
		if v.matchesRule(rule, r.SecurityGroups, p) {
			return true
		}
	}
	switch {
	case direction == model.Ingress:
		return false
	case group.Defaults.Egress != "":
		return group.Defaults.Egress == model.Allow
	}
	return !hasRules
}

// matchesRule reports whether a rule matches a packet. The rule of a security group may also name remote groups.
func (v *VPC) matchesRule(rule model.Rule, remoteGroups []string, p Packet) bool {
	remote := p.Src
	if rule.Direction == model.Egress {
		remote = p.Dst
	}
	return matchesHeader(rule, p.Header) && v.matchesRemote(rule, remoteGroups, remote)
}

func (v *VPC) matchesRemote(rule model.Rule, remoteGroups []string, remote netip.Addr) bool {
	if len(rule.CIDRs)+len(rule.Tiers)+len(rule.AddressGroups)+len(remoteGroups) == 0 {
		return true
	}
	for _, name := range rule.Tiers {
		if contains(v.Tier(name).Prefixes, remote) {
			return true
		}
	}
	for _, name := range rule.AddressGroups {
		if contains(v.addressGroups[name], remote) {
			return true
		}
	}
	for _, name := range remoteGroups {
		for _, g := range v.Guests {
			if slices.Contains(g.Groups, name) && slices.Contains(g.Addresses, remote) {
				return true
			}
		}
	}
	return contains(rule.CIDRs, remote)
}

func matchesHeader(rule model.Rule, h traffic.Packet) bool {
	hasType := rule.ICMP != nil && rule.ICMP.TypeOrAny() != model.AnyICMP
	switch {
	case !matchesProtocol(rule.Protocol, h):
		return false
	case len(rule.Ports) == 0 && !hasType:
		return true
	case h.Fragment: // it has no ports or type, and must not evade a rule that blocks some
		return rule.Action != model.Allow
	case hasType:
		matchesCode := rule.ICMP.CodeOrAny() == model.AnyICMP || rule.ICMP.CodeOrAny() == int(h.Code)
		return rule.ICMP.TypeOrAny() == int(h.Type) && matchesCode
	}
	return slices.ContainsFunc(rule.Ports, func(r model.PortRange) bool { return r.First <= h.Port && h.Port <= r.Last })
}

func matchesProtocol(protocol model.Protocol, h traffic.Packet) bool {
	switch protocol {
	case "all":
		return true
	case "tcp":
		return h.Protocol == traffic.TCP
	case "udp":
		return h.Protocol == traffic.UDP
	case "sctp":
		return h.Protocol == traffic.SCTP
	case "icmp":
		return h.Protocol == traffic.ICMP && h.Family == traffic.IPv4
	case "icmpv6":
		return h.Protocol == traffic.ICMPv6 && h.Family == traffic.IPv6
	}
	return string(protocol) == strconv.Itoa(int(h.Protocol))
}
