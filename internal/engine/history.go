package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The structure of a VPC is its tiers, ACLs and other Versioned resources. Each change of it is a numbered revision.
// Runtime resources, such as attachments, have no history. A revision is pending, or unconfirmed, while it
// awaits the confirmation without which it is rolled back (confirm.go).

// History returns the recent changes to a VPC's structure.
func (e *Engine) History(ctx context.Context, vpc string) (*api.History, error) {
	log, err := e.readLog(ctx, vpc)
	if err != nil {
		return nil, err
	}
	return &log.History, nil
}

// HistoryState returns a VPC's structure as it was after the change with this number.
func (e *Engine) HistoryState(ctx context.Context, vpc string, number int) ([]*model.Resource, error) {
	log, err := e.readLog(ctx, vpc)
	if err != nil {
		return nil, err
	}
	state, err := existingState(log, number)
	if err != nil {
		return nil, err
	}
	return model.Structure(state, vpc), nil
}

func (e *Engine) readLog(ctx context.Context, vpc string) (log *history.Log, err error) {
	err = e.store().Read(ctx, store.Selection{Scopes: []string{vpc}}, func(snap *store.Snapshot) (err error) {
		log, err = loadLog(ctx, snap, vpc)
		return err
	})
	return log, err
}

func loadLog(ctx context.Context, snap *store.Snapshot, vpc string) (*history.Log, error) {
	if err := snap.CheckWritable(); err != nil { // revisions may be unreadable or misplaced
		return nil, err
	}
	log, err := history.Load(ctx, snap, vpc)
	if err != nil {
		return nil, err
	}

	if id := model.VPCID(vpc); snap.Graph.Get(id) == nil && len(log.Entries) == 0 && log.Unconfirmed == nil {
		return nil, &api.NotFoundError{ID: id}
	}
	return log, nil
}

// existingState is Log.StateAt, but rejects a state without the VPC.
func existingState(log *history.Log, number int) (*model.Graph, error) {
	state, err := log.StateAt(number)
	if err != nil {
		return nil, err
	}
	if state.Get(model.VPCID(log.VPC)) == nil {
		return nil, log.Errorf("revision %d not found: the VPC did not exist before revision %d", number, number+1)
	}
	return state, nil
}

// Rollback restores an earlier structure of a VPC, and ends any wait for confirmation.
// Runtime resources are not restored, but the moves that the undone revisions have recorded are undone.
func (e *Engine) Rollback(ctx context.Context, vpc string, o api.RollbackOptions, wait api.Wait) (*api.Result, error) {
	return e.rollbackOperation(vpc, o).executeAndWait(ctx, wait)
}

// PlanRollback returns the changes that Rollback would make.
func (e *Engine) PlanRollback(ctx context.Context, vpc string, o api.RollbackOptions) (*api.Plan, error) {
	return e.rollbackOperation(vpc, o).preview(ctx)
}

// rollback is the state of Rollback across its attempts.
type rollback struct {
	*operation
	api.RollbackOptions
	vpc string
	// first is the history as the first attempt saw it. It fixes the target state.
	first *history.Log
}

func (e *Engine) rollbackOperation(vpc string, o api.RollbackOptions) *operation {
	b := &rollback{RollbackOptions: o, vpc: vpc}
	b.operation = e.newOperation(api.OperationRollback, []model.ID{model.VPCID(vpc)}, b.buildPlan)
	b.checkExpiry = nil             // buildPlan deals with an expired change itself
	b.isUrgent = o.Unconfirmed != 0 // undoing an unconfirmed change does not wait for a pause
	return b.operation
}

