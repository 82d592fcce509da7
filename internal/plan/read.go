package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file finds out what the database has of the affected resources; readRows is its entry point. The translations
// already give the UUIDs of the rows, so reading them needs no scan. Large sets are not transferred either: to check
// the edge of one attachment, a query asks whether the switch contains that port.
//
// An edge is a reference from one row to another. How much is read depends on snap.Full():
//
//   - An ordinary snapshot has the records of the resources, but not their rows. The rows and edges that the
//     translations name are read as described above.
//   - A full snapshot, as for a repair, already has the rows that are labeled as ours. Only the missing rows are
//     read, and the edges come from the rows' whole sets. This also finds rows and edges that nobody wants.
//
// These fields hold the rows. All but the first are filled only for a full snapshot:
//
//	sp.rows               the result for this scope (a VPC, or Shared): sp.labeled and what rowQueries finds
//	sp.labeled            the snapshot's rows whose labels name this scope
//	planner.labeledRows   the snapshot's rows of all scopes, to look up whose row an edge leads to
//	planner.sharedRows    the UUIDs of the rows of the Shared scope
//	planner.sharedEdges   the edges that start at those rows, by the UUID of their target

// selectRows runs queries in one transaction. The first call also reads NB_Global.
func (p *planner) selectRows(ctx context.Context, queries []nbdb.Query) ([][]nbdb.Row, error) {
	if p.plan.Global != nil {
		return p.db.Select(ctx, queries...)
	}

	results, err := p.db.Select(ctx, append(queries,
		nbdb.Query{Table: nbdb.NBGlobalTable, Columns: []string{"options"}})...)
	if err != nil {
		return nil, err
	}

	globals := results[len(queries)]
	if len(globals) != 1 {
		return nil, &api.UninitializedError{Globals: len(globals)}
	}
	p.plan.Global = globals[0].(*nbdb.NBGlobal)
	return results[:len(queries)], nil
}

// readRows reads the rows and edges of the affected resources, and sets change.have.
func (sp *scopePlanner) readRows(ctx context.Context) error {
	if err := sp.planner.indexSharedRows(ctx); err != nil {
		return err
	}

	// classifyAll may call again, so forget the results of an earlier round.
	sp.rows = nbdb.NewState(sp.labeled...)
	sp.orphans = nil
	for _, c := range sp.affected {
		c.have = nbdb.Fragment{}
	}

	rowQueries := sp.rowQueries()
	edgeQueries := sp.edgeQueries()
	results, err := sp.planner.selectRows(ctx, slices.Concat(rowQueries, edgeQueries))
	if err != nil {
		return err
	}
	for _, row := range slices.Concat(results[:len(rowQueries)]...) {
		sp.rows.Put(row)
	}
	edges, err := sp.existingEdges(ctx, edgeQueries, results[len(rowQueries):])
	if err != nil {
		return err
	}

	// Decide to which resource each row belongs, and then each edge.
	owners, err := sp.assignRows()
	if err != nil {
		return err
	}
	for uuid := range owners {
		for _, e := range sp.planner.sharedEdges[uuid] {
			edges[e] = true
		}
	}
	if err := sp.readOtherScopes(ctx, edges); err != nil {
		return err
	}
	sp.assignEdges(edges, owners)
	return nil
}

// readOtherScopes adds to labeledRows the edges' targets in VPCs that a full snapshot does not cover.
// findRemover, which decides who removes an unwanted edge, needs them to tell our rows from those of others.
func (sp *scopePlanner) readOtherScopes(ctx context.Context, edges map[nbdb.Edge]bool) error {
	var queries []nbdb.Query
	for e := range edges {
		// The Shared scope leaves an edge to the scope of its target, and so need not read the target. The exception
		// is a membership: an edge from a port group to a port.
		if sp.scope == model.SharedScope && !isMembership(e) {
			continue
		}
		if sp.snap.Full() && nbdb.HasModel(e.TargetTable()) && sp.planner.labeledRows.Get(e.TargetTable(), e.Target) == nil {
			queries = append(queries, nbdb.Query{
				Table:    e.TargetTable(),
				UUID:     e.Target,
				Includes: map[string]string{translate.KeyOwner: sp.snap.Owner()},
			})
		}
	}

	results, err := sp.planner.selectRows(ctx, queries)
	if err != nil {
		return err
	}
	for _, row := range slices.Concat(results...) {
		sp.planner.labeledRows.Put(row)
	}
	return nil
}

