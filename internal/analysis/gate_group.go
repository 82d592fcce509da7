package analysis

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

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

// addsOrRemovesMember reports whether a resource is a new or deleted member that uses only its own addresses.
func (c Change) addsOrRemovesMember(id model.ID) bool {
	if id.Kind != model.KindAttachment {
		return false
	}
	isCreatedOrDeleted := c.Before.Get(id) == nil || c.After.Get(id) == nil
	return isCreatedOrDeleted && c.changesMember(id) && !c.changesForwarding(id)
}

// membersMayViolate reports whether creating or deleting some members may make an expectation fail. It does
// not list the other members, so a harmless change neither slows down with their number nor conflicts with theirs.
//
// Groups only allow, so a new member never makes another member's groups deny more. Treating the other
// members as unfiltered is therefore safe for an allow. A deny that involves them must hold without any groups.
// Neither shortcut works if an expectation names a group, because it would lose the members that it is about.
func (c Change) membersMayViolate(ctx context.Context, ids []model.ID, expectations []*model.Resource) bool {
	created := getExisting(c.After, ids)
	deleted := getExisting(c.Before, ids)
	var addresses []netip.Addr
	for _, r := range slices.Concat(created, deleted) {
		addresses = append(addresses, attachmentSpec(r).Addresses...)
	}
	resources := readPolicyInputs(c.After, c.VPC, append(created, model.List(c.After, c.VPC, model.KindFloatingIP)...))
	policy, err := compilePolicy(ctx, c.After, c.VPC, c.CanView, resources)
	if err != nil || policy == nil {
		return true
	}
	var withGroups, withoutGroups []*model.Resource
	for _, r := range expectations {
		spec := r.Spec.(*model.ExpectationSpec)
		isNamed := func(a netip.Addr) bool { return a.String() == spec.From || a.String() == spec.To }
		switch involvement := policy.FindInvolvement(r, addresses); {
		case slices.ContainsFunc(addresses, isNamed):
			return true
		case involvement == reach.InvolvedWithMembers && spec.NamesGroup():
			return true
		case involvement == reach.InvolvedWithMembers && spec.Expect == model.Deny:
			withoutGroups = append(withoutGroups, r)
		case involvement != reach.NotInvolved:
			withGroups = append(withGroups, r)
		}
	}
	if !allHold(ctx, policy, withGroups) {
		return true
	}
	if len(withoutGroups) == 0 {
		return false
	}
	policy, err = compilePolicy(ctx, c.After, c.VPC, c.CanView, removeMemberships(resources))
	return err != nil || !allHold(ctx, policy, withoutGroups)
}

func allHold(ctx context.Context, policy *reach.Policy, expectations []*model.Resource) bool {
	verdicts, err := policy.Verify(ctx, expectations)
	return err == nil && !slices.ContainsFunc(verdicts, func(v api.Verdict) bool { return !v.Holds })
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
