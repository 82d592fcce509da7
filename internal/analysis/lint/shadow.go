package lint

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// The first rule of an ACL that matches a packet decides. A rule is shadowed if earlier rules match all of its
// traffic, as "10: allow tcp" does for "20: deny tcp 22". checkACL computes the usage of each rule,
// and chooses the check in this file by that.

// ruleUsage classifies the traffic for which a rule is the first match.
type ruleUsage int

const (
	usedNever       ruleUsage = iota
	usedByFragments           // only for IP fragments, which have no ports
	usedByPackets
)

// computeUsage returns the usage of each rule index.
func (acl *analyzedACL) computeUsage(ctx context.Context) map[int]ruleUsage {
	out := map[int]ruleUsage{}
	for _, classes := range acl.classes {
		for _, class := range classes {
			if ctx.Err() != nil {
				return out
			}

			// Each step is an interval of headers, with the index of the first rule that matches it.
			first := traffic.Point(0)
			for _, step := range class.Rules {
				usage := usedByPackets
				if (traffic.Span{First: first, Last: step.Last}).OnlyFragments() {
					usage = usedByFragments
				}
				out[step.Value] = max(out[step.Value], usage)
				first = step.Last + 1
			}
		}
	}
	return out
}

const shadowedFix = "give the rule a lower number, or remove it"

// checkShadowedDeny warns about a deny or reject rule whose ports or ICMP types are all shadowed.
// Such a rule still blocks the fragments of its protocol.
func (l *linter) checkShadowedDeny(ctx context.Context, acl *analyzedACL, i int) {
	rule := acl.spec.Rules[i]
	shadowing := slices.DeleteFunc(acl.findFirstMatches(ctx, i), func(k int) bool { return k == i })
	hasPortsOrTypes := len(rule.Ports) > 0 || rule.ICMP != nil
	if rule.Action == model.Allow || !hasPortsOrTypes || len(shadowing) == 0 {
		return
	}
	l.addWarning(acl.resource, ruleField(i), acl.describeShadow(shadowing), shadowedFix)
}

// checkLateException warns about a deny rule that is meant as an exception to an allow rule, but comes after it.
// For example, rule 10 allows tcp 443 from anywhere, and rule 20 denies everything from one address.
// Rule 20 does match packets, but only those that the default denies anyway.
func (l *linter) checkLateException(ctx context.Context, acl *analyzedACL, i int) {
	rule := acl.spec.Rules[i]
	repeatsDefault := rule.Action == model.Deny && rule.Log == "" && acl.actionOf(reach.DefaultRule, rule.Direction) == model.Deny
	if !repeatsDefault || acl.remotes[i] == nil || acl.overridesLaterRule(ctx, i) {
		return
	}

	var allowing []int
	for _, k := range acl.findFirstMatches(ctx, i) {
		if ctx.Err() != nil {
			return
		}
		isWider := acl.remotes[k] == nil || !iputil.IsEmpty(iputil.Subtract(acl.remotes[k], acl.remotes[i]))
		containsRemotes := acl.remotes[k] == nil || iputil.IsEmpty(iputil.Subtract(acl.remotes[i], acl.remotes[k]))
		if acl.spec.Rules[k].Action == model.Allow && isWider && containsRemotes {
			allowing = append(allowing, k)
		}
	}

	if len(allowing) > 0 {
		l.addWarning(acl.resource, ruleField(i), acl.describeShadow(allowing), shadowedFix)
	}
}

// overridesLaterRule reports whether a later rule with another action matches some of the packets of rule i, which has remotes.
func (acl *analyzedACL) overridesLaterRule(ctx context.Context, i int) bool {
	rule := acl.spec.Rules[i]
	for k := i + 1; k < len(acl.spec.Rules); k++ {
		if ctx.Err() != nil {
			return false
		}
		later := acl.spec.Rules[k]
		if later.Direction != rule.Direction || later.Action == rule.Action || acl.traffic[k].Intersect(acl.traffic[i]).Empty() {
			continue
		}
		if acl.remotes[k] == nil || acl.remotes[k].Overlaps(acl.remotes[i]) {
			return true
		}
	}
	return false
}

// reportUnusedRule explains why rule i is never the first match.
func (l *linter) reportUnusedRule(ctx context.Context, acl *analyzedACL, i int) {
	shadowing := acl.findFirstMatches(ctx, i)
	if len(shadowing) == 0 && len(acl.spec.Rules[i].AddressGroups) > 0 {
		return // an empty group, such as a block list, may be filled later
	}

	for k := range i {
		if acl.isDuplicate(k, i) {
			l.addWarning(acl.resource, ruleField(i), fmt.Sprintf("duplicate of rule %d", acl.spec.Rules[k].Number), "remove one of them")
			return
		}
	}

	if len(shadowing) == 0 {
		l.addWarning(acl.resource, ruleField(i), "rule never matches: its CIDRs and tiers have no address in the protocol's family",
			"change the CIDRs, the tiers or the protocol, or remove the rule")
		return
	}
	l.addWarning(acl.resource, ruleField(i), acl.describeShadow(shadowing), shadowedFix)
}

// describeShadow returns the problem of a rule whose traffic the rules with these indexes match first.
func (acl *analyzedACL) describeShadow(indexes []int) string {
	var numbers []string
	for _, k := range indexes {
		numbers = append(numbers, strconv.Itoa(acl.spec.Rules[k].Number))
	}
	if len(numbers) == 1 {
		return "this rule has no effect: rule " + numbers[0] + " decides first"
	}
	return "this rule has no effect: rules " + joinWords(numbers) + " decide first"
}

// isDuplicate reports whether two rules have the same match and action.
func (acl *analyzedACL) isDuplicate(i, k int) bool {
	a := acl.spec.Rules[i]
	b := acl.spec.Rules[k]
	if a.Direction != b.Direction || a.Action != b.Action || !acl.traffic[i].Equal(acl.traffic[k]) {
		return false
	}
	if acl.remotes[i] == nil || acl.remotes[k] == nil {
		return acl.remotes[i] == acl.remotes[k]
	}
	return acl.remotes[i].Equal(acl.remotes[k])
}

// findFirstMatches returns the sorted indexes of the rules that are the first match for some of the
// traffic of rule i.
func (acl *analyzedACL) findFirstMatches(ctx context.Context, i int) []int {
	isFirstMatch := make([]bool, len(acl.spec.Rules))
	for _, class := range acl.classes[acl.spec.Rules[i].Direction] {
		if ctx.Err() != nil {
			return nil
		}
		if acl.remotes[i] != nil && !acl.remotes[i].Overlaps(class.Addresses) {
			continue
		}

		// Keep the deciding rule for the headers that rule i matches, and blank out the others with DefaultRule.
		matched := traffic.FirstMatch([]traffic.Layer[bool]{{Spans: acl.traffic[i].Spans(class.Family), Value: true}}, false)
		deciding := traffic.Join(class.Rules, matched, func(rule int, matched bool) int {
			if matched {
				return rule
			}
			return reach.DefaultRule
		})
		for _, step := range deciding {
			if step.Value != reach.DefaultRule {
				isFirstMatch[step.Value] = true
			}
		}
	}

	var out []int
	for k := range isFirstMatch {
		if isFirstMatch[k] {
			out = append(out, k)
		}
	}
	return out
}
