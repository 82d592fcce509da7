package analysis

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// This file keeps an attach cheap in a VPC with expectations. Change.affectsExpectations calls membersMayViolate,
// which tries to show that the expectations still hold without reading all members of security groups.
//
// Take the expectation "group/web cannot reach group/db", and a new member of "web". The expectation is unsettled
// until a step has shown that it still holds. Its counterpart is the other end, "db". The member's twins are existing
// members that no rule can tell from it: they have the same profile (member_profile.go).
//
// A read through c.Before or c.After becomes a precondition: the transaction fails if another writer changes the result first.
// A read through model.WithoutPreconditions does not. "An allow" and "a deny" are expectations that traffic passes or does not.

func isMember(attachment *model.Resource) bool {
	return attachment != nil && len(attachmentSpec(attachment).SecurityGroups) > 0
}

// changesMember reports whether the change of an attachment affects the members of security groups.
func (c Change) changesMember(id model.ID) bool {
	before := c.Before.Get(id)
	after := c.After.Get(id)
	if !isMember(before) || !isMember(after) {
		return isMember(before) || isMember(after)
	}

	old := attachmentSpec(before)
	spec := attachmentSpec(after)
	return old.IsEnabled() != spec.IsEnabled() || old.Tier != spec.Tier ||
		!slices.Equal(old.Addresses, spec.Addresses) || !slices.Equal(old.SecurityGroups, spec.SecurityGroups)
}

// changesOnlyOwnTraffic reports whether a resource is a changed member, and the change affects only its own addresses.
func (c Change) changesOnlyOwnTraffic(id model.ID) bool {
	return id.Kind == model.KindAttachment && c.changesMember(id) && !c.changesForwarding(id)
}

// membersMayViolate reports whether changing some members may make an expectation fail. If it returns
// true, the caller must verify the whole VPC, which takes long and conflicts with every attach.
//
// A packet between two guests depends on the groups of those two, and not on other members. A policy that
// lacks most members therefore suffices. There are two steps:
//
//  1. Many expectations can be verified without any other member; see listUnsettled.
//  2. The others are verified against the members at the other end; see holdWithCounterparts. Those members become
//     preconditions, unless the changed member is like two existing ones; see hasTwins.
func (c Change) membersMayViolate(ctx context.Context, ids []model.ID, expectations []*model.Resource) bool {
	var created, changed []model.ID
	for _, id := range ids {
		if c.Before.Get(id) == nil {
			created = append(created, id)
		} else {
			changed = append(changed, id)
		}
	}
	if namesAnyAddress(expectations, c.listAddresses(ids)) || c.mayRemoveFamily(changed, expectations) {
		return true
	}

	// A member that other resources use, such as a backend, also gets traffic for other addresses than its own.
	// backendsMayViolate checks that traffic for the members of a backend group.
	floatingIPs := model.List(c.After, c.VPC, model.KindFloatingIP)
	inputs := readNamedInputs(c.After, c.VPC, slices.Concat(floatingIPs, listAnnouncedRouters(c.After, c.VPC)))
	classifier := newMemberClassifier(inputs)
	if slices.ContainsFunc(changed, classifier.isUnique) {
		return true
	}

	resources := model.SortUnique(slices.Concat(inputs, getExisting(c.After, ids)))
	policy, err := compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, resources)
	if err != nil || policy == nil {
		return true
	}

	// Only the client of a load balancer depends on its backend group. Other members must not conflict with its attaches.
	if calls, _ := findInvolved(policy, listCalls(expectations, inputs), c.listAddresses(ids)); len(calls) > 0 {
		resources = expandBackendGroups(c.After, resources)
		if policy, err = compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, resources); err != nil {
			return true
		}
	}

	unsettled, err := c.listUnsettled(ctx, policy, resources, expectations, c.listAddresses(created), c.listAddresses(changed))
	if err != nil {
		return true
	}
	if len(unsettled) == 0 {
		return false
	}

	// The way to an address can lead through a gateway or a peer, which may tell twins apart.
	var byAddress, byName []*model.Resource
	for _, r := range unsettled {
		if len(model.ListExpectedAddresses(r)) > 0 {
			byAddress = append(byAddress, r)
		} else {
			byName = append(byName, r)
		}
	}
	addresses := c.listAddresses(ids)
	_, addressCounterparts := findInvolved(policy, byAddress, addresses)
	_, nameCounterparts := findInvolved(policy, byName, c.listAddresses(c.listWithoutTwins(ids, classifier)))
	c.addCounterpartPreconditions(slices.Concat(addressCounterparts, nameCounterparts))

	// A member with twins needs no preconditions, but must be checked. If an expectation already fails for the twins, the
	// new member makes it fail for more packets.
	_, counterparts := findInvolved(policy, unsettled, addresses)
	return !c.holdWithCounterparts(ctx, resources, unsettled, addresses, counterparts)
}

// listAddresses returns the addresses that some attachments have before or after the change.
func (c Change) listAddresses(ids []model.ID) (addresses []netip.Addr) {
	for _, r := range slices.Concat(getExisting(c.Before, ids), getExisting(c.After, ids)) {
		addresses = append(addresses, attachmentSpec(r).Addresses...)
	}
	return addresses
}

