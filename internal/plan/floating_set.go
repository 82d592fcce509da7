package plan

import (
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A gateway's guard passes the addresses in a set, to which each floating IP adds an edge. This file has the part of
// assignEdges that decides about an address that no translation asks for. Removing too much would cut off a guest.
// Keeping too much would let the VPC send from an address that another VPC can take.

// floatingIPIndex tells to which floating IP an address belongs, even if the floating IP cannot be translated.
type floatingIPIndex struct {
	byAddress map[string]model.ID
	// isIncomplete is set if a floating IP that the plan leaves alone has neither a readable record nor a claim.
	isIncomplete bool
}

func (sp *scopePlanner) indexFloatingIPs() floatingIPIndex {
	index := floatingIPIndex{byAddress: map[string]model.ID{}}
	for id := range sp.findUnreadable() {
		if id.Kind != model.KindFloatingIP {
			continue
		}
		for _, key := range sp.claimRows[id] {
			index.byAddress[store.ClaimedValue(key)] = id
		}
		if len(sp.claimRows[id]) == 0 && sp.planner.changes[id] == nil {
			index.isIncomplete = true
		}
	}

	for _, r := range model.List(sp.snap.Graph, sp.scope, model.KindFloatingIP) {
		index.byAddress[r.Spec.(*model.FloatingIPSpec).Address.String()] = r.ID()
	}
	return index
}

// findAddressRemover is findRemover for an address in the set of floating IPs.
func (sp *scopePlanner) findAddressRemover(e nbdb.Edge, rows rowFacts) *change {
	if holder, isHeld := rows.floatingIPs.byAddress[e.Target]; isHeld {
		if sp.kept[holder] != nil {
			return nil
		}
		return sp.planner.changes[holder] // nil if its record stays unreadable
	}

	setOwner := rows.owners[e.From]
	if setOwner == nil || rows.floatingIPs.isIncomplete {
		return nil
	}

	// A concurrent plan may give the address to a new resource. Counting the users of the set's owner adds that precondition.
	sp.before.Count(setOwner.id, model.IndexAll)
	return setOwner
}
