package reach

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// ACLMatcher returns the rule or default of an ACL that is the first match for a packet.
// remote is the source for ingress, and the destination for egress.
type ACLMatcher func(d model.Direction, remote netip.Addr, packet traffic.Packet) api.Decision

// NewACLMatcher compiles one ACL, which may be built in. That is much cheaper than a Policy.
func NewACLMatcher(view model.View, id model.ID) (ACLMatcher, error) {
	acl, err := newRuleCompiler(id.VPC, view).compileList(id)
	if err != nil {
		return nil, err
	}
	return func(d model.Direction, remote netip.Addr, packet traffic.Packet) api.Decision {
		for _, rule := range acl.rules {
			if rule.direction != d || !rule.traffic.Contains(packet) {
				continue
			}
			if rule.anyRemote || slices.ContainsFunc(rule.remotes, func(r netipx.IPRange) bool { return r.Contains(remote) }) {
				return rule.origins[0].describe(d, rule.action)
			}
		}
		return origin{id: id}.describe(d, acl.defaults[d].action)
	}, nil
}

// newRuleCompiler returns a builder that can only compile rules.
func newRuleCompiler(vpc string, view model.View) *policyBuilder {
	b := &policyBuilder{policy: &Policy{vpc: vpc}, view: view, groupPrefixes: map[model.ID][]netip.Prefix{}}
	b.indexGroups()
	return b
}

// compileList compiles an ACL, or some security groups without an ACL. One that does not exist allows nothing.
func (b *policyBuilder) compileList(ids ...model.ID) (*compiledACL, error) {
	list := newCompiledACL(model.ID{})
	for _, id := range ids {
		resolved := b.resolveRules(id)
		rules, err := b.compileRules(id, resolved)
		if err != nil {
			return nil, err
		}
		for i, rule := range rules {
			if resolved[i].Number == 0 {
				list.defaults[rule.direction] = rule
			} else {
				list.rules = append(list.rules, rule)
			}
		}
		if estimateCost(list.rules) > maxCost {
			return nil, &TooComplexError{ID: id}
		}
	}
	return list, nil
}

func (b *policyBuilder) resolveRules(id model.ID) []model.ResolvedRule {
	if id.Kind == model.KindACL && model.IsBuiltinACL(id.Name) {
		return model.BuiltinACL(id.Name).ResolveRules(b.view, id.VPC)
	}
	r := b.view.Get(id)
	switch {
	case r == nil:
		return nil
	case id.Kind == model.KindACL:
		return r.Spec.(*model.ACLSpec).ResolveRules(b.view, id.VPC)
	}
	return r.Spec.(*model.SecurityGroupSpec).ResolveRules(b.view, id.VPC)
}
