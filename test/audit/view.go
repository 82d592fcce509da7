package audit

import "github.com/ovn-vpc/ovn-vpc/model"

// readKey identifies a read of a resource, of an index of its referrers, or of a claim.
type readKey struct {
	owner string
	id    model.ID
	index model.Index
	claim string
}

// readsFinding returns the reads whose result may include r, which may be nil.
func readsFinding(owner string, r *model.Resource) []readKey {
	if r == nil {
		return nil
	}
	reads := []readKey{{owner: owner, id: r.ID()}, {owner: owner, index: model.IndexOf(r.Kind)}}
	for _, ref := range r.Refs() {
		reads = append(reads, readKey{owner: owner, id: ref.To, index: ref.Index}, readKey{owner: owner, id: ref.To, index: model.IndexAll})
	}
	for _, claim := range r.Claims() {
		reads = append(reads, readKey{owner: owner, claim: claim.Key()})
	}
	return reads
}

// trackingView is a model.View that records its reads. The audit thus finds the
// dependents of a change without model.Dependents, which it is meant to check.
type trackingView struct {
	owner string
	graph *model.Graph
	reads []readKey
}

func (v *trackingView) Get(id model.ID) *model.Resource {
	v.reads = append(v.reads, readKey{owner: v.owner, id: id})
	return v.graph.Get(id)
}

func (v *trackingView) Referrers(to model.ID, index model.Index) []*model.Resource {
	v.reads = append(v.reads, readKey{owner: v.owner, id: to, index: index})
	return v.graph.Referrers(to, index)
}

func (v *trackingView) Count(to model.ID, index model.Index) int { return len(v.Referrers(to, index)) }

func (v *trackingView) Holders(claim model.Claim) []model.ID {
	v.reads = append(v.reads, readKey{owner: v.owner, claim: claim.Key()})
	return v.graph.Holders(claim)
}
