package store

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// A token is a field of a record that stands for a list of its referrers, such as the attachments of a tier.
// Writing an attachment replaces the token, which fails the concurrent plans that have read the list. See doc.go.

// Writer builds a sequence of transactions from one snapshot. The preconditions of
// each transaction assume that the earlier ones have committed.
//
// Each transaction has one Batch:
//
//	batch := writer.NewBatch()
//	batch.PutRecord(id, before, after)
//	batch.AddPreconditions(reads, skip)
//	err := batch.Finish(&transaction)
//
// An entry thus has up to three states: in the snapshot, after the finished batches (committedEntry), and with
// the changes of the open batch (currentEntry).
type Writer struct {
	snap     *Snapshot
	now      time.Time
	graph    *model.Graph      // the resources after the finished batches
	written  map[string]*entry // by finished batches; nil if deleted
	expected *ReadSet          // the reads on which later batches will have preconditions; see ExpectPreconditions
	kinds    []model.Kind      // known to be in the format entry
}

// NewWriter returns a writer that uses now for timestamps.
func (s *Snapshot) NewWriter(now time.Time) *Writer {
	return &Writer{
		snap:     s,
		now:      now,
		graph:    s.Graph.Clone(),
		written:  map[string]*entry{},
		expected: s.NewReadSet(),
	}
}

// ExpectPreconditions announces the reads of a later batch. A batch that replaces one of their index tokens
// then also requires that the token is unchanged. Otherwise it could hide a concurrent writer:
//
//  1. Alice plans two transactions. The first adds a gateway to a network, and the second depends on
//     the list of that network's gateways.
//  2. Bob adds a gateway too, which replaces the token of the list.
//  3. Alice's first transaction overwrites Bob's token with her own.
//  4. Her second transaction finds the token that it expects, and commits without having seen Bob's gateway.
func (w *Writer) ExpectPreconditions(reads *ReadSet) {
	for key, fields := range reads.reads {
		for _, field := range fields {
			w.expected.add(key, field)
		}
	}
}

// committedEntry returns an entry as it is after the finished batches.
func (w *Writer) committedEntry(key string) *entry {
	if e, ok := w.written[key]; ok {
		return e
	}
	return w.snap.entry(key)
}

// Batch collects the store's part of one transaction.
type Batch struct {
	*Writer
	id            string            // random; the new value of all versions and tokens
	preconditions *ReadSet          // the fields that must be unchanged for the transaction to commit
	pending       map[string]*entry // the entries that this batch writes, by key; nil if deleted

	updates []recordUpdate // the written resources, from which Finish derives claims, offers and MACs
	refs    []reference    // Finish replaces the tokens in the records to which these point
	err     error          // Finish returns it

	expectsRevert bool                  // see ExpectRevert
	listEdits     map[model.ID][]string // the fields that writeReleased has edited, by the owner of their list
}

type reference struct {
	from model.ID
	model.Ref
}

type recordUpdate struct {
	id            model.ID
	before, after *model.Resource
}

// newVersion returns a random value for versions and tokens.
func newVersion() string { return rand.Text()[:16] }

// NewBatch starts the next transaction. The previous batch must be finished.
func (w *Writer) NewBatch() *Batch {
	b := &Batch{Writer: w, id: newVersion(), preconditions: w.snap.NewReadSet(), pending: map[string]*entry{}}
	b.preconditions.add(formatKey, fieldVersion) // PauseOfAll replaces it
	return b
}

// AddPreconditions makes the transaction depend on reads, except on those of skipped resources.
func (b *Batch) AddPreconditions(reads *ReadSet, skip func(model.ID) bool) {
	for key, fields := range reads.reads {
		if id, isRecord := recordID(key); !isRecord || !skip(id) {
			for _, field := range fields {
				b.preconditions.add(key, field)
			}
		}
	}
}

// AddDependent adds a precondition on the spec of a resource whose rows change without it. It also replaces
// the tokens on Shared resources, which is how the writers of other VPCs notice the change.
func (b *Batch) AddDependent(r *model.Resource) {
	b.preconditions.add(recordKey(r.ID()), specVersionField(r.ID()))
	for _, ref := range r.Refs() {
		if ref.To.Scope() == model.SharedScope {
			b.refs = append(b.refs, reference{r.ID(), ref})
		}
	}
}

// ReplaceTokens invalidates the reads of some indexes, as writing a resource with these references would.
func (b *Batch) ReplaceTokens(refs []model.Ref) {
	for _, ref := range refs {
		b.refs = append(b.refs, reference{Ref: ref})
	}
}

// currentEntry returns an entry with the changes of this batch, or nil if it does not exist.
func (b *Batch) currentEntry(key string) *entry {
	if e, ok := b.pending[key]; ok {
		return e
	}
	return b.committedEntry(key)
}