// buildPlan is the rollback's buildFunc. It reconstructs the target state from the history,
// and plans the mutations that lead there from the present state.
func (b *rollback) buildPlan(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
	// A rollback of one unconfirmed revision must not run if that revision has been confirmed or undone meanwhile.
	pending := history.Pending(snap, b.vpc)
	isStillPending := pending != nil && pending.Number == b.Unconfirmed
	if b.Unconfirmed != 0 && !isStillPending {
		return nil, &api.ConflictError{Err: fmt.Errorf("VPC %s: revision %d does not await confirmation", b.vpc, b.Unconfirmed)}
	}

	log, err := loadLog(ctx, snap, b.vpc)
	if err != nil {
		return nil, err
	}
	target, err := b.chooseTarget(log)
	if err != nil {
		return nil, err
	}

	var state *model.Graph
	undoesPending := pending != nil && target == pending.Number-1
	if undoesPending {
		state, r.Dropped, err = log.BeforePending()
		r.Gate = warnAboutOwnExpectations(r.Gate, b.vpc)
		if pending.Expired(r.Now) {
			r.Operation = api.OperationExpiry
			r.Manager = pending.Manager
		}
	} else {
		state, err = existingState(log, target)
		// The rollback ends the wait, and the target may include the unconfirmed change. That amounts to a
		// confirmation, so it needs the same permission.
		if err == nil && pending != nil {
			err = b.authorizeEndOfWait(ctx, pending)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := plan.CorruptError(findCorrupt(snap, state, b.selection, model.Versioned)); err != nil {
		return nil, err
	}

	// Restore the resources that have been changed or deleted since.
	for _, old := range model.Structure(state, b.vpc) {
		current := snap.Graph.Get(old.ID())
		old = old.KeepInRollback(current)
		if !model.Equal(old, current) {
			r.Mutations = append(r.Mutations, plan.Mutation{ID: old.ID(), Resource: old, Authorizer: b.Authorizer})
		}
	}
	if err := b.checkRuntimeRefs(snap, state, r.Mutations, target); err != nil {
		return nil, err
	}

	// Move guests back. In a protected VPC, that needs the same approval as the deletions below.
	for _, old := range model.Sort(state.InScope(b.vpc)) {
		if old.Kind.Lifecycle() == model.Runtime && old != snap.Graph.Get(old.ID()) {
			r.Mutations = append(r.Mutations, plan.Mutation{ID: old.ID(), Resource: old, Pruned: !undoesPending, Authorizer: b.Authorizer})
		}
	}

	// Delete those that have been created since. Undoing an unconfirmed change always cascades,
	// because only that change itself can have added their users. For that reason it needs no approval in a protected VPC.
	for _, current := range model.Structure(snap.Graph, b.vpc) {
		if state.Get(current.ID()) == nil {
			r.Mutations = append(r.Mutations, plan.Mutation{
				ID:         current.ID(),
				Cascade:    b.Cascade || undoesPending,
				Pruned:     b.Cascade && !undoesPending,
				Authorizer: b.Authorizer,
			})
		}
	}

	r.Scopes = []string{b.vpc}
	r.RollbackTo = &target
	r.EndPending = pending != nil
	b.result.RollbackTo = &target
	p, err := plan.Build(ctx, b.NB, snap, r)
	if err != nil {
		return p, err
	}

	p.Diagnostics = append(p.Diagnostics, warnAboutRemainingGuests(p.Desired, log.FirstMoves(target))...)
	return p, nil
}

// warnAboutOwnExpectations returns a gate that only warns about the expectations of one VPC. An unconfirmed
// change may have repaired a failing expectation, and that must not prevent its rollback.
func warnAboutOwnExpectations(gate plan.Gate, vpc string) plan.Gate {
	return func(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) diag.Diagnostics {
		found := gate(ctx, part, before, after, changed)
		for i, d := range found {
			if part.VPC == vpc && d.Code == diag.CodeExpectation {
				found[i].Severity = diag.LevelWarning
				found[i].Code = "" // with the code, the history could record an override
				found[i].Fix = ""
			}
		}
		return found
	}
}

// warnAboutRemainingGuests names the moved guests that the state after a rollback has in another tier than their old one.
func warnAboutRemainingGuests(state *model.Graph, moves map[model.ID]model.Move) (found diag.Diagnostics) {
	for _, id := range slices.SortedFunc(maps.Keys(moves), model.CompareIDs) {
		if guest := state.Get(id); guest != nil {
			found = append(found, moves[id].WarnIfNotUndone(state, guest)...)
		}
	}
	return found
}

// checkRuntimeRefs rejects the restored resources that need a Runtime resource which has been deleted
// since the target state. Validation would only suggest creating it, but its tier may be gone too.
func (b *rollback) checkRuntimeRefs(snap *store.Snapshot, state *model.Graph, restored []plan.Mutation, target int) error {
	fix := fmt.Sprintf(`apply your earlier files, or save the output of "ovn-vpc history %s --show %d", `+
		"add the missing resource with the addresses that it had, and apply that", b.vpc, target)
	var found diag.Diagnostics
	for _, m := range restored {
		id, missing := m.Resource.MissingRef(state)
		if missing && id.Kind.Lifecycle() == model.Runtime && snap.Corrupt[id] == nil {
			problem := fmt.Sprintf("%s not found, and a rollback does not restore %ss", id, id.Kind.Noun())
			found = append(found, m.Resource.FieldError("", problem, fix))
		}
	}
	return api.Invalid(found)
}

// chooseTarget returns the number of the state to restore. By default that is the
// state before the newest change, and a retry must not undo a change made since.
func (b *rollback) chooseTarget(log *history.Log) (int, error) {
	b.first = cmp.Or(b.first, log)

	hasOtherWriter := log.OperationID != b.first.OperationID && log.OperationID != b.request.OperationID
	switch newest := b.first.Newest(); {
	case b.To != 0: // the user has named a revision
		return b.To, nil
	case hasOtherWriter:
		return 0, &api.ConflictError{Err: fmt.Errorf("VPC %s has changed concurrently, to revision %d", b.vpc, log.Newest().Number)}
	case b.first.Unconfirmed != nil:
		return b.first.Unconfirmed.Number - 1, nil
	case newest.Number == 0:
		return 0, log.Errorf("its history is empty")
	default:
		return newest.Number - 1, nil
	}
}
