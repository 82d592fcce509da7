package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// rowChecker checks a scope's row changes against rows that the scope does not own.
//
// Validation sees only specs, but other tools write to the same database. For example, deleting a tier
// would destroy a port that an administrator has added to its switch. More checks are in names.go,
// membership.go and capacity.go.
type rowChecker struct {
	sp         *scopePlanner
	diff       txn.Transaction
	have, want map[string]*change // by row UUID
	explained  map[nbdb.Edge]bool // the existing edges of the affected resources
}

// checkRows runs all checks of rowChecker on t, the scope's row changes. It reports most problems as diagnostics.
func (sp *scopePlanner) checkRows(ctx context.Context, t txn.Transaction) error {
	k := &rowChecker{
		sp:        sp,
		diff:      t,
		have:      map[string]*change{},
		want:      map[string]*change{},
		explained: map[nbdb.Edge]bool{},
	}

	for _, c := range sp.affected {
		for _, e := range c.have.Edges {
			k.explained[e] = true
		}
		for _, row := range c.have.Rows {
			k.have[row.ID()] = c
			k.checkOwner(c, row)
		}
		for _, row := range c.want.Rows {
			k.want[row.ID()] = c
			if sp.scope == model.SharedScope && sp.rows.Get(row.Table(), row.ID()) == nil {
				sp.planner.inserted[row.ID()] = c
			}
		}
	}
	for _, e := range t.Edges {
		for _, target := range e.Remove {
			sp.planner.unlinked[nbdb.Edge{Table: e.Table, From: e.From, Column: e.Column, Target: target}] = true
		}
	}

	if err := k.checkEdges(); err != nil {
		return err
	}
	checks := []func(context.Context) error{k.checkNames, k.checkChildren, k.checkMembers, k.checkReferrers, k.checkPorts, k.checkPools}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Describe names a row in messages, such as `NAT "snat 192.0.2.1 10.0.0.0/24"`.
func Describe(row nbdb.Row) string {
	name := cmp.Or(nbdb.NameOf(row), row.IDs()[translate.KeyKey])
	if name == "" {
		columns := nbdb.Columns(row)
		for _, column := range []string{"type", "external_ip", "logical_ip", "ip_prefix", "nexthop", "priority", "match", "action", "cidr"} {
			if value, ok := columns[column]; ok {
				name += fmt.Sprint(" ", value)
			}
		}
	}
	return fmt.Sprintf("%s %q (row %s)", row.Table(), diag.Truncate(strings.TrimSpace(name)), row.ID())
}

// checkOwner rejects a row that has been labeled as another installation's.
func (k *rowChecker) checkOwner(c *change, row nbdb.Row) {
	if owner := row.IDs()[translate.KeyOwner]; owner != "" && owner != k.sp.snap.Owner() {
		k.sp.report(c.subject().FieldError("", fmt.Sprintf("%s belongs to the installation %q", Describe(row), owner),
			"delete the row, or restore its external_ids:"+translate.KeyOwner).WithCode(diag.CodeTaken))
	}
}

// checkEdges requires that both ends of every wanted edge exist or will be inserted. It also checks
// the owners of the rows at the ends of all edges that may change.
func (k *rowChecker) checkEdges() error {
	type edgeEnd struct{ table, uuid string }
	seen := map[string]bool{}
	for _, c := range k.sp.affected {
		if c.action == actionNone {
			continue
		}

		for i, e := range slices.Concat(c.want.Edges, c.have.Edges) {
			isWanted := i < len(c.want.Edges)
			for _, end := range []edgeEnd{{e.Table, e.From}, {e.TargetTable(), e.Target}} {
				isRow := end.table != "" // the target of a pair is a value
				isPlanned := k.want[end.uuid] != nil || k.have[end.uuid] != nil || k.sp.planner.inserted[end.uuid] != nil
				if !isRow || isPlanned || seen[end.uuid] {
					continue
				}

				if row := k.sp.rows.Get(end.table, end.uuid); row != nil {
					seen[end.uuid] = true
					k.checkOwner(c, row)
				} else if isWanted {
					err := fmt.Errorf("%s needs %s row %s, which is missing: run ovn-vpc drift --repair", c.id, end.table, end.uuid)
					return &api.CorruptError{VPC: k.sp.scope, Err: err}
				}
			}
		}
	}
	return nil
}

// checkPools rejects a change that would let VPCs get an address of another tool's router. It adds no precondition:
// that tool can take the address at any later time too, which doctor reports.
func (k *rowChecker) checkPools(ctx context.Context) error {
	read := func(segment model.Segment) (model.UnmanagedAddresses, error) {
		return k.sp.snap.Store().ReadUnmanagedAddresses(ctx, segment)
	}

	for _, c := range k.sp.affected {
		if !c.modified || c.after == nil {
			continue
		}
		clashes, err := model.CheckPools(c.before, c.after, read)
		if err != nil {
			return err
		}
		k.sp.report(clashes...)
	}
	return nil
}

// checkChildren rejects deletions that would make OVSDB garbage-collect rows of others.
func (k *rowChecker) checkChildren(ctx context.Context) error {
	// Find the children of deleted rows that no part of the plan accounts for.
	var edges []nbdb.Edge
	for _, change := range k.diff.Rows {
		if change.Op != txn.Delete {
			continue
		}
		for column, children := range ChildrenOf(change.Table, k.sp.rows.Get(change.Table, change.UUID)) {
			for _, child := range children {
				e := nbdb.Edge{Table: change.Table, From: change.UUID, Column: column, Target: child}
				if !k.explained[e] && !k.sp.planner.unlinked[e] {
					edges = append(edges, e)
				}
			}
		}
	}

	targets, err := ReadTargets(ctx, k.sp.planner.db, edges)
	if err != nil {
		return err
	}
	for _, t := range targets {
		problem := "deleting it would destroy the unmanaged " + t.Description
		fix := "remove that row first, with ovn-nbctl"
		if t.Row != nil && t.Row.IDs()[translate.KeyOwner] == k.sp.snap.Owner() {
			if !k.sp.snap.Full() {
				return ErrNeedFull // a full snapshot may show that the row is surplus, and can be deleted too
			}
			problem = "deleting it would destroy the orphaned " + t.Description
			fix = "see ovn-vpc drift"
		}
		k.sp.report(k.have[t.From].subject().FieldError("", problem, fix).WithCode(diag.CodeInUse))
	}
	return nil
}

// ChildrenOf returns, by column, the references that keep other rows alive. row may be nil.
func ChildrenOf(table string, row nbdb.Row) map[string][]string {
	children := map[string][]string{}
	for _, ref := range nbdb.References(table) {
		if ref.Owning {
			children[ref.Column] = []string{}
		}
	}

	if row != nil {
		for _, e := range nbdb.EdgesOf(row) {
			if children[e.Column] != nil {
				children[e.Column] = append(children[e.Column], e.Target)
			}
		}
	}
	return children
}

// Target is the row to which an edge leads.
type Target struct {
	nbdb.Edge
	Row         nbdb.Row // nil if its table has no model
	Description string
}

// ReadTargets reads the targets of edges, sorted by description. It omits rows that no longer exist.
func ReadTargets(ctx context.Context, db nbdb.Database, edges []nbdb.Edge) ([]Target, error) {
	var queries []nbdb.Query
	for _, e := range edges {
		if nbdb.HasModel(e.TargetTable()) {
			queries = append(queries, nbdb.Query{Table: e.TargetTable(), UUID: e.Target})
		}
	}
	rows, err := nbdb.Read(ctx, db, queries...)
	if err != nil {
		return nil, err
	}

	var targets []Target
	for _, e := range edges {
		if row := rows.Get(e.TargetTable(), e.Target); row != nil {
			targets = append(targets, Target{e, row, Describe(row)})
		} else if !nbdb.HasModel(e.TargetTable()) {
			targets = append(targets, Target{e, nil, fmt.Sprintf("%s (row %s)", e.TargetTable(), e.Target)})
		}
	}
	slices.SortFunc(targets, func(a, b Target) int { return strings.Compare(a.Description, b.Description) })
	return targets, nil
}

// ReadUnmanagedTargets is ReadTargets for the rows that lack the owner's label. It does not transfer the others.
func ReadUnmanagedTargets(ctx context.Context, s store.Store, edges []nbdb.Edge) ([]Target, error) {
	byTable := map[string][]string{}
	for _, e := range edges {
		if table := e.TargetTable(); nbdb.HasModel(table) {
			byTable[table] = append(byTable[table], e.Target)
		}
	}
	unmanaged, err := s.FindUnmanaged(ctx, byTable)
	if err != nil {
		return nil, err
	}

	isManaged := func(e nbdb.Edge) bool { return nbdb.HasModel(e.TargetTable()) && !unmanaged[e.Target] }
	return ReadTargets(ctx, s.DB, slices.DeleteFunc(slices.Clone(edges), isManaged))
}

// checkReferrers names the rows that prevent a deletion by referring to the deleted row.
func (k *rowChecker) checkReferrers(ctx context.Context) error {
	if !k.sp.request.Checks.Referrers {
		return nil
	}

	deletedRows := map[string]bool{}
	deletedByTable := map[string][]string{}
	for _, change := range k.diff.Rows {
		if change.Op == txn.Delete {
			deletedRows[change.UUID] = true
			deletedByTable[change.Table] = append(deletedByTable[change.Table], change.UUID)
		}
	}

	type reference struct{ from, target string }
	removed := map[reference]bool{}
	for _, change := range k.diff.Edges {
		for _, target := range change.Remove {
			removed[reference{change.From, target}] = true
		}
	}

	referrers, err := k.sp.planner.readParents(ctx, deletedByTable)
	if err != nil {
		return err
	}
	for _, row := range referrers {
		for _, e := range nbdb.EdgesOf(row) {
			remains := !deletedRows[e.From] && !removed[reference{e.From, e.Target}]
			if !remains || !deletedRows[e.Target] {
				continue
			}

			target := k.sp.rows.Get(e.TargetTable(), e.Target)
			problem := fmt.Sprintf("%s cannot be deleted while %s refers to it", Describe(target), Describe(row))
			k.sp.report(k.have[e.Target].subject().FieldError("", problem, "remove that reference; see ovn-vpc drift").WithCode(diag.CodeInUse))
		}
	}
	return nil
}

// readParents returns the rows that keep any of the given rows alive, with only their names, labels and such references.
func (p *planner) readParents(ctx context.Context, childrenByTable map[string][]string) ([]nbdb.Row, error) {
	var queries []nbdb.Query
	for _, table := range translate.Tables() {
		children := map[string][]string{} // by column
		for _, ref := range nbdb.References(table) {
			if ref.Owning && len(childrenByTable[ref.Target]) > 0 {
				children[ref.Column] = childrenByTable[ref.Target]
			}
		}
		if len(children) == 0 {
			continue
		}

		parents, err := p.snap.Store().FindReferrers(ctx, table, children)
		if err != nil {
			return nil, err
		}
		columns := slices.AppendSeq([]string{"name", "external_ids"}, maps.Keys(children))
		for _, uuid := range parents {
			queries = append(queries, nbdb.Query{Table: table, UUID: uuid, Columns: columns})
		}
	}

	results, err := p.selectRows(ctx, queries)
	return slices.Concat(results...), err
}
