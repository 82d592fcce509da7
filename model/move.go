package model

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file handles the addresses of resources whose tier changes under them:
//
//	CHANGE                                       ADDRESSES THAT THE DOCUMENT OMITS
//	a guest names another tier                   are replaced by addresses of that tier
//	a tier is renamed, and keeps its prefixes    stay, because the new tier has them
//	a tier loses all IPv6 prefixes               are released if they are IPv6, and derived or picked
//	the tier gets IPv6 again                     come back, even if the change does not name the guest
//	a tier loses any other prefix                stay, so validation rejects the change
//
// A rename is no operation of its own. One change deletes a tier, creates another, and moves the guests.

// Placement is the part of an attachment that has to fit its tier.
type Placement struct {
	Tier       string       `json:"tier"`
	Addresses  []netip.Addr `json:"addresses"`
	IPFamilies []IPFamily   `json:"ipFamilies,omitempty"`
	// Filter is nil if the placement goes with any filter. See FindMove.
	Filter *GuestFilter `json:"filter,omitempty"`
}

func (s *AttachmentSpec) placement() Placement {
	return Placement{Tier: s.Tier, Addresses: s.Addresses, IPFamilies: s.IPFamilies}
}

// matches reports whether an attachment has the placement.
func (p Placement) matches(s *AttachmentSpec) bool {
	if p.Filter != nil && !p.Filter.equal(s.filter()) {
		return false
	}
	return p.Tier == s.Tier && slices.Equal(p.Addresses, s.Addresses) && slices.Equal(p.IPFamilies, s.IPFamilies)
}

// GuestFilter has the fields of an attachment that decide which packets pass, together with the ACL of its tier.
// It lacks Suspended, which no rollback may reset.
type GuestFilter struct {
	SecurityGroups   []string         `json:"securityGroups,omitempty"`
	AllowedAddresses []AllowedAddress `json:"allowedAddresses,omitempty"`
	PortSecurity     bool             `json:"portSecurity"`
	Enabled          bool             `json:"enabled"`
}

func (s *AttachmentSpec) filter() GuestFilter {
	return GuestFilter{
		SecurityGroups:   s.SecurityGroups,
		AllowedAddresses: s.AllowedAddresses,
		PortSecurity:     s.HasPortSecurity(),
		Enabled:          s.Enabled == nil || *s.Enabled,
	}
}

func (f GuestFilter) equal(other GuestFilter) bool {
	hasSameLists := slices.Equal(f.SecurityGroups, other.SecurityGroups) && slices.Equal(f.AllowedAddresses, other.AllowedAddresses)
	return hasSameLists && f.PortSecurity == other.PortSecurity && f.Enabled == other.Enabled
}

// Move is a change of an attachment's Placement. A revision stores it as JSON, so that a rollback can undo it.
type Move struct {
	From Placement `json:"from"`
	To   Placement `json:"to"`
}

// FindMove returns the move of an attachment between two states. The attachment must change its tier, or change its
// addresses while its tier gains or loses IPv6. In both cases, the old tiers cannot come back without the old placement.
func FindMove(id ID, before, after View) (Move, bool) {
	if id.Kind != KindAttachment {
		return Move{}, false
	}
	old := before.Get(id)
	r := after.Get(id)
	if old == nil || r == nil {
		return Move{}, false
	}

	from := old.Spec.(*AttachmentSpec)
	to := r.Spec.(*AttachmentSpec)
	move := Move{From: from.placement(), To: to.placement()}
	if move.From.matches(to) {
		return Move{}, false
	}

	// Suppose that a guest moves from an open tier to a closed one, and then needs no security group. It must not
	// return without the group. So the undo restores the filter, and leaves the guest alone if the filter changes again.
	// The guest of a renamed tier stays in its subnet, so a later change of its filter need not prevent the undo.
	if LeavesAddresses(old, r) || !from.filter().equal(to.filter()) {
		move.From.Filter = new(from.filter())
		move.To.Filter = new(to.filter())
	}

	tier := r.siblingID(KindTier, move.To.Tier)
	changesIPv6 := hasIPv6(before.Get(tier)) != hasIPv6(after.Get(tier))
	return move, ChangesTier(old, r) || changesIPv6
}

// WarnIfNotUndone returns a warning if the state after a rollback has the old tier of a moved guest, but not the guest in it.
func (m Move) WarnIfNotUndone(state View, guest *Resource) diag.Diagnostics {
	tier := guest.Spec.(*AttachmentSpec).Tier
	if tier == m.From.Tier || state.Get(guest.siblingID(KindTier, m.From.Tier)) == nil {
		return nil
	}
	return diag.Diagnostics{guest.FieldWarning("spec.tier",
		"the guest does not return to tier "+m.From.Tier+", because it has changed since its move",
		"check its security groups, and then set its tier yourself")}
}

