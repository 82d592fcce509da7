package reach

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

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
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		acl.defaults[d] = compiledRule{direction: d, action: model.Deny, origins: defaults}
	}
	return acl, nil
}

// combineRules returns one list of rules that allows the packets that both an ACL and the groups allow.
// Each allow rule of the ACL becomes its intersections with the groups' rules, and a denial of the remainder.
func (b *policyBuilder) combineRules(acl, groups *compiledACL) (*compiledACL, error) {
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
	for _, rule := range append(slices.Clip(acl.rules), acl.defaults[model.Ingress], acl.defaults[model.Egress]) {
		if rule.action == model.Allow {
			for _, groupRule := range groups.rules {
				if both, overlap := b.intersectRules(rule, groupRule); overlap {
					combined.rules = append(combined.rules, both)
				}
			}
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

// Involvement says how the group membership of some addresses can affect an expectation.
type Involvement int

// The degrees of involvement, in ascending order.
const (
	NotInvolved         Involvement = iota
	InvolvedAlone                   // the other endpoint does not depend on unnamed members
	InvolvedWithMembers             // the other endpoint may contain any member of a tier or group
)

// FindInvolvement returns how an expectation depends on the group membership of some addresses.
// The policy need not know the other members.
func (p *Policy) FindInvolvement(expectation *model.Resource, addresses []netip.Addr) Involvement {
	spec := expectation.Spec.(*model.ExpectationSpec)
	changed := newHostSpace(addresses...).addrs
	var contains, mayHaveMembers [2]bool
	for role, text := range [2]string{Source: spec.From, Destination: spec.To} {
		addr, _ := netip.ParseAddr(text)
		if entry, _ := p.table.Lookup(addr); entry.Type == model.RoutePeer && !p.mayBeForged(addr, Role(role)) {
			continue // avoids loading the peer
		}
		_, mayHaveMembers[role] = model.CutGroupEndpoint(text)
		for _, e := range p.resolveEndpoint(text, Role(role)).listAll() {
			if e.srcAddrs.addrs.Overlaps(changed) {
				contains[role] = true
			}
			if e.leadsToTier() && e.guest.attachment == "" {
				mayHaveMembers[role] = true
			}
		}
	}
	switch {
	case contains[Source] && mayHaveMembers[Destination], contains[Destination] && mayHaveMembers[Source]:
		return InvolvedWithMembers
	case contains[Source] || contains[Destination]:
		return InvolvedAlone
	}
	return NotInvolved
}
