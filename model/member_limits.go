package model

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file limits the OpenFlow flows that a VPC's security groups need on one hypervisor. Unlike the limits in
// security_group_limits.go, this one grows with the members, the attachments in the groups. Validator.Validate
// calls checkMemberLimits, which chooses the preconditions. memberUsage does the counting.

// The OpenFlow flows for security groups depend on the members in two ways. A rule has flows for each
// address behind its remote groups, and for each member that runs on the hypervisor. It has them once
// for each tier with such a member, and none elsewhere. The copy of an ingress rule for opening packets is
// different: every hypervisor from which a guest can send to the members has its flows.
const (
	// MaxHypervisorMatches limits the matches for a VPC's security groups on a hypervisor that runs
	// any GuestsPerHypervisor of the members. A match costs two flows. The limit applies separately to the copies.
	MaxHypervisorMatches = 200_000
	// GuestsPerHypervisor is the number of members to which MaxHypervisorMatches applies. With more
	// members on one hypervisor, the flows grow at most in proportion.
	GuestsPerHypervisor = 32

	// growthStep is the number of addresses by which a group can grow unnoticed by concurrent changes.
	// A larger step makes conflicts rarer, but more VPCs count as near the limit, where all new members conflict.
	growthStep = 64
	// spareAddresses is the growth of every group for which a change must leave room, unless it
	// has a precondition on the members. It allows for one growthStep, and as much again from writers in progress.
	spareAddresses = 2 * growthStep
)

// indexGrowth lists no resources. It exists for its token, a value that is stored with the VPC. A plan that reads an
// index has a precondition on its token: the commit fails if another writer has replaced the token. See checkMemberLimits.
const indexGrowth Index = "growth"

// indexMemberAddresses counts the addresses of a security group's members. allowedAddresses and
// virtual IPs are not in the group's address sets.
const indexMemberAddresses Index = "member addresses"

// indexMembersIn counts the members of a security group in one tier.
func indexMembersIn(tier string) Index { return Index("members in " + tier) }

// indexMembersWith counts the attachments of a VPC that have exactly this number of security groups.
func indexMembersWith(groups int) Index { return Index(fmt.Sprintf("members with %d groups", groups)) }

// memberCounts returns what a resource adds to the three indexes above, by index key. A Graph keeps
// only their sums, so that no check has to list the members. They have no tokens.
func memberCounts(r *Resource) map[string]int {
	spec, ok := r.Spec.(*AttachmentSpec)
	if !ok || len(spec.SecurityGroups) == 0 {
		return nil
	}

	counts := map[string]int{indexKey(VPCID(r.Scope()), indexMembersWith(len(spec.SecurityGroups))): 1}
	for _, name := range spec.SecurityGroups {
		group := r.siblingID(KindSecurityGroup, name)
		counts[indexKey(group, indexMemberAddresses)] = max(len(spec.Addresses), 1) // it may not be allocated yet
		counts[indexKey(group, indexMembersIn(spec.Tier))] = 1
	}
	return counts
}