// Undo returns an attachment with its placement from before the move. It returns r itself if r is nil, or is not as the
// move has left it. The zero Move thus undoes nothing.
func (m Move) Undo(r *Resource) *Resource {
	if r == nil || r.Kind != KindAttachment || !m.To.matches(r.Spec.(*AttachmentSpec)) {
		return r
	}

	spec := *r.Spec.(*AttachmentSpec)
	spec.Tier = m.From.Tier
	spec.Addresses = m.From.Addresses
	spec.IPFamilies = m.From.IPFamilies
	if filter := m.From.Filter; filter != nil {
		spec.SecurityGroups = filter.SecurityGroups
		spec.AllowedAddresses = filter.AllowedAddresses
		spec.PortSecurity = new(filter.PortSecurity)
		spec.Enabled = new(filter.Enabled)
	}
	return r.WithSpec(&spec)
}

// FitsItsTier reports whether the view has the tier of an attachment, and that tier has all of the attachment's addresses.
func FitsItsTier(v View, attachment *Resource) bool {
	spec := attachment.Spec.(*AttachmentSpec)
	tier := v.Get(attachment.siblingID(KindTier, spec.Tier))
	isOutside := func(addr netip.Addr) bool { return !tier.Spec.(*TierSpec).hasHostAddress(addr) }
	return tier != nil && !slices.ContainsFunc(spec.Addresses, isOutside)
}

// ChangesTier reports whether a change gives an attachment another tier. Either resource may be nil, or of another kind.
func ChangesTier(before, after *Resource) bool {
	if before == nil || after == nil || after.Kind != KindAttachment {
		return false
	}
	return before.Spec.(*AttachmentSpec).Tier != after.Spec.(*AttachmentSpec).Tier
}

// LeavesAddresses is like ChangesTier, but the attachment must also give up an address. In a renamed tier, it does not.
func LeavesAddresses(before, after *Resource) bool {
	if !ChangesTier(before, after) {
		return false
	}
	isLost := func(addr netip.Addr) bool { return !slices.Contains(after.Spec.(*AttachmentSpec).Addresses, addr) }
	return slices.ContainsFunc(before.Spec.(*AttachmentSpec).Addresses, isLost)
}

// PrepareForTier returns the resource to which a patch applies if it sets spec.tier. The stored addresses of an
// attachment would count as fixed, and another tier would reject them. Other kinds stay as they are.
func (r *Resource) PrepareForTier(tier string) *Resource {
	stored, isAttachment := r.Spec.(*AttachmentSpec)
	if !isAttachment || stored.Tier == tier {
		return r
	}

	spec := *stored
	spec.Addresses = nil
	return r.WithSpec(&spec)
}

// isLeftBehind reports whether r has entered the named tier in this change, and that tier lacks an inherited address.
// If r was in the tier before, the address stays. A mistyped prefix must not renumber the tier's guests.
func (a *Allocator) isLeftBehind(r *Resource, tierName string, addr netip.Addr) bool {
	tier := a.View.Get(r.siblingID(KindTier, tierName))
	if tier == nil || tier.Spec.(*TierSpec).hasHostAddress(addr) {
		return false
	}

	old := a.Previous(r.ID())
	isSameTier := func(ref Ref) bool { return ref.Field == "spec.tier" && ref.To == tier.ID() }
	return old != nil && !slices.ContainsFunc(old.Refs(), isSameTier)
}

// hasMovedAway reports whether a guest has taken the default MAC of a released address to another tier.
// If a new guest got that MAC together with the address, the first guest could not move back.
func (a *Allocator) hasMovedAway(tier ID, addr netip.Addr, mac MAC) bool {
	if tier.Kind != KindTier || a.Released(tier).TimeOf(addr.String()) == NotReleased {
		return false
	}

	view := WithoutPreconditions(a.View) // a MAC need only be unique in its tier
	hasMAC := func(other *Resource) bool { return len(view.Holders(macClaim(other.ID(), mac))) > 0 }
	return slices.ContainsFunc(List(view, tier.VPC, KindTier), hasMAC)
}

// hasIPv6 reports whether r, which may be nil, is a tier with an IPv6 prefix.
func hasIPv6(r *Resource) bool {
	return r != nil && r.Kind == KindTier && len(r.Spec.(*TierSpec).ipv6Prefixes()) > 0
}

// LosesIPv6 reports whether a change removes the last IPv6 prefix of a tier. Either resource may be nil, or of another kind.
func LosesIPv6(before, after *Resource) bool {
	return after != nil && hasIPv6(before) && !hasIPv6(after)
}

