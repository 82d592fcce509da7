package plan

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// assignEdges distributes the edges that exist in the database among the affected resources, by
// moving them from unassigned to change.have. owners has the resource of each row, by UUID.
//
// The transaction is the difference between have and want. An edge is therefore removed if it goes
// to a resource that does not want it, and an edge that goes to no resource stays as it is.
// For example, the switch of the tier web may have these ports:
//
//	port                            the edge goes to   result
//	of the attachment web-1         web-1              stays, because web-1 wants the edge
//	of web-2, which is deleted      web-2              removed, because only the old web-2 had it
//	of db-1, added here by hand     web                removed, but only with repairsAll
//	of another tool                 no resource        stays
//
// The first two edges are in a fragment. The others are surplus edges: see findRemover.
func (sp *scopePlanner) assignEdges(unassigned map[nbdb.Edge]bool, owners map[string]*change) {
	if !sp.repairsAll {
		sp.assignTranslatedEdges(unassigned)
		return
	}

	hasOwnParent := findRowsWithOwnParent(unassigned, owners) // needs the translated edges too
	sp.assignTranslatedEdges(unassigned)

	rows := rowFacts{
		owners:       owners,
		wanted:       sp.findWantedRows(),
		hasOwnParent: hasOwnParent,
		addresses:    sp.findAddressHolders(),
	}
	for e := range unassigned {
		if c := sp.findRemover(e, rows); c != nil {
			c.takeEdge(unassigned, e)
		}
	}
}

// assignTranslatedEdges assigns the edges that are in a fragment. If an edge passes from one
// resource to another, the existing edge belongs to the first.
func (sp *scopePlanner) assignTranslatedEdges(unassigned map[nbdb.Edge]bool) {
	for _, c := range sp.affected {
		for _, e := range c.old.Edges {
			c.takeEdge(unassigned, e)
		}
	}
	for _, c := range sp.affected {
		for _, e := range c.want.Edges {
			c.takeEdge(unassigned, e)
		}
	}
}

// takeEdge moves an edge from the unassigned ones to the change, if it exists.
func (c *change) takeEdge(unassigned map[nbdb.Edge]bool, e nbdb.Edge) {
	if unassigned[e] {
		delete(unassigned, e)
		c.have.Edges = append(c.have.Edges, e)
	}
}

// rowFacts describes the rows at the ends of surplus edges, by UUID. The row that holds an edge is
// the parent of the edge's target. A row without an owner is kept: the plan leaves it alone, for
// example because its record is lost.
type rowFacts struct {
	owners map[string]*change
	// wanted is set for the rows that exist after the plan.
	wanted map[string]bool
	// hasOwnParent is set for the rows with a parent of the same resource. Other parents only use them.
	hasOwnParent map[string]bool
	// addresses stands in for the labels that the elements of an address set lack.
	addresses addressHolders
}

func (sp *scopePlanner) findWantedRows() map[string]bool {
	wanted := map[string]bool{}
	for _, c := range sp.affected {
		for _, row := range c.want.Rows {
			wanted[row.ID()] = true
		}
	}
	return wanted
}

func findRowsWithOwnParent(edges map[nbdb.Edge]bool, owners map[string]*change) map[string]bool {
	rows := map[string]bool{}
	for e := range edges {
		if owners[e.From] == owners[e.Target] {
			rows[e.Target] = true
		}
	}
	return rows
}

// findRemover returns the resource whose repair removes a surplus edge, or nil if the edge stays.
func (sp *scopePlanner) findRemover(e nbdb.Edge, rows rowFacts) *change {
	if e.IsValue() {
		return sp.findAddressRemover(e, rows)
	}
	if _, isManaged := translate.Managed()[e.Table][e.Column]; isManaged {
		return nil // the column is compared as a whole, with its row
	}
	if isMembership(e) {
		return sp.findMembershipRemover(e, rows.owners)
	}

	parentOwner := rows.owners[e.From]
	targetOwner := rows.owners[e.Target]
	if sp.scope == model.SharedScope || sp.planner.sharedRows[e.From] {
		// A Shared row has edges to many VPCs, and each scope decides only about its own targets.
		return targetOwner
	}
	if parentOwner == nil && rows.hasOwnParent[e.Target] {
		return nil // a kept row must not lose the policy that it uses
	}
	if targetOwner != nil && !rows.wanted[e.Target] {
		return targetOwner // the edge is deleted with its target
	}
	if targetOwner != nil {
		return parentOwner // the target stays with its proper parent
	}

	// The target belongs to none of the compared resources.
	target := sp.planner.labeledRows.Get(e.TargetTable(), e.Target)
	if target == nil {
		return nil // the target is unmanaged
	}
	if translate.ScopeOf(target) != sp.scope {
		return parentOwner // the edge leads into another VPC
	}
	return nil // the target is kept, and only its resource's translation could tell where it belongs
}
