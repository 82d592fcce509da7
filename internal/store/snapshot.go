package store

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/sorted"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Snapshot is the store's content at one moment. It is not safe for concurrent use.
type Snapshot struct {
	// Graph holds the selected resources and must not be modified. Read it through
	// a ReadSet unless the selection certainly covers the read.
	Graph *model.Graph
	// Corrupt has the reason for each record that is known to be unreadable. These resources
	// are not in Graph. It must not be modified.
	Corrupt map[model.ID]error
	// Rows are the rows of Selection.Tables.
	Rows []nbdb.Row

	store   Store
	entries sorted.Tree[*entry]
	unknown sorted.Tree[*entry]                  // records of unknown kinds
	ports   sorted.Tree[*nbdb.LogicalSwitchPort] // only from the cache
	index   *rowIndex                            // only from the cache

	// selected is what was loaded. missed is what readers have asked for beyond that; see Store.Read.
	selected, missed Selection
}

func newSnapshot(s Store, sel Selection) *Snapshot {
	byKey := func(a, b *entry) bool { return a.key < b.key }
	return &Snapshot{
		Graph:    model.NewGraph(),
		Corrupt:  map[model.ID]error{},
		store:    s,
		selected: sel,
		entries:  sorted.NewTree(byKey),
		unknown:  sorted.NewTree(byKey),
	}
}

// Owner returns the installation.
func (s *Snapshot) Owner() string { return s.store.Owner }

// Store returns the store from which the snapshot was read.
func (s *Snapshot) Store() Store { return s.store }

// Full reports whether the snapshot includes claims and Rows.
func (s *Snapshot) Full() bool { return s.selected.Tables != nil }

// HasAllScopes reports whether the snapshot covers the whole installation.
func (s *Snapshot) HasAllScopes() bool { return s.selected.All }

// Incomplete reports whether a ReadSet has read beyond the selection.
func (s *Snapshot) Incomplete() bool {
	return s.missed.All || len(s.missed.Scopes) > 0 || len(s.missed.IDs) > 0 || len(s.missed.Search) > 0
}

// RequireResource makes the snapshot incomplete unless it covers a resource. Unlike a read through a
// view, it extends the next snapshot by only that resource, which costs no scan.
func (s *Snapshot) RequireResource(id model.ID) {
	isCovered := s.selected.All || slices.Contains(s.selected.Scopes, id.Scope()) || slices.Contains(s.selected.IDs, id)
	if !isCovered && !slices.Contains(s.missed.IDs, id) {
		s.missed.IDs = append(s.missed.IDs, id)
	}
}

// RequireAll makes the snapshot incomplete unless it covers all scopes.
func (s *Snapshot) RequireAll() { s.missed.All = !s.selected.All }

// RequireStrayRows makes a full snapshot incomplete unless it has the stray rows of a scope; see Selection.Search.
func (s *Snapshot) RequireStrayRows(scope string) {
	if !s.selected.All && !slices.Contains(s.selected.Search, scope) && !slices.Contains(s.missed.Search, scope) {
		s.missed.Search = append(s.missed.Search, scope)
	}
}

func (s *Snapshot) requireScope(vpc string) {
	if !s.selected.All && !slices.Contains(s.selected.Scopes, vpc) && !slices.Contains(s.missed.Scopes, vpc) {
		s.missed.Scopes = append(s.missed.Scopes, vpc)
	}
}

func (s *Snapshot) entry(key string) *entry {
	e, _ := s.entries.Get(&entry{key: key})
	return e
}

func (s *Snapshot) entriesWithPrefix(prefix string) (found []*entry) {
	s.entries.Ascend(&entry{key: prefix}, func(e *entry) bool {
		if strings.HasPrefix(e.key, prefix) {
			found = append(found, e)
		}
		return strings.HasPrefix(e.key, prefix)
	})
	return found
}