// checkMemberLimits applies MaxHypervisorMatches. A VPC that already exceeds it may still change, as long as its
// matches do not increase.
//
// Suppose that Alice and Bob each add a member at the same moment. Neither plan sees the other's member, so
// together they could exceed the limit. If both had preconditions on all members and rules (see View), one of them
// would always have to plan again, even in a small VPC. The preconditions therefore depend on the situation:
//
//  1. Every change has a precondition on the token of indexGrowth. Usually that is all, and both commit: each has
//     checked that the VPC would still fit if every group gained spareAddresses.
//  2. If Alice takes a group past a multiple of growthStep addresses, or has an attachment with more groups
//     than any before, she may use up the room that Bob relies on. She also requires that the rules are
//     unchanged, and replaces the token, so that Bob plans again.
//  3. If Alice leaves no room for spareAddresses, she does the same, and also requires that the members are unchanged.
func (v *Validator) checkMemberLimits(vpc string) {
	cause := v.memberMatchesCause(vpc)
	if cause.r == nil || v.Stored == nil {
		return
	}
	if len(v.diags.FilterByCode(diag.CodeLimit)) > 0 {
		return // counting could take very long in a VPC that exceeds the other limits
	}

	desired := memberUsage{view: WithoutPreconditions(v.view), vpc: vpc}
	if !HasSecurityGroups(desired.view, vpc) {
		return
	}
	stored := memberUsage{view: v.Stored, vpc: vpc}
	grown := memberUsage{view: desired.view, vpc: vpc, assumesGrowth: true}

	// Case 1. Here and below, v.view.Count is called only for its precondition.
	v.view.Count(VPCID(vpc), indexGrowth)

	// Cases 2 and 3.
	isNearLimit := grown.countMatches() > MaxHypervisorMatches
	if isNearLimit || desired.isStepAbove(stored) {
		v.Invalidated = append(v.Invalidated, Ref{To: VPCID(vpc), Index: indexGrowth})
		for _, kind := range []Kind{KindSecurityGroup, KindACL, KindAddressGroup, KindTier} {
			v.view.Count(VPCID(vpc), IndexOf(kind))
		}
	}
	if !isNearLimit {
		return
	}

	// Case 3.
	for _, tier := range List(v.view, vpc, KindTier) {
		v.view.Count(tier.ID(), IndexMembers)
	}

	if matches := desired.countMatches(); matches > MaxHypervisorMatches && matches > stored.countMatches() {
		problem := fmt.Sprintf("the VPC's security groups would need %d matches on a hypervisor, but the limit is %d",
			matches, MaxHypervisorMatches)
		v.reject(cause, diag.CodeLimit, problem,
			"use fewer rules, or name tiers or cidrs instead of large groups: a remote group counts once for each address of its members")
	}
}

// memberMatchesCause returns the input that may raise the usage of MaxHypervisorMatches, if any.
func (v *Validator) memberMatchesCause(vpc string) fieldRef {
	for _, r := range slices.Backward(v.input[vpc]) {
		if addsMemberAddresses(v.Previous(r.ID()), r) {
			return fieldRef{r, "spec.securityGroups"}
		}
	}
	if r := v.lastInput(vpc, KindSecurityGroup, KindACL); r != nil {
		return fieldRef{r, "spec.rules"}
	}
	return fieldRef{v.lastInput(vpc, KindAddressGroup, KindTier), "spec"}
}

// addsMemberAddresses reports whether a change adds addresses to a security group. before is nil for a creation.
func addsMemberAddresses(before, after *Resource) bool {
	spec, ok := after.Spec.(*AttachmentSpec)
	if !ok || len(spec.SecurityGroups) == 0 {
		return false
	}
	if before == nil || ChangesTier(before, after) { // a group has its rows once for each tier with members
		return true
	}

	old := before.Spec.(*AttachmentSpec)
	isNew := func(group string) bool { return !slices.Contains(old.SecurityGroups, group) }
	return len(spec.Addresses) > len(old.Addresses) || slices.ContainsFunc(spec.SecurityGroups, isNew)
}

// memberUsage measures the usage of MaxHypervisorMatches by one VPC.
type memberUsage struct {
	view View
	vpc  string
	// assumesGrowth adds spareAddresses to every group, and gives it members in every tier.
	assumesGrowth bool
}

// isStepAbove reports whether a group has grown past a multiple of growthStep addresses, or an attachment has
// more groups than any had before. This is case 2 of checkMemberLimits.
func (u memberUsage) isStepAbove(before memberUsage) bool {
	for _, group := range List(u.view, u.vpc, KindSecurityGroup) {
		if u.countAddresses(group.ID())/growthStep > before.countAddresses(group.ID())/growthStep {
			return true
		}
	}
	return u.mostGroupsPerMember() > before.mostGroupsPerMember()
}

