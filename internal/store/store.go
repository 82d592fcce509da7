// Package store keeps resources in the northbound database, and turns reads into
// the preconditions of optimistic transactions. It knows no resource kind.
//
// Everything is stored as entries, which are rows of Table. A record is the entry
// with a resource's spec. A claim is an entry that reserves a unique value, such as
// an IP address. An index token is a field of a record that changes whenever a
// resource that refers to it is written.
//
// Read provides a Snapshot. A ReadSet tracks what a caller reads from it, and a
// Writer builds transactions that fail if any of that has changed. See
// docs/design/store.md and docs/design/concurrency.md.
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
	Owner string
	// Cache is optional. It serves reads while Watch is running.
	Cache *Cache
}

// Selection specifies the contents of a snapshot.
type Selection struct {
	All    bool
	Scopes []string   // VPCs, or model.SharedScope; each costs a table scan
	IDs    []model.ID // single resources; these cost no scan
	// Tables adds the scopes' claims and their labeled rows in these tables.
	// Such a snapshot never comes from the cache.
	Tables []string
}

// maxScans is the number of scopes above which reading everything is cheaper.
const maxScans = 5

// maxFullScans replaces maxScans if the selection has Tables. Everything then includes all OVN rows,
// which can take gigabytes.
const maxFullScans = 32

// Read calls fn with a consistent snapshot that includes every change committed
// before the call. If fn reads beyond the selection, its result is discarded
// and it is called again with a larger snapshot.
func (s Store) Read(ctx context.Context, sel Selection, fn func(*Snapshot) error) error {
	if sel.Tables == nil {
		if snap := s.Cache.currentSnapshot(ctx); snap != nil && snap.hasFormat() {
			snap.store = s
			return fn(snap)
		}
	}
	limit := maxScans
	if sel.Tables != nil {
		limit = maxFullScans
	}
	for {
		sel.All = sel.All || len(sel.Scopes) > limit
		snap, err := s.loadSnapshot(ctx, sel)
		if err != nil {
			return err
		}
		if !snap.hasFormat() {
			if !sel.All { // the store is empty, or only a scan finds its entries
				sel.All = true
				continue
			}
			if err := s.checkUnformatted(ctx); err != nil {
				return err
			}
		}
		if err := fn(snap); !snap.Incomplete() {
			return err
		}
		sel.All = snap.missed.All
		sel.Scopes = slices.Concat(sel.Scopes, snap.missed.Scopes)
	}
}

// loadSnapshot reads a selection in one transaction.
func (s Store) loadSnapshot(ctx context.Context, sel Selection) (*Snapshot, error) {
	queries := []nbdb.Query{s.pointQuery(formatKey)}
	for _, id := range sel.IDs {
		queries = append(queries, s.pointQuery(recordKey(id)))
	}
	if sel.All {
		queries = append(queries, scopeQueries(map[string]string{labelOwner: s.Owner}, sel.Tables)...)
	} else {
		for _, vpc := range sel.Scopes {
			queries = append(queries, scopeQueries(map[string]string{labelOwner: s.Owner, labelVPC: vpc}, sel.Tables)...)
		}
	}
	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	snap := newSnapshot(s, sel)
	for _, row := range slices.Concat(results...) {
		if e := s.parseRow(row); e != nil {
			snap.setEntry(e.key, e)
		} else if row.Table() != Table {
			snap.Rows = append(snap.Rows, row)
		}
	}
	for _, id := range sel.IDs {
		if id.Name != "" && snap.entry(recordKey(id)) == nil { // only a scan finds a record with a wrong UUID
			snap.requireScope(id.Scope())
		}
	}
	return snap, nil
}

func scopeQueries(labels map[string]string, tables []string) []nbdb.Query {
	entries := scanQuery(maps.Clone(labels))
	if tables == nil {
		entries.Includes[labelClass] = string(ClassState)
		return []nbdb.Query{entries}
	}
	entries.Excludes = map[string]string{labelClass: string(ClassArchive)}
	queries := []nbdb.Query{entries}
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table, Includes: labels})
	}
	return queries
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
			entries[i] = &entry{key: keys[i], uuid: row.ID(), fields: row.IDs()}
			if name := nbdb.NameOf(row); name != s.rowName(keys[i]) {
				entries[i].wrongName = &name
			}
		}
	}
	return entries, nil
}
