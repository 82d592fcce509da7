package reach

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// FindNarrowedRules returns the rules and defaults of a VPC that allow traffic, and that a change removes
// or narrows. It compares the traffic for which each is the first match. So it also finds a rule that is
// narrowed by an earlier deny, a smaller address group, another ACL on a tier or other groups on an
// attachment. It ignores a rule that only moves or widens.
//
// The keys have the numbers from before the change, and no position in a file.
func FindNarrowedRules(ctx context.Context, vpc string, before, after model.View) (map[api.Decision]api.RuleChange, error) {
	old := newRuleCompiler(vpc, before)
	planned := newRuleCompiler(vpc, after)
	for id, prefixes := range old.groupPrefixes {
		if id.Kind == model.KindSecurityGroup { // a member that leaves does not narrow the rules that name its group
			planned.groupPrefixes[id] = prefixes
		}
	}

	changes := map[api.Decision]api.RuleChange{}
	for id, successors := range listSuccessors(vpc, before, after) {
		list, err := old.compileList(id)
		if err != nil {
			return nil, err
		}
		fates := ruleFates{}
		for _, ids := range successors {
			successor, err := planned.compileList(ids...)
			if err != nil {
				return nil, err
			}
			if len(successors) == 1 && list.hasSameRules(successor) {
				continue
			}
			if err := list.traceFates(ctx, successor, fates); err != nil {
				return nil, err
			}
			if isAdditional := id.Kind == model.KindACL && len(ids) > 0 && ids[0].Kind != id.Kind; !isAdditional {
				if err := list.markGone(ctx, successor, fates); err != nil {
					return nil, err
				}
			}
		}
		for rule, fate := range fates {
			if change, isChanged := fate.classify(); isChanged {
				changes[rule] = change
			}
		}
	}
	return changes, nil
}

// listSuccessors returns each ACL and security group, and the filters that get its traffic after the change.
// A filter is an ACL, the groups of one attachment, or nothing if a tier is deleted.
func listSuccessors(vpc string, before, after model.View) map[model.ID][][]model.ID {
	successors := map[model.ID][][]model.ID{}
	add := func(id model.ID, successor ...model.ID) {
		if !slices.ContainsFunc(successors[id], func(known []model.ID) bool { return slices.Equal(known, successor) }) {
			successors[id] = append(successors[id], successor)
		}
	}
	aclOf := func(tier *model.Resource) model.ID {
		return model.ID{Kind: model.KindACL, VPC: vpc, Name: tier.Spec.(*model.TierSpec).ACL}
	}
	for _, tier := range model.List(before, vpc, model.KindTier) {
		if planned := after.Get(tier.ID()); planned != nil {
			add(aclOf(tier), aclOf(planned))
		} else {
			add(aclOf(tier))
		}
	}
	groups := model.List(before, vpc, model.KindSecurityGroup)
	for _, group := range groups {
		for _, member := range before.Referrers(group.ID(), model.IndexOf(model.KindAttachment)) {
			if planned := after.Get(member.ID()); planned != nil {
				add(group.ID(), findGroupSuccessor(group.ID(), planned)...)
			}
		}
	}
	for _, group := range model.List(after, vpc, model.KindSecurityGroup) {
		for _, member := range after.Referrers(group.ID(), model.IndexOf(model.KindAttachment)) {
			// The first groups of an attachment narrow the ACL of its tier.
			if old := before.Get(member.ID()); old != nil && len(old.Spec.(*model.AttachmentSpec).SecurityGroups) == 0 {
				tier := before.Get(model.ID{Kind: model.KindTier, VPC: vpc, Name: old.Spec.(*model.AttachmentSpec).Tier})
				add(aclOf(tier), listGroupsOf(member)...)
			}
		}
	}
	for _, r := range slices.Concat(model.List(before, vpc, model.KindACL), groups) {
		if successors[r.ID()] == nil {
			add(r.ID(), r.ID())
		}
	}
	return successors
}