// editFields returns the modifiable fields of an entry, and creates the entry if necessary.
func (b *Batch) editFields(key string) map[string]string {
	if b.pending[key] == nil {
		e := &entry{key: key, uuid: b.snap.store.rowUUID(key), fields: map[string]string{}}
		if old := b.currentEntry(key); old != nil && old.fields != nil {
			e.fields = maps.Clone(old.fields)
		}
		b.pending[key] = e
	}
	return b.pending[key].fields
}

// editWithPrecondition is editFields, but also sets the labels and a new version. The transaction fails if
// another writer has changed the version first.
func (b *Batch) editWithPrecondition(key string, class Class, vpc string) map[string]string {
	b.preconditions.add(key, fieldVersion)
	fields := b.editFields(key)
	maps.Copy(fields, b.snap.store.labels(class, vpc))
	fields[fieldVersion] = b.id
	return fields
}

// Get is Snapshot.Get, but sees the writer's changes.
func (b *Batch) Get(key string, value any) bool {
	exists, err := decodeData(b.currentEntry(key), value)
	return exists && err == nil
}

// Put stores value as JSON. The transaction fails if the entry has changed since the snapshot.
func (b *Batch) Put(key string, class Class, vpc string, value any) {
	data, err := json.Marshal(value)
	b.err = errors.Join(b.err, err)
	fields := b.editWithPrecondition(key, class, vpc)
	fields[fieldData] = string(data)
	if class == ClassArchive {
		fields[fieldTime] = b.now.UTC().Format(time.RFC3339)
	}
}

// Delete removes an entry. For ClassState, the transaction fails if the entry has changed.
func (b *Batch) Delete(key string, class Class) {
	if class == ClassState {
		b.preconditions.add(key, fieldVersion)
	} else if b.committedEntry(key) == nil {
		// A snapshot normally lacks the other classes. Assume that the row exists, so that Finish deletes it.
		b.written[key] = &entry{key: key, uuid: b.snap.store.rowUUID(key)}
	}
	b.pending[key] = nil
}

// PutRecord replaces a resource's record and claims. before is nil if there is
// no readable record, and after is nil for a deletion.
func (b *Batch) PutRecord(id model.ID, before, after *model.Resource) {
	for _, r := range []*model.Resource{before, after} {
		if r == nil {
			continue
		}
		for _, ref := range r.Refs() {
			b.refs = append(b.refs, reference{id, ref})
		}
	}

	b.writeRecord(id, before, after)
	if after != nil {
		b.editFields(recordKey(id))[specVersionField(id)] = b.id
	}
}

// PutMetadata is PutRecord for a change that leaves the resource's spec and rows as they are. It
// replaces no index token, because no plan depends on the metadata of the resources that it lists.
func (b *Batch) PutMetadata(before, after *model.Resource) { b.writeRecord(after.ID(), before, after) }

// replaceToken invalidates every read of an index (concurrency rule 2). It normally adds
// no precondition, so writers of referrers do not conflict with each other.
func (b *Batch) replaceToken(to model.ID, index model.Index) {
	key := tokenKey(to)
	field := tokenPrefix + string(index)
	if b.currentEntry(key) == nil {
		return
	}

	b.editFields(key)[field] = b.id

	// A later batch depends on this token, so do not overwrite that of a concurrent writer; see ExpectPreconditions.
	if slices.Contains(b.expected.reads[key], field) {
		b.preconditions.add(key, field)
	}
}

// Finish adds the batch's preconditions and changes to a transaction.
func (b *Batch) Finish(t *txn.Transaction) error {
	// From here on, b.graph has the resources with this batch's changes, and before has them without.
	before := b.graph.Clone()
	for _, u := range b.updates {
		if u.after == nil {
			b.graph.Delete(u.id)
		} else {
			b.graph.Put(u.after)
		}
	}

	// Write what follows from the changed records.
	for _, ref := range b.refs {
		if ref.AffectsIndex(before, b.graph, ref.from) {
			b.replaceToken(ref.To, ref.Index)
		}
		b.replaceToken(ref.To, model.IndexAll)
	}
	b.writeClaims(before)
	b.writeReleased(before)
	b.writeOffers(before)
	t.Edges = append(t.Edges, b.writeMemberMACs(before)...)

	t.ID = b.id
	for _, key := range slices.Sorted(maps.Keys(b.preconditions.reads)) {
		// An insertion needs no precondition, because it fails by itself if the row exists.
		isInsert := b.committedEntry(key) == nil && b.pending[key] != nil
		if !isInsert {
			t.Preconditions = append(t.Preconditions, b.buildPrecondition(key))
		}
	}

	// Turn the edited entries into row operations.
	for _, key := range slices.Sorted(maps.Keys(b.pending)) {
		old := b.committedEntry(key)
		e := b.pending[key]
		switch {
		case old == nil && e != nil:
			t.Rows = append(t.Rows, b.snap.store.insertRow(e))
		case old != nil && e == nil:
			t.Rows = append(t.Rows, deleteRow(old))
		case old != nil:
			change := diffFields(old, e)
			if len(change.Set) == 0 && len(change.Remove) == 0 {
				continue
			}
			t.Entries = append(t.Entries, change)
			if old.wrongName != nil {
				t.Rows = append(t.Rows, b.snap.store.restoreName(old))
			}
		}
	}

	maps.Copy(b.written, b.pending)
	return b.err
}

