package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const (
	// maxRows is the number of OVN rows above which a change is split.
	maxRows = 10_000
	// chunkSize is the number of resources in each additional transaction.
	// Much larger transactions cause leader elections in a cluster.
	chunkSize = 1000
)

// splitTransactions groups the changes into transactions. There is normally one.
func (g *commitGroup) splitTransactions() ([][]*change, error) {
	if !g.split {
		return g.planner.splitBySize(g.listAffected()), nil
	}
	var deletions, rest []*change
	for _, sp := range g.scopes {
		first, second, err := sp.splitAtDeletions()
		if err != nil {
			return nil, err
		}
		deletions = append(deletions, first...)
		rest = append(rest, second...)
	}
	return append(g.planner.splitBySize(deletions), g.planner.splitBySize(rest)...), nil
}

func (c *change) deletesDatapath() bool {
	return c.before != nil && hasDatapath(c.have) && !hasDatapath(c.want)
}

func (c *change) createsDatapath() bool {
	return hasDatapath(c.want) && !hasDatapath(c.old) && !hasDatapath(c.have)
}

// replacesDatapaths reports whether the group deletes switches or routers and
// creates others. ovn-northd 26.03 aborts if it sees both at once.
func (g *commitGroup) replacesDatapaths() bool {
	affected := g.listAffected()
	return slices.ContainsFunc(affected, (*change).deletesDatapath) && slices.ContainsFunc(affected, (*change).createsDatapath)
}

// buildIntermediateState returns the stored state after a cascading deletion of the datapaths.
// That state has no dangling references, and its policies still match the same packets.
func (g *commitGroup) buildIntermediateState() *model.Graph {
	state := g.planner.snap.Graph.Clone()
	for _, c := range g.listAffected() {
		isLink := model.PeerOf(c.before) != "" // its datapath may belong to the other side
		usesDatapath := hasDatapath(c.old) || isLink
		if c.after == nil && usesDatapath {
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
	return state
}

// splitAtDeletions divides every change at the group's intermediate state.
func (sp *scopePlanner) splitAtDeletions() (first, second []*change, err error) {
	state := sp.group.buildIntermediateState()
	translator := sp.planner.newTranslator(state)
	for _, c := range sp.affected {
		if c.before == nil { // the intermediate state has no new resources
			second = append(second, c)
			continue
		}
		intermediate := state.Get(c.id)
		var rows nbdb.Fragment
		if intermediate != nil {
			rows, err = translator.Fragment(intermediate)
			if err != nil {
				return nil, nil, &api.CorruptError{VPC: sp.scope, Err: err}
			}
		}
		toIntermediate := &change{
			id:       c.id,
			before:   c.before,
			after:    intermediate,
			modified: intermediate != c.before,
			old:      c.old,
			have:     c.have,
			want:     rows,
		}
		toIntermediate.chooseAction()
		first = append(first, toIntermediate)

		toDesired := &change{
			id:       c.id,
			before:   intermediate,
			after:    c.after,
			modified: !model.Equal(intermediate, c.after),
			old:      rows,
			have:     rows,
			want:     c.want,
		}
		toDesired.chooseAction()
		second = append(second, toDesired)
	}
	return first, second, nil
}

// splitBySize moves Runtime resources out of an oversized transaction:
// deletions before it, creations after it. Resources with referrers stay.
func (p *planner) splitBySize(changes []*change) [][]*change {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c *change) bool { return c.action == actionNone })
	rows := 0
	var deleted, main, created []*change
	for _, c := range changes {
		rows += max(len(c.have.Rows), len(c.want.Rows))
		runtime := c.id.Kind.Lifecycle() == model.Runtime
		switch {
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
