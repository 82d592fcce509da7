package reach

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file compiles rules into sets of headers and addresses, once for each Policy. Queries evaluate the result
// as tables (sweep.go) or for single packets (rule_list.go). The file also compares two versions of the rules
// for Diff, and finds the rule in a spec that stands behind a decision.

// DefaultRule is the rule index that represents an ACL's default action.
const DefaultRule = -1

// compiledACL is a list of rules that are converted to sets of headers and addresses. It represents
// an ACL, some security groups, or both; see group.go.
type compiledACL struct {
	id        model.ID       // of the ACL or the first security group
	stateless bool           // replies must pass the rules of the reverse direction
	rules     []compiledRule // for an ACL alone, parallel to the rules in its spec
	defaults  map[model.Direction]compiledRule

	groups   *compiledACL // the security groups alone, or nil
	redacted bool         // the rules belong to a peer that the caller may not view

	// wildcardTables lazily builds the index of the first matching rule for each header, by IP family. The tables
	// hold for all addresses that no rule names, because only the rules with anyRemote apply to those.
	wildcardTables map[model.Direction]func() [2]table.Table[int]

	// hairpin is the ACL as it applies to the VPC's own guests when they call a floating IP; see sourceNAT.rewriteACL.
	// It is nil if no floating IP leads to the ACL.
	hairpin *compiledACL
}

// compiledRule is a rule or a default action.
type compiledRule struct {
	direction model.Direction
	action    model.Action
	traffic   traffic.Set
	remotes   []netipx.IPRange // the sources for ingress, the destinations for egress; unused if anyRemote is set
	anyRemote bool
	origins   []origin // the rules in specs that it was made from; if there are none, reports name the default
}

// origin identifies a rule in a spec.
type origin struct {
	id       model.ID
	resource *model.Resource // nil for a built-in ACL
	number   int             // 0 for a default action
}

func (o origin) describe(d model.Direction, action model.Action) api.Decision {
	if o.id.Kind == model.KindACL {
		return api.Decision{ACL: o.id.Name, Direction: d, Rule: o.number, Action: action}
	}
	return api.Decision{SecurityGroup: o.id.Name, Direction: d, Rule: o.number, Action: action}
}

func newCompiledACL(id model.ID) *compiledACL {
	acl := &compiledACL{
		id:             id,
		defaults:       map[model.Direction]compiledRule{},
		wildcardTables: map[model.Direction]func() [2]table.Table[int]{},
	}
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		acl.wildcardTables[d] = sync.OnceValue(func() [2]table.Table[int] { return acl.sweepRules([2][]netipx.IPRange{}, d) })
	}
	return acl
}

// compileRules compiles the rules of an ACL or security group, with the current content of the groups that they name.
func (b *policyBuilder) compileRules(id model.ID, rules []model.ResolvedRule) ([]compiledRule, error) {
	compiled := make([]compiledRule, len(rules))
	resource := b.view.Get(id)
	for i, r := range rules {
		compiled[i] = compiledRule{
			direction: r.Direction,
			action:    r.Action,
			anyRemote: len(r.Remotes) == 0,
			origins:   []origin{{id, resource, r.Number}},
			traffic:   RuleTraffic(model.Rule{Action: r.Action, Protocol: r.Protocol, Ports: r.Ports, ICMP: r.ICMP}),
		}
		if !b.meter.Spend(countRanges(compiled[i]) * ruleSteps) {
			return nil, worklimit.ErrExceeded
		}
		if compiled[i].anyRemote {
			continue
		}

		// A rule from a spec has at most one entry in Remotes, with all of its prefixes and groups.
		prefixes := slices.Clone(r.Remotes[0].Prefixes)
		for _, group := range r.Remotes[0].Groups {
			if b.view.Get(group) == nil {
				return nil, &MissingError{id, group}
			}
			prefixes = append(prefixes, b.groupPrefixes[group]...)
		}

		// Two limits apply: a fixed one for each policy, and the meter of the caller's context.
		b.work += len(prefixes)
		if b.work > maxGroupWork {
			return nil, &TooComplexError{ID: id}
		}
		if !b.meter.Spend(len(prefixes) * ruleSteps) {
			return nil, worklimit.ErrExceeded
		}

		remotes, err := newPrefixSet(prefixes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", id, err)
		}
		compiled[i].remotes = remotes.Ranges()
	}
	return compiled, nil
}

// maxCost limits the analysis of one ACL to a few seconds and about a gigabyte. It admits 6000
// rules that all have different prefixes and ports.
const maxCost = 150_000_000