// mostGroupsPerMember returns the largest number of security groups of an attachment, and at least 1.
func (u memberUsage) mostGroupsPerMember() int {
	groups := MaxGroupsPerAttachment
	for groups > 1 && u.view.Count(VPCID(u.vpc), indexMembersWith(groups)) == 0 {
		groups--
	}
	return groups
}

// countAddresses returns the size of the address sets of an address group or security group.
func (u memberUsage) countAddresses(group ID) int {
	if group.Kind == KindAddressGroup {
		return len(prefixesOf(u.view.Get(group)))
	}
	addresses := u.view.Count(group, indexMemberAddresses)
	if u.assumesGrowth {
		addresses += spareAddresses
	}
	return addresses
}

// countLocalMembers returns how many of the members in an index can run on the hypervisor.
func (u memberUsage) countLocalMembers(of ID, index Index) int {
	if u.assumesGrowth {
		return GuestsPerHypervisor
	}
	return min(u.view.Count(of, index), GuestsPerHypervisor)
}

// countMatches returns the usage of MaxHypervisorMatches.
func (u memberUsage) countMatches() int {
	groupRules := map[ID][]ResolvedRule{}
	for _, group := range List(u.view, u.vpc, KindSecurityGroup) {
		groupRules[group.ID()] = group.Spec.(*SecurityGroupSpec).ResolveRules(u.view, u.vpc)
	}
	return max(u.countLocalMatches(groupRules), u.countOpeningMatches(groupRules))
}

// countOpeningMatches returns the matches of the rows for opening packets, which do not depend on where the members run.
// These rows see only new connections, so two of their flows make one match.
func (u memberUsage) countOpeningMatches(groupRules map[ID][]ResolvedRule) int {
	tiers := List(u.view, u.vpc, KindTier)
	flows := 0

	// The members are counted by group, so each is assumed to be in the tier with the most rejections.
	rejectionsPerAddress := 0
	for _, sharing := range StatefulTiers(u.view, u.vpc) {
		rejections := u.measureDenyRules(ListShadowedRejections(ACLOf(u.view, sharing[0]).ResolveRules(u.view, u.vpc)))
		rejectionsPerAddress = max(rejectionsPerAddress, rejections.perMember)
		flows += len(sharing) * rejections.shared
	}

	for group, rules := range groupRules {
		tiersWithMembers := 0
		for _, tier := range tiers {
			tiersWithMembers += min(u.view.Count(group, indexMembersIn(tier.Metadata.Name)), 1)
		}

		// Each address of a member has two flows that drop packets, those that reject, and one for each rule.
		addresses := u.countAddresses(group)
		flows += (2 + rejectionsPerAddress) * addresses
		for _, rule := range rules {
			if rule.Direction == Ingress {
				flows += addresses + tiersWithMembers*(rule.countRemotes(u.countAddresses)+countPortMatches(rule.Ports))
			}
		}
	}
	return flows / 2
}

// countLocalMatches returns an upper bound for the matches on a hypervisor with GuestsPerHypervisor members.
// Each of them brings the rows of its groups in its tier, and the deny rules of that tier. Members
// share these rows, so the bound is the sum of the most expensive ones.
func (u memberUsage) countLocalMatches(groupRules map[ID][]ResolvedRule) int {
	var tierPrefixes []netip.Prefix
	for _, tier := range List(u.view, u.vpc, KindTier) {
		tierPrefixes = append(tierPrefixes, prefixesOf(tier)...)
	}
	inside := iputil.SetOf(tierPrefixes)

	var ofTiers, ofGroupsInTiers []int
	for _, tiers := range StatefulTiers(u.view, u.vpc) {
		aclRules := ACLOf(u.view, tiers[0]).ResolveRules(u.view, u.vpc)
		denied := u.measureDenyRules(aclRules)
		for _, tier := range tiers {
			ofTiers = append(ofTiers, denied.matches(u.countLocalMembers(tier.ID(), IndexMembers)))
		}

		allowRules := u.listAllowRules(aclRules, inside)
		for group, rules := range groupRules {
			allowed := u.measureGroupRules(rules, allowRules)
			for _, tier := range tiers {
				members := u.countLocalMembers(group, indexMembersIn(tier.Metadata.Name))
				ofGroupsInTiers = append(ofGroupsInTiers, allowed.matches(members))
			}
		}
	}

	return sumLargest(ofTiers, GuestsPerHypervisor) + sumLargest(ofGroupsInTiers, GuestsPerHypervisor*u.mostGroupsPerMember())
}

