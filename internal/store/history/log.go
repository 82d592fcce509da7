package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Log is the kept history of one VPC.
type Log struct {
	api.History
	// OperationID identifies the operation that wrote the newest entry.
	OperationID string

	current  *model.Graph // the present resources, from which StateAt undoes revisions
	previous [][]byte     // for each of Entries, the compressed resources that it has replaced or deleted
}

// Load reads the history of a VPC that the snapshot covers. Entries end at the first missing revision.
func Load(ctx context.Context, snap *store.Snapshot, vpc string) (*Log, error) {
	var h head
	snap.Get(store.HeadKey(vpc), &h)
	archived, err := snap.Fetch(ctx, h.revisionKeys(vpc))
	if err != nil {
		return nil, fmt.Errorf("reading the history: %w", err)
	}

	l := &Log{
		History:     api.History{VPC: vpc, Entries: []api.HistoryEntry{}, Unconfirmed: Pending(snap, vpc)},
		OperationID: h.OperationID,
		current:     snap.Graph,
	}
	for i, a := range archived {
		if len(a.Data) == 0 {
			break
		}

		var r revision
		if number := h.Number - i; json.Unmarshal(a.Data, &r) != nil || !r.isValid(vpc, number) {
			r = revision{HistoryEntry: api.HistoryEntry{Number: number, NoRollbackReason: "the revision is corrupt"}}
		}
		r.Time = a.Time
		l.Entries = append(l.Entries, r.HistoryEntry)
		l.previous = append(l.previous, r.Previous)
	}
	return l, nil
}

func (r revision) isValid(vpc string, number int) bool {
	for _, c := range r.Changes {
		if c.Kind.Lifecycle() != model.Versioned || c.ID().Scope() != vpc {
			return false
		}
	}
	hasContent := len(r.Changes) > 0 || len(r.Dropped) > 0 || len(r.Previous) > 0 || r.NoRollbackReason != ""
	return r.Number == number && hasContent
}

// Newest returns the newest entry, or the zero entry if there is none.
func (l *Log) Newest() api.HistoryEntry {
	if len(l.Entries) == 0 {
		return api.HistoryEntry{}
	}
	return l.Entries[0]
}

// StateAt returns the snapshot's graph with the VPC's structure as it was after
// change number. State 0 precedes the VPC. Runtime resources are unchanged, except that the
// recorded moves are undone. It returns an *api.InvalidError if the state is not available.
func (l *Log) StateAt(number int) (*model.Graph, error) {
	undo := l.Newest().Number - number
	if len(l.Entries) == 0 || undo < 0 || undo > len(l.Entries) {
		return nil, l.Errorf("revision %d not found", number)
	}

	state := l.current.Clone()
	for i, entry := range l.Entries[:undo] {
		if err := l.undoEntry(state, entry, l.previous[i]); err != nil {
			return nil, l.Errorf("revision %d is not available, because revision %d cannot be undone: %s", number, entry.Number, err)
		}
	}

	// A guest that is newer than the revision may have been moved back to a tier or a prefix that is newer too.
	for _, r := range state.InScope(l.VPC) {
		present := l.current.Get(r.ID())
		isMoved := r.Kind.Lifecycle() == model.Runtime && r != present
		if isMoved && !model.FitsItsTier(state, r) {
			state.Put(present)
		}
	}

	// Fit the old structure to the present Runtime resources. For example, a load balancer must not get back
	// a backend that has been deleted since.
	for _, r := range model.Structure(state, l.VPC) {
		state.Put(r.WithRuntimeValues(state, l.current.Get(r.ID())))
		for _, ref := range r.Refs() {
			if ref.Weak && state.Get(ref.To) == nil && r.RefersWeakly(ref.To) {
				state.Put(state.Get(r.ID()).Detach(ref.To))
			}
		}
	}
	return state, nil
}

// AddRuntime makes the earlier states include Runtime resources that are about to be created.
func (l *Log) AddRuntime(resources []*model.Resource) {
	l.current = l.current.Clone()
	for _, r := range resources {
		l.current.Put(r)
	}
}

