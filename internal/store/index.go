package store

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// rowIndex is the part of the cache that finds OVN rows. ovsdb-server would scan a table for each
// of these searches, and serves nobody else meanwhile.
type rowIndex struct {
	// byScope has the rows of the root tables, such as switches and routers, because no parent leads
	// to them. It also has the unmanaged ACL rows, which are hard to find among all others.
	byScope *btree.BTreeG[scopedRow]
	// byName has the rows of all owners in the tables for which hasIndexedNames is true.
	byName *btree.BTreeG[namedRow]
}

type scopedRow struct {
	scope string
	rowRef
	group *nbdb.PortGroup // nil in other tables
}

type namedRow struct {
	name string
	rowRef
}

// unmanagedScope is the scope under which the index lists the rows that lack the owner's label. No VPC can have this name.
const unmanagedScope = "(unmanaged)"

// rootTables returns the root tables in which resources own rows.
func rootTables() []string {
	return slices.DeleteFunc(translate.Tables(), func(table string) bool { return !isRootTable(table) })
}

// isRootTable reports whether one of translate.Tables is a root table. It is false for Table.
func isRootTable(table string) bool { return table != Table && nbdb.IsRoot(table) }

// hasIndexedScopes reports whether rowIndex.byScope has at least the unmanaged rows of a table.
func hasIndexedScopes(table string) bool {
	return table == nbdb.ACLTable || isRootTable(table)
}

// hasIndexedNames reports whether rowIndex.byName has the rows of a table.
func hasIndexedNames(table string) bool {
	_, hasName := translate.Managed()[table]["name"]
	return hasName && table != nbdb.ACLTable && table != Table
}

// indexQueries selects the rows of the index. They include the states of all switch ports.
func (s Store) indexQueries() []nbdb.Query {
	queries := []nbdb.Query{
		{Table: nbdb.ACLTable, Excludes: map[string]string{labelOwner: s.Owner}, Columns: []string{"external_ids"}},
		{Table: nbdb.LogicalRouterPortTable, Columns: []string{"name"}},
		{Table: nbdb.LogicalSwitchPortTable, Columns: []string{"name", "up"}},
	}
	for _, table := range rootTables() {
		query := labelsQuery(table, nil)
		if hasIndexedNames(table) {
			query.Columns = append(query.Columns, "name")
		}
		if table == nbdb.PortGroupTable {
			query.Columns = append(query.Columns, "ports", "acls")
		}
		queries = append(queries, query)
	}
	return queries
}

func newRowIndex() *rowIndex {
	return &rowIndex{
		byScope: btree.NewBTreeG(func(a, b scopedRow) bool {
			return cmp.Or(cmp.Compare(a.scope, b.scope), cmp.Compare(a.table, b.table), cmp.Compare(a.uuid, b.uuid)) < 0
		}),
		byName: btree.NewBTreeG(func(a, b namedRow) bool {
			return cmp.Or(cmp.Compare(a.table, b.table), cmp.Compare(a.name, b.name), cmp.Compare(a.uuid, b.uuid)) < 0
		}),
	}
}

func (x *rowIndex) clone() *rowIndex {
	return &rowIndex{byScope: x.byScope.Copy(), byName: x.byName.Copy()}
}

// apply updates the index with the changes of a monitor.
func (x *rowIndex) apply(owner string, changes []nbdb.Change) {
	for _, c := range changes {
		table := cmp.Or(c.New, c.Old).Table()
		if hasIndexedScopes(table) {
			if c.Old != nil {
				x.byScope.Delete(newScopedRow(owner, c.Old))
			}
			if c.New != nil {
				x.byScope.Set(newScopedRow(owner, c.New))
			}
		}
		if hasIndexedNames(table) {
			if c.Old != nil {
				x.byName.Delete(newNamedRow(c.Old))
			}
			if c.New != nil {
				x.byName.Set(newNamedRow(c.New))
			}
		}
	}
}

func newScopedRow(owner string, row nbdb.Row) scopedRow {
	scoped := scopedRow{scope: unmanagedScope, rowRef: rowRef{row.Table(), row.ID()}}
	if hasLabel(row, labelOwner, owner) {
		scoped.scope = translate.ScopeOf(row)
	}
	if group, ok := row.(*nbdb.PortGroup); ok {
		scoped.group = group
	}
	return scoped
}

func newNamedRow(row nbdb.Row) namedRow {
	return namedRow{name: nbdb.NameOf(row), rowRef: rowRef{row.Table(), row.ID()}}
}

// listRoots returns the rows of a VPC, or of model.SharedScope, in the root tables.
func (x *rowIndex) listRoots(scope string) (refs []rowRef) {
	x.byScope.Ascend(scopedRow{scope: scope}, func(row scopedRow) bool {
		if row.scope == scope {
			refs = append(refs, row.rowRef)
		}
		return row.scope == scope
	})
	return refs
}

// listUnmanaged returns the UUIDs of the rows that lack the owner's label. See hasIndexedScopes.
func (x *rowIndex) listUnmanaged(table string) (uuids []string) {
	x.byScope.Ascend(scopedRow{scope: unmanagedScope, rowRef: rowRef{table: table}}, func(row scopedRow) bool {
		matches := row.scope == unmanagedScope && row.table == table
		if matches {
			uuids = append(uuids, row.uuid)
		}
		return matches
	})
	return uuids
}

// listTable returns the UUIDs of all rows of a root table.
func (x *rowIndex) listTable(table string) (uuids []string) {
	x.byScope.Scan(func(row scopedRow) bool {
		if row.table == table {
			uuids = append(uuids, row.uuid)
		}
		return true
	})
	return uuids
}

// findGroups returns the UUIDs of the port groups that contain any of the members, which are ports or ACL rows.
func (x *rowIndex) findGroups(members []string) (uuids []string) {
	wanted := map[string]bool{}
	for _, uuid := range members {
		wanted[uuid] = true
	}
	isWanted := func(uuid string) bool { return wanted[uuid] }
	x.byScope.Scan(func(row scopedRow) bool {
		if row.group == nil {
			return true
		}
		if slices.ContainsFunc(row.group.Ports, isWanted) || slices.ContainsFunc(row.group.ACLs, isWanted) {
			uuids = append(uuids, row.uuid)
		}
		return true
	})
	return uuids
}

// findByName returns the UUIDs of the rows with a name. See hasIndexedNames.
func (x *rowIndex) findByName(table, name string) (uuids []string) {
	x.byName.Ascend(namedRow{name: name, rowRef: rowRef{table: table}}, func(row namedRow) bool {
		matches := row.table == table && row.name == name
		if matches {
			uuids = append(uuids, row.uuid)
		}
		return matches
	})
	return uuids
}

// listScopes returns the scopes that have a record or a row in a root table, in any order and with
// duplicates. The snapshot must be from the cache.
func (s *Snapshot) listScopes() []string {
	scopes := s.Graph.Scopes()
	for id := range s.Corrupt {
		scopes = append(scopes, id.Scope())
	}
	for _, row := range s.index.byScope.Items() {
		if row.scope != unmanagedScope {
			scopes = append(scopes, row.scope)
		}
	}
	return scopes
}