// rowQueries returns point reads for the rows of the fragments and the ends of
// their edges. Large sets are read only from rows that will be deleted.
func (sp *scopePlanner) rowQueries() []nbdb.Query {
	var queries []nbdb.Query
	var allColumns []string // nil reads all columns, whereas an empty list reads only the UUID
	seen := map[string]bool{}
	add := func(table, uuid string, columns []string) {
		if seen[uuid] || sp.rows.Get(table, uuid) != nil {
			return
		}
		seen[uuid] = true

		// A VPC must not see the edges of a Shared row that lead to other VPCs.
		isForeign := sp.scope != model.SharedScope && sp.planner.sharedRows[uuid]
		if sp.snap.Full() && !isForeign {
			columns = allColumns
		}
		queries = append(queries, nbdb.Query{Table: table, UUID: uuid, Columns: columns})
	}

	// The first query for a row wins. So the second loop adds only the rows that are no longer wanted.
	for _, c := range sp.affected {
		for _, row := range c.want.Rows {
			add(row.Table(), row.ID(), listPlannedColumns(row.Table()))
		}
	}
	for _, c := range sp.affected {
		for _, row := range c.old.Rows {
			add(row.Table(), row.ID(), allColumns)
		}
	}

	for _, vpc := range sp.listComparedVPCs() { // see requireUpgrades
		add(nbdb.CoppTable, sp.planner.versionRowUUID(vpc), []string{"external_ids"})
	}

	// At the ends of edges, only the existence and the labels of a row matter.
	for _, c := range sp.affected {
		for _, e := range slices.Concat(c.old.Edges, c.want.Edges) {
			add(e.Table, e.From, []string{"external_ids"})
			if !e.IsValue() {
				add(e.TargetTable(), e.Target, []string{"external_ids"})
			}
		}
	}
	for _, row := range sp.labeled {
		for _, e := range sp.planner.sharedEdges[row.ID()] {
			add(e.Table, e.From, []string{"external_ids"})
		}
	}
	return queries
}

// listPlannedColumns returns the columns that a plan needs from a row that remains.
func listPlannedColumns(table string) []string {
	return slices.AppendSeq([]string{"external_ids"}, maps.Keys(translate.Managed()[table]))
}

// edgeQueries returns one query per set, which tests for all the elements that the set should have.
func (sp *scopePlanner) edgeQueries() (queries []nbdb.Query) {
	if sp.snap.Full() {
		return nil // the rows are read with their sets
	}

	sets := map[nbdb.Edge]map[string]bool{} // the targets, by an edge without its Target
	for _, c := range sp.affected {
		for _, e := range c.old.Edges {
			set := nbdb.Edge{Table: e.Table, From: e.From, Column: e.Column}
			if sets[set] == nil {
				sets[set] = map[string]bool{}
			}
			sets[set][e.Target] = true
		}
	}

	for set, targets := range sets {
		queries = append(queries, nbdb.Query{
			Table:    set.Table,
			UUID:     set.From,
			Columns:  []string{}, // only the UUID; nil would read all columns
			Contains: map[string][]string{set.Column: slices.Collect(maps.Keys(targets))},
		})
	}
	return queries
}

// existingEdges evaluates the edgeQueries. It reads a whole set only if an element is missing.
func (sp *scopePlanner) existingEdges(ctx context.Context, queries []nbdb.Query, results [][]nbdb.Row) (map[nbdb.Edge]bool, error) {
	edges := map[nbdb.Edge]bool{}
	var incomplete []nbdb.Query
	for i, q := range queries {
		for column, targets := range q.Contains {
			if len(results[i]) == 0 {
				incomplete = append(incomplete, nbdb.Query{Table: q.Table, UUID: q.UUID, Columns: []string{column, "external_ids"}})
				continue
			}
			for _, target := range targets {
				edges[nbdb.Edge{Table: q.Table, From: q.UUID, Column: column, Target: target}] = true
			}
		}
	}

	results, err := sp.planner.selectRows(ctx, incomplete)
	if err != nil {
		return nil, err
	}
	if sp.snap.Full() {
		for _, table := range translate.Tables() {
			results = append(results, sp.rows.Rows(table))
		}
		maps.Copy(edges, setOf(sp.listValueEdges()))
	}
	for _, row := range slices.Concat(results...) {
		maps.Copy(edges, setOf(nbdb.EdgesOf(row)))
	}
	return edges, nil
}

