package model

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// An operator suspends a guest by setting AttachmentSpec.Suspended. For packets, that is the same as enabled: false.
// The field is separate because "enabled" belongs to the tenant's files: every export has "enabled: true".
//
// The suspension is stored only in the attachment, so a guest could escape it by getting another attachment.
// Package auth keeps an editor from that, and CheckSuspension does so for changes that an operator's pipeline makes.

// SuspendedField is the path of AttachmentSpec.Suspended in diagnostics.
const SuspendedField = "spec.suspended"

// IsSuspended reports whether r, which may be nil, is a suspended attachment.
func IsSuspended(r *Resource) bool {
	if r == nil {
		return false
	}
	spec, isAttachment := r.Spec.(*AttachmentSpec)
	return isAttachment && spec.Suspended
}

// WithoutSuspension returns a resource as it would be if it were not suspended. r may be nil.
func WithoutSuspension(r *Resource) *Resource {
	if !IsSuspended(r) {
		return r
	}
	spec := *r.Spec.(*AttachmentSpec)
	spec.Suspended = false
	return r.WithSpec(&spec)
}

// KeepSuspension returns the input r with the stored suspension, unless r has that field. stored may be nil.
// An orchestrator has the role operator and repeats its PUT requests, which must not reconnect a suspended guest.
func (r *Resource) KeepSuspension(stored *Resource) *Resource {
	return r.keepOmittedIf(stored, func(f keptField) bool { return "spec."+f.name == SuspendedField })
}

// OnlySuspends reports whether an update suspends an attachment, and changes nothing else in its spec.
func OnlySuspends(before, after *Resource) bool {
	return before != nil && IsSuspended(after) && EqualSpecs(before, WithoutSuspension(after))
}

// DescribeDisabled returns "suspended" or "disabled", for a message about an attachment that is not IsEnabled.
func (s *AttachmentSpec) DescribeDisabled() string {
	if s.Suspended {
		return "suspended"
	}
	return "disabled"
}

// warnAboutKeptSuspension tells the writer of a file that the guest will not work, although the file says so.
func (s *AttachmentSpec) warnAboutKeptSuspension(v *Validator, r *Resource) {
	isStated := r.Source != nil && slices.Contains(r.Source.Explicit, "suspended")
	if s.Suspended && !isStated && IsSuspended(v.Previous(r.ID())) {
		v.warn(fieldRef{r, SuspendedField}, "the attachment stays disabled, because an operator has suspended it",
			fmt.Sprintf("an operator can run ovn-vpc patch attachment %s/%s --unset suspended", r.Scope(), r.Metadata.Name))
	}
}

// CheckSuspension returns an error if a change gives the interface of a suspended guest to an attachment that is not
// suspended, as a rename does. It warns about the deletion of a suspended attachment. before and after may be nil.
func CheckSuspension(desired View, before, after *Resource) diag.Diagnostics {
	isLifted := after != nil && !IsSuspended(after)
	if !IsSuspended(before) || isLifted {
		return nil
	}

	interfaceID := before.Spec.(*AttachmentSpec).InterfaceID
	if holders := desired.Holders(PortClaim(interfaceID)); len(holders) > 0 {
		id := holders[0]
		if IsSuspended(desired.Get(id)) {
			return nil
		}

		successor := cmp.Or(desired.Get(id), Placeholder(id))
		return diag.Diagnostics{successor.FieldError("spec.interfaceID",
			fmt.Sprintf("%s is the interface of the suspended %s", diag.Quote(interfaceID), before.ID()),
			"set spec.suspended here too, or lift the suspension first").WithCode(diag.CodeInUse)}
	}

	return diag.Diagnostics{cmp.Or(after, before).FieldWarning(SuspendedField,
		fmt.Sprintf("the suspension no longer covers the interface %s, so a new attachment can connect its guest", diag.Quote(interfaceID)),
		"stop the guest first")}
}
