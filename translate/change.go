package translate

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A plan translates the whole structure of a VPC, before and after a change. Most of those fragments read nothing that
// changes: a new rule in one security group leaves the tiers and the other groups alone. A fragment depends only on
// what it reads, so these need one translation instead of two.

// NewAfterChange is like New for the view after a change. It enables [Translator.CompareFragment].
func NewAfterChange(owner string, before, after model.View) *Translator {
	t := New(owner, nil)
	t.view = comparingView{before: before, after: after, hasReadChange: &t.hasReadChange}
	return t
}

// CompareFragment returns the Fragment of after, and reports whether before had the same result in the view before
// the change. If isSame is false, the results may still be equal. The Translator must come from NewAfterChange.
func (t *Translator) CompareFragment(before, after *model.Resource) (f nbdb.Fragment, isSame bool, err error) {
	t.hasReadChange = before != after
	f, err = t.Fragment(after)
	return f, !t.hasReadChange, err
}

// comparingView answers like after, and sets hasReadChange if before has another answer. It compares resources
// by their pointers, because the views share the resources that stay the same.
type comparingView struct {
	before, after model.View
	hasReadChange *bool
}

var _ model.PreconditionView = comparingView{}

func (v comparingView) Get(id model.ID) *model.Resource {
	r := v.after.Get(id)
	*v.hasReadChange = *v.hasReadChange || r != v.before.Get(id)
	return r
}

func (v comparingView) Referrers(to model.ID, index model.Index) []*model.Resource {
	referrers := v.after.Referrers(to, index)
	*v.hasReadChange = *v.hasReadChange || !slices.Equal(referrers, v.before.Referrers(to, index))
	return referrers
}

func (v comparingView) Count(to model.ID, index model.Index) int {
	count := v.after.Count(to, index)
	*v.hasReadChange = *v.hasReadChange || count != v.before.Count(to, index)
	return count
}

func (v comparingView) Holders(c model.Claim) []model.ID {
	holders := v.after.Holders(c)
	*v.hasReadChange = *v.hasReadChange || !slices.Equal(holders, v.before.Holders(c))
	return holders
}

func (v comparingView) WithoutPreconditions() model.View {
	v.before = model.WithoutPreconditions(v.before)
	v.after = model.WithoutPreconditions(v.after)
	return v
}

func (v comparingView) AddOfferPrecondition(vpc, peer string) {
	if view, ok := v.after.(model.PreconditionView); ok {
		view.AddOfferPrecondition(vpc, peer)
	}
}
