package model

import "slices"

// This file has one of the warnings of AttachmentSpec.disruptions.
//
// A hypervisor releases a port when the port is deleted, renamed or bound elsewhere. For a moment, cached
// datapath flows still admit the guest's packets, although the port is in no security group any more. The tier
// normally drops those packets by their source MAC (see member_mac.go). It cannot do so if an attachment without
// groups uses the same MAC. See docs/design/released-ports.md.

// listEgressLeak warns if the port of a running member is released while an attachment without groups uses one
// of its MACs.
func (t Transition) listEgressLeak(old *AttachmentSpec) []Disruption {
	if !t.restrictsEgress(old.SecurityGroups) {
		return nil
	}
	field, isReleased := t.findPortRelease(old)
	if !isReleased {
		return nil
	}

	for _, use := range ListMACUses(t.Old) {
		// other is an attachment without groups that uses the MAC after the plan. It may be this attachment itself.
		// A guest that leaves its last group has no rules left to bypass.
		if _, other := findMACUsers(t.After, use.Tier, use.MAC); other != nil && other.ID() != t.Old.ID() {
			leak := t.warn(field, "first stop the guest",
				"while its port is released, the running guest can bypass the egress rules of its security groups "+
					"with the MAC %s, because %s uses that MAC and is in no group", use.MAC, other.ID())
			return t.keepIfRunning([]Disruption{leak}, t.Old)
		}
	}
	return nil
}

// restrictsEgress reports whether these security groups deny egress by default, before the transition.
func (t Transition) restrictsEgress(groups []string) bool {
	allowsAll := func(name string) bool {
		group := t.Before.Get(t.Old.siblingID(KindSecurityGroup, name))
		return group != nil && group.Spec.(*SecurityGroupSpec).DefaultEgress() == Allow
	}
	return len(groups) > 0 && !slices.ContainsFunc(groups, allowsAll)
}

// findPortRelease reports whether the transition takes an attachment's port from its hypervisor while
// the switch remains. For an update, it also returns the field that causes the release.
func (t Transition) findPortRelease(old *AttachmentSpec) (field string, isReleased bool) {
	if t.New == nil {
		return "", t.After.Get(t.Old.siblingID(KindTier, old.Tier)) != nil
	}

	s := t.New.Spec.(*AttachmentSpec)
	switch {
	case s.Tier != old.Tier:
		return "spec.tier", t.After.Get(t.Old.siblingID(KindTier, old.Tier)) != nil
	case s.InterfaceID != old.InterfaceID:
		return "spec.interfaceID", true
	case s.Addresses[0] != old.Addresses[0]: // the first address identifies the port's row
		return "spec.addresses", true
	case old.IsMovedWithoutMigration(s):
		return "spec.chassis", true
	}
	return "", false
}
