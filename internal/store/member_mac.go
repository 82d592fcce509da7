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

// While the port of a member of security groups is being deleted, its groups no longer filter it. Each tier
// with members therefore has an address set of their MACs, from which it drops such packets.
// Batch.Finish keeps that set up to date, by calling writeMemberMACs.
//
// The address set of a tier has the MACs for which model.IsReservedForMembers is true. That depends
// on the attachments, and on the released MACs in the tier's record. A batch adds and removes single
// MACs, so only the writers of the same MAC conflict. See docs/design/released-ports.md.

const (
	// releasedMACPrefix starts the fields of a tier's record that hold the Unix time at which a member gave up a MAC.
	releasedMACPrefix = "released-mac/"
	// sharedMACPrefix starts the key of an entry that exists while a MAC is in the allowedAddresses of
	// an attachment. Its version changes whenever those attachments do, or their membership.
	sharedMACPrefix = "shared-mac/"

	// A tier remembers its latest maxReleased MACs. It remembers up to maxRecentMACs for recentMACAge,
	// which is far longer than a hypervisor needs to revalidate its datapath flows.
	maxRecentMACs = 1024
	recentMACAge  = 5 * time.Minute
)

// ListMemberMACs returns the sorted addresses that the set of a tier must have. See translate.MemberMACsUUID.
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

func isReserved(graph *model.Graph, record *entry, tier model.ID, mac model.MAC) bool {
	return model.IsReservedForMembers(graph, tier, mac, record.field(releasedMACPrefix+string(mac)) != "")
}

func sharedMACKey(tier model.ID, mac model.MAC) string {
	return sharedMACPrefix + strings.Join([]string{tier.VPC, tier.Name, string(mac)}, "/")
}

// macChanges holds the changes of a batch to the MACs in one tier.
type macChanges struct {
	added, removed []model.MACUse
	released       []model.MAC
}

// writeMemberMACs updates the entries about MACs, and returns the changes to the tiers' address sets.
func (b *Batch) writeMemberMACs(before *model.Graph) (edges []txn.EdgeChange) {
	byTier := b.listMACChanges()
	for _, id := range slices.SortedFunc(maps.Keys(byTier), model.CompareIDs) {
		changes := byTier[id]
		b.writeSharedMACs(changes)

		tier := b.graph.Get(id)
		if tier == nil {
			continue
		}
		if len(changes.released) > 0 {
			tier = tier.WithFormerMembers()
			b.graph.Put(tier)
			b.editFields(recordKey(id))[fieldState] = tier.State.Marshal()
		}

		if !model.ReservesMemberMACs(b.graph, tier) {
			continue
		}
		if edge := b.updateMemberMACs(before, id, changes); len(edge.Add)+len(edge.Remove) > 0 {
			edges = append(edges, edge)
		}
	}
	return edges
}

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

// writeSharedMACs invalidates the plans that depend on the users of a MAC in allowedAddresses. It does
// so in every tier, because a concurrent plan may add the first security group.
func (b *Batch) writeSharedMACs(changes *macChanges) {
	for _, use := range slices.Concat(changes.added, changes.removed) {
		if !use.IsShareable {
			continue
		}
		key := sharedMACKey(use.Tier, use.MAC)
		if len(b.graph.Holders(model.SharedMACClaim(use.Tier, use.MAC))) > 0 {
			b.editWithGuard(key, ClassState, use.Tier.VPC)
		} else {
			b.Delete(key, ClassState)
		}
	}
}

// updateMemberMACs updates the released MACs of a tier, and returns the change to its address set.
func (b *Batch) updateMemberMACs(before *model.Graph, tier model.ID, changes *macChanges) txn.EdgeChange {
	key := recordKey(tier)
	affected := b.forgetOldMACs(tier, len(changes.released))
	for _, mac := range changes.released {
		b.editFields(key)[releasedMACPrefix+string(mac)] = strconv.FormatInt(b.now.Unix(), 10)
	}

	isAdded := map[model.MAC]bool{}
	for _, use := range changes.added {
		isAdded[use.MAC] = true
		delete(b.editFields(key), releasedMACPrefix+string(use.MAC))
	}

	for _, use := range slices.Concat(changes.added, changes.removed) {
		affected = append(affected, use.MAC)
	}
	slices.Sort(affected)

	edge := txn.EdgeChange{Table: nbdb.AddressSetTable, From: translate.MemberMACsUUID(b.snap.Owner(), tier), Column: "addresses"}
	for _, mac := range slices.Compact(affected) {
		b.guardMACUsers(before, tier, mac)
		reserved := isReserved(b.graph, b.currentEntry(key), tier, mac)

		// A MAC with a new user is written even if the snapshot shows no need. While Alice plans an attachment
		// without groups, Bob may create and delete a member with the same MAC. That leaves the MAC in
		// the set, and the packets of Alice's guest would be dropped.
		if !isAdded[mac] && reserved == isReserved(before, b.committedEntry(key), tier, mac) {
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

// forgetOldMACs makes room for new released MACs, and returns those that it has removed from the
// tier's record. It never removes a MAC that the same plan has released.
func (b *Batch) forgetOldMACs(tier model.ID, newMACs int) (forgotten []model.MAC) {
	if newMACs == 0 {
		return nil
	}

	key := recordKey(tier)
	stored := releasedMACs(b.snap.entry(key))
	current := releasedMACs(b.currentEntry(key))
	oldestFirst := slices.SortedFunc(maps.Keys(stored), func(x, y model.MAC) int {
		return cmp.Or(cmp.Compare(stored[x], stored[y]), cmp.Compare(x, y))
	})

	for _, mac := range oldestFirst {
		limit := maxReleased
		if b.now.Sub(time.Unix(stored[mac], 0)) < recentMACAge {
			limit = maxRecentMACs
		}
		hasRoom := len(current)+newMACs-len(forgotten) <= limit
		// A small transaction must stay small, even after a large one.
		if hasRoom || len(forgotten) == newMACs+maxReleased {
			break
		}

		if _, isRemembered := current[mac]; isRemembered {
			delete(b.editFields(key), releasedMACPrefix+string(mac))
			forgotten = append(forgotten, mac)
		}
	}
	return forgotten
}

// guardMACUsers makes the transaction fail if a MAC gains or loses a user, or a user's membership changes.
func (b *Batch) guardMACUsers(before *model.Graph, tier model.ID, mac model.MAC) {
	b.guarded.add(sharedMACKey(tier, mac), fieldVersion)
	claim := model.OwnMACClaim(tier, mac)
	if holders := before.Holders(claim); len(holders) > 0 {
		b.guarded.add(recordKey(holders[0]), fieldVersion)
	} else {
		b.guarded.add(claimKey(claim), fieldHolder)
	}
}