func namesAnyAddress(expectations []*model.Resource, addresses []netip.Addr) bool {
	for _, r := range expectations {
		for _, named := range model.ListExpectedAddresses(r) {
			if slices.Contains(addresses, named) {
				return true
			}
		}
	}
	return false
}

// findInvolved returns the expectations that have one of the addresses at an end, and their counterparts.
func findInvolved(policy *reach.Policy, expectations []*model.Resource,
	addresses []netip.Addr) (involved []*model.Resource, counterparts []model.ID) {
	for _, r := range expectations {
		if ids, isInvolved := policy.FindCounterparts(r, addresses); isInvolved {
			involved = append(involved, r)
			counterparts = append(counterparts, ids...)
		}
	}
	return involved, counterparts
}

// listUnsettled returns the expectations that may fail, as far as a policy without the other members can tell.
// The policy is compiled from resources. created has the addresses of new members, and changed those of the others.
//
// The policy takes the missing members for addresses without groups. That is good enough in three cases:
//
//   - The other end has no members, or only members that the policy knows.
//   - An allow names no group, and the member is new. Its address was free, so the groups of the other
//     members already had to allow it. Groups only allow, so they do not deny more now.
//   - A deny names no group, and holds even if no attachment has groups.
func (c Change) listUnsettled(ctx context.Context, policy *reach.Policy, resources, expectations []*model.Resource,
	created, changed []netip.Addr) ([]*model.Resource, error) {
	// withGroups are verified with the policy as it is, and withoutGroups with all memberships removed.
	var unsettled, withGroups, withoutGroups []*model.Resource
	for _, r := range expectations {
		spec := r.Spec.(*model.ExpectationSpec)
		ofCreated, involvesCreated := policy.FindCounterparts(r, created)
		ofChanged, involvesChanged := policy.FindCounterparts(r, changed)
		switch {
		case !involvesCreated && !involvesChanged: // the members are at neither end
		case len(ofCreated) == 0 && len(ofChanged) == 0: // the first case above
			withGroups = append(withGroups, r)
		case spec.NamesGroup():
			unsettled = append(unsettled, r)
		case spec.Expect == model.Deny: // the third case
			withoutGroups = append(withoutGroups, r)
		case len(ofChanged) == 0: // the second case
			withGroups = append(withGroups, r)
		default:
			unsettled = append(unsettled, r)
		}
	}

	failing, err := listFailing(ctx, policy, withGroups)
	if err != nil {
		return nil, err
	}
	unsettled = append(unsettled, failing...)
	if len(withoutGroups) == 0 {
		return unsettled, nil
	}

	unfiltered, err := compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, removeMemberships(resources))
	if err != nil {
		return nil, err
	}
	failing, err = listFailing(ctx, unfiltered, withoutGroups)
	if err != nil {
		return nil, err
	}
	return append(unsettled, failing...), nil
}

// listFailing returns the expectations that do not hold. All must belong to the policy's VPC.
func listFailing(ctx context.Context, policy *reach.Policy, expectations []*model.Resource) (failing []*model.Resource, err error) {
	verdicts, err := policy.Verify(ctx, expectations)
	if err != nil {
		return nil, err
	}
	for i, v := range verdicts {
		if !v.Holds {
			failing = append(failing, expectations[i])
		}
	}
	return failing, nil
}

// listWithoutTwins returns those of the changed members that are not like two existing members; see hasTwins.
func (c Change) listWithoutTwins(ids []model.ID, classifier *memberClassifier) (rest []model.ID) {
	hasTwins := map[memberProfile]bool{}
	for _, id := range ids {
		before := c.Before.Get(id)
		after := c.After.Get(id)
		if !isMember(after) || classifier.isUnique(id) {
			rest = append(rest, id)
			continue
		}

		profile := classifier.classify(after)
		if _, isKnown := hasTwins[profile]; !isKnown {
			hasTwins[profile] = c.hasTwins(after, classifier)
		}

		// No twin stands for a released address, which no group filters any more.
		releasesAddress := before != nil && !slices.Equal(attachmentSpec(before).Addresses, attachmentSpec(after).Addresses)
		if !hasTwins[profile] || releasesAddress {
			rest = append(rest, id)
		}
	}
	return rest
}

// hasTwins reports whether two unchanged members have the same profile as a member. An expectation that held
// for those twins then holds for the member too. It takes two, so that their traffic with each other
// stands for the member's traffic with them.
//
// Only the twins get preconditions. Suppose that Alice adds web-3, a twin of web-1 and web-2, while Bob adds db-1.
// Bob does not see web-3, but his check covers web-1 and web-2, so its result is true of web-3 too.
func (c Change) hasTwins(member *model.Resource, classifier *memberClassifier) bool {
	// A twin is in all of the member's groups, so it suffices to search the smallest.
	view := model.WithoutPreconditions(c.After)
	attachments := model.IndexOf(model.KindAttachment)
	smallest := slices.MinFunc(attachmentSpec(member).SecurityGroups, func(a, b string) int {
		return view.Count(c.groupID(a), attachments) - view.Count(c.groupID(b), attachments)
	})

	profile := classifier.classify(member)
	var twins []model.ID
	for _, other := range view.Referrers(c.groupID(smallest), attachments) {
		id := other.ID()
		if classifier.isUnique(id) || classifier.classify(other) != profile {
			continue
		}
		if model.EqualSpecs(model.WithoutPreconditions(c.Before).Get(id), other) {
			twins = append(twins, id)
		}
		if len(twins) == 2 {
			getExisting(c.After, twins) // adds the preconditions
			return true
		}
	}
	return false
}

