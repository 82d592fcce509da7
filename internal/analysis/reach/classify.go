package reach

import (
	"context"
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file has the queries of package lint, which examine one ACL and not a pair of endpoints. For example,
// an ACL whose only prefix is 10.0.0.0/8 has at most three remote classes: that prefix, the rest of IPv4,
// and IPv6. A rule that is the first match in none of the classes has no effect.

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
// sources (ingress) or destinations (egress). It returns nil for an unknown ACL, or if the context ends.
func (p *Policy) ClassifyRemotes(ctx context.Context, aclName string, d model.Direction) []RemoteClass {
	acl := p.acls[aclName]
	if acl == nil || ctx.Err() != nil {
		return nil
	}

	remotes := iputil.SetOf(defaultPrefixes())
	var out []RemoteClass
	forward, _ := acl.buildTables(remotes, d)
	var reverse [2]table.Table[int]
	if acl.stateless && ctx.Err() == nil {
		reverse, _ = acl.buildTables(remotes, reverseDirection(d))
	}

	for _, f := range traffic.Families() {
		if ctx.Err() != nil {
			return nil
		}

		out = append(out, classifyFamily(f, forward[f], reverse[f], acl.stateless)...)
	}
	return out
}

// classifyFamily returns the remote classes of one family. The tables hold the first matching rule for requests
// (forward) and, if the ACL is stateless, for replies (reverse). Both have one column for each "atom", which is
// a range of addresses. Atoms with equal columns form a class.
func classifyFamily(f traffic.Family, forward, reverse table.Table[int], stateless bool) (out []RemoteClass) {
	if len(forward.Atoms) == 0 {
		return nil
	}

	tables := []table.Table[int]{forward}
	if stateless {
		tables = append(tables, reverse)
	}

	// Classes are numbered from 0, and representatives has one atom of each.
	classOfAtom, representatives := table.ClassifyAtoms(tables...)
	atoms := classOfAtom.ByValue()
	rules := forward.ExtractColumns(representatives)
	for class := range representatives {
		out = append(out, RemoteClass{
			Family:    f,
			Addresses: iputil.SetOfRanges(forward.AddressRanges(atoms[class])),
			Rules:     rules[class],
		})
	}

	if stateless {
		for class, reverseRules := range reverse.ExtractColumns(representatives) {
			out[class].ReverseRules = reverseRules
		}
	}
	return out
}

// AdmissionFinder returns the headers that an existing tier admits from at least one of some sources.
// It is not safe for concurrent use.
type AdmissionFinder func(tier string) traffic.Set

// NewAdmissionFinder returns an AdmissionFinder for all sources that are not excluded. It evaluates
// each ACL once, however many tiers share that ACL. Its results are incomplete if the context ends.
func (p *Policy) NewAdmissionFinder(ctx context.Context, excluded []netip.Prefix) AdmissionFinder {
	sources := iputil.Subtract(iputil.SetOf(defaultPrefixes()), iputil.SetOf(excluded))
	from := &endpoint{srcAddrs: newExactSpace(sources)}
	ev := newEvaluator(false, worklimit.MeterOf(ctx))

	return func(tier string) (admitted traffic.Set) {
		prod := ev.buildProduct(from, findEndpoint(p.tiers, tier))

		// Collect only the allowed headers. prod.listFlows would also describe their sources, which is slow
		// if the ACL has a long block list.
		for _, f := range traffic.Families() {
			for _, group := range prod.groupHeaders(f, outcome.isAllowed) {
				if ctx.Err() != nil {
					return admitted
				}
				admitted = admitted.Union(traffic.FromSpans(f, group.headers))
			}
		}
		return admitted
	}
}

// ReplySplit divides the requests that a stateless rule allows by whether the same ACL allows their
// replies. A request is in both sets if the result depends on the remote address.
type ReplySplit struct{ Allowed, Dropped traffic.Set }

// SplitByReplies returns a ReplySplit for each rule index, or DefaultRule, that allows traffic in
// direction d. classes is the result of ClassifyRemotes for the same ACL and direction.
// It returns nil if the ACL is stateful or unknown, or if the context ends.
func (p *Policy) SplitByReplies(ctx context.Context, aclName string, d model.Direction, classes []RemoteClass) map[int]ReplySplit {
	acl := p.acls[aclName]
	if acl == nil || !acl.stateless {
		return nil
	}

	type ruleResult struct {
		rule    int
		dropped bool
	}
	out := map[int]ReplySplit{}
	for _, class := range classes {
		if ctx.Err() != nil {
			return nil
		}

		// For each header of a request, find the rule that matches it, and whether its replies are dropped.
		reverse := traffic.Convert(class.ReverseRules, func(rule int) bool { return acl.allows(rule, reverseDirection(d)) })
		results := traffic.Join(class.Rules, computeReplyStatus(class.Family, reverse), func(rule int, status string) ruleResult {
			return ruleResult{rule, status == repliesDropped}
		})

		for result, spans := range results.ByValue() {
			if !acl.allows(result.rule, d) {
				continue
			}
			set := traffic.FromSpans(class.Family, spans)
			split := out[result.rule]
			if result.dropped {
				split.Dropped = split.Dropped.Union(set)
			} else {
				split.Allowed = split.Allowed.Union(set)
			}
			out[result.rule] = split
		}
	}
	return out
}
