package reach

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file has two parts. The first compiles the security groups of a class together with its tier's ACL, so
// that the evaluator needs only one list of rules for each endpoint. The second, from FindCounterparts on, lets
// a caller verify a change of a few attachments without reading all members of all groups.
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
func (b *policyBuilder) combineRules(acl, groups *compiledACL) (*compiledACL, error) {
	// Refuse rules that would take too long to intersect, or to evaluate later.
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

// FindCounterparts reports whether some addresses of guests are at one end of an expectation. If so, it returns
// the security groups and tiers whose members decide about their traffic with the other end. The policy need not
// know those members, but it must know the attachments that have the addresses.
//
// For example, take an expectation from group/web to the tier db. The counterpart of a member of web is
// the tier db, and that of an address in db is the group web. Outside needs no counterpart.
func (p *Policy) FindCounterparts(expectation *model.Resource, addresses []netip.Addr) (counterparts []model.ID, isInvolved bool) {
	spec := expectation.Spec.(*model.ExpectationSpec)
	changed := newHostSpace(addresses...).addrs
	hasChanged := func(e *endpoint) bool { return e.srcAddrs.addrs.Overlaps(changed) }

	texts := [2]string{Source: spec.From, Destination: spec.To}
	var ends [2][]*endpoint
	for role, text := range texts {
		addr, _ := netip.ParseAddr(text)
		if entry, _ := p.table.Lookup(addr); entry.Type == model.RoutePeer && !p.mayBeForged(addr, Role(role)) {
			continue // no guest of this VPC is at this end, and resolving it would load the peer's policy
		}
		ends[role] = p.resolveEndpoint(text, Role(role)).listAll()
	}

	// If one end has one of the addresses, collect the groups and tiers at the other end.
	for role, other := range [2]Role{Source: Destination, Destination: Source} {
		if !slices.ContainsFunc(ends[role], hasChanged) {
			continue
		}
		isInvolved = true
		counterparts = append(counterparts, p.listGroupsAndTiers(texts[other], ends[other])...)
	}
	return counterparts, isInvolved
}

// listGroupsAndTiers returns the security groups and tiers whose members matter at one end of an expectation.
// text is that end as the spec names it, and endpoints are what it resolves to.
func (p *Policy) listGroupsAndTiers(text string, endpoints []*endpoint) (ids []model.ID) {
	name, isGroup := model.CutGroupEndpoint(text)
	if isGroup {
		ids = append(ids, model.ID{Kind: model.KindSecurityGroup, VPC: p.vpc, Name: name})
	}

	for _, e := range endpoints {
		if e.kind != kindGuest {
			continue
		}

		tiers := p.listBorrowedTiers(e)
		isOneAttachment := e.guest.attachment != ""
		if !isGroup && !isOneAttachment {
			tiers = append(tiers, e.guest.tier)
		}
		for _, tier := range tiers {
			ids = append(ids, model.ID{Kind: model.KindTier, VPC: p.vpc, Name: tier})
		}
	}
	return ids
}

// FocusOn returns a copy of the policy whose Verify skips a pair of classes of members if neither has one of the addresses.
// A change of those addresses cannot affect such a pair, and a group of all guests has very many pairs.
func (p *Policy) FocusOn(addresses []netip.Addr) *Policy {
	focused := *p
	focused.focus = newHostSpace(addresses...).addrs
	return &focused
}

func (p *Policy) isOutOfFocus(e *endpoint) bool {
	isClassOfMembers := e.label.Kind == api.EndpointTier && e.class != "" && !e.guest.linkLocal
	return p.focus != nil && isClassOfMembers && !e.srcAddrs.addrs.Overlaps(p.focus)
}

// listBorrowedTiers returns the tiers whose addresses the guests of an endpoint can use besides their own.
// A guest that uses the address of a member passes the rules that name the member's groups.
func (p *Policy) listBorrowedTiers(e *endpoint) (tiers []string) {
	for _, g := range p.borrowers {
		isInClass := e.label.Kind == api.EndpointTier && g.Tier == e.guest.tier && g.class.class == e.class
		if !isInClass && e.guest.attachment != g.name {
			continue
		}

		borrowed := iputil.SetOf(g.ExtraSources())
		for _, tier := range p.tiers {
			if slices.ContainsFunc(tier.dstAddrs.prefixes, borrowed.OverlapsPrefix) {
				tiers = append(tiers, tier.guest.tier)
			}
		}
	}
	return tiers
}