// listValueEdges returns the values in the stored sets whose elements are edges. The translation tells which sets
// those are, because a stored row may have lost that label.
func (sp *scopePlanner) listValueEdges() (edges []nbdb.Edge) {
	for _, c := range sp.affected {
		for _, want := range c.want.Rows {
			if stored := sp.rows.Get(want.Table(), want.ID()); stored != nil {
				edges = append(edges, nbdb.ValueEdgesOf(stored, want.IDs()[nbdb.KeyEdgeColumn])...)
			}
		}
	}
	return edges
}

// assignRows gives each row to the resource that it belongs to: by the old
// translation, by the new one, or else by its label. It returns the owners by UUID.
// A row with a translated UUID is ours even if it has lost its labels.
func (sp *scopePlanner) assignRows() (map[string]*change, error) {
	owners := map[string]*change{}
	assign := func(c *change, row nbdb.Row) {
		if row != nil && owners[row.ID()] == nil {
			owners[row.ID()] = c
			c.have.Rows = append(c.have.Rows, row)
		}
	}

	for _, c := range sp.affected {
		for _, row := range c.old.Rows {
			assign(c, sp.rows.Get(row.Table(), row.ID()))
		}
	}

	for _, c := range sp.affected {
		for _, wanted := range c.want.Rows {
			if row := sp.rows.Get(wanted.Table(), wanted.ID()); row != nil && owners[row.ID()] == nil {
				if err := sp.checkAdoption(c, row); err != nil {
					return nil, err
				}
				assign(c, row)
			}
		}
	}

	for _, row := range sp.labeled {
		id, _ := translate.ResourceOf(row)
		if sp.kept[id] != nil {
			continue
		}
		if c := sp.planner.changes[id]; c != nil {
			assign(c, row)
		} else if owners[row.ID()] == nil {
			sp.orphans = append(sp.orphans, row)
		}
	}
	return owners, nil
}

// checkAdoption checks an existing row that a resource would insert.
func (sp *scopePlanner) checkAdoption(c *change, row nbdb.Row) error {
	holder, labeled := translate.ResourceOf(row)
	isTaken := labeled && holder != c.id
	switch {
	case isTaken && !sp.request.Checks.Claims:
		// Another writer may have created the holder after our snapshot was read, so do not blame the user yet.
		// A ConflictError makes the engine plan again, with Checks.Claims set: that attempt looks up who has claimed
		// the values that the resource needs. If it still finds the row taken, the next case reports that.
		return &nbdb.ConflictError{What: fmt.Sprintf("%s was taken by %s", Describe(row), holder)}
	case isTaken:
		sp.before.Get(holder) // a concurrent change of the holder makes this a conflict
		problem := fmt.Sprintf("%s belongs to %s", Describe(row), holder)
		sp.report(c.subject().FieldError("", problem, "see ovn-vpc drift").WithCode(diag.CodeTaken))
	case c.before == nil && !sp.snap.Full():
		// The row has outlived its record, so the resource may have left other rows too.
		return ErrNeedFull
	}
	return nil
}

// indexSharedRows sets sharedRows and sharedEdges once. A Shared row has edges to many VPCs, and
// each VPC must see only its own, even if the row has lost its labels.
func (p *planner) indexSharedRows(ctx context.Context) error {
	if !p.snap.Full() || p.sharedRows != nil {
		return nil
	}

	// The snapshot has the labeled rows. Read the others by the UUIDs of their translations.
	var unlabeled []nbdb.Query
	rows := slices.DeleteFunc(slices.Clone(p.snap.Rows), func(row nbdb.Row) bool {
		id, labeled := translate.ResourceOf(row)
		return !labeled || id.Scope() != model.SharedScope
	})
	labeled := nbdb.NewState(rows...)
	for _, r := range p.snap.Graph.InScope(model.SharedScope) {
		fragment, _ := translate.New(p.snap.Owner(), p.snap.Graph).Fragment(r) // its own scope reports an error
		for _, row := range fragment.Rows {
			if labeled.Get(row.Table(), row.ID()) == nil {
				unlabeled = append(unlabeled, nbdb.Query{Table: row.Table(), UUID: row.ID()})
			}
		}
	}
	results, err := p.selectRows(ctx, unlabeled)
	if err != nil {
		return err
	}

	p.sharedRows = map[string]bool{}
	p.sharedEdges = map[string][]nbdb.Edge{}
	for _, row := range append(rows, slices.Concat(results...)...) {
		p.sharedRows[row.ID()] = true
		for _, e := range nbdb.EdgesOf(row) {
			p.sharedEdges[e.Target] = append(p.sharedEdges[e.Target], e)
		}
	}
	return nil
}
