package reach

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file compiles an ACL into a list of rules, and matches single packets against that list. Package live
// uses it to name the rule behind a denied packet. Queries about sets of packets use tables instead (sweep.go).

// ACLMatcher returns the rule or default of an ACL that is the first match for a packet.
// remote is the source for ingress, and the destination for egress.
type ACLMatcher func(d model.Direction, remote netip.Addr, packet traffic.Packet) api.Decision

// NewACLMatcher compiles one ACL, which may be built in. That is much cheaper than a Policy.
func NewACLMatcher(view model.View, id model.ID) (ACLMatcher, error) {
	b := &policyBuilder{policy: &Policy{vpc: id.VPC}, view: view, groupPrefixes: map[model.ID][]netip.Prefix{}}
	b.indexGroups()
	acl, err := b.compileACL(id)
	if err != nil {
		return nil, err
	}

	return func(d model.Direction, remote netip.Addr, packet traffic.Packet) api.Decision {
		rule := acl.ruleAt(acl.matchPacket(d, remote, packet), d)
		// An origin is the place in a spec that a rule comes from. Without one, name only the ACL.
		if len(rule.origins) == 0 {
			return origin{id: id}.describe(d, rule.action)
		}
		return rule.origins[0].describe(d, rule.action)
	}, nil
}

// GroupMatcher reports whether a rule of a member's security groups allows a packet.
type GroupMatcher func(d model.Direction, remote netip.Addr, packet traffic.Packet) bool

// NewGroupMatcher is NewACLMatcher for the security groups of an attachment, which must have some.
func NewGroupMatcher(view model.View, member *model.Resource) (GroupMatcher, error) {
	b := &policyBuilder{
		policy:        &Policy{vpc: member.Scope()},
		view:          view,
		groupPrefixes: map[model.ID][]netip.Prefix{},
		groupRules:    map[string][]compiledRule{},
	}
	b.indexGroups()
	groups, err := b.compileGroups(member.ID(), slices.Sorted(slices.Values(member.Spec.(*model.AttachmentSpec).SecurityGroups)))
	if err != nil {
		return nil, err
	}

	return func(d model.Direction, remote netip.Addr, packet traffic.Packet) bool {
		return groups.matchPacket(d, remote, packet) != DefaultRule
	}, nil
}

// matchPacket returns the index of the first rule that matches a packet, or DefaultRule.
func (acl *compiledACL) matchPacket(d model.Direction, remote netip.Addr, packet traffic.Packet) int {
	for i := range acl.rules {
		rule := &acl.rules[i]
		if rule.direction != d || !rule.traffic.Contains(packet) {
			continue
		}
		if rule.anyRemote || overlapsAny(rule.remotes, netipx.IPRangeFrom(remote, remote)) {
			return i
		}
	}
	return DefaultRule
}

// selectAllowed is matchPacket for many headers. It returns those that the ACL allows.
func (acl *compiledACL) selectAllowed(d model.Direction, remote netip.Addr, headers traffic.Set) (allowed traffic.Set) {
	undecided := headers
	for i := range acl.rules {
		rule := &acl.rules[i]
		matchesRemote := rule.anyRemote || overlapsAny(rule.remotes, netipx.IPRangeFrom(remote, remote))
		if rule.direction != d || !matchesRemote {
			continue
		}

		matched := undecided.Intersect(rule.traffic)
		if matched.Empty() {
			continue
		}
		undecided = undecided.Minus(matched)
		if acl.allows(i, d) {
			allowed = allowed.Union(matched)
		}
	}

	if acl.allows(DefaultRule, d) {
		return allowed.Union(undecided)
	}
	return allowed
}

// compileACL compiles the rules and defaults of an ACL. One that does not exist allows nothing.
func (b *policyBuilder) compileACL(id model.ID) (*compiledACL, error) {
	var resolved []model.ResolvedRule
	if model.IsBuiltinACL(id.Name) {
		resolved = model.BuiltinACL(id.Name).ResolveRules(b.view, id.VPC)
	} else if r := b.view.Get(id); r != nil {
		resolved = r.Spec.(*model.ACLSpec).ResolveRules(b.view, id.VPC)
	}
	rules, err := b.compileRules(id, resolved)
	if err != nil {
		return nil, err
	}

	acl := newCompiledACL(id)
	for i, rule := range rules {
		if resolved[i].Number == 0 { // a default action
			acl.defaults[rule.direction] = rule
		} else {
			acl.rules = append(acl.rules, rule)
		}
	}

	if estimateCost(acl.rules) > maxCost {
		return nil, &TooComplexError{ID: id}
	}
	return acl, nil
}
