package store

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The searches in this file return the current OVN rows, not those of a snapshot. They avoid
// scans while the cache is running.

// maxRowLookups is the number of rows in one table above which a scan is cheaper than a query for each.
const maxRowLookups = 64

// currentIndex returns the up-to-date index of the cache, or nil if the cache cannot provide one.
func (s Store) currentIndex(ctx context.Context) *rowIndex {
	if cached := s.cachedSnapshot(ctx); cached != nil {
		return cached.index
	}
	return nil
}

// selectUnmanaged returns a query for the rows that lack the owner's label.
func (s Store) selectUnmanaged(table string, columns ...string) nbdb.Query {
	return nbdb.Query{Table: table, Excludes: map[string]string{labelOwner: s.Owner}, Columns: columns}
}

// ReadUnmanaged returns the rows of a root table that lack the owner's label. It reads all columns if none are given.
func (s Store) ReadUnmanaged(ctx context.Context, table string, columns ...string) (*nbdb.State, error) {
	query := s.selectUnmanaged(table, columns...)
	index := s.currentIndex(ctx)
	if index == nil {
		return nbdb.Read(ctx, s.DB, query)
	}

	var queries []nbdb.Query
	for _, uuid := range index.listUnmanaged(table) {
		query.UUID = uuid
		queries = append(queries, query)
	}
	return nbdb.Read(ctx, s.DB, queries...)
}

// FindUnmanaged returns a set of UUIDs. Of the candidates, which are given by table, the set has those that
// exist and lack the owner's label. It may also have other unmanaged rows.
func (s Store) FindUnmanaged(ctx context.Context, candidates map[string][]string) (map[string]bool, error) {
	unmanaged := map[string]bool{}
	if len(candidates) == 0 {
		return unmanaged, nil
	}

	index := s.currentIndex(ctx)
	var queries []nbdb.Query
	for table, uuids := range candidates {
		query := nbdb.Query{Table: table, Excludes: map[string]string{labelOwner: s.Owner}, Columns: []string{}}
		switch {
		case index != nil && hasIndexedUnmanaged(table):
			for _, uuid := range index.listUnmanaged(table) {
				unmanaged[uuid] = true
			}
		case len(uuids) > maxRowLookups:
			queries = append(queries, query)
		default:
			for _, uuid := range uuids {
				query.UUID = uuid
				queries = append(queries, query)
			}
		}
	}

	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	for _, row := range slices.Concat(results...) {
		unmanaged[row.ID()] = true
	}
	return unmanaged, nil
}

// FindCachedNames returns the UUIDs of the rows of a table that have any of the names, whoever owns them.
// It returns false if the cache cannot tell.
func (s Store) FindCachedNames(ctx context.Context, table string, names []string) (uuids []string, ok bool) {
	if !hasIndexedNames(table) {
		return nil, false
	}
	index := s.currentIndex(ctx)
	if index == nil {
		return nil, false
	}
	for _, name := range names {
		uuids = append(uuids, index.findByName(table, name)...)
	}
	return uuids, true
}

// CountRows returns the number of rows in some root tables, whoever owns them.
func (s Store) CountRows(ctx context.Context, tables ...string) (count int, err error) {
	index := s.currentIndex(ctx)
	var queries []nbdb.Query
	for _, table := range tables {
		if index != nil {
			count += len(index.listTable(table))
		} else {
			queries = append(queries, nbdb.Query{Table: table, Columns: []string{}})
		}
	}

	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return 0, err
	}
	return count + len(slices.Concat(results...)), nil
}

// FindReferrers returns the UUIDs of the rows of a table that refer to any of the targets, which are given by
// column. It may include rows that have just been deleted.
//
// OVSDB has no condition for "any", so FindReferrers subtracts the rows that refer to no target from all rows.
// That takes two scans for any number of targets, or one if the cache lists the table. The cache knows the
// references of port groups, which are far more numerous than the other parents.
func (s Store) FindReferrers(ctx context.Context, table string, targets map[string][]string) ([]string, error) {
	index := s.currentIndex(ctx)
	if index != nil && table == nbdb.PortGroupTable {
		return index.findGroups(slices.Concat(targets["ports"], targets["acls"])), nil
	}

	isListCached := index != nil && isRootTable(table)
	if queries := queryEachTarget(table, targets); !isListCached && len(queries) <= 3 {
		// This takes at most one more scan, and transfers only the referrers. The three meters of a VPC are such a case.
		return s.selectUUIDs(ctx, queries)
	}

	all := nbdb.Query{Table: table, Columns: []string{}}
	unrelated := all
	unrelated.Lacks = targets

	// The list of all rows comes from the cache, or else from a second query.
	var candidates []string
	var queries []nbdb.Query
	if isListCached {
		candidates = index.listTable(table)
		queries = []nbdb.Query{unrelated}
	} else {
		if len(targets) == 1 { // a row whose column is empty cannot be a referrer, so omit it from both lists
			all.NotEmpty = slices.Collect(maps.Keys(targets))
			unrelated.NotEmpty = all.NotEmpty
		}
		queries = []nbdb.Query{unrelated, all}
	}

	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	for _, row := range slices.Concat(results[1:]...) { // the second query, if there is one
		candidates = append(candidates, row.ID())
	}

	excluded := nbdb.NewState(results[0]...)
	return slices.DeleteFunc(candidates, func(uuid string) bool { return excluded.Get(table, uuid) != nil }), nil
}

// queryEachTarget returns a query for the referrers of each of the targets, which are given by column.
func queryEachTarget(table string, targets map[string][]string) (queries []nbdb.Query) {
	for column, uuids := range targets {
		for _, uuid := range uuids {
			queries = append(queries, nbdb.Query{Table: table, Columns: []string{}, Contains: map[string][]string{column: {uuid}}})
		}
	}
	return queries
}

// selectUUIDs returns the sorted UUIDs of the rows that any of the queries finds.
func (s Store) selectUUIDs(ctx context.Context, queries []nbdb.Query) (uuids []string, err error) {
	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	for _, row := range slices.Concat(results...) {
		uuids = append(uuids, row.ID())
	}
	slices.Sort(uuids)
	return slices.Compact(uuids), nil
}
