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
	acl, err := newRuleCompiler(id.VPC, view).compileACL(id)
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
		if resolved[i].Number == 0 {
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
