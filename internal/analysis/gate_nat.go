package analysis

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// These helpers of gate.go decide whether a change matters for the traffic through gateways and NAT. A function
// named ...MayViolate is a shortcut: false means that no expectation fails for new packets, and true that
// CheckExpectations must verify the whole VPC.

// changesUnusedAddresses reports whether the update of a VPC can change its unused addresses, which are in its
// CIDRs but in no tier. They do not count as outside, and do not pass its gateways and peerings.
func (c Change) changesUnusedAddresses(id model.ID) bool {
	before := c.Before.Get(id)
	after := c.After.Get(id)
	if before == nil || after == nil {
		return false // a VPC comes and goes with its gateways, whose changes are checked separately
	}
	return !slices.Equal(before.Spec.(*model.VPCSpec).CIDRs, after.Spec.(*model.VPCSpec).CIDRs)
}

// changesNATTarget reports whether the update of an attachment affects a floating IP, a service or a virtual IP.
func (c Change) changesNATTarget(id model.ID) bool {
	before := c.Before.Get(id)
	after := c.After.Get(id)
	if before == nil || after == nil {
		return false // any resource that names the attachment changes too, and is checked separately
	}

	old := attachmentSpec(before)
	spec := attachmentSpec(after)
	if old.IsEnabled() == spec.IsEnabled() && old.Tier == spec.Tier && slices.Equal(old.Addresses, spec.Addresses) {
		return false
	}

	users := []model.Kind{model.KindFloatingIP, model.KindPortForward, model.KindLoadBalancer, model.KindVirtualIP}
	return slices.ContainsFunc(users, func(kind model.Kind) bool { return c.After.Count(id, model.IndexOf(kind)) > 0 })
}

// floatingIPsMayViolate reports whether changing some floating IPs may make an expectation fail. It
// reads no other floating IP, so a harmless assignment neither slows down with their number nor
// conflicts with their changes. The exception is in targetsMayViolate.
func (c Change) floatingIPsMayViolate(ctx context.Context, ids []model.ID, expectations []*model.Resource) bool {
	var withMembers, others []*model.Resource
	for _, r := range expectations {
		if dependsOnMembersAndNAT(r) {
			withMembers = append(withMembers, r)
		} else {
			others = append(others, r)
		}
	}

	if len(withMembers) > 0 && c.targetsMayViolate(ctx, ids, withMembers) {
		return true
	}
	if len(others) == 0 {
		return false
	}

	// Verify the others before and after the change, with policies that have only the changed floating IPs.
	// That is not enough for a hairpin, where a guest calls a floating IP: the floating IPs of both guests matter.
	known := slices.Concat(ids, c.listTargets(ids))
	var policies []*reach.Policy
	for _, v := range []model.View{c.Before, c.After} {
		policy, err := compileExpectationPolicy(ctx, v, c.VPC, c.CanView, readExpectationInputs(v, c.VPC, getExisting(v, known)))
		if err != nil || policy == nil || slices.ContainsFunc(others, policy.DependsOnHairpin) {
			return true
		}
		policies = append(policies, policy)
	}
	return slices.ContainsFunc(others, func(r *model.Resource) bool { return mayFailAnew(ctx, policies[0], policies[1], r) })
}

// mayFailAnew reports whether an expectation fails in a new way. It may fail in both policies only because it needs
// a floating IP that they lack.
func mayFailAnew(ctx context.Context, before, after *reach.Policy, expectation *model.Resource) bool {
	later, err := after.FindViolation(ctx, expectation)
	if err != nil || later.Holds {
		return err != nil
	}
	earlier, err := before.FindViolation(ctx, expectation)
	if err != nil {
		return true
	}

	isLarger, err := later.Exceeds(ctx, earlier)
	hasNewProblem := later.Problem != "" && later.Problem != earlier.Problem
	return err != nil || isLarger || hasNewProblem
}

// listTargets returns the attachments that some floating IPs name before or after the change.
func (c Change) listTargets(floatingIPs []model.ID) (targets []model.ID) {
	for _, r := range slices.Concat(getExisting(c.Before, floatingIPs), getExisting(c.After, floatingIPs)) {
		for _, ref := range r.Refs() {
			if ref.To.Kind == model.KindAttachment {
				targets = append(targets, ref.To)
			}
		}
	}
	return targets
}

// targetsMayViolate is floatingIPsMayViolate for the expectations that depend on members. A floating IP
// changes only the traffic of its old and its new target. The other floating IPs and the members are
// therefore read only if a target is at one end of an expectation.
func (c Change) targetsMayViolate(ctx context.Context, ids []model.ID, expectations []*model.Resource) bool {
	// Collect the public and private addresses of both versions.
	var addresses []netip.Addr
	for _, v := range []model.View{c.Before, c.After} {
		for _, r := range getExisting(v, ids) {
			if public := r.Spec.(*model.FloatingIPSpec).Address; public.IsValid() {
				addresses = append(addresses, public)
			}
			if target := model.FloatingTargetOf(v, r); target != nil && target.Address.IsValid() {
				addresses = append(addresses, target.Address)
			}
		}
	}
	if namesAnyAddress(expectations, addresses) {
		return true
	}

	known := getExisting(c.After, slices.Concat(ids, c.listTargets(ids)))
	policy, err := compileExpectationPolicy(ctx, c.After, c.VPC, c.CanView, readExpectationInputs(c.After, c.VPC, known))
	if err != nil || policy == nil {
		return true
	}
	involved, counterparts := findInvolved(policy, expectations, addresses)
	if len(involved) == 0 {
		return false
	}
	c.addCounterpartPreconditions(counterparts)

	// A call to a floating IP also depends on the floating IP of the caller.
	known = append(known, model.List(c.After, c.VPC, model.KindFloatingIP)...)
	return !c.holdWithCounterparts(ctx, readExpectationInputs(c.After, c.VPC, known), involved, addresses, counterparts)
}

// dependsOnMembersAndNAT reports whether an expectation names a security group, and floating IPs could decide it.
// A policy without the group's members cannot tell.
func dependsOnMembersAndNAT(expectation *model.Resource) bool {
	spec := expectation.Spec.(*model.ExpectationSpec)
	if !spec.NamesGroup() {
		return false
	}

	// Between guests, a floating IP only adds a path, so it can break a deny but not an allow. For the
	// endpoint "outside", only the rules count, and NAT does not.
	outside := string(api.EndpointOutside)
	isDeniedBetweenGuests := spec.Expect == model.Deny && spec.From != outside && spec.To != outside
	return isDeniedBetweenGuests || len(model.ListExpectedAddresses(expectation)) > 0
}

// onlyReleases reports whether the change only deletes attachments, peerings and the weak
// references to them, or suspends attachments.
func (c Change) onlyReleases() bool {
	for _, id := range c.Changed {
		if !c.isPartOfRelease(id) {
			return false
		}
	}
	return true
}

func (c Change) isPartOfRelease(id model.ID) bool {
	before := c.Before.Get(id)
	after := c.After.Get(id)
	if after == nil {
		return id.Kind == model.KindAttachment || id.Kind == model.KindPeering || id.Kind == model.KindExpectation
	}
	if before == nil {
		return false
	}
	if model.OnlySuspends(before, after) {
		return true
	}

	// Another update is part of a release if it only removes references to deleted resources, as when a floating IP loses its target.
	detached := before
	for _, ref := range before.Refs() {
		if ref.Weak && c.After.Get(ref.To) == nil {
			detached = detached.Detach(ref.To)
		}
	}
	return model.Equal(model.WithoutGroupSources(detached), model.WithoutGroupSources(after))
}
