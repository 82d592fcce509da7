package model

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file gives the rules of ACLs and security groups one common form. A packet of a group's member must pass
// both, but OVN evaluates one table of rules, so package translate writes their intersections. For example, "tcp
// from 10.0.0.0/16" and "tcp 80 from anywhere" intersect in "tcp 80 from 10.0.0.0/16".

// Selector is the set of packets that a rule matches, or that two rules have in common.
type Selector struct {
	Direction Direction
	Protocol  Protocol
	Ports     []PortRange // ascending and disjoint; nil means all ports
	ICMP      *ICMP       // nil means all types
	// Remotes must all contain the remote address. A single rule has one, or none for any address.
	Remotes []Remote
}

// Remote is a union of prefixes and groups.
type Remote struct {
	Prefixes []netip.Prefix
	// Groups holds address groups and security groups. They are not expanded, because their content
	// changes independently of the rules.
	Groups []ID
}

// ResolvedRule is a rule or default action of an ACL or security group, with prefixes in place of tiers.
type ResolvedRule struct {
	Selector
	// Number is the number of an ACL's rule, or the position of a group's rule from 1. It is 0 for a default action.
	Number int
	// Rank is the number of rules of the same direction that are evaluated earlier. It is 0 in a security group.
	Rank   int
	Action Action
	Log    Severity
}

// ResolveRules returns the ACL's rules in order, followed by its default actions for ingress and
// egress. A tier that the view lacks has no prefixes.
func (s *ACLSpec) ResolveRules(v View, vpc string) []ResolvedRule {
	rules := make([]ResolvedRule, 0, len(s.Rules)+2)
	ranks := map[Direction]int{}
	add := func(r Rule) {
		rules = append(rules, ResolvedRule{r.buildSelector(v, vpc, nil), r.Number, ranks[r.Direction], r.Action, r.Log})
		ranks[r.Direction]++
	}

	for _, rule := range s.Rules {
		add(rule)
	}
	add(Rule{Direction: Ingress, Protocol: ProtoAll, Action: s.Defaults.Ingress})
	add(Rule{Direction: Egress, Protocol: ProtoAll, Action: s.Defaults.Egress})
	return rules
}

// ListShadowedRejections returns the rules of an ACL that decide whether a member of security groups rejects or drops
// a connection that an earlier rule allows, but its groups do not. These are the ingress rules that follow an allow
// rule and do not allow, up to the last one that rejects. Rules for ICMP are left out.
func ListShadowedRejections(aclRules []ResolvedRule) []ResolvedRule {
	var blocking []ResolvedRule
	needed := 0
	followsAllow := false
	for _, rule := range aclRules {
		switch {
		case rule.Direction != Ingress || rule.Protocol.IsICMP():
		case rule.Action == Allow:
			followsAllow = true
		case followsAllow:
			blocking = append(blocking, rule)
			if rule.Action == Reject {
				needed = len(blocking)
			}
		}
	}
	return blocking[:needed]
}

// ResolveRules returns the group's rules, followed by its default for egress if that is allow. A
// tier that the view lacks has no prefixes.
func (s *SecurityGroupSpec) ResolveRules(v View, vpc string) (rules []ResolvedRule) {
	for i, rule := range s.Rules {
		selector := rule.ToACLRule().buildSelector(v, vpc, rule.SecurityGroups)
		rules = append(rules, ResolvedRule{Selector: selector, Number: i + 1, Action: Allow})
	}
	if s.DefaultEgress() == Allow {
		rules = append(rules, ResolvedRule{Selector: Selector{Direction: Egress, Protocol: ProtoAll}, Action: Allow})
	}
	return rules
}

func (r Rule) buildSelector(v View, vpc string, securityGroups []string) Selector {
	s := Selector{Direction: r.Direction, Protocol: r.Protocol, Ports: r.Ports, ICMP: r.ICMP}
	if !r.HasRemote() && len(securityGroups) == 0 {
		return s
	}

	remote := Remote{Prefixes: slices.Clone(r.CIDRs)}
	for _, name := range r.Tiers {
		remote.Prefixes = append(remote.Prefixes, prefixesOf(v.Get(ID{KindTier, vpc, name}))...)
	}
	for _, name := range r.AddressGroups {
		remote.Groups = append(remote.Groups, ID{KindAddressGroup, vpc, name})
	}
	for _, name := range securityGroups {
		remote.Groups = append(remote.Groups, ID{KindSecurityGroup, vpc, name})
	}

	s.Remotes = []Remote{remote}
	return s
}