// estimateCost returns an upper bound on the work to build the rules' tables for all addresses. The
// tables have a row for each interval of headers and a column for each range of addresses ("atom") that all rules
// treat alike. The work grows with rows times columns, and with the number of rows that each rule covers.
func estimateCost(rules []compiledRule) int {
	cost := 0
	for _, f := range traffic.Families() {
		var boundaries []traffic.Point
		atoms := 1
		for _, r := range rules {
			for _, s := range r.traffic.Spans(f) {
				boundaries = append(boundaries, s.First, s.Last+1)
			}
			for _, remote := range r.remotes {
				if iputil.FamilyOf(remote.From()) == f {
					atoms += 2 // each end of the range can split an atom
				}
			}
		}

		slices.Sort(boundaries)
		boundaries = slices.Compact(boundaries)
		cost += len(boundaries) * atoms

		for _, r := range rules {
			for _, s := range r.traffic.Spans(f) {
				first, _ := slices.BinarySearch(boundaries, s.First)
				end, _ := slices.BinarySearch(boundaries, s.Last+1)
				cost += 20 * (end - first) // traffic.FirstMatch costs more per rule than copying a cell
			}
		}
	}
	return cost
}

// RuleTraffic returns the headers that a rule matches. Fragments have neither ports nor ICMP types.
// A rule that specifies these therefore matches all fragments of its protocol if it denies or
// rejects, and none if it allows.
func RuleTraffic(r model.Rule) traffic.Set {
	all := traffic.All()
	var subset traffic.Set // the part of all that the rule's ports or ICMP type select
	restricted := false    // the rule has ports or an ICMP type
	switch r.Protocol {
	case model.ProtoAll: // keeps all headers of all protocols
	case model.ProtoTCP:
		all, subset, restricted = matchPorts(traffic.TCP, r.Ports)
	case model.ProtoUDP:
		all, subset, restricted = matchPorts(traffic.UDP, r.Ports)
	case model.ProtoSCTP:
		all, subset, restricted = matchPorts(traffic.SCTP, r.Ports)
	case model.ProtoICMP:
		all, subset, restricted = matchICMP(traffic.IPv4, traffic.ICMP, r.ICMP)
	case model.ProtoICMPv6:
		all, subset, restricted = matchICMP(traffic.IPv6, traffic.ICMPv6, r.ICMP)
	default:
		number, err := strconv.ParseUint(string(r.Protocol), 10, 8)
		if err != nil {
			return traffic.Set{}
		}
		all = traffic.Protocol(uint8(number))
	}

	switch {
	case !restricted:
		return all
	case r.Action == model.Allow:
		return subset
	}
	return subset.Union(matchFragments(r.Protocol).Intersect(all))
}

// matchPorts returns all traffic of a protocol and, if there are ports, the subset that they
// select.
func matchPorts(protocol uint8, ports []model.PortRange) (all, subset traffic.Set, restricted bool) {
	for _, p := range ports {
		subset = subset.Union(traffic.Ports(protocol, p.First, p.Last))
	}
	return traffic.Protocol(protocol), subset, len(ports) > 0
}

// matchICMP is like matchPorts for an ICMP type and code.
func matchICMP(f traffic.Family, protocol uint8, icmp *model.ICMP) (all, subset traffic.Set, restricted bool) {
	all = traffic.Protocol(protocol).Only(f)
	switch {
	case icmp == nil || icmp.TypeOrAny() < 0:
		return all, traffic.Set{}, false
	case icmp.CodeOrAny() < 0:
		return all, traffic.ICMPTypes(f, uint8(icmp.TypeOrAny()), uint8(icmp.TypeOrAny())), true
	}
	return all, traffic.ICMPCodes(f, uint8(icmp.TypeOrAny()), uint8(icmp.CodeOrAny()), uint8(icmp.CodeOrAny())), true
}

// matchFragments returns the fragments of a protocol that has ports or ICMP types.
func matchFragments(p model.Protocol) traffic.Set {
	switch p {
	case model.ProtoTCP:
		return traffic.Fragments(traffic.TCP)
	case model.ProtoUDP:
		return traffic.Fragments(traffic.UDP)
	case model.ProtoSCTP:
		return traffic.Fragments(traffic.SCTP)
	case model.ProtoICMP:
		return traffic.Fragments(traffic.ICMP)
	}
	return traffic.Fragments(traffic.ICMPv6)
}

