package store

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/sorted"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// rowIndex is the part of the cache that finds OVN rows. ovsdb-server would scan a table for each
// of these searches, and serves nobody else meanwhile. Each tree answers one question.
type rowIndex struct {
	// roots has our rows in the root tables, such as switches and routers, by scope. No parent leads to them.
	roots sorted.Tree[keyedRow]
	// unmanaged has the rows that lack the owner's label, by table; see hasIndexedUnmanaged.
	unmanaged sorted.Tree[keyedRow]
	// names has the rows of all owners, by name; see hasIndexedNames.
	names sorted.Tree[keyedRow]
	// groups has the port groups of all owners, by UUID.
	groups sorted.Tree[*nbdb.PortGroup]
}

// keyedRow is an item of a tree in which several rows can have the same key.
type keyedRow struct {
	key string
	rowRef
}

func newRowTree() sorted.Tree[keyedRow] {
	return sorted.NewTree(func(a, b keyedRow) bool {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.table, b.table), cmp.Compare(a.uuid, b.uuid)) < 0
	})
}

// findByKey returns the rows of a tree that have a key.
func findByKey(tree sorted.Tree[keyedRow], key string) (refs []rowRef) {
	tree.Ascend(keyedRow{key: key}, func(row keyedRow) bool {
		if row.key == key {
			refs = append(refs, row.rowRef)
		}
		return row.key == key
	})
	return refs
}

// keepTable returns the UUIDs of those rows that are in a table.
func keepTable(refs []rowRef, table string) (uuids []string) {
	for _, ref := range refs {
		if ref.table == table {
			uuids = append(uuids, ref.uuid)
		}
	}
	return uuids
}

// rootTables returns the root tables in which resources own rows.
func rootTables() []string {
	return slices.DeleteFunc(translate.Tables(), func(table string) bool { return !isRootTable(table) })
}

// isRootTable reports whether one of translate.Tables is a root table. It is false for Copp, which holds the
// store's own entries and has its own part of the cache.
func isRootTable(table string) bool { return table != nbdb.CoppTable && nbdb.IsRoot(table) }

// hasIndexedUnmanaged reports whether rowIndex.unmanaged covers a table. Unmanaged ACL rows are hard to find among all others.
func hasIndexedUnmanaged(table string) bool {
	return table == nbdb.ACLTable || isRootTable(table)
}

// hasIndexedNames reports whether rowIndex.names covers a table.
func hasIndexedNames(table string) bool {
	_, hasName := translate.Managed()[table]["name"]
	return hasName && table != nbdb.ACLTable && table != nbdb.CoppTable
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
		roots:     newRowTree(),
		unmanaged: newRowTree(),
		names:     newRowTree(),
		groups:    sorted.NewTree(func(a, b *nbdb.PortGroup) bool { return a.UUID < b.UUID }),
	}
}

func (x *rowIndex) clone() *rowIndex {
	return &rowIndex{roots: x.roots.Copy(), unmanaged: x.unmanaged.Copy(), names: x.names.Copy(), groups: x.groups.Copy()}
}

// apply updates the index with the changes of a monitor.
func (x *rowIndex) apply(owner string, changes []nbdb.Change) {
	for _, c := range changes {
		if c.Old != nil {
			x.forEachItem(owner, c.Old, func(tree sorted.Tree[keyedRow], item keyedRow) { tree.Delete(item) })
		}
		if c.New != nil {
			x.forEachItem(owner, c.New, func(tree sorted.Tree[keyedRow], item keyedRow) { tree.Set(item) })
		}

		if group, ok := c.New.(*nbdb.PortGroup); ok {
			x.groups.Set(group)
		} else if group, ok := c.Old.(*nbdb.PortGroup); ok {
			x.groups.Delete(group)
		}
	}
}

// forEachItem calls fn for each tree of keyed rows in which a row belongs.
func (x *rowIndex) forEachItem(owner string, row nbdb.Row, fn func(sorted.Tree[keyedRow], keyedRow)) {
	ref := rowRef{row.Table(), row.ID()}
	isOurs := hasLabel(row, labelOwner, owner)
	if isOurs && isRootTable(ref.table) {
		fn(x.roots, keyedRow{translate.ScopeOf(row), ref})
	}
	if !isOurs && hasIndexedUnmanaged(ref.table) {
		fn(x.unmanaged, keyedRow{ref.table, ref})
	}
	if hasIndexedNames(ref.table) {
		fn(x.names, keyedRow{nbdb.NameOf(row), ref})
	}
}

// listRoots returns the rows of a VPC, or of model.SharedScope, in the root tables.
func (x *rowIndex) listRoots(scope string) []rowRef { return findByKey(x.roots, scope) }

// listUnmanaged returns the UUIDs of the rows that lack the owner's label.
func (x *rowIndex) listUnmanaged(table string) []string {
	return keepTable(findByKey(x.unmanaged, table), table)
}

// findByName returns the UUIDs of the rows with a name.
func (x *rowIndex) findByName(table, name string) []string {
	return keepTable(findByKey(x.names, name), table)
}

// listTable returns the UUIDs of all rows of a root table.
func (x *rowIndex) listTable(table string) []string {
	uuids := x.listUnmanaged(table)
	x.roots.Scan(func(row keyedRow) bool {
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
	for _, group := range x.groups.Items() {
		if slices.ContainsFunc(group.Ports, isWanted) || slices.ContainsFunc(group.ACLs, isWanted) {
			uuids = append(uuids, group.UUID)
		}
	}
	return uuids
}

// listScopes returns the scopes that have a record or a row in a root table, in any order and with
// duplicates. The snapshot must be from the cache.
func (s *Snapshot) listScopes() []string {
	scopes := s.Graph.Scopes()
	for id := range s.Corrupt {
		scopes = append(scopes, id.Scope())
	}
	for _, row := range s.index.roots.Items() {
		scopes = append(scopes, row.key)
	}
	return scopes
}
