package store

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Store accesses the entries of one installation.
type Store struct {
	DB    nbdb.Database
	Owner string // the name of the installation, which is a label of all its rows
	// Cache is optional. It serves reads while Watch is running.
	Cache *Cache
}

// Selection specifies the contents of a snapshot.
type Selection struct {
	All    bool       // every scope of the installation
	Scopes []string   // VPCs, or model.SharedScope; each costs a table scan
	IDs    []model.ID // single resources; these cost no scan

	// Tables makes the snapshot full: it adds the scopes' claims and their labeled rows in these
	// tables, which must be translate.Tables. Unless All is set, it may lack stray rows: surplus claims,
	// and surplus rows to which none of the scope's own rows refers.
	Tables []string
	// Search lists the scopes whose stray rows a full snapshot includes. Each costs a scan of all tables.
	Search []string
	// Inventory is optional, and replaces Search. A full snapshot includes the stray rows that it lists.
	Inventory *Inventory
}

// maxScans is the number of scopes above which reading everything is cheaper. It covers the Shared resources
// and a VPC with all its peers. Reading a record costs about as much as skipping it in that many scans.
const maxScans = model.MaxPeerings + 2

// maxFullScans replaces maxScans for scopes that need a scan of all tables. Everything then includes
// all OVN rows, which can take gigabytes.
const maxFullScans = 32

// Read calls fn with a consistent snapshot that includes every change committed
// before the call. If fn reads beyond the selection, its result is discarded
// and it is called again with a larger snapshot.
func (s Store) Read(ctx context.Context, sel Selection, fn func(*Snapshot) error) error {
	// The cache has the records of all scopes, but cannot provide a full snapshot.
	if sel.Tables == nil {
		if snap := s.cachedSnapshot(ctx); snap != nil {
			if err := snap.checkReleased(); err != nil {
				return err
			}
			return fn(snap)
		}
	}

	for {
		sel.All = sel.All || sel.hasTooManyScans()

		// One transaction of scans reads most selections. For a full snapshot of single scopes, reading by UUID is cheaper.
		load := s.loadSnapshot
		if sel.Tables != nil && !sel.All {
			load = s.loadFull
			if sel.Inventory == nil && len(sel.Search) > 0 {
				inventory, err := s.SearchScopes(ctx, sel.Search)
				if err != nil {
					return err
				}
				sel.Inventory = inventory
			}
		}
		snap, err := load(ctx, sel)
		if err != nil {
			return err
		}

		// The first write creates the format entry. It seems to be missing if a restore has changed all UUIDs.
		if !snap.hasFormat() {
			if !sel.All { // the store is empty, or only a scan finds its entries
				sel.All = true
				continue
			}
			if _, err := ReadGlobal(ctx, s.DB); err != nil { // the database may be uninitialized
				return err
			}
		}
		if err := snap.checkReleased(); err != nil {
			return err
		}

		// If fn has read beyond the selection, even its error may be wrong, such as "not found".
		err = fn(snap)
		if !snap.Incomplete() {
			return err
		}

		// Load again, with what fn has missed.
		sel.All = snap.missed.All
		sel.Scopes = slices.Concat(sel.Scopes, snap.missed.Scopes)
		sel.IDs = slices.Concat(sel.IDs, snap.missed.IDs)
		if len(snap.missed.Search) > 0 {
			sel.Search = slices.Concat(sel.Search, snap.missed.Search)
			sel.Inventory = nil
		}
	}
}

// cachedSnapshot returns an up-to-date snapshot of all scopes, or nil if the cache cannot provide one.
func (s Store) cachedSnapshot(ctx context.Context) *Snapshot {
	snap := s.Cache.currentSnapshot(ctx)
	if snap == nil || !snap.hasFormat() {
		return nil
	}
	snap.store = s
	return snap
}

// hasTooManyScans reports whether reading everything is cheaper.
func (sel Selection) hasTooManyScans() bool {
	if sel.Tables == nil {
		return len(sel.Scopes) > maxScans
	}
	return sel.Inventory == nil && len(sel.Search) > maxFullScans
}

// loadSnapshot reads a selection in one transaction.
func (s Store) loadSnapshot(ctx context.Context, sel Selection) (*Snapshot, error) {
	queries := s.pointQueries(sel.IDs)
	if sel.All {
		queries = append(queries, scopeQueries(map[string]string{labelOwner: s.Owner}, sel.Tables)...)
	} else {
		for _, vpc := range sel.Scopes {
			queries = append(queries, scopeQueries(s.scopeLabels(vpc), sel.Tables)...)
		}
	}

	snap := newSnapshot(s, sel)
	if err := snap.load(ctx, queries); err != nil {
		return nil, err
	}
	return snap, nil
}

// load adds the results of one transaction, which must include the pointQueries.
func (s *Snapshot) load(ctx context.Context, queries []nbdb.Query) error {
	results, err := s.store.DB.Select(ctx, queries...)
	if err != nil {
		return err
	}

	for _, row := range slices.Concat(results...) {
		if e := s.store.parseRow(row); e != nil {
			s.setEntry(e.key, e)
		} else if isTranslatedRow(row) {
			s.Rows = append(s.Rows, row)
		}
	}

	for _, id := range s.selected.IDs {
		if id.Name != "" && s.entry(recordKey(id)) == nil { // only a scan finds a record with a wrong UUID
			s.requireScope(id.Scope())
		}
	}
	return nil
}

// pointQueries selects the format entry and some records.
func (s Store) pointQueries(ids []model.ID) []nbdb.Query {
	queries := []nbdb.Query{s.pointQuery(formatKey)}
	for _, id := range ids {
		queries = append(queries, s.pointQuery(recordKey(id)))
	}
	return queries
}

func (s Store) scopeLabels(scope string) map[string]string {
	return map[string]string{labelOwner: s.Owner, labelVPC: scope}
}

// scopeQueries selects the ClassState entries with some labels. With tables, it also selects the claims and OVN rows.
func scopeQueries(labels map[string]string, tables []string) []nbdb.Query {
	if tables == nil {
		entries := scanQuery(maps.Clone(labels))
		entries.Includes[labelClass] = string(ClassState)
		return []nbdb.Query{entries}
	}

	entries := unarchivedQuery(labels)
	entries.Columns = append(entries.Columns, "meters") // this query also finds the translated rows of Table
	queries := []nbdb.Query{entries}
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table, Includes: labels})
	}
	return queries
}

// unarchivedQuery selects the rows of Table with some labels, except for the ClassArchive entries.
func unarchivedQuery(labels map[string]string) nbdb.Query {
	query := scanQuery(labels)
	query.Excludes = map[string]string{labelClass: string(ClassArchive)}
	return query
}

// fetchEntries reads entries from the database. A missing entry is nil.
func (s Store) fetchEntries(ctx context.Context, keys []string) ([]*entry, error) {
	queries := make([]nbdb.Query, len(keys))
	for i, key := range keys {
		queries[i] = s.pointQuery(key)
	}
	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}

	entries := make([]*entry, len(keys))
	for i, rows := range results {
		for _, row := range rows {
			entries[i] = s.parseFetchedRow(keys[i], row)
		}
	}
	return entries, nil
}

// parseFetchedRow returns the entry in the result of a pointQuery.
func (s Store) parseFetchedRow(key string, row nbdb.Row) *entry {
	e := &entry{key: key, uuid: row.ID(), fields: row.IDs()}
	if name := nbdb.NameOf(row); name != s.rowName(key) {
		e.wrongName = &name
	}
	return e
}
