package store

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// ReadSet tracks the reads on which a decision depends.
//
// For example, getting the tier "web" through its View notes the field "version" of record/Tier/shop/web.
// Batch.AddPreconditions then makes a transaction require that each noted field still has the value in the snapshot.
// The numbered concurrency rules are those of docs/design/concurrency.md.
type ReadSet struct {
	// IsForeign reports whether a scope may belong to another tenant. Reading a record there adds no
	// precondition on its metadata. It may be nil.
	IsForeign func(scope string) bool

	snap  *Snapshot
	reads map[string][]string // entry key to fields: the version, or index tokens
}

// NewReadSet returns an empty read set.
func (s *Snapshot) NewReadSet() *ReadSet { return &ReadSet{snap: s, reads: map[string][]string{}} }

// View returns a view of the stored resources, for callers that do not write.
func (s *Snapshot) View() model.View { return s.NewReadSet().View(s.Graph) }

func (r *ReadSet) add(key, field string) {
	if !slices.Contains(r.reads[key], field) {
		r.reads[key] = append(r.reads[key], field)
	}
}

// Get is Snapshot.Get, but tracks the read.
func (r *ReadSet) Get(key string, value any) bool {
	r.add(key, fieldVersion)
	return r.snap.Get(key, value)
}

// AddRecord adds a record's version or absence to the set.
func (r *ReadSet) AddRecord(id model.ID) { r.add(recordKey(id), fieldVersion) }

// AddReferrers adds all referrers of a resource to the set.
func (r *ReadSet) AddReferrers(to model.ID) { r.add(recordKey(to), tokenPrefix+string(model.IndexAll)) }

// View returns a view that tracks its reads. The graph is the snapshot's, or a modified clone.
func (r *ReadSet) View(graph *model.Graph) model.View { return trackedView{r, graph} }

// Verify returns an *nbdb.ConflictError if a read is out of date. It serves
// decisions that combine the snapshot with later reads but commit nothing.
func (r *ReadSet) Verify(ctx context.Context) error {
	keys := slices.Sorted(maps.Keys(r.reads))
	entries, err := r.snap.store.fetchEntries(ctx, keys)
	if err != nil {
		return err
	}

	for i, key := range keys {
		seen := r.snap.entry(key)
		if r.snap.store.isMisplaced(seen) {
			return &api.FormatError{Err: ErrRestored}
		}
		isInvisible := entries[i].field(labelClass) == "" || entries[i].wrongName != nil
		if seen == nil && isInvisible {
			continue // a row without its labels or name is invisible to every snapshot
		}

		for _, field := range r.reads[key] {
			if cmp.Or(seen.field(field), initialToken) != cmp.Or(entries[i].field(field), initialToken) {
				return &nbdb.ConflictError{What: key + " has changed"}
			}
		}
	}
	return nil
}

// trackedView answers from a graph, and notes each read in a ReadSet. A read of a scope that the snapshot
// lacks makes the snapshot incomplete, so that Store.Read starts again with that scope.
type trackedView struct {
	set   *ReadSet
	graph *model.Graph
}

var _ model.PreconditionView = trackedView{}

// WithoutPreconditions still makes the store load the scopes that are read.
func (v trackedView) WithoutPreconditions() model.View { return v.set.snap.NewReadSet().View(v.graph) }

// Get adds a precondition on the record's version or absence (concurrency rule 1).
func (v trackedView) Get(id model.ID) *model.Resource {
	if !slices.Contains(v.set.snap.selected.IDs, id) {
		v.set.snap.requireScope(id.Scope())
	}
	field := fieldVersion
	if v.set.IsForeign != nil && v.set.IsForeign(id.Scope()) {
		field = specVersionField(id)
	}
	v.set.add(recordKey(id), field)
	return v.graph.Get(id)
}

// readIndex adds a precondition on the index token (concurrency rule 2). That covers the specs of the
// referrers too, because writing one replaces the token; see model.Ref.AffectsIndex for the exceptions.
func (v trackedView) readIndex(to model.ID, index model.Index) {
	snap := v.set.snap
	snap.requireScope(to.Scope())
	switch {
	case to == (model.ID{}) && model.Kind(index).Lifecycle() != model.Shared:
		return // only the lists of Shared kinds have tokens; see model.Validator.Invalidated
	case to != (model.ID{}) && to.Scope() == model.SharedScope: // any VPC may refer to a Shared resource
		snap.RequireAll()
	}
	v.set.add(tokenKey(to), tokenPrefix+string(index))
}

// tokenKey returns the key of the entry that has the tokens of a resource's indexes. The zero ID stands for
// the whole installation, which has no record.
func tokenKey(to model.ID) string {
	if to == (model.ID{}) {
		return formatKey
	}
	return recordKey(to)
}

func (v trackedView) Referrers(to model.ID, index model.Index) []*model.Resource {
	v.readIndex(to, index)
	return v.graph.Referrers(to, index)
}

func (v trackedView) Count(to model.ID, index model.Index) int {
	v.readIndex(to, index)
	return v.graph.Count(to, index)
}

// Holders needs no precondition, because inserting the claim decides (concurrency rule 3). It
// includes the holder in a claim row if the snapshot lacks that holder's record.
func (v trackedView) Holders(c model.Claim) []model.ID {
	snap := v.set.snap
	holders := v.graph.Holders(c)
	id, ok := model.ParseID(snap.entry(claimKey(c)).field(fieldHolder))
	if !ok || slices.Contains(holders, id) {
		return holders
	}

	lacksRecord := snap.Graph.Get(id) == nil
	// Only a plan with a full snapshot removes a claim row that no record explains.
	isUnexplained := !snap.Full() && len(snap.Graph.Holders(c)) == 0
	if lacksRecord || isUnexplained {
		holders = append(holders, id)
	}
	return holders
}
