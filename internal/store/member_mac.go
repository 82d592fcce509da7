package store

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A member is an attachment that is in a security group. When its port is deleted, its guest can still send for
// a moment, but the groups no longer filter the packets. A tier therefore has an address set of reserved MACs,
// and drops the packets from those MACs unless they come from a member's port.
//
//	The MAC is used by                        Reserved
//	any attachment without groups             no, because its packets would be dropped
//	members only                              yes
//	nobody, but a member has released it      yes, while the tier's record remembers that
//
// A member releases a MAC when the member is deleted, or when the MAC leaves its spec.
//
// This file updates the set in the transaction (Batch) that writes the attachments. It adds and removes single
// MACs, so only the writers of the same MAC conflict. See docs/design/released-ports.md.
//
// A plan can have several batches, so the code looks at three moments:
//
//	                     resources    the tier's record
//	before the plan      -            b.snap.entry(key)
//	before this batch    before       b.committedEntry(key)
//	after this batch     b.graph      b.currentEntry(key), changed through b.editFields(key)

const (
	// releasedMACPrefix, followed by a MAC, names the field of a tier's record with the Unix time of the MAC's release.
	releasedMACPrefix = "released-mac/"

	// sharedMACPrefix starts the key of an entry that stands for all attachments that have one MAC in their
	// allowedAddresses. Its version changes when that list does, or when one of them starts or stops being a member.
	sharedMACPrefix = "shared-mac/"
)

// A tier normally remembers its latest maxOldMACs released MACs. A burst of deletions would then push out MACs
// whose guests can still send, so a recent MAC is forgotten only if the tier has more than maxRecentMACs.
const (
	maxOldMACs    = 64
	maxRecentMACs = 1024
	recentMACAge  = 5 * time.Minute // far longer than a hypervisor needs to stop the guest's packets
)

