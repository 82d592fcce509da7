package store

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// An offer is what one VPC contributes to a peering, such as its prefixes. The rows of "bank" depend on the offer of its
// peer "shop". If the plans of "bank" had preconditions on the records of "shop", unrelated edits by another tenant
// would make them fail. They have a precondition on the entry offer/shop/bank instead, which holds only a version.

// offerPrefix starts the key of an offer entry, whose version changes whenever a model.Offer does. The
// plans of the peer have a precondition on that entry instead of on the records from which the offer follows.
const offerPrefix = "offer/"

// fieldExists is a field that never changes, so a precondition on it requires only that the entry exists.
const fieldExists = labelClass

func offerKey(vpc, peer string) string { return offerPrefix + vpc + "/" + peer }

// offerScope returns the VPC that makes an offer. It returns false for the keys of other entries.
func offerScope(key string) (string, bool) {
	path, isOffer := strings.CutPrefix(key, offerPrefix)
	vpc, _, _ := strings.Cut(path, "/")
	return vpc, isOffer
}

// AddOfferPrecondition adds a precondition on the version or absence of an offer entry (concurrency rule 5).
func (v trackedView) AddOfferPrecondition(vpc, peer string) {
	snap := v.set.snap
	snap.requireScope(vpc)
	v.set.add(offerKey(vpc, peer), fieldVersion)
	if snap.entry(offerKey(vpc, peer)) != nil {
		return
	}

	// If the entry was deleted by hand, a withdrawal of the offer would not change it. So require that the Peering still exists.
	if peering := model.FindPeering(snap.Graph, vpc, peer); peering != nil {
		v.set.add(recordKey(peering.ID()), fieldExists)
	}
}

// ForgetOffers removes the reads of AddOfferPrecondition so far: the offer entries, and fieldExists, which nothing else reads.
// The planner calls it for a change that does not depend on the offers, so that a peer cannot make it fail.
func (r *ReadSet) ForgetOffers() {
	for key, fields := range r.reads {
		r.reads[key] = slices.DeleteFunc(fields, func(field string) bool { return field == fieldExists })
		if strings.HasPrefix(key, offerPrefix) || len(r.reads[key]) == 0 {
			delete(r.reads, key)
		}
	}
}

// writeOffers updates the offer entries of the VPCs whose links the batch may change.
func (b *Batch) writeOffers(before *model.Graph) {
	vpcs := map[string]bool{}
	for _, u := range b.updates {
		if u.id.Kind.DefinesLinks() {
			vpcs[u.id.Scope()] = true
		}
	}

	for vpc := range vpcs {
		old := model.ListOffers(before, vpc)
		offers := model.ListOffers(b.graph, vpc)

		// A new or changed offer gets a new version.
		for peer, offer := range offers {
			if key := offerKey(vpc, peer); !offer.Equal(old[peer]) || b.currentEntry(key) == nil {
				b.editWithPrecondition(key, ClassState, vpc)
			}
		}

		// A withdrawn offer loses its entry.
		peers := slices.Collect(maps.Keys(old))
		for _, key := range b.snap.Keys(offerKey(vpc, "")) { // the record of a Peering may be unreadable
			peers = append(peers, strings.TrimPrefix(key, offerKey(vpc, "")))
		}
		for _, peer := range peers {
			if _, remains := offers[peer]; !remains {
				b.Delete(offerKey(vpc, peer), ClassState)
			}
		}
	}
}