// findGroupSuccessor returns the filter that takes the place of a group for a former or remaining member.
func findGroupSuccessor(group model.ID, attachment *model.Resource) []model.ID {
	groups := listGroupsOf(attachment)
	switch {
	case slices.Contains(groups, group):
		return []model.ID{group}
	case len(groups) == 0:
		return []model.ID{{Kind: model.KindACL, VPC: group.VPC, Name: model.ACLDefaultAllow}}
	}
	return groups
}

func listGroupsOf(attachment *model.Resource) (ids []model.ID) {
	for _, name := range attachment.Spec.(*model.AttachmentSpec).SecurityGroups {
		ids = append(ids, model.ID{Kind: model.KindSecurityGroup, VPC: attachment.Scope(), Name: name})
	}
	return ids
}

// ruleFate says what becomes of a rule that allows traffic.
type ruleFate struct {
	isKept, isLost bool // some of its traffic is still allowed; some is not
	isGone         bool // a successor has no new or equal rule that covers it
}

func (f ruleFate) classify() (change api.RuleChange, isChanged bool) {
	switch {
	case f.isLost && f.isKept:
		return api.RuleNarrowed, true
	case f.isLost:
		return api.RuleRemoved, true
	case f.isKept:
		return api.RuleReplaced, f.isGone
	}
	return api.RuleRemoved, f.isGone // the rule was never the first match
}

// ruleFates has the fates of the rules of one ACL or security group.
type ruleFates map[api.Decision]*ruleFate

func (f ruleFates) of(rule compiledRule) *ruleFate {
	d := rule.origins[0].describe(rule.direction, rule.action)
	if f[d] == nil {
		f[d] = &ruleFate{}
	}
	return f[d]
}

// traceFates adds to fates how a successor treats the traffic of each rule that allows.
func (acl *compiledACL) traceFates(ctx context.Context, successor *compiledACL, fates ruleFates) error {
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		matches, err := acl.pairFirstMatches(ctx, successor, d)
		if err != nil {
			return err
		}
		for pair := range matches {
			switch {
			case !acl.allows(pair.before, d):
			case successor.allows(pair.after, d):
				fates.of(acl.ruleAt(pair.before, d)).isKept = true
			default:
				fates.of(acl.ruleAt(pair.before, d)).isLost = true
			}
		}
	}
	return nil
}

// markGone adds to fates which rules have no counterpart in a successor that replaces them.
func (acl *compiledACL) markGone(ctx context.Context, successor *compiledACL, fates ruleFates) error {
	added := slices.DeleteFunc(slices.Clone(successor.rules), func(r compiledRule) bool {
		return slices.ContainsFunc(acl.rules, r.hasSameEffect)
	})
	for _, rule := range acl.rules {
		if rule.action != model.Allow || slices.ContainsFunc(successor.rules, rule.hasSameEffect) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if !slices.ContainsFunc(added, rule.isCoveredBy) {
			fates.of(rule).isGone = true
		}
	}
	return nil
}

// rulePair has the indexes of two rules, or DefaultRule.
type rulePair struct{ before, after int }

// pairFirstMatches returns the pairs of rules of two lists that are the first match for the same packet.
func (acl *compiledACL) pairFirstMatches(ctx context.Context, other *compiledACL, d model.Direction) (map[rulePair]bool, error) {
	everywhere := iputil.SetOf(defaultPrefixes())
	otherClasses := other.classifyRemotes(everywhere, d)
	pairs := map[rulePair]bool{}
	for _, class := range acl.classifyRemotes(everywhere, d) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		for _, otherClass := range otherClasses {
			if !class.Addresses.Overlaps(otherClass.Addresses) {
				continue
			}
			for _, step := range traffic.Join(class.Rules, otherClass.Rules, func(a, b int) rulePair { return rulePair{a, b} }) {
				pairs[step.Value] = true
			}
		}
	}
	return pairs, nil
}

// isCoveredBy reports whether another rule has the same effect on at least the packets of r.
func (r compiledRule) isCoveredBy(other compiledRule) bool {
	if r.action != other.action || r.direction != other.direction || !r.traffic.Minus(other.traffic).Empty() {
		return false
	}
	if other.anyRemote || r.anyRemote {
		return other.anyRemote
	}
	return iputil.IsEmpty(iputil.Subtract(iputil.SetOfRanges(r.remotes), iputil.SetOfRanges(other.remotes)))
}
