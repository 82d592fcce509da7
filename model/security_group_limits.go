package model

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Size limits on a VPC that has security groups. OVN evaluates one table of rules, so each rule of a
// group is intersected with each rule of the tiers' ACLs.
const (
	// MaxRulesWithGroups limits the rules per direction in the ACL of a stateful tier. Each needs a second OVN priority.
	MaxRulesWithGroups = 1800
	// MaxVPCGroupRules limits the rules of all groups. They have one priority, so rules with a member or
	// address in common share an OpenFlow flow. ovn-controller needs quadratic time to build that flow.
	MaxVPCGroupRules = 2000
	// MaxIntersections limits the overlapping pairs of a group's rule and an ACL's allow rule. A pair
	// with remote addresses counts once for each IP family.
	MaxIntersections = 5000
	// MaxGroupMatches is like MaxVPCMatches, for the groups' rules and their intersections.
	MaxGroupMatches = 200_000
	// MaxGroupsTimesTiers limits the port groups, of which each security group has one per tier.
	MaxGroupsTimesTiers = 5000
	// MaxIngressRulesTimesTiers limits the rows for opening packets, of which an ingress rule has one per tier and IP family.
	MaxIngressRulesTimesTiers = 20_000
	// MaxRulePairs limits the groups' rules multiplied by the ACLs' rules, and so the time to intersect them.
	// On the side where that gives the larger product, a rule counts once for each prefix outside of groups.
	MaxRulePairs = 1_000_000
)

// StatefulTiers returns the tiers of a VPC that can have members of security groups, by the name of their ACL.
func StatefulTiers(v View, vpc string) map[string][]*Resource {
	byACL := map[string][]*Resource{}
	for _, tier := range List(v, vpc, KindTier) {
		if acl := ACLOf(v, tier); acl != nil && !acl.Stateless {
			name := tier.Spec.(*TierSpec).ACL
			byACL[name] = append(byACL[name], tier)
		}
	}
	return byACL
}

// checkGroupLimits checks a VPC against the limits in this file, for Validator.Validate. They depend only on
// rules and tiers. For the limit that depends on the members, see member_limits.go.
func (v *Validator) checkGroupLimits(vpc string) {
	changed := v.lastInput(vpc, KindSecurityGroup, KindACL, KindAddressGroup, KindTier)
	if changed == nil || !HasSecurityGroups(v.view, vpc) {
		return
	}

	groups := List(v.view, vpc, KindSecurityGroup)
	v.checkDesignTotal(changed, len(groups)*v.view.Count(VPCID(vpc), IndexOf(KindTier)), MaxGroupsTimesTiers,
		"pairs of a security group and a tier",
		"merge tiers or groups, or split the VPC; each group counts for every tier, even without a member there")
	v.checkGrowth(changed, countGroupRules, MaxVPCGroupRules, "security group rules")
	if copies := countIngressRulesTimesTiers(v.view, vpc); v.Stored != nil && copies > countIngressRulesTimesTiers(v.Stored, vpc) {
		v.checkDesignTotal(changed, copies, MaxIngressRulesTimesTiers, "pairs of a security group's ingress rule and a tier",
			"merge tiers or rules, or split the VPC; each rule counts for every tier, even without a member there")
	}

	var groupRules []ResolvedRule
	for _, group := range groups {
		rules := group.Spec.(*SecurityGroupSpec).ResolveRules(v.view, vpc)
		v.checkGroupRuleMatches(changed, group, rules)
		groupRules = append(groupRules, rules...)
	}

	// Tiers with the same ACL share the intersections, but each tier has its own matches.
	var pairs, intersections, matches int
	byACL := StatefulTiers(v.view, vpc)
	for _, name := range sortedKeys(byACL) {
		aclRules := ACLOf(v.view, byACL[name][0]).ResolveRules(v.view, vpc)
		v.checkRulesWithGroups(changed, changed.siblingID(KindACL, name), aclRules)

		pairs += max(len(aclRules)*countLiteralPrefixes(groupRules), countLiteralPrefixes(aclRules)*len(groupRules))
		if pairs <= MaxRulePairs { // beyond this limit, intersecting would take too long
			rows, matchesPerTier := measureIntersections(v.view, aclRules, groupRules)
			intersections += rows
			matches += matchesPerTier * len(byACL[name])
		}
	}

	v.checkDesignTotal(changed, pairs, MaxRulePairs,
		"pairs of a security group rule and an ACL rule, counting each prefix in cidrs and tiers",
		"let tiers share an ACL, or move long lists of prefixes into address groups")
	v.checkDesignTotal(changed, intersections, MaxIntersections, "intersections of a security group rule with an ACL's allow rule",
		"let tiers share an ACL, which then counts once, or give the ACLs a few broad allow rules and leave the details to the groups")
	v.checkDesignTotal(changed, matches, MaxGroupMatches, "matches for security groups (prefixes x ports, for each tier)",
		"use fewer tiers, or fewer prefixes and ports in the rules of the groups, or split the VPC")
}