// buildPrecondition returns the precondition that an entry is still absent, or that its fields in b.preconditions are unchanged.
func (b *Batch) buildPrecondition(key string) txn.Precondition {
	e := b.committedEntry(key)
	p := txn.Precondition{Table: Table, Row: b.snap.store.rowUUID(key), Name: key, Absent: e == nil}
	if e == nil {
		return p
	}
	if e.uuid != p.Row {
		b.err = &api.FormatError{Err: ErrRestored}
	}

	p.Includes = map[string]string{}
	p.Defaults = map[string]string{}
	for _, field := range b.preconditions.reads[key] {
		if value, ok := e.fields[field]; ok {
			p.Includes[field] = value
		} else {
			p.Defaults[field] = initialToken
		}
	}
	return p
}

// FindPreconditionScope returns the scope of the record, head or offer that a precondition with this name is about.
// It returns false for other preconditions.
func FindPreconditionScope(name string) (scope string, ok bool) {
	if id, isRecord := recordID(name); isRecord {
		return id.Scope(), true
	}
	if vpc, isHead := strings.CutPrefix(name, headPrefix); isHead {
		return vpc, true
	}
	return offerScope(name)
}

// diffFields changes only the fields that differ, and so preserves concurrently replaced tokens.
func diffFields(old, e *entry) txn.EntryChange {
	change := txn.EntryChange{Table: Table, Row: old.uuid, Set: map[string]string{}}
	for _, name := range listChangedFields(old.fields, e.fields) {
		if value, ok := e.fields[name]; ok {
			change.Set[name] = value
		} else {
			change.Remove = append(change.Remove, name)
		}
	}
	slices.Sort(change.Remove)
	return change
}

// listChangedFields returns the names of the fields that were added, changed or removed.
func listChangedFields(before, after map[string]string) (names []string) {
	unmatched := len(before) // lets the second loop end early, because a marker can have thousands of fields
	for name, value := range after {
		previous, existed := before[name]
		if existed {
			unmatched--
		}
		if !existed || previous != value {
			names = append(names, name)
		}
	}

	for name := range before {
		if unmatched == 0 {
			break
		}
		if _, remains := after[name]; !remains {
			names = append(names, name)
			unmatched--
		}
	}
	return names
}

// Committed reports whether the database proves that a transaction has committed.
// False is inconclusive: its versions and tokens may have been replaced since.
//
// It serves a caller that has lost the database's reply. The proof is the transaction's ID in an entry that it wrote.
func (s Store) Committed(ctx context.Context, t txn.Transaction) (bool, error) {
	var queries []nbdb.Query
	for _, row := range t.Rows {
		if row.Table == Table && row.Op == txn.Insert {
			queries = append(queries, nbdb.Query{Table: Table, UUID: row.UUID})
		}
	}
	for _, change := range t.Entries {
		queries = append(queries, nbdb.Query{Table: change.Table, UUID: change.Row, Columns: []string{"external_ids"}})
	}
	if len(queries) == 0 {
		return s.recordsDeleted(ctx, t)
	}

	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return false, err
	}
	hasTransactionID := func(row nbdb.Row) bool { return slices.Contains(slices.Collect(maps.Values(row.IDs())), t.ID) }
	return slices.ContainsFunc(slices.Concat(results...), hasTransactionID), nil
}

// recordsDeleted reports whether t deletes records and they are all gone. That is
// the only trace of a transaction that writes no entry.
func (s Store) recordsDeleted(ctx context.Context, t txn.Transaction) (bool, error) {
	var queries []nbdb.Query
	for _, row := range t.Rows {
		if _, isRecord := recordID(row.Key); isRecord && row.Table == Table {
			queries = append(queries, s.pointQuery(row.Key))
		}
	}

	results, err := s.DB.Select(ctx, queries...)
	if err != nil {
		return false, err
	}
	return len(results) > 0 && len(slices.Concat(results...)) == 0, nil
}