// prefixesOf returns spec.cidrs of a VPC, tier or address group. It returns nil for other kinds, and if r is nil.
func prefixesOf(r *Resource) []netip.Prefix {
	if r == nil {
		return nil
	}
	switch spec := r.Spec.(type) {
	case *VPCSpec:
		return spec.CIDRs
	case *TierSpec:
		return spec.CIDRs
	case *AddressGroupSpec:
		return spec.CIDRs
	}
	return nil
}

// HasGroups reports whether the selector depends on the content of a group.
func (s Selector) HasGroups() bool {
	return slices.ContainsFunc(s.Remotes, func(r Remote) bool { return len(r.Groups) > 0 })
}

// Families returns the IP families in which the selector can match. A group may have any address.
func (s Selector) Families() []IPFamily {
	families := []IPFamily{IPv4, IPv6}
	switch s.Protocol {
	case ProtoICMP:
		families = []IPFamily{IPv4}
	case ProtoICMPv6:
		families = []IPFamily{IPv6}
	}

	for _, remote := range s.Remotes {
		families = slices.DeleteFunc(families, func(f IPFamily) bool { return !remote.hasFamily(f) })
	}
	return families
}

func (r Remote) hasFamily(family IPFamily) bool {
	return len(r.Groups) > 0 || slices.ContainsFunc(r.Prefixes, func(p netip.Prefix) bool { return family.contains(p.Addr()) })
}

// Intersect returns the packets that both selectors match. It returns false if there are none,
// whatever the content of the groups.
func (s Selector) Intersect(other Selector) (Selector, bool) {
	if s.Protocol == ProtoAll {
		s.Protocol = other.Protocol
	}
	protocolsOverlap := s.Protocol == other.Protocol || other.Protocol == ProtoAll
	if s.Direction != other.Direction || !protocolsOverlap {
		return Selector{}, false
	}

	ports, portsOverlap := intersectPorts(s.Ports, other.Ports)
	icmp, typesOverlap := intersectICMP(s.ICMP, other.ICMP)
	if !portsOverlap || !typesOverlap {
		return Selector{}, false
	}
	s.Ports = ports
	s.ICMP = icmp

	// Two lists of prefixes can be intersected now. The content of a group can change, so then both remotes stay.
	s.Remotes = slices.Concat(s.Remotes, other.Remotes)
	if len(s.Remotes) == 2 && !s.HasGroups() {
		var common netipx.IPSetBuilder
		common.AddSet(iputil.SetOf(s.Remotes[0].Prefixes))
		common.Intersect(iputil.SetOf(s.Remotes[1].Prefixes))
		s.Remotes = []Remote{{Prefixes: iputil.BuildSet(&common).Prefixes()}}
	}
	return s, len(s.Families()) > 0
}

func intersectPorts(a, b []PortRange) (common []PortRange, overlap bool) {
	if len(a) == 0 || len(b) == 0 {
		return slices.Concat(a, b), true // an empty list means all ports, so the other list is the result
	}

	for len(a) > 0 && len(b) > 0 {
		first := max(a[0].First, b[0].First)
		last := min(a[0].Last, b[0].Last)
		if first <= last {
			common = append(common, PortRange{first, last})
		}
		if a[0].Last < b[0].Last {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return common, len(common) > 0
}

// intersectICMP expects normalized matches, which have a type.
func intersectICMP(a, b *ICMP) (common *ICMP, overlap bool) {
	if a == nil || b == nil {
		return cmp.Or(a, b), true
	}

	codeA := a.CodeOrAny()
	codeB := b.CodeOrAny()
	codesOverlap := codeA == codeB || codeA == AnyICMP || codeB == AnyICMP
	code := max(codeA, codeB) // AnyICMP is -1, so a specific code wins
	return NewICMP(a.TypeOrAny(), code), a.TypeOrAny() == b.TypeOrAny() && codesOverlap
}