// rowCost is the cost of the ACL rows of one port group, on one hypervisor.
type rowCost struct {
	shared    int // matches that all local members share
	perMember int // matches for each local member
}

func (c rowCost) matches(localMembers int) int {
	if localMembers == 0 {
		return 0
	}
	return c.shared + c.perMember*localMembers
}

// allowRule is an allow rule of an ACL.
type allowRule struct {
	Selector
	// isExternal is set if the rule names only addresses outside the tiers. OVN then drops the
	// addresses of members from an intersection with the rule.
	isExternal bool
}

// listAllowRules returns the allow rules of an ACL. inside holds the prefixes of all tiers.
func (u memberUsage) listAllowRules(aclRules []ResolvedRule, inside *netipx.IPSet) (rules []allowRule) {
	for _, rule := range aclRules {
		if rule.Action != Allow {
			continue
		}

		isExternal := false
		for _, remote := range rule.Remotes { // at most one
			prefixes := slices.Clone(remote.Prefixes)
			for _, group := range remote.Groups {
				prefixes = append(prefixes, prefixesOf(u.view.Get(group))...)
			}
			isExternal = iputil.IsEmpty(iputil.Intersect(iputil.SetOf(prefixes), inside))
		}
		rules = append(rules, allowRule{rule.Selector, isExternal})
	}
	return rules
}

// measureGroupRules returns the cost of a group's rules and of their intersections with an ACL.
// OVN matches the members, addresses and ports of such a row separately, so their numbers add up
// (ovs-fields(7), "Conjunctive match fields").
func (u memberUsage) measureGroupRules(groupRules []ResolvedRule, aclRules []allowRule) rowCost {
	var cost rowCost
	addRow := func(s Selector, sizeOf func(group ID) int) {
		cost.shared += s.countRemotes(sizeOf) + countPortMatches(s.Ports)
		cost.perMember += len(s.Families())
	}
	withoutMembers := func(group ID) int { return len(prefixesOf(u.view.Get(group))) }

	for _, groupRule := range groupRules {
		addRow(groupRule.Selector, u.countAddresses)
		for _, aclRule := range aclRules {
			both, overlap := aclRule.Intersect(groupRule.Selector)
			switch {
			case overlap && aclRule.isExternal:
				addRow(both, withoutMembers)
			case overlap:
				addRow(both, u.countAddresses)
			}
		}
	}
	return cost
}

// measureDenyRules returns the cost of the copies of an ACL's deny and reject rules that apply to members.
// Such a rule matches its ports or any fragment, so OVN repeats its flows for each of these alternatives.
func (u memberUsage) measureDenyRules(aclRules []ResolvedRule) rowCost {
	var cost rowCost
	for _, rule := range aclRules {
		if rule.Action == Allow {
			continue
		}

		alternatives := 1
		if len(rule.Ports) > 0 || rule.ICMP != nil {
			alternatives += countPortMatches(rule.Ports)
		}
		cost.shared += alternatives * rule.countRemotes(u.countAddresses)
		cost.perMember += alternatives * len(rule.Families())
	}
	return cost
}

// sumLargest returns the sum of the n largest values. It sorts the slice.
func sumLargest(values []int, n int) int {
	slices.Sort(values)
	sum := 0
	for _, value := range values[max(len(values)-n, 0):] {
		sum += value
	}
	return sum
}
