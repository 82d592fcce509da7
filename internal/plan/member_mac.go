package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A member is an attachment in a security group. While its port is being deleted, its groups no longer filter it.
// So a tier has an OVN address set with the MACs of its present and recent members, and drops such packets.
//
// The translation of the tier has that set without its addresses, because the store writes
// them one by one. This file fits that set into the comparison. See docs/design/released-ports.md.

// markFormerMembers sets State.HasFormerMembers in each desired tier in which a member gives up a MAC.
// The store sets it anyway when it writes the change, and the translation must see the same state.
func (p *planner) markFormerMembers() {
	for _, c := range p.changes {
		for _, use := range model.ListReleasedMACs(c.before, c.after) {
			tier := p.plan.Desired.Get(use.Tier)
			if tier == nil || tier.State.HasFormerMembers {
				continue
			}

			tier = tier.WithFormerMembers()
			p.plan.Desired.Put(tier)
			if tierChange := p.changes[use.Tier]; tierChange != nil {
				tierChange.after = tier
			}
		}
	}
}

// fillMemberMACs sets the addresses that the translated sets must have before the plan's changes to attachments.
func (sp *scopePlanner) fillMemberMACs() {
	for _, c := range sp.affected {
		for _, fragment := range []nbdb.Fragment{c.old, c.want} {
			if set := sp.planner.findMemberMACs(c, fragment); set != nil {
				set.Addresses = sp.listExpectedMACs(c.id, sp.planner.findMemberMACs(c, c.have))
			}
		}
	}
}

// listExpectedMACs returns the addresses for the set of a tier. stored is the set in the database, or nil.
func (sp *scopePlanner) listExpectedMACs(tier model.ID, stored *nbdb.AddressSet) []string {
	if stored != nil && !sp.repairsAll {
		return stored.Addresses // the row is newer than the snapshot, so a difference would not prove drift
	}

	macs := sp.snap.ListMemberMACs(tier)
	if stored != nil && sp.keepsUnreadableRuntime() {
		macs = append(macs, stored.Addresses...) // any of them may belong to the unreadable attachment
		slices.Sort(macs)
		macs = slices.Compact(macs)
	}

	// If the plan writes the whole set, it depends on all members. Counting them adds that precondition.
	if stored == nil || !slices.Equal(macs, slices.Sorted(slices.Values(stored.Addresses))) {
		sp.before.Count(tier, model.IndexMembers)
	}
	return macs
}

// keepsUnreadableRuntime reports whether the scope has a Runtime resource, such as an attachment,
// whose record is unreadable and which the plan does not delete.
func (sp *scopePlanner) keepsUnreadableRuntime() bool {
	for id := range sp.findUnreadable() {
		isDeleted := sp.planner.changes[id] != nil && sp.planner.changes[id].after == nil
		if id.Kind.Lifecycle() == model.Runtime && !isDeleted {
			return true
		}
	}
	return false
}

// findMemberMACs returns the set of member MACs in a fragment of a tier. It returns nil for other kinds.
func (p *planner) findMemberMACs(c *change, fragment nbdb.Fragment) *nbdb.AddressSet {
	for _, row := range fragment.Rows {
		if set, ok := row.(*nbdb.AddressSet); ok && set.UUID == translate.MemberMACsUUID(p.snap.Owner(), c.id) {
			return set
		}
	}
	return nil
}

// startsReservingMACs reports whether a tier gets its set of member MACs.
func (p *planner) startsReservingMACs(c *change) bool {
	return p.findMemberMACs(c, c.want) != nil && p.findMemberMACs(c, c.old) == nil
}
