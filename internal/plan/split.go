package plan

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxRows is the number of OVN rows above which a change is split.
	maxRows = 10_000
	// chunkSize is the number of resources in each additional transaction.
	// Much larger transactions cause leader elections in a cluster.
	chunkSize = 1000
)

// splitBySize returns the changes of each transaction. There is normally one. An oversized change
// deletes Runtime resources before that transaction, and creates them after it.
func (p *planner) splitBySize(changes []*change) [][]*change {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c *change) bool { return c.action == actionNone })
	rows := 0
	for _, c := range changes {
		rows += max(len(c.have.Rows), len(c.want.Rows))
	}
	if rows <= maxRows {
		return [][]*change{changes}
	}

	// A resource can leave the main transaction only if nothing refers to it, as is true for most attachments.
	var deleted, main, created []*change
	for _, c := range changes {
		switch {
		case c.id.Kind.Lifecycle() != model.Runtime || p.handsOverSharedValue(c) || p.isGroupBackend(c):
			main = append(main, c)
		case c.after == nil && p.snap.Graph.Count(c.id, model.IndexAll) == 0:
			deleted = append(deleted, c)
		case c.after != nil && len(c.have.Rows) == 0 && p.plan.Desired.Count(c.id, model.IndexAll) == 0:
			created = append(created, c)
		default:
			main = append(main, c)
		}
	}

	transactions := slices.Collect(slices.Chunk(deleted, chunkSize))
	if len(main) > 0 {
		transactions = append(transactions, main)
	}
	return slices.AppendSeq(transactions, slices.Chunk(created, chunkSize))
}

// isGroupBackend reports whether the rows of a load balancer depend on the resource, before or after the plan.
func (p *planner) isGroupBackend(c *change) bool {
	return len(model.ListGroupBalancers(p.snap.Graph, c.before))+len(model.ListGroupBalancers(p.plan.Desired, c.after)) > 0
}

// handsOverSharedValue reports whether the plan passes a value such as a public address to or from
// the resource. Another VPC could take the value between two transactions.
func (p *planner) handsOverSharedValue(c *change) bool {
	claims := slices.Concat(p.snap.Graph.StoredClaims(c.before), p.plan.Desired.StoredClaims(c.after))
	return slices.ContainsFunc(claims, func(claim model.Claim) bool {
		return claim.IsWithinShared() && len(p.snap.Graph.Holders(claim)) > 0 && len(p.plan.Desired.Holders(claim)) > 0
	})
}

// numberTransactions sets the Transaction of each described change to the index of its transaction.
func numberTransactions(described []api.ResourceChange, transactions [][]*change) {
	indexes := map[model.ID]int{}
	for i, changes := range transactions {
		for _, c := range changes {
			indexes[c.id] = i
		}
	}

	for i := range described {
		described[i].Transaction = indexes[described[i].ID()]
	}
}