// Dropped is a resource that a rollback cannot restore, because the Runtime resource Missing has been deleted.
type Dropped struct{ ID, Missing model.ID }

// BeforePending returns the state to which the unconfirmed change would be rolled back. The deletions of
// Runtime resources since then are cascaded into it. It also returns the resources that the state loses by that.
func (l *Log) BeforePending() (state *model.Graph, dropped []Dropped, err error) {
	// Only a rollback, whose entry has a To, may follow the unconfirmed revision.
	if newest := l.Newest(); newest.Number != l.Unconfirmed.Number && newest.To == nil {
		return nil, nil, l.Errorf("the unconfirmed revision %d is not the newest; confirm it to keep the current state", l.Unconfirmed.Number)
	}
	state, err = l.StateAt(l.Unconfirmed.Number - 1)
	if err != nil {
		return nil, nil, err
	}

	// Remove the references to deleted Runtime resources one by one. Detach returns nil for a resource that cannot
	// exist without its reference, which then stays deleted.
	for _, r := range model.Structure(state, l.VPC) {
		for r != nil {
			id, missing := r.MissingRef(state)
			if !missing || id.Kind.Lifecycle() != model.Runtime {
				break
			}

			detached := r.Detach(id)
			if detached != nil {
				state.Put(detached)
			} else {
				state.Delete(r.ID())
				dropped = append(dropped, Dropped{ID: r.ID(), Missing: id})
			}
			r = detached
		}
	}
	return state, dropped, nil
}

// Errorf returns an *api.InvalidError about the VPC's history.
func (l *Log) Errorf(format string, args ...any) error {
	return api.Invalid(diag.Diagnostics{model.Placeholder(model.VPCID(l.VPC)).FieldError("", fmt.Sprintf(format, args...),
		"see ovn-vpc history "+l.VPC)})
}

// PendingMoves returns the moves that the unconfirmed change has recorded. BeforePending must have succeeded.
func (l *Log) PendingMoves() map[model.ID]model.Move {
	versions, _ := decompress(l.previous[l.Newest().Number-l.Unconfirmed.Number]) // BeforePending has decoded them
	return l.listMoves(versions)
}

// FirstMoves returns the earliest recorded move of each guest after a revision. StateAt must have succeeded for it.
func (l *Log) FirstMoves(number int) map[model.ID]model.Move {
	moves := map[model.ID]model.Move{}
	for _, previous := range l.previous[:l.Newest().Number-number] {
		versions, _ := decompress(previous) // StateAt has decoded them
		maps.Copy(moves, l.listMoves(versions))
	}
	return moves
}

func (l *Log) listMoves(versions map[string]storedVersion) map[model.ID]model.Move {
	moves := map[model.ID]model.Move{}
	for text, version := range versions {
		if id, ok := model.ParseID(text); ok && id.Scope() == l.VPC && version.Move != nil {
			moves[id] = *version.Move
		}
	}
	return moves
}

func (l *Log) undoEntry(state *model.Graph, entry api.HistoryEntry, previous []byte) error {
	if entry.NoRollbackReason != "" {
		return errors.New(entry.NoRollbackReason)
	}
	versions, err := decompress(previous)
	if err != nil {
		return err
	}

	moves := l.listMoves(versions)
	if len(versions) > len(moves)+len(entry.Changes) {
		return errors.New("its list of changes is incomplete")
	}

	for id, move := range moves {
		if r := state.Get(id); r != nil {
			state.Put(move.Undo(r))
		}
	}

	for _, c := range entry.Changes {
		if c.Action == api.ActionCreate {
			state.Delete(c.ID())
			continue
		}

		old := versions[c.ID().String()]
		r, err := model.ParseRecord(c.ID(), old.Stored)
		if err != nil {
			return err
		}
		r.Manager = old.Manager
		r.Request = old.Request
		r.Ownership, err = model.ParseOwnership(r, old.Ownership)
		if err != nil {
			return err
		}

		old.Consent.Replaced = entry.Time
		state.Put(model.RestoreFormerConsent(r, old.Consent))
	}
	return nil
}
