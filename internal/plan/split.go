package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	// maxRows is the number of OVN rows above which a change is split.
	maxRows = 10_000
	// chunkSize is the number of resources in each additional transaction.
	// Much larger transactions cause leader elections in a cluster.
	chunkSize = 1000
)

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
