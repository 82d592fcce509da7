package store

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The rows of a root table, such as switches and routers, have no parent that leads to them. The cache
// therefore keeps their UUIDs by scope, so that a full snapshot can start from them without a scan.

// rootTables returns the root tables in which resources own rows.
func rootTables() []string {
	return slices.DeleteFunc(translate.Tables(), func(table string) bool { return !nbdb.IsRoot(table) })
}

// unmanagedScope is the scope under which the cache lists the rows that lack the owner's label. No VPC can have this name.
const unmanagedScope = "(unmanaged)"

// rootRow is what the cache keeps of a row of a root table.
type rootRow struct {
	scope string
	rowRef
}

func (s Store) newRootRow(row nbdb.Row) rootRow {
	scope := unmanagedScope
	if hasLabel(row, labelOwner, s.Owner) {
		scope = translate.ScopeOf(row)
	}
	return rootRow{scope: scope, rowRef: rowRef{row.Table(), row.ID()}}
}

func newRootTree() *btree.BTreeG[rootRow] {
	return btree.NewBTreeG(func(a, b rootRow) bool {
		return cmp.Or(cmp.Compare(a.scope, b.scope), cmp.Compare(a.table, b.table), cmp.Compare(a.uuid, b.uuid)) < 0
	})
}

// listRoots returns a scope's rows in the root tables. The snapshot must be from the cache.
func (s *Snapshot) listRoots(scope string) (refs []rowRef) {
	s.roots.Ascend(rootRow{scope: scope}, func(root rootRow) bool {
		if root.scope == scope {
			refs = append(refs, root.rowRef)
		}
		return root.scope == scope
	})
	return refs
}

// listScopes returns the scopes that have a record or a row in a root table, in any order and with
// duplicates. The snapshot must be from the cache.
func (s *Snapshot) listScopes() []string {
	scopes := s.Graph.Scopes()
	for id := range s.Corrupt {
		scopes = append(scopes, id.Scope())
	}
	for _, root := range s.roots.Items() {
		if root.scope != unmanagedScope {
			scopes = append(scopes, root.scope)
		}
	}
	return scopes
}
