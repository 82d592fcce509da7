package model

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// A change in one VPC can reach into its peers. If "shop" offers another prefix to "bank", the router of "bank"
// needs another route, and an expectation of "bank" may no longer hold. The planner, the store and the analysis
// use this file to find such effects. For peerings and links themselves, see peering.go.

// DefinesLinks reports whether the resources of a kind determine the PeerLinks of their VPC.
func (k Kind) DefinesLinks() bool { return k == KindVPC || k == KindPeering }

// MustAgreeWithLinks reports whether the PeerLinks of a VPC can affect the validity of a change to
// a resource of this kind, or the rows that must follow it. Tiers are inside their VPC's prefixes, which no peer overlaps.
func (k Kind) MustAgreeWithLinks() bool {
	return k.DefinesLinks() || k == KindRoute || k == KindGateway || k == KindExternalNetwork
}

// Offer is one VPC's part of a link. The peer's rows depend on nothing else in that VPC.
type Offer struct {
	Peering  ID
	Prefixes []netip.Prefix
	MTU      int

	// These fields decide which offers of the peer can become active.
	Accepted       []netip.Prefix
	HasDeletedPeer bool
}

// Equal reports whether two offers are the same.
func (o Offer) Equal(other Offer) bool {
	hasSameConsent := slices.Equal(o.Accepted, other.Accepted) && o.HasDeletedPeer == other.HasDeletedPeer
	return o.Peering == other.Peering && slices.Equal(o.Prefixes, other.Prefixes) && o.MTU == other.MTU && hasSameConsent
}

// ListOffers returns the offers of a VPC by peer, whether active or pending.
func ListOffers(v View, vpc string) map[string]Offer {
	offers := map[string]Offer{}
	if v.Get(VPCID(vpc)) == nil {
		return offers
	}

	for _, peering := range List(v, vpc, KindPeering) {
		side := newPeeringSide(v, peering)
		offers[PeerOf(peering)] = Offer{
			Peering:        peering.ID(),
			Prefixes:       side.Prefixes,
			MTU:            side.MTU,
			Accepted:       side.listAccepted(),
			HasDeletedPeer: HasDeletedPeer(peering),
		}
	}
	return offers
}

// ListLinkDependents returns the resources of a VPC whose rows depend on its link to a peer. Gateways
// and tier routes do, because they accept only the sources that are not routed to a peer.
func ListLinkDependents(v View, vpc, peer string) []*Resource {
	dependents := List(v, vpc, KindGateway)
	if len(dependents) > 0 { // a tier route has no rows without a gateway
		dependents = append(dependents, listTierRouteDependents(v, vpc)...)
	}
	if peering := FindPeering(v, vpc, peer); peering != nil {
		dependents = append(dependents, peering)
	}
	return dependents
}

// JoinsLinks reports whether a change creates a resource to which each link of its VPC adds a row: a Tier. Such a change depends
// on the offers of the peers. A peer that activates a link at the same time would not know the tier, and leave it without that row.
func JoinsLinks(before, after *Resource) bool {
	return before == nil && after != nil && after.Kind == KindTier
}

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
// replaced by a change, or has other prefixes or another MTU limit afterwards.
func AffectedVPCs(before, after View, vpc string) []string {
	return slices.DeleteFunc(ListPeers(vpc, before, after), func(peer string) bool {
		oldID, old := findOffer(before, vpc, peer)
		id, current := findOffer(after, vpc, peer)
		return oldID == id && slices.Equal(old, current) && findMTULimit(before, vpc, peer) == findMTULimit(after, vpc, peer)
	})
}

// findMTULimit returns the PeerLink.MTULimit between a VPC and a peer. It is NoMTULimit if they have no link.
func findMTULimit(v View, vpc, peer string) int {
	if link, active := LinkOf(v, FindPeering(v, vpc, peer)); active {
		return link.MTULimit()
	}
	return NoMTULimit
}

// OffersMore reports whether a change lets a peer reach additional addresses of a VPC.
func OffersMore(before, after View, vpc, peer string) bool {
	_, old := findOffer(before, vpc, peer)
	_, current := findOffer(after, vpc, peer)
	offered := iputil.SetOf(old)
	return slices.ContainsFunc(current, func(p netip.Prefix) bool { return !offered.ContainsPrefix(p) })
}

// OffersExpectedAddress reports whether a change makes a VPC offer an address that an expectation of
// the peer names. It reads the expectations only if the VPC offers more than before.
func OffersExpectedAddress(before, after View, vpc, peer string) bool {
	if !OffersMore(before, after, vpc, peer) {
		return false
	}

	_, old := findOffer(before, vpc, peer)
	_, current := findOffer(after, vpc, peer)
	for _, expectation := range List(after, peer, KindExpectation) {
		for _, addr := range ListExpectedAddresses(expectation) {
			if iputil.ContainsAddr(current, addr) && !iputil.ContainsAddr(old, addr) {
				return true
			}
		}
	}
	return false
}

// findOffer returns a VPC's active Peering with a peer and the prefixes that it offers, or zero values.
func findOffer(v View, vpc, peer string) (ID, []netip.Prefix) {
	for _, peering := range List(v, vpc, KindPeering) {
		if PeerOf(peering) != peer {
			continue
		}
		if link, active := LinkOf(v, peering); active {
			return peering.ID(), link.Local.Prefixes
		}
	}
	return ID{}, nil
}

// ListLinkEnds returns the peerings of a VPC, and the other sides of those that are active.
func ListLinkEnds(v View, vpc string) []*Resource {
	ends := List(v, vpc, KindPeering)
	for _, link := range PeerLinks(v, vpc) {
		ends = append(ends, link.Remote.Peering)
	}
	return ends
}
