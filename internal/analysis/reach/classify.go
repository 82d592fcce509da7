package reach

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// RemoteClass is a set of remote addresses of one family that an ACL treats identically.
type RemoteClass struct {
	Family    traffic.Family
	Addresses *netipx.IPSet
	// Rules maps each header to the index of the first matching rule, or to DefaultRule.
	Rules traffic.Map[int]
	// ReverseRules is like Rules for the direction of replies. It is nil for a stateful ACL.
	ReverseRules traffic.Map[int]
}

// ClassifyRemotes partitions all addresses into classes that the named ACL treats identically as
// sources (ingress) or destinations (egress). It returns nil for an unknown ACL.
func (p *Policy) ClassifyRemotes(aclName string, d model.Direction) []RemoteClass {
	acl := p.acls[aclName]
	if acl == nil {
		return nil
	}
	remotes := iputil.SetOf(defaultPrefixes())
	var out []RemoteClass
	forward, _ := acl.buildTables(remotes, d)
	var reverse [2]table.Table[int]
	if acl.stateless {
		reverse, _ = acl.buildTables(remotes, reverseDirection(d))
	}
	for _, f := range traffic.Families() {
		t := forward[f]
		all := []table.Table[int]{t}
		if acl.stateless {
			all = append(all, reverse[f])
		}
		if len(t.Atoms) == 0 {
			continue
		}
		classes, representatives := table.ClassifyAtoms(all...)
		atoms := classes.ByValue()
		rules := t.ExtractColumns(representatives)
		for class := range representatives {
			out = append(out, RemoteClass{
				Family:    f,
				Addresses: iputil.SetOfRanges(t.AddressRanges(atoms[class])),
				Rules:     rules[class],
			})
		}
		if acl.stateless {
			for class, rules := range reverse[f].ExtractColumns(representatives) {
				out[len(out)-len(representatives)+class].ReverseRules = rules
			}
		}
	}
	return out
}

// FindAdmitted returns the headers that an existing tier admits from at least one source that is not excluded.
func (p *Policy) FindAdmitted(tier string, excluded []netip.Prefix) (admitted traffic.Set) {
	from := &endpoint{srcAddrs: newExactSpace(iputil.Subtract(iputil.SetOf(defaultPrefixes()), iputil.SetOf(excluded)))}
	for _, f := range newEvaluator(false, nil).buildProduct(from, findEndpoint(p.tiers, tier)).listFlows(outcome.isAllowed) {
		admitted = admitted.Union(f.traffic)
	}
	return admitted
}

// ReplySplit divides the requests that a stateless rule allows by whether the same ACL allows their
// replies. A request is in both sets if the result depends on the remote address.
type ReplySplit struct{ Allowed, Dropped traffic.Set }

// SplitByReplies returns a ReplySplit for each rule index, or DefaultRule, that allows traffic in
// direction d. It returns nil if the ACL is stateful or unknown.
func (p *Policy) SplitByReplies(aclName string, d model.Direction) map[int]ReplySplit {
	acl := p.acls[aclName]
	if acl == nil || !acl.stateless {
		return nil
	}
	out := map[int]ReplySplit{}
	for _, class := range p.ClassifyRemotes(aclName, d) {
		reverse := traffic.Convert(class.ReverseRules, func(rule int) bool { return acl.allows(rule, reverseDirection(d)) })
		type ruleResult struct {
			rule    int
			dropped bool
		}
		m := traffic.Join(class.Rules, computeReplyStatus(class.Family, reverse), func(rule int, status string) ruleResult {
			return ruleResult{rule, status == repliesDropped}
		})
		for _, step := range m {
			rule := step.Value.rule
			if !acl.allows(rule, d) {
				continue
			}
			set := traffic.FromSpans(class.Family, m.Spans(func(v ruleResult) bool { return v == step.Value }))
			split := out[rule]
			if step.Value.dropped {
				split.Dropped = split.Dropped.Union(set)
			} else {
				split.Allowed = split.Allowed.Union(set)
			}
			out[rule] = split
		}
	}
	return out
}
