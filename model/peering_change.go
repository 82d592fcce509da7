package model

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/iputil"
)

// DefinesLinks reports whether the resources of a kind determine the PeerLinks of their VPC.
func (k Kind) DefinesLinks() bool { return k == KindVPC || k == KindPeering }

// PeerOf returns the other VPC on which a resource's rows and status depend, or "". r may be nil.
func PeerOf(r *Resource) string {
	if r == nil || r.Kind != KindPeering {
		return ""
	}
	return r.Spec.(*PeeringSpec).Peer
}

// ListPeers returns the sorted names that a VPC's peerings have in any of the views, whether active or pending.
func ListPeers(vpc string, views ...View) []string {
	peers := map[string]bool{}
	for _, v := range views {
		for _, peering := range List(v, vpc, KindPeering) {
			peers[PeerOf(peering)] = true
		}
	}
	return sortedKeys(peers)
}

// AffectedVPCs returns the sorted names of the other VPCs whose link to a VPC is created, deleted or
// replaced by a change, or leads to other prefixes afterwards.
func AffectedVPCs(before, after View, vpc string) []string {
	old, current := findOffers(before, vpc), findOffers(after, vpc)
	return slices.DeleteFunc(ListPeers(vpc, before, after), func(peer string) bool {
		return old[peer].peering == current[peer].peering && slices.Equal(old[peer].prefixes, current[peer].prefixes)
	})
}

// OffersMore reports whether a change lets a peer reach additional addresses of a VPC.
func OffersMore(before, after View, vpc, peer string) bool {
	old := iputil.SetOf(findOffers(before, vpc)[peer].prefixes)
	return slices.ContainsFunc(findOffers(after, vpc)[peer].prefixes, func(p netip.Prefix) bool { return !old.ContainsPrefix(p) })
}

// peerOffer is the local side of an active peering.
type peerOffer struct {
	peering  ID
	prefixes []netip.Prefix
}

func findOffers(v View, vpc string) map[string]peerOffer {
	byPeer := map[string]peerOffer{}
	for _, link := range PeerLinks(v, vpc) {
		byPeer[link.Remote.VPC] = peerOffer{link.Local.Peering.ID(), link.Local.Prefixes}
	}
	return byPeer
}

// ListLinkEnds returns the peerings of a VPC, and the other sides of those that are active.
func ListLinkEnds(v View, vpc string) []*Resource {
	ends := List(v, vpc, KindPeering)
	for _, link := range PeerLinks(v, vpc) {
		ends = append(ends, link.Remote.Peering)
	}
	return ends
}