func (c Change) groupID(name string) model.ID {
	return model.ID{Kind: model.KindSecurityGroup, VPC: c.VPC, Name: name}
}

// indexOfMembers returns the index that lists the members of a security group or a tier.
func indexOfMembers(id model.ID) model.Index {
	if id.Kind == model.KindTier {
		return model.IndexMembers
	}
	return model.IndexOf(model.KindAttachment)
}

// addCounterpartPreconditions makes the transaction require that the members of some security groups and tiers are unchanged.
//
// Suppose that "web" must not reach "db", and that both groups are empty.
// Alice adds a member to "web", and finds "db" empty. Bob adds one to "db", and finds "web" empty.
// Without the precondition both would commit, and nobody would have checked the pair.
func (c Change) addCounterpartPreconditions(counterparts []model.ID) {
	for _, id := range counterparts {
		c.After.Count(id, indexOfMembers(id))
	}
}

// holdWithCounterparts reports whether the expectations hold for the traffic of some addresses. The policy has the
// resources, and the members of some security groups and tiers. One member of each profile stands for the others.
// It adds no preconditions on those members; see addCounterpartPreconditions.
func (c Change) holdWithCounterparts(ctx context.Context, resources, expectations []*model.Resource,
	addresses []netip.Addr, counterparts []model.ID) bool {
	classifier := newMemberClassifier(resources)
	isRepresented := map[memberProfile]bool{}
	var representatives []*model.Resource
	slices.SortFunc(counterparts, model.CompareIDs)
	for _, id := range slices.Compact(counterparts) {
		for _, member := range model.WithoutPreconditions(c.After).Referrers(id, indexOfMembers(id)) {
			if classifier.isUnique(member.ID()) {
				continue // it is among the resources
			}
			if profile := classifier.classify(member); !isRepresented[profile] {
				isRepresented[profile] = true
				representatives = append(representatives, member)
			}
		}
	}

	policy, err := compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, slices.Concat(resources, representatives))
	if err != nil {
		return false
	}
	failing, err := listFailing(ctx, policy.FocusOn(addresses), expectations)
	return err == nil && len(failing) == 0
}

// mayRemoveFamily reports whether a group that an allow names may lose its last member with IPv4 or with IPv6,
// and keep other members. The expectation fails if its ends then have no address family in common.
func (c Change) mayRemoveFamily(ids []model.ID, expectations []*model.Resource) bool {
	isNamed := map[model.ID]bool{}
	for _, r := range expectations {
		if r.Spec.(*model.ExpectationSpec).Expect == model.Allow {
			for _, ref := range r.Refs() {
				isNamed[ref.To] = true
			}
		}
	}

	for _, old := range getExisting(c.Before, ids) {
		spec := attachmentSpec(old)
		for _, name := range spec.SecurityGroups {
			group := c.groupID(name)
			if spec.IsEnabled() && isNamed[group] && !c.keepsFamilies(group, spec) {
				return true
			}
		}
	}
	return false
}

// keepsFamilies reports whether a group has an enabled member with all address families of a former member,
// or no enabled member at all.
func (c Change) keepsFamilies(group model.ID, former *model.AttachmentSpec) bool {
	isVacant := true
	for _, member := range model.WithoutPreconditions(c.After).Referrers(group, model.IndexOf(model.KindAttachment)) {
		spec := attachmentSpec(member)
		if !spec.IsEnabled() {
			continue
		}
		isVacant = false

		lacksFamily := func(old netip.Addr) bool {
			return !slices.ContainsFunc(spec.Addresses, func(a netip.Addr) bool { return a.Is4() == old.Is4() })
		}
		if !slices.ContainsFunc(former.Addresses, lacksFamily) {
			c.After.Get(member.ID()) // adds the precondition
			return true
		}
	}

	// Count adds a precondition, which keeps a member of another family from joining at the same time.
	if isVacant {
		c.After.Count(group, model.IndexOf(model.KindAttachment))
	}
	return isVacant
}

// removeMemberships returns copies of the resources in which no attachment has security groups.
func removeMemberships(resources []*model.Resource) (unfiltered []*model.Resource) {
	for _, r := range resources {
		if r.Kind == model.KindAttachment {
			spec := *attachmentSpec(r)
			spec.SecurityGroups = nil
			r = r.WithSpec(&spec)
		}
		unfiltered = append(unfiltered, r)
	}
	return unfiltered
}