// ListMemberMACs returns the sorted reserved MACs of a tier, which its address set must have.
func (s *Snapshot) ListMemberMACs(tier model.ID) (macs []string) {
	record := s.entry(recordKey(tier))
	candidates := slices.Collect(maps.Keys(releasedMACs(record)))
	for _, member := range s.Graph.Referrers(tier, model.IndexMembers) {
		for _, use := range model.ListMACUses(member) {
			candidates = append(candidates, use.MAC)
		}
	}

	for _, mac := range candidates {
		if isReserved(s.Graph, record, tier, mac) {
			macs = append(macs, string(mac))
		}
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

// releasedMACs returns the released MACs in the record of a tier, with Unix times.
func releasedMACs(record *entry) map[model.MAC]int64 {
	released := map[model.MAC]int64{}
	for text, releasedAt := range listTimes(record, releasedMACPrefix) {
		// OVN would ignore the whole set if it had an invalid address.
		if mac, err := model.ParseMAC(text); err == nil && string(mac) == text {
			released[mac] = releasedAt
		}
	}
	return released
}

// isReserved applies the rule at the top of this file. graph and the tier's record must be from the same moment.
func isReserved(graph *model.Graph, record *entry, tier model.ID, mac model.MAC) bool {
	isReleased := record.field(releasedMACPrefix+string(mac)) != ""
	return model.IsReservedForMembers(graph, tier, mac, isReleased)
}

func sharedMACKey(tier model.ID, mac model.MAC) string {
	return sharedMACPrefix + strings.Join([]string{tier.VPC, tier.Name, string(mac)}, "/")
}

// macChanges holds the changes of a batch to the MACs in one tier.
type macChanges struct {
	// A use is one attachment's permission to send from one MAC. If an attachment starts or stops being a
	// member, its old uses are removed and new ones are added.
	added, removed []model.MACUse

	// released has those MACs of removed that a member no longer uses at all.
	released []model.MAC
}

// writeMemberMACs updates the entries about MACs, and returns the changes to the tiers' address sets.
// Batch.Finish calls it.
func (b *Batch) writeMemberMACs(before *model.Graph) (edges []txn.EdgeChange) {
	byTier := b.listMACChanges()
	for _, id := range slices.SortedFunc(maps.Keys(byTier), model.CompareIDs) {
		changes := byTier[id]
		b.writeSharedMACs(changes)

		tier := b.graph.Get(id)
		if tier == nil {
			continue // a deleted tier has no address set
		}

		// A tier normally has the set only while its VPC has security groups. But the last group can be deleted
		// together with its members, just when the set is needed. So a release marks the tier to keep the set for good.
		if len(changes.released) > 0 {
			tier = tier.WithFormerMembers()
			b.graph.Put(tier)
			b.editFields(recordKey(id))[fieldState] = tier.State.Marshal()
		}

		if !model.ReservesMemberMACs(b.graph, tier) {
			continue // the tier has no address set
		}

		forgotten := b.writeReleasedMACs(id, changes)
		edge := b.updateAddressSet(before, id, changes, forgotten)
		if len(edge.Add)+len(edge.Remove) > 0 {
			edges = append(edges, edge)
		}
	}
	return edges
}

// listMACChanges compares the old and new specs of the batch's attachments, and groups the result by tier.
func (b *Batch) listMACChanges() map[model.ID]*macChanges {
	byTier := map[model.ID]*macChanges{}
	changesOf := func(use model.MACUse) *macChanges {
		if byTier[use.Tier] == nil {
			byTier[use.Tier] = &macChanges{}
		}
		return byTier[use.Tier]
	}

	for _, u := range b.updates {
		old := model.ListMACUses(u.before)
		current := model.ListMACUses(u.after)
		for _, use := range current {
			if !slices.Contains(old, use) {
				changesOf(use).added = append(changesOf(use).added, use)
			}
		}
		for _, use := range old {
			if !slices.Contains(current, use) {
				changesOf(use).removed = append(changesOf(use).removed, use)
			}
		}
		for _, use := range model.ListReleasedMACs(u.before, u.after) {
			changesOf(use).released = append(changesOf(use).released, use.MAC)
		}
	}
	return byTier
}

// writeSharedMACs updates the shared-mac entry of each changed MAC in allowedAddresses: the entry gets a new version,
// or is deleted with its last user. That fails the concurrent plans that have called addMACUserPreconditions for the MAC.
// Even a tier without an address set needs this, because a concurrent plan may add the first security group.
func (b *Batch) writeSharedMACs(changes *macChanges) {
	for _, use := range slices.Concat(changes.added, changes.removed) {
		if !use.IsShareable {
			continue
		}

		key := sharedMACKey(use.Tier, use.MAC)
		users := b.graph.Holders(model.SharedMACClaim(use.Tier, use.MAC))
		if len(users) > 0 {
			b.editWithPrecondition(key, ClassState, use.Tier.VPC)
		} else {
			b.Delete(key, ClassState)
		}
	}
}

// writeReleasedMACs updates the released MACs in the record of a tier. It returns those that had to make room.
func (b *Batch) writeReleasedMACs(tier model.ID, changes *macChanges) (forgotten []model.MAC) {
	key := recordKey(tier)
	forgotten = b.forgetOldMACs(tier, len(changes.released))
	for _, mac := range changes.released {
		b.editFields(key)[releasedMACPrefix+string(mac)] = strconv.FormatInt(b.now.Unix(), 10)
	}

	// A MAC with a new user no longer counts as released.
	for _, use := range changes.added {
		delete(b.editFields(key), releasedMACPrefix+string(use.MAC))
	}
	return forgotten
}

// forgetOldMACs makes room for newCount released MACs, and returns those that it has removed from the
// tier's record. It never removes a MAC that the same plan has released.
func (b *Batch) forgetOldMACs(tier model.ID, newCount int) (forgotten []model.MAC) {
	if newCount == 0 {
		return nil
	}

	key := recordKey(tier)
	beforePlan := releasedMACs(b.snap.entry(key))
	current := releasedMACs(b.currentEntry(key))
	oldestFirst := slices.SortedFunc(maps.Keys(beforePlan), func(x, y model.MAC) int {
		return cmp.Or(cmp.Compare(beforePlan[x], beforePlan[y]), cmp.Compare(x, y))
	})

	// After a burst, hundreds of MACs grow old together. Forgetting them all would make the next deletion a large
	// transaction. So a batch forgets at most one MAC for each new one, plus a part of that backlog.
	maxForgotten := newCount + maxOldMACs

	for _, mac := range oldestFirst {
		limit := maxOldMACs
		if b.now.Sub(time.Unix(beforePlan[mac], 0)) < recentMACAge {
			limit = maxRecentMACs
		}
		remaining := len(current) + newCount - len(forgotten)
		if remaining <= limit || len(forgotten) == maxForgotten {
			break
		}

		// An earlier batch of the plan may have removed the MAC already.
		if _, isRemembered := current[mac]; isRemembered {
			delete(b.editFields(key), releasedMACPrefix+string(mac))
			forgotten = append(forgotten, mac)
		}
	}
	return forgotten
}

// updateAddressSet returns the change to the address set of a tier, and adds preconditions on the users of the MACs
// that it has examined. The tier's record must already be up to date.
func (b *Batch) updateAddressSet(before *model.Graph, tier model.ID, changes *macChanges, forgotten []model.MAC) txn.EdgeChange {
	hasNewUser := map[model.MAC]bool{}
	for _, use := range changes.added {
		hasNewUser[use.MAC] = true
	}

	affected := slices.Clone(forgotten)
	for _, use := range slices.Concat(changes.added, changes.removed) {
		affected = append(affected, use.MAC)
	}
	slices.Sort(affected)

	key := recordKey(tier)
	edge := txn.EdgeChange{Table: nbdb.AddressSetTable, From: translate.MemberMACsUUID(b.snap.Owner(), tier), Column: "addresses"}
	for _, mac := range slices.Compact(affected) {
		b.addMACUserPreconditions(before, tier, mac)
		reserved := isReserved(b.graph, b.currentEntry(key), tier, mac)

		// Skip a MAC whose reservation stays the same, unless it has a new user. While Alice plans an attachment
		// without groups, Bob may create and delete a member with the same MAC. That leaves the MAC in
		// the set, and the packets of Alice's guest would be dropped.
		if !hasNewUser[mac] && reserved == isReserved(before, b.committedEntry(key), tier, mac) {
			continue
		}
		if reserved {
			edge.Add = append(edge.Add, string(mac))
		} else {
			edge.Remove = append(edge.Remove, string(mac))
		}
	}
	return edge
}

// addMACUserPreconditions makes the transaction fail if a MAC gains or loses a user, or a user's membership changes.
func (b *Batch) addMACUserPreconditions(before *model.Graph, tier model.ID, mac model.MAC) {
	// One entry covers all attachments that have the MAC in allowedAddresses.
	b.preconditions.add(sharedMACKey(tier, mac), fieldVersion)

	// At most one attachment has the MAC in spec.mac. Require that it is unchanged, or else that nobody claims the MAC.
	claim := model.OwnMACClaim(tier, mac)
	if holders := before.Holders(claim); len(holders) > 0 {
		b.preconditions.add(recordKey(holders[0]), fieldVersion)
	} else {
		b.preconditions.add(claimKey(claim), fieldHolder)
	}
}