// setEntry replaces an entry, or removes it if e is nil. It reports whether a resource has changed.
func (s *Snapshot) setEntry(key string, e *entry) bool {
	old := replaceEntry(s.entries, key, e)

	if path, isMarker := strings.CutPrefix(key, markerPrefix); isMarker {
		e.inheritReleaseCache(old)
		if id, known := recordID(recordPrefix + path); known {
			s.updateLost(id)
		}
	}

	// The rest keeps Graph and Corrupt in step with the records. A new token or version changes neither.
	if !strings.HasPrefix(key, recordPrefix) || sameRecord(old, e) {
		return false
	}
	id, known := recordID(key)
	if !known {
		replaceEntry(s.unknown, key, e)
		return false
	}

	s.Graph.Delete(id)
	delete(s.Corrupt, id)
	if e == nil {
		s.updateLost(id)
		return true
	}
	if r, err := s.store.decodeRecord(id, e); err != nil {
		s.Corrupt[id] = err
	} else {
		s.Graph.Put(r)
	}
	return true
}

// replaceEntry puts e in a tree, or removes the key if e is nil. It returns the previous entry, or nil.
func replaceEntry(tree sorted.Tree[*entry], key string, e *entry) (old *entry) {
	if e == nil {
		old, _ = tree.Delete(&entry{key: key})
	} else {
		old, _ = tree.Set(e)
	}
	return old
}

// updateLost notes in Corrupt whether a resource has a marker but no record.
func (s *Snapshot) updateLost(id model.ID) {
	switch {
	case s.entry(recordKey(id)) != nil:
		// The record exists, and setEntry has decided whether it is readable.
	case s.entry(markerKey(id)) != nil:
		s.Corrupt[id] = ErrLost
	default:
		delete(s.Corrupt, id)
	}
}

// Version returns a value that changes with every write of a record, or "" if there is none.
func (s *Snapshot) Version(id model.ID) string { return s.entry(recordKey(id)).field(fieldVersion) }

// State returns the state in a record, even if its spec is unreadable. It is zero if there is no readable state.
func (s *Snapshot) State(id model.ID) model.State {
	state, _ := model.ParseState(s.entry(recordKey(id)).field(fieldState)) // Corrupt has the error
	return state
}

// CreationTime returns the creation time in a record, even if its spec is unreadable. It returns false if there is none.
func (s *Snapshot) CreationTime(id model.ID) (time.Time, bool) {
	created, err := time.Parse(time.RFC3339Nano, s.entry(recordKey(id)).field(fieldCreated))
	return created, err == nil
}

// CorruptIDs returns the sorted keys of Corrupt.
func (s *Snapshot) CorruptIDs() []model.ID {
	return slices.SortedFunc(maps.Keys(s.Corrupt), model.CompareIDs)
}

// Get decodes a ClassState entry into value. It reports whether a valid entry exists.
func (s *Snapshot) Get(key string, value any) bool {
	exists, err := decodeData(s.entry(key), value)
	return exists && err == nil
}

// Keys returns the sorted keys of the ClassState entries with a prefix.
func (s *Snapshot) Keys(prefix string) (keys []string) {
	for _, e := range s.entriesWithPrefix(prefix) {
		keys = append(keys, e.key)
	}
	return keys
}

func decodeData(e *entry, value any) (exists bool, err error) {
	if e == nil {
		return false, nil
	}
	if err := json.Unmarshal([]byte(e.field(fieldData)), value); err != nil {
		return true, fmt.Errorf("%s row %s: %w", Table, e.uuid, err)
	}
	return true, nil
}

// Archived is a ClassArchive entry. Data is empty if the entry does not exist.
type Archived struct {
	Data []byte // JSON
	Time time.Time
}

// Fetch reads ClassArchive entries from the database.
func (s *Snapshot) Fetch(ctx context.Context, keys []string) ([]Archived, error) {
	entries, err := s.store.fetchEntries(ctx, keys)
	if err != nil {
		return nil, err
	}
	archived := make([]Archived, len(entries))
	for i, e := range entries {
		archived[i].Data = []byte(e.field(fieldData))
		archived[i].Time, _ = time.Parse(time.RFC3339, e.field(fieldTime)) // zero if corrupt
	}
	return archived, nil
}

