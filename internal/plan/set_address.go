package plan

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A gateway's guard passes the addresses in a set, to which each floating IP adds an edge. This file has the part of
// assignEdges that decides about an address that no translation asks for. Removing too much would cut off a guest.
// Keeping too much would let the VPC send from an address that another VPC can take.

// addressHolders tells whose an address is, by the claims on it. That works even if the holder cannot be translated.
type addressHolders struct {
	// kept has the addresses of the resources whose rows the plan leaves alone.
	kept map[string]bool
	// isIncomplete is set if such a resource has lost its claims too, so that any address may belong to it.
	isIncomplete bool
	// modified has the former addresses of the resources that the plan changes or deletes.
	modified map[string]*change
}

func (sp *scopePlanner) findAddressHolders() addressHolders {
	holders := addressHolders{kept: map[string]bool{}, modified: map[string]*change{}}
	for id := range sp.kept {
		maps.Copy(holders.kept, setOf(sp.listClaimedAddresses(id)))
	}

	for id := range sp.findUnreadable() {
		if sp.planner.changes[id] != nil {
			continue // the plan replaces or deletes it
		}
		addresses := sp.listClaimedAddresses(id)
		maps.Copy(holders.kept, setOf(addresses))
		if len(addresses) == 0 && id.Kind.Lifecycle() == model.Runtime {
			holders.isIncomplete = true
		}
	}

	for _, c := range sp.affected {
		if c.modified {
			for _, address := range sp.listClaimedAddresses(c.id) {
				holders.modified[address] = c
			}
		}
	}
	return holders
}

// listClaimedAddresses returns the IP addresses in the claim rows of a resource, and in its stored record.
func (sp *scopePlanner) listClaimedAddresses(id model.ID) (values []string) {
	for _, key := range sp.claimRows[id] {
		values = append(values, store.ClaimedValue(key))
	}
	if r := sp.snap.Graph.Get(id); r != nil {
		for _, claim := range r.Claims() {
			if !claim.Advisory { // any guest may list a public address in its allowedAddresses
				values = append(values, claim.Value)
			}
		}
	}

	return slices.DeleteFunc(values, func(value string) bool {
		_, err := netip.ParseAddr(value)
		return err != nil
	})
}

// findAddressRemover is findRemover for an address in a set.
func (sp *scopePlanner) findAddressRemover(e nbdb.Edge, rows rowFacts) *change {
	if rows.addresses.kept[e.Target] {
		return nil
	}
	if holder := rows.addresses.modified[e.Target]; holder != nil {
		return holder // also if the set is kept
	}

	setOwner := rows.owners[e.From]
	if setOwner == nil || rows.addresses.isIncomplete {
		return nil
	}

	// A concurrent plan may give the address to a new resource. Counting the users of the set's owner adds that precondition.
	sp.before.Count(setOwner.id, model.IndexAll)
	return setOwner
}
