package plan

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// pairKey identifies a key of a translate.SharedMap, whatever its value.
type pairKey struct{ row, key string }

// assignPairs gives each existing pair of a shared map to the resource that translates to its key.
// With repairsAll, surplus pairs go to the owner of the row, unless a lost record may explain them.
func (sp *scopePlanner) assignPairs(ctx context.Context, owners map[string]*change) error {
	pairs, err := sp.readPairs(ctx)
	if err != nil || len(pairs) == 0 {
		return err
	}
	holders := map[pairKey]*change{}
	for _, c := range sp.affected {
		for _, e := range c.old.Edges {
			if e.IsPair() {
				holders[pairKey{e.From, e.Key}] = c
			}
		}
		for _, e := range c.want.Edges {
			// If a key passes from one resource to another, the existing pair belongs to the first.
			if key := (pairKey{e.From, e.Key}); e.IsPair() && holders[key] == nil {
				holders[key] = c
			}
		}
	}
	complete := sp.repairsAll && len(sp.orphans)+len(sp.kept) == 0
	for _, e := range pairs {
		holder := holders[pairKey{e.From, e.Key}]
		if holder == nil && complete && owners[e.From] != nil {
			holder = owners[e.From]
			sp.reads.AddReferrers(model.VPCID(sp.scope)) // a new resource could take the key before the commit
		}
		if holder != nil {
			holder.have.Edges = append(holder.have.Edges, e)
		}
	}
	return nil
}

// readPairs returns existing pairs of shared maps, including all with a key in the old fragments.
// Without a full snapshot, it reads a whole map only if one of the old pairs is missing.
func (sp *scopePlanner) readPairs(ctx context.Context) (pairs []nbdb.Edge, err error) {
	if sp.snap.Full() {
		for _, table := range translate.Tables() {
			if column := translate.SharedMap(table); column != "" {
				pairs = append(pairs, nbdb.PairsOf(column, sp.rows.Rows(table)...)...)
			}
		}
		return pairs, nil
	}
	byRow := map[string][]nbdb.Edge{}
	for _, c := range sp.affected {
		for _, row := range c.old.Rows {
			if translate.SharedMap(row.Table()) != "" && sp.rows.Get(row.Table(), row.ID()) == nil {
				return nil, ErrNeedFull // the row must be restored with the pairs of all resources
			}
		}
		for _, e := range c.old.Edges {
			if e.IsPair() {
				byRow[e.From] = append(byRow[e.From], e)
			}
		}
	}
	for _, expected := range byRow {
		found, err := sp.verifyPairs(ctx, expected)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, found...)
	}
	return pairs, nil
}

// verifyPairs returns the expected pairs of one map if they all exist, and otherwise the whole map.
func (sp *scopePlanner) verifyPairs(ctx context.Context, expected []nbdb.Edge) ([]nbdb.Edge, error) {
	first := expected[0]
	values := map[string]string{}
	for _, e := range expected {
		values[e.Key] = e.Target
	}
	query := nbdb.Query{
		Table:   first.Table,
		UUID:    first.From,
		Columns: []string{},
		Pairs:   map[string]map[string]string{first.Column: values},
	}
	results, err := sp.planner.db.Select(ctx, query)
	if err != nil {
		return nil, err
	}
	if len(results[0]) > 0 {
		return expected, nil
	}
	results, err = sp.planner.db.Select(ctx, nbdb.Query{Table: first.Table, UUID: first.From, Columns: []string{first.Column}})
	if err != nil {
		return nil, err
	}
	return nbdb.PairsOf(first.Column, results[0]...), nil
}