// listTimes returns the Unix times in the fields with a prefix, by the rest of the field's name. e may be nil.
func listTimes(e *entry, prefix string) map[string]int64 {
	released := map[string]int64{}
	if e != nil {
		for name, text := range e.fields {
			if value, ok := strings.CutPrefix(name, prefix); ok {
				released[value], _ = strconv.ParseInt(text, 10, 64) // a corrupt time counts as oldest
			}
		}
	}
	return released
}

// LookUpClaims looks for rows that would block writing the resources although the
// snapshot does not show them: claims of other VPCs or of lost records, and records
// without labels. It adds them to the snapshot and reports whether there were any.
func (s *Snapshot) LookUpClaims(ctx context.Context, resources []*model.Resource) (bool, error) {
	var keys []string
	for _, r := range resources {
		keys = append(keys, recordKey(r.ID()))
		if r.Kind.Lifecycle() != model.Runtime && s.Graph.Get(r.ID()) == nil {
			keys = append(keys, markerKey(r.ID()))
		}
		if r.Spec == nil { // a placeholder has no claims
			continue
		}
		for _, c := range r.Claims() {
			// A holder's record normally implies the claim row, but a repair must not rely on that.
			isImplied := len(s.Graph.Holders(c)) > 0 && !s.Full()
			if !c.Advisory && !isImplied {
				keys = append(keys, claimKey(c))
			}
		}
	}

	unseen := slices.DeleteFunc(keys, func(key string) bool { return s.entry(key) != nil })
	entries, err := s.store.fetchEntries(ctx, unseen)
	if err != nil {
		return false, err
	}

	found := false
	for _, e := range entries {
		if e == nil {
			continue
		}

		// The snapshot would have included an intact record, so this one is newer.
		if id, isRecord := recordID(e.key); isRecord && e.wrongName == nil && s.store.hasLabels(e, id.Scope()) {
			return false, &nbdb.ConflictError{What: id.String() + " was created"}
		}
		s.setEntry(e.key, e)
		found = true
	}
	return found, nil
}

// Ports returns the switch ports with these names, with only name and up set. A
// missing port is nil. Their UUIDs avoid a scan, except in a restored database.
func (s *Snapshot) Ports(ctx context.Context, uuids, names []string) ([]*nbdb.LogicalSwitchPort, error) {
	isRestored := !s.hasFormat()
	known := s.ports
	if known == nil {
		var queries []nbdb.Query
		for _, uuid := range uuids {
			queries = append(queries, nbdb.Query{Table: nbdb.LogicalSwitchPortTable, UUID: uuid, Columns: []string{"name", "up"}})
		}
		if len(uuids) > 0 && isRestored {
			queries = []nbdb.Query{s.store.portsQuery()}
		}
		results, err := s.store.DB.Select(ctx, queries...)
		if err != nil {
			return nil, err
		}
		known = newPortTree()
		for _, row := range slices.Concat(results...) {
			known.Set(row.(*nbdb.LogicalSwitchPort))
		}
	}

	ports := make([]*nbdb.LogicalSwitchPort, len(names))
	for i, name := range names {
		port, exists := known.Get(&nbdb.LogicalSwitchPort{Name: name})
		if !exists {
			continue
		}
		// The cache also has the ports of other tools. In a restored database, only the name identifies a port.
		if port.UUID == uuids[i] || isRestored {
			ports[i] = port
		}
	}
	return ports, nil
}

func (s Store) portsQuery() nbdb.Query {
	return nbdb.Query{
		Table:    nbdb.LogicalSwitchPortTable,
		Includes: map[string]string{labelOwner: s.Owner},
		Columns:  []string{"name", "up"},
	}
}

func newPortTree() sorted.Tree[*nbdb.LogicalSwitchPort] {
	return sorted.NewTree(func(a, b *nbdb.LogicalSwitchPort) bool { return a.Name < b.Name })
}
