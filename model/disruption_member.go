package model

import "slices"

// listEgressLeak reports that a hypervisor releases the port of a running member of security groups.
// Cached datapath flows then admit the guest's packets for a moment, while the rules no longer
// see a member. See docs/design/released-ports.md.
func (t Transition) listEgressLeak(old *AttachmentSpec) []Disruption {
	if !t.restrictsEgress(old.SecurityGroups) {
		return nil
	}
	field, isReleased := t.findPortRelease(old)
	if !isReleased || !t.isRunning(t.Old) {
		return nil
	}
	return []Disruption{t.warn(field, "first stop the guest, or set spec.enabled to false and wait for the hypervisors",
		"while its port is released, a few packets of the running guest can bypass the egress rules of its security groups")}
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
	staysPinned := old.Chassis != "" && s.Chassis != ""
	switch {
	case s.InterfaceID != old.InterfaceID:
		return "spec.interfaceID", true
	case s.Addresses[0] != old.Addresses[0]: // the first address identifies the port's row
		return "spec.addresses", true
	case staysPinned && s.Chassis != old.Chassis && s.Chassis != old.MigratingTo:
		return "spec.chassis", true
	}
	return "", false
}