func countGroupRules(v View, vpc string) (count int) {
	for _, group := range List(v, vpc, KindSecurityGroup) {
		count += len(group.Spec.(*SecurityGroupSpec).Rules)
	}
	return count
}

func countIngressRulesTimesTiers(v View, vpc string) int {
	rules := 0
	for _, group := range List(v, vpc, KindSecurityGroup) {
		for _, rule := range group.Spec.(*SecurityGroupSpec).Rules {
			if rule.Direction != Egress {
				rules++
			}
		}
	}
	return rules * v.Count(VPCID(vpc), IndexOf(KindTier))
}

// countLiteralPrefixes counts the prefixes outside of groups, and at least one for each rule.
func countLiteralPrefixes(rules []ResolvedRule) (count int) {
	for _, rule := range rules {
		if len(rule.Remotes) == 0 {
			count++
		} else {
			count += max(len(rule.Remotes[0].Prefixes), 1)
		}
	}
	return count
}

// checkGroupRuleMatches applies MaxRuleMatches. It reports on the group if that is part of the input, and otherwise on changed.
func (v *Validator) checkGroupRuleMatches(changed, group *Resource, rules []ResolvedRule) {
	for i, rule := range rules {
		if matches := rule.countMatches(v.view); matches > MaxRuleMatches {
			problem := fmt.Sprintf("rule %d of %s has %d matches (prefixes x ports), but the limit is %d",
				rule.Number, group.ID(), matches, MaxRuleMatches)
			v.rejectEither(
				conflictSide{fieldRef{group, fieldpath.Index("spec.rules", i)}, diag.CodeLimit, problem},
				conflictSide{fieldRef{changed, "metadata.name"}, diag.CodeLimit, problem},
				"use fewer prefixes or ports, or split the rule")
		}
	}
}

// checkRulesWithGroups reports too many rules on the ACL if that is part of the input, and otherwise on changed.
func (v *Validator) checkRulesWithGroups(changed *Resource, acl ID, rules []ResolvedRule) {
	for _, rule := range rules {
		// Number 0 is a default action. It comes after all rules of its direction, so its Rank is their count.
		if rule.Number == 0 && rule.Rank > MaxRulesWithGroups {
			problem := fmt.Sprintf("%s has %d %s rules, but a VPC with security groups supports at most %d",
				acl, rule.Rank, rule.Direction, MaxRulesWithGroups)
			v.rejectEither(
				conflictSide{fieldRef{v.view.Get(acl), "spec.rules"}, diag.CodeLimit, problem},
				conflictSide{fieldRef{changed, "metadata.name"}, diag.CodeLimit, problem},
				"combine rules, for example with an address group")
		}
	}
}

// measureIntersections returns the usage of MaxIntersections by one ACL, and of MaxGroupMatches by each of its tiers.
func measureIntersections(v View, aclRules, groupRules []ResolvedRule) (rows, matches int) {
	for _, groupRule := range groupRules {
		matches += groupRule.countMatches(v)
		for _, aclRule := range aclRules {
			both, overlap := aclRule.Intersect(groupRule.Selector)
			if !overlap || aclRule.Action != Allow {
				continue
			}

			matches += both.countMatches(v)
			if len(both.Remotes) == 0 {
				rows++
			} else {
				rows += len(both.Families())
			}
		}
	}
	return rows, matches
}

// countMatches returns the prefixes multiplied by the port matches. A security group counts as one
// prefix here, and checkMemberLimits counts its members.
func (s Selector) countMatches(v View) int {
	prefixes := s.countRemotes(func(group ID) int { return len(prefixesOf(v.Get(group))) })
	return prefixes * countPortMatches(s.Ports)
}

// countRemotes returns the number of prefixes in the largest remote, and at least 1. An empty group counts as one prefix.
func (s Selector) countRemotes(sizeOf func(group ID) int) int {
	prefixes := 1
	for _, remote := range s.Remotes {
		count := len(remote.Prefixes)
		for _, id := range remote.Groups {
			count += max(sizeOf(id), 1)
		}
		prefixes = max(prefixes, count)
	}
	return prefixes
}
