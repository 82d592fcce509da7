package reach

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file compiles the security groups of a class together with its tier's ACL, so that the evaluator needs
// only one list of rules for each endpoint.
//
// A "member" is an attachment with security groups, and a "class" is the part of a tier with the same groups.

// maxGroupWork limits the rules and prefixes that are processed to compile the groups of one VPC.
const maxGroupWork = 10_000_000

// compileGroups returns the rules that apply to a member within its tier. names must be sorted.
func (b *policyBuilder) compileGroups(member model.ID, names []string) (*compiledACL, error) {
	acl := newCompiledACL(b.newID(model.KindSecurityGroup, names[0]))
	var defaults []origin
	for _, name := range names {
		id := b.newID(model.KindSecurityGroup, name)
		r := b.view.Get(id)
		if r == nil {
			return nil, &MissingError{member, id}
		}

		if b.groupRules[name] == nil {
			rules, err := b.compileRules(id, r.Spec.(*model.SecurityGroupSpec).ResolveRules(b.view, id.VPC))
			if err != nil {
				return nil, err
			}
			b.groupRules[name] = rules
		}
		acl.rules = append(acl.rules, b.groupRules[name]...)
		defaults = append(defaults, origin{id: id, resource: r})
	}

	// Packets that no group allows are denied, and reports name all of the groups as the cause.
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		acl.defaults[d] = compiledRule{direction: d, action: model.Deny, origins: defaults}
	}
	return acl, nil
}

// combineRules returns one list of rules that allows the packets that both an ACL and the groups allow.
// Each allow rule of the ACL becomes its intersections with the groups' rules, and a denial of the remainder.
// For example:
//
//	ACL              groups             combined
//	deny  tcp 22     allow tcp 22, 80   deny  tcp 22
//	allow tcp                           allow tcp 22, 80
//	                                    deny  tcp
//
// The result can grow with the product of both lists, so three limits apply:
//
//	b.meter        the work of the whole query, of which this call is a part
//	maxCost        the time and memory to evaluate the rules of this one class later
//	maxGroupWork   the work to combine rules for all classes of the VPC, which b.work adds up
func (b *policyBuilder) combineRules(acl, groups *compiledACL) (*compiledACL, error) {
	// Intersecting two rules visits the address and header ranges of both. Each rule of the ACL meets every rule
	// of the groups, and each of those meets every rule of the ACL and one default.
	intersections := len(groups.rules)*countRanges(acl.rules...) + (1+len(acl.rules))*countRanges(groups.rules...)
	if !b.meter.Spend(intersections * ruleSteps) {
		return nil, worklimit.ErrExceeded
	}
	if estimateCost(slices.Concat(acl.rules, groups.rules)) > maxCost {
		return nil, &TooComplexError{ID: groups.id}
	}

	combined := newCompiledACL(groups.id)
	combined.groups = groups
	combined.defaults = groups.defaults

	rulesAndDefaults := append(slices.Clip(acl.rules), acl.defaults[model.Ingress], acl.defaults[model.Egress])
	for _, rule := range rulesAndDefaults {
		if rule.action == model.Allow {
			for _, groupRule := range groups.rules {
				if both, overlap := b.intersectRules(rule, groupRule); overlap {
					combined.rules = append(combined.rules, both)
				}
			}

			// No group allows the remainder. Without origins, reports attribute it to the groups' default.
			rule.action = model.Deny
			rule.origins = nil
		}
		combined.rules = append(combined.rules, rule)

		b.work += 1 + len(groups.rules)
		if b.work > maxGroupWork {
			return nil, &TooComplexError{ID: groups.id}
		}
	}
	return combined, nil
}

// intersectRules returns a copy of rule that matches only the packets that other matches too, if there are any.
func (b *policyBuilder) intersectRules(rule, other compiledRule) (both compiledRule, overlap bool) {
	if rule.direction != other.direction {
		return both, false
	}

	both = rule
	both.traffic = rule.traffic.Intersect(other.traffic)
	switch {
	case both.traffic.Empty():
		return both, false
	case rule.anyRemote:
		both.remotes = other.remotes
		both.anyRemote = other.anyRemote
	case !other.anyRemote:
		nearby := clipRanges(other.remotes, rule.remotes)
		both.remotes = iputil.Intersect(iputil.SetOfRanges(rule.remotes), iputil.SetOfRanges(nearby)).Ranges()
		b.work += len(rule.remotes) + len(nearby)
	}

	both.origins = slices.Concat(rule.origins, other.origins)
	return both, both.anyRemote || len(both.remotes) > 0
}

func (e *endpoint) hasGroups() bool { return e != nil && e.acl != nil && e.acl.groups != nil }

// withOnlyGroups returns a copy of the endpoint for traffic within its tier, which no ACL filters.
func (e *endpoint) withOnlyGroups() *endpoint {
	local := e.withoutRules()
	if e.hasGroups() {
		local.acl = e.acl.groups
	}
	return local
}

func (e *endpoint) withoutRules() *endpoint {
	unfiltered := *e
	unfiltered.acl = nil
	return &unfiltered
}
