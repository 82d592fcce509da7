package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// maxRows is the number of OVN rows above which a change is split.
	maxRows = 10_000
	// chunkSize is the number of resources in each additional transaction.
	// Much larger transactions cause leader elections in a cluster.
	chunkSize = 1000
)

// splitTransactions groups the changes into transactions. There is normally one.
func (p *scopePlanner) splitTransactions() ([][]*change, error) {
	if !p.replacesDatapaths() {
		return p.splitBySize(p.affected), nil
	}
	first, second, err := p.splitAtDeletions()
	return append(p.splitBySize(first), p.splitBySize(second)...), err
}

func (c *change) deletesDatapath() bool { return c.after == nil && hasDatapath(c.old) }

// replacesDatapaths reports whether the scope deletes switches or routers and
// creates others. ovn-northd 26.03 aborts if it sees both at once.
func (p *scopePlanner) replacesDatapaths() bool {
	return slices.ContainsFunc(p.affected, (*change).deletesDatapath) &&
		slices.ContainsFunc(p.affected, func(c *change) bool { return c.before == nil && hasDatapath(c.want) })
}

// splitAtDeletions divides every change at an intermediate state: the stored one
// after a cascading deletion of the datapaths. That state has no dangling references,
// and its policies still match the same packets.
func (p *scopePlanner) splitAtDeletions() (first, second []*change, err error) {
	state := p.snap.Graph.Clone()
	for _, c := range p.affected {
		if c.deletesDatapath() {
			for _, user := range model.Users(state, c.id) {
				state.Put(user.Inline(c.before))
			}
			deleteWithUsers(c.id, func(model.ID) model.View { return state }, func(id model.ID, r *model.Resource) {
				state.Delete(id)
				if r != nil {
					state.Put(r)
				}
			})
		}
	}
	translator := translate.New(p.snap.Owner(), state)
	for _, c := range p.affected {
		r, rows := state.Get(c.id), nbdb.Fragment{}
		if c.before == nil {
			second = append(second, c)
			continue
		}
		if r != nil {
			if rows, err = translator.Fragment(r); err != nil {
				return nil, nil, &api.CorruptError{VPC: p.scope, Err: err}
			}
		}
		a := &change{id: c.id, before: c.before, after: r, modified: r != c.before, old: c.old, have: c.have, want: rows}
		b := &change{id: c.id, before: r, after: c.after, modified: !model.Equal(r, c.after), old: rows, have: rows, want: c.want}
		a.chooseAction()
		b.chooseAction()
		first, second = append(first, a), append(second, b)
	}
	return first, second, nil
}

// splitBySize moves Runtime resources out of an oversized transaction:
// deletions before it, creations after it. Resources with referrers stay.
func (p *scopePlanner) splitBySize(changes []*change) [][]*change {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c *change) bool { return c.action == "" })
	rows := 0
	var deleted, main, created []*change
	for _, c := range changes {
		rows += max(len(c.have.Rows), len(c.want.Rows))
		switch runtime := c.id.Kind.Lifecycle() == model.Runtime; {
		case runtime && c.after == nil && p.snap.Graph.Count(c.id, model.IndexAll) == 0:
			deleted = append(deleted, c)
		case runtime && c.after != nil && len(c.have.Rows) == 0 && p.plan.Desired.Count(c.id, model.IndexAll) == 0:
			created = append(created, c)
		default:
			main = append(main, c)
		}
	}
	if rows <= maxRows {
		return [][]*change{changes}
	}
	groups := slices.Collect(slices.Chunk(deleted, chunkSize))
	if len(main) > 0 {
		groups = append(groups, main)
	}
	return slices.AppendSeq(groups, slices.Chunk(created, chunkSize))
}