// ruleAt returns a rule, or the direction's default for DefaultRule.
func (acl *compiledACL) ruleAt(rule int, d model.Direction) compiledRule {
	if rule == DefaultRule {
		return acl.defaults[d]
	}
	return acl.rules[rule]
}

func (acl *compiledACL) allows(rule int, d model.Direction) bool {
	return acl.ruleAt(rule, d).action == model.Allow
}

func reverseDirection(d model.Direction) model.Direction {
	if d == model.Ingress {
		return model.Egress
	}
	return model.Ingress
}

// hasSameRules reports whether two ACLs have the same rules, defaults and statefulness. Either may
// be nil.
func (acl *compiledACL) hasSameRules(other *compiledACL) bool {
	if acl == other || acl == nil || other == nil {
		return acl == other
	}
	return acl.stateless == other.stateless &&
		maps.EqualFunc(acl.defaults, other.defaults, compiledRule.hasSameEffect) &&
		slices.EqualFunc(acl.rules, other.rules, compiledRule.hasSameEffect) &&
		acl.groups.hasSameRules(other.groups)
}

// hasSameRulesFor is like hasSameRules, but compares only the rules that make up the filter for one
// direction and some remote addresses. It returns false if the meter's limit is exceeded.
func (acl *compiledACL) hasSameRulesFor(other *compiledACL, d model.Direction, remotes *netipx.IPSet, meter *worklimit.Meter) bool {
	if acl == nil || other == nil {
		return acl == other
	}
	if acl.stateless != other.stateless || !maps.EqualFunc(acl.defaults, other.defaults, compiledRule.hasSameEffect) {
		return false
	}

	ranges := remotes.Ranges()
	own := acl.selectRules(d, ranges)
	others := other.selectRules(d, ranges)
	if !meter.Spend(len(acl.rules) + len(other.rules) + countRanges(own...) + countRanges(others...)) {
		return false
	}
	return slices.EqualFunc(own, others, compiledRule.hasSameEffect)
}

// selectRules returns the rules that can decide a direction's traffic with some sorted remote addresses.
// Each rule keeps only its ranges that overlap those addresses.
func (acl *compiledACL) selectRules(d model.Direction, remotes []netipx.IPRange) (selected []compiledRule) {
	for _, rule := range acl.rules {
		// A stateless ACL evaluates replies with the other direction's rules.
		if rule.direction != d && !acl.stateless {
			continue
		}

		nearby := clipRanges(rule.remotes, remotes)
		rule.remotes = nil
		for _, r := range nearby {
			if overlapsAny(remotes, r) {
				rule.remotes = append(rule.remotes, r)
			}
		}
		if rule.anyRemote || len(rule.remotes) > 0 {
			selected = append(selected, rule)
		}
	}
	return selected
}

func (r compiledRule) hasSameEffect(other compiledRule) bool {
	return r.action == other.action && r.direction == other.direction &&
		r.anyRemote == other.anyRemote && slices.Equal(r.remotes, other.remotes) && r.traffic.Equal(other.traffic)
}

// describeDecision returns the rules behind a decision of the endpoint. For allowed traffic, these are
// the ACL's rule and then a group's rule, where they apply. For other traffic, they are the rules that block it.
func (e *endpoint) describeDecision(dec decision, d model.Direction) (out []api.Decision) {
	switch {
	case dec.ruleIndex() == noRule || e.acl == nil:
		return nil // the endpoint has no part in a change (see compareOutcomes), or has no rules
	// For a peer that the caller may not view, name only the VPC.
	case e.acl.redacted && dec.isAllowed():
		return []api.Decision{{VPC: e.peer.name, Direction: d, Action: model.Allow}}
	case e.acl.redacted:
		return []api.Decision{{VPC: e.peer.name, Direction: d, Action: model.Deny}}
	}

	rule := e.acl.ruleAt(dec.ruleIndex(), d)
	for _, o := range rule.origins {
		described := o.describe(d, rule.action)
		if e.kind == kindPeer {
			described.VPC = e.peer.name
		}
		described.Locate(o.resource)
		out = append(out, described)
	}
	return out
}

// splitDecisions returns the decision of the ACL or peer, and that of the first security group. Either may be nil.
func splitDecisions(decisions []api.Decision) (acl, group *api.Decision) {
	for i, d := range decisions {
		if d.SecurityGroup == "" {
			acl = &decisions[i]
		} else if group == nil {
			group = &decisions[i]
		}
	}
	return acl, group
}
