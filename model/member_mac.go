package model

import "slices"

// When a hypervisor releases the port of a member of security groups, cached flows admit the guest's packets for
// a moment, but the groups no longer filter them. A tier therefore drops the packets that have a member's MAC
// and do not come from a member's port. This file says which MACs those are, and package store keeps them in an
// address set. See docs/design/released-ports.md.

// MACUse is an attachment's permission to send from a MAC.
type MACUse struct {
	Tier ID
	MAC  MAC
	// IsMember is set if the attachment is in a security group.
	IsMember bool
	// IsShareable is set for a MAC in allowedAddresses, which other attachments may use too.
	IsShareable bool
}

// ListMACUses returns one element for each MAC of an attachment. r may be nil or of another kind.
func ListMACUses(r *Resource) []MACUse {
	if r == nil || r.Kind != KindAttachment {
		return nil
	}

	spec := r.Spec.(*AttachmentSpec)
	own := MACUse{Tier: r.siblingID(KindTier, spec.Tier), MAC: spec.MAC, IsMember: len(spec.SecurityGroups) > 0}
	uses := []MACUse{own}
	for _, mac := range spec.listOtherMACs() {
		uses = append(uses, MACUse{Tier: own.Tier, MAC: mac, IsMember: own.IsMember, IsShareable: true})
	}
	return uses
}

// ListReleasedMACs returns the uses of the MACs that a member gives up in a tier. Either resource may be nil.
func ListReleasedMACs(before, after *Resource) []MACUse {
	remaining := ListMACUses(after)
	return slices.DeleteFunc(ListMACUses(before), func(use MACUse) bool {
		isSame := func(other MACUse) bool { return other.MAC == use.MAC && other.Tier == use.Tier }
		return !use.IsMember || slices.ContainsFunc(remaining, isSame)
	})
}

// listOtherMACs returns the distinct MACs in AllowedAddresses, without the attachment's own.
func (s *AttachmentSpec) listOtherMACs() (macs []MAC) {
	for _, a := range s.AllowedAddresses {
		if a.MAC != "" && a.MAC != s.MAC && !slices.Contains(macs, a.MAC) {
			macs = append(macs, a.MAC)
		}
	}
	return macs
}

// OwnMACClaim returns the claim of the attachment that has a MAC in spec.mac.
func OwnMACClaim(tier ID, mac MAC) Claim { return macClaim(tier, mac) }

// SharedMACClaim returns the claim of the attachments that have a MAC in spec.allowedAddresses.
func SharedMACClaim(tier ID, mac MAC) Claim {
	return Claim{Within: tier, Type: "shared-mac", Value: string(mac), Advisory: true, Field: "spec.allowedAddresses"}
}

// findMACUsers returns one member and one other attachment that use a MAC. Either may be nil.
func findMACUsers(v View, tier ID, mac MAC) (member, other *Resource) {
	for _, id := range slices.Concat(v.Holders(OwnMACClaim(tier, mac)), v.Holders(SharedMACClaim(tier, mac))) {
		switch r := v.Get(id); {
		case r == nil:
			// The holder's record is unreadable.
		case len(r.Spec.(*AttachmentSpec).SecurityGroups) > 0:
			member = r
		default:
			other = r
		}
	}
	return member, other
}

// IsReservedForMembers reports whether only members may send from a MAC. isReleased says whether the
// tier remembers the MAC as that of a former member. An attachment without groups can always use its MACs.
func IsReservedForMembers(v View, tier ID, mac MAC, isReleased bool) bool {
	member, other := findMACUsers(v, tier, mac)
	isMemberMAC := member != nil || isReleased
	return other == nil && isMemberMAC
}

// ReservesMemberMACs reports whether a tier has the rows that reserve MACs for members. A tier with former
// members keeps these rows, because the last group can be deleted together with its members.
func ReservesMemberMACs(v View, tier *Resource) bool {
	if tier.State.HasFormerMembers {
		return true
	}
	acl := ACLOf(v, tier)
	return acl != nil && !acl.Stateless && HasSecurityGroups(v, tier.Scope())
}

// WithFormerMembers returns a copy of a tier in which State.HasFormerMembers is set.
func (r *Resource) WithFormerMembers() *Resource {
	state := r.State
	state.HasFormerMembers = true
	return r.WithState(state)
}
