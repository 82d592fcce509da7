package plan

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Comparison describes how the rows of one scope differ from its records.
type Comparison struct {
	Scope       string
	Differences []Difference
	// Rows holds the scope's rows, including those that have lost their labels.
	Rows *nbdb.State
	// Orphans are the rows of resources without a readable record, and
	// OrphanedClaims those resources' claim rows. A repair keeps both.
	Orphans        []nbdb.Row
	OrphanedClaims map[model.ID][]string
	// Untranslatable has the reason for each resource that depends on a lost record.
	Untranslatable map[model.ID]error
	// Blocked explains why the scope cannot be repaired, or is nil.
	Blocked error
}

// Difference is the drift of one resource.
type Difference struct {
	ID                           model.ID
	Repair                       txn.Transaction // without preconditions
	MissingClaims, SurplusClaims []string
}

// Reconcile plans the repair of the request's scopes from a full snapshot. It calls
// visit for each scope. A scope that cannot be repaired is left out of the plan.
//
// It is like Build without mutations: the desired state is the stored one, so every difference is drift.
// Package drift turns the comparisons into findings.
func Reconcile(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r Request, visit func(Comparison) error) (*Plan, error) {
	if err := snap.CheckWritable(); err != nil {
		return nil, err
	}
	p, err := resolveMutations(ctx, db, snap, r)
	if err != nil {
		return nil, err
	}

	writer := snap.NewWriter(r.Now)
	for _, sp := range p.sortedScopes() {
		if err := sp.group.compareRows(ctx); err != nil { // without mutations, a group has one scope
			return nil, err
		}

		comparison := sp.buildComparison()
		err := sp.group.buildTransactions(ctx, writer)
		if err != nil && !errors.As(err, new(*api.CorruptError)) {
			return nil, err
		}
		comparison.Blocked = errors.Join(err, api.Invalid(p.plan.Diagnostics))
		if err := visit(comparison); err != nil {
			return nil, err
		}

		// The errors of this scope must not block the repair of the next.
		p.plan.Diagnostics = nil
		for _, c := range sp.affected {
			*c = change{id: c.id} // the translations of all VPCs would double the memory
		}
	}
	return p.plan, nil
}

func (sp *scopePlanner) buildComparison() Comparison {
	c := Comparison{
		Scope:          sp.scope,
		Rows:           sp.rows,
		Orphans:        sp.orphans,
		OrphanedClaims: map[model.ID][]string{},
		Untranslatable: sp.kept,
	}

	for _, change := range sp.affected {
		if change.action != actionNone {
			c.Differences = append(c.Differences, Difference{
				ID:            change.id,
				Repair:        diffFragments(change.have, change.want),
				MissingClaims: change.missingClaims,
				SurplusClaims: change.surplusClaims,
			})
		}
	}

	for holder, keys := range sp.claimRows {
		if sp.planner.changes[holder] == nil {
			c.OrphanedClaims[holder] = keys
		}
	}
	return c
}
