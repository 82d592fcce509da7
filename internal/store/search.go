package store

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// ReadUnmanagedGroups returns the current port groups that lack the owner's label. It scans
// their table only if the cache is not running.
func (s *Snapshot) ReadUnmanagedGroups(ctx context.Context) (*nbdb.State, error) {
	query := nbdb.Query{Table: nbdb.PortGroupTable, Excludes: map[string]string{labelOwner: s.Owner()}}
	cached := s.store.cachedSnapshot(ctx)
	if cached == nil {
		return nbdb.Read(ctx, s.store.DB, query)
	}
	var queries []nbdb.Query
	for _, row := range cached.listRoots(unmanagedScope) {
		if row.table == query.Table {
			query.UUID = row.uuid
			queries = append(queries, query)
		}
	}
	return nbdb.Read(ctx, s.store.DB, queries...)
}

// FindReferrers returns the UUIDs of the current rows of a table that refer to any of the targets, which are given by
// column. It may include rows that have just been deleted.
//
// OVSDB has no condition for "any", so FindReferrers subtracts the rows that refer to no target from all rows.
// That takes two scans for any number of targets, or one if the cache lists the table.
func (s *Snapshot) FindReferrers(ctx context.Context, table string, targets map[string][]string) ([]string, error) {
	all := nbdb.Query{Table: table, Columns: []string{}}
	unrelated := all
	unrelated.Lacks = targets
	queries := []nbdb.Query{unrelated}

	candidates, isCached := s.store.listCachedRows(ctx, table)
	if !isCached {
		if len(targets) == 1 { // a row whose column is empty cannot be a referrer, so omit it from both lists
			all.NotEmpty = slices.Collect(maps.Keys(targets))
			unrelated.NotEmpty = all.NotEmpty
		}
		queries = []nbdb.Query{unrelated, all}
	}
	results, err := s.store.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	for _, row := range slices.Concat(results[1:]...) {
		candidates = append(candidates, row.ID())
	}
	excluded := nbdb.NewState(results[0]...)
	return slices.DeleteFunc(candidates, func(uuid string) bool { return excluded.Get(table, uuid) != nil }), nil
}

// listCachedRows returns the UUIDs of all rows of a table. It returns false if the cache does not have them all.
func (s Store) listCachedRows(ctx context.Context, table string) (uuids []string, ok bool) {
	if !slices.Contains(rootTables(), table) {
		return nil, false
	}
	cached := s.cachedSnapshot(ctx)
	if cached == nil {
		return nil, false
	}
	cached.roots.Scan(func(root rootRow) bool {
		if root.table == table {
			uuids = append(uuids, root.uuid)
		}
		return true
	})
	return uuids, true
}