// WithoutAllocatedIPv6 returns an attachment without its allocated IPv6 addresses, if the change from oldTier
// to tier removes IPv6. Otherwise, and for other kinds, it returns r itself.
//
// An address still stays if the attachment asks for IPv6 or has no IPv4 address, or if written has it.
// written is the resource in the input, or nil.
func (r *Resource) WithoutAllocatedIPv6(written, oldTier, tier *Resource) *Resource {
	stored, isAttachment := r.Spec.(*AttachmentSpec)
	if !isAttachment || !LosesIPv6(oldTier, tier) || stored.Tier != tier.Metadata.Name {
		return r
	}
	if slices.Contains(stored.IPFamilies, IPv6) {
		return r
	}

	isReleased := func(addr netip.Addr) bool {
		isWritten := written != nil && slices.Contains(written.Spec.(*AttachmentSpec).Addresses, addr)
		return !isWritten && isAllocatedIPv6(r, oldTier, addr)
	}
	if !slices.ContainsFunc(stored.Addresses, isReleased) {
		return r
	}

	spec := *stored
	spec.Addresses = slices.DeleteFunc(slices.Clone(stored.Addresses), isReleased)
	return r.WithSpec(&spec)
}

// GainsIPv6 reports whether a change adds the first IPv6 prefix to an existing tier. Either resource may be nil, or of another kind.
func GainsIPv6(before, after *Resource) bool { return LosesIPv6(after, before) }

// WithAllocatedIPv6 undoes WithoutAllocatedIPv6. It returns an attachment with the address that SLAAC forms in its tier, or else
// with the allocated address that it has released there. If there is no such free address, and for other kinds, it returns r itself.
func (r *Resource) WithAllocatedIPv6(v View, former []HeldValue) *Resource {
	stored, isAttachment := r.Spec.(*AttachmentSpec)
	if !isAttachment || len(stored.IPFamilies) > 0 || slices.ContainsFunc(stored.Addresses, netip.Addr.Is6) {
		return r
	}

	tier := v.Get(r.siblingID(KindTier, stored.Tier))
	var candidates []netip.Addr
	if formed, usesSLAAC := tier.Spec.(*TierSpec).SLAACAddress(stored.MAC); usesSLAAC {
		candidates = append(candidates, formed)
	}
	for _, value := range former {
		if addr, err := netip.ParseAddr(value.Address); err == nil {
			candidates = append(candidates, addr)
		}
	}

	for _, addr := range candidates {
		if !isAllocatedIPv6(r, tier, addr) || len(v.Holders(addressClaim(tier.ID(), addr))) > 0 {
			continue
		}

		spec := *stored
		spec.Addresses = append(slices.Clone(stored.Addresses), addr)
		return r.WithSpec(&spec)
	}
	return r
}

// isAllocatedIPv6 reports whether allocation gives an IPv6 address of a tier to an attachment that has IPv4.
//
// A spec does not say who has chosen an address. But most allocated addresses are derived from the IPv4 address or the MAC,
// which needs no choice. State.PickedIPv6 has the others, for example in a prefix that is too long to embed an IPv4 address.
func isAllocatedIPv6(attachment, tier *Resource, addr netip.Addr) bool {
	spec := attachment.Spec.(*AttachmentSpec)
	tierSpec := tier.Spec.(*TierSpec)
	ipv4 := IPv4.findFirst(spec.Addresses)
	subnet := iputil.FindPrefix(tierSpec.CIDRs, addr)
	if !ipv4.IsValid() || !addr.Is6() || subnet < 0 {
		return false
	}

	embedded, _ := ipam.Embed(tierSpec.CIDRs[subnet], ipv4)
	formed, _ := tierSpec.SLAACAddress(spec.MAC)
	return addr == embedded || addr == formed || addr == attachment.State.PickedIPv6
}

// recordPickedIPv6 returns an allocated resource with its State.PickedIPv6. unallocated is that resource before allocation.
func (a *Allocator) recordPickedIPv6(r, unallocated *Resource) *Resource {
	spec, isAttachment := r.Spec.(*AttachmentSpec)
	if !isAttachment {
		return r
	}

	addr := IPv6.findFirst(spec.Addresses)
	if !addr.IsValid() || slices.Contains(unallocated.Spec.(*AttachmentSpec).Addresses, addr) {
		return r
	}

	// Allocation has read the tier. A guest without IPv4 never releases its IPv6 address.
	tier := a.View.Get(r.siblingID(KindTier, spec.Tier))
	if !IPv4.findFirst(spec.Addresses).IsValid() || isAllocatedIPv6(r, tier, addr) {
		return r
	}

	state := r.State
	state.PickedIPv6 = addr
	return r.WithState(state)
}
