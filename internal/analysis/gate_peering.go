package analysis

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A pending Peering carries no traffic, but a plan shows its traffic anyway. Suppose that "shop" writes a Peering,
// and "bank" answers a day later. Nobody in "shop" reviews that second change, so the first is the only chance
// to approve the traffic. The same holds for each rule that "shop" opens in between.

// listPendingPeers returns the peers whose Peering is pending after the change. It omits a peer whose link
// the change ends, so that the plan shows that traffic as closed. It also omits a deleted peer, which cannot answer.
func (c Change) listPendingPeers() (pending []reach.PendingPeer) {
	for _, peering := range model.List(c.After, c.VPC, model.KindPeering) {
		old := model.FindPeering(c.Before, c.VPC, model.PeerOf(peering))
		_, wasActive := model.LinkOf(c.Before, old)
		_, isActive := model.LinkOf(c.After, peering)
		if wasActive || isActive || model.HasDeletedPeer(peering) {
			continue
		}

		peer := reach.PendingPeer{Name: model.PeerOf(peering), OfferedAfter: model.OfferedPrefixes(c.After, peering)}
		if old != nil && !model.HasDeletedPeer(old) {
			peer.OfferedBefore = model.OfferedPrefixes(c.Before, old)
		}
		pending = append(pending, peer)
	}
	return pending
}

// notePendingPeers adds a note for each pending peer that a line names.
func notePendingPeers(d *api.Difference, pending []reach.PendingPeer) {
	for _, peer := range pending {
		name := api.Endpoint{Kind: api.EndpointPeer, Name: peer.Name}.String()
		namesPeer := func(l api.ChangeLine) bool { return slices.Contains(l.From, name) || slices.Contains(l.To, name) }
		if slices.ContainsFunc(d.Lines, namesPeer) {
			d.Notes = append(d.Notes, fmt.Sprintf("the peering with VPC %s is pending; "+
				"the lines with %s show what can pass once that VPC has a Peering too", peer.Name, name))
		}
	}
}
