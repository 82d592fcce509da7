package store

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/tidwall/btree"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// rowRef is the address of a row.
type rowRef struct{ table, uuid string }

// Inventory lists the claims and labeled OVN rows that scopes had at one time, wherever they were.
// It lets a full snapshot include those to which nothing of their scope leads. An Inventory is
// immutable, and may be used for any time: a snapshot lacks only the stray rows that are newer.
type Inventory struct {
	rows map[string][]rowRef // by scope
	// entries has the ClassState entries by scope. It is empty if the cache was running, and
	// rows then lacks the root tables, because the cache has both.
	entries map[string][]*entry
}

func newInventory() *Inventory {
	return &Inventory{rows: map[string][]rowRef{}, entries: map[string][]*entry{}}
}

// Scopes returns the sorted scopes that have entries or rows, and model.SharedScope.
func (inv *Inventory) Scopes() []string {
	scopes := []string{model.SharedScope}
	scopes = slices.AppendSeq(scopes, maps.Keys(inv.rows))
	scopes = slices.AppendSeq(scopes, maps.Keys(inv.entries))
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// TakeInventory returns the inventory of all scopes. It scans each table once, and reads only labels.
func (s Store) TakeInventory(ctx context.Context) (*Inventory, error) {
	inv := newInventory()
	cached := s.cachedSnapshot(ctx)
	if err := s.addToInventory(ctx, inv, cached != nil, map[string]string{labelOwner: s.Owner}); err != nil {
		return nil, err
	}
	if cached == nil {
		return inv, nil
	}
	// Some scopes have only records, or only rows of root tables.
	scopes := cached.Graph.Scopes()
	for id := range cached.Corrupt {
		scopes = append(scopes, id.Scope())
	}
	for _, root := range cached.roots.Items() {
		if root.scope != unmanagedScope {
			scopes = append(scopes, root.scope)
		}
	}
	for _, scope := range scopes {
		if inv.rows[scope] == nil {
			inv.rows[scope] = []rowRef{}
		}
	}
	return inv, nil
}

// SearchScopes returns the inventory of some scopes. It scans each table once for each scope.
func (s Store) SearchScopes(ctx context.Context, scopes []string) (*Inventory, error) {
	inv := newInventory()
	hasCache := s.cachedSnapshot(ctx) != nil
	for _, scope := range scopes {
		if err := s.addToInventory(ctx, inv, hasCache, s.scopeLabels(scope)); err != nil {
			return nil, err
		}
	}
	return inv, nil
}

// addToInventory adds the rows with some labels. Each table has a transaction of its own, so that
// other clients do not wait for all. The entries are first: while they are current, so are the other rows.
func (s Store) addToInventory(ctx context.Context, inv *Inventory, hasCache bool, labels map[string]string) error {
	results, err := s.DB.Select(ctx, entriesAndClaimsQuery(labels))
	if err != nil {
		return err
	}
	for _, row := range results[0] {
		e := s.parseRow(row)
		if e == nil {
			continue
		}
		scope := e.scope()
		if e.field(labelClass) != string(ClassState) {
			inv.rows[scope] = append(inv.rows[scope], rowRef{Table, e.uuid})
		} else if !hasCache {
			inv.entries[scope] = append(inv.entries[scope], e)
		}
	}

	for _, table := range translate.Tables() {
		if hasCache && nbdb.IsRoot(table) {
			continue
		}
		progress.Report(ctx, "listing the rows of %s", table)
		results, err := s.DB.Select(ctx, labelsQuery(table, labels))
		if err != nil {
			return err
		}
		for _, row := range results[0] {
			scope := translate.ScopeOf(row)
			inv.rows[scope] = append(inv.rows[scope], rowRef{table, row.ID()})
		}
	}
	return nil
}

// labelsQuery reads only the labels of the rows that have the given ones.
func labelsQuery(table string, labels map[string]string) nbdb.Query {
	return nbdb.Query{Table: table, Includes: labels, Columns: []string{"external_ids"}}
}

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
