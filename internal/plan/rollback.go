package plan

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// rollbackTarget is what the rollback of a provisional change would restore.
type rollbackTarget struct {
	// state has the old structure. Its Runtime resources are the stored ones, with the moves undone.
	state *model.Graph
	moves map[model.ID]model.Move
}

// predictRollback returns a written Runtime resource as the rollback would leave it, apart from its deletions.
func (sp *scopePlanner) predictRollback(target rollbackTarget, r *model.Resource) *model.Resource {
	r = target.moves[r.ID()].Undo(r)
	for _, ref := range r.Refs() {
		r = r.WithoutAllocatedIPv6(nil, sp.planner.plan.Desired.Get(ref.To), target.state.Get(ref.To))
	}
	return r
}

// runRollbackGate lets the caller check the traffic that the written Runtime resources would get after a rollback.
// pending is nil if this plan is the provisional change.
func (sp *scopePlanner) runRollbackGate(ctx context.Context, target rollbackTarget, pending *api.Unconfirmed) {
	var changes []*change
	var written []model.ID
	for _, c := range sp.affected {
		if c.modified && c.id.Kind.Lifecycle() == model.Runtime {
			changes = append(changes, c)
			written = append(written, c.id)
		}
	}
	if sp.request.RollbackGate == nil || len(written) == 0 {
		return
	}

	// Predict the state after a rollback, without and with the writes.
	previous := target.state
	without := previous.Clone()
	with := previous.Clone()
	for _, c := range changes {
		if c.after != nil {
			with.Put(sp.predictRollback(target, sp.planner.plan.Desired.Get(c.id)))
		}
	}
	for _, c := range changes {
		if c.before == nil { // previous can have the created resources; see loadRollbackTarget
			deleteCascading(without, c.id)
		}
		if c.after == nil {
			deleteCascading(with, c.id)
		}
	}

	// The rollback deletes the structure that the provisional change has created, such as a tier with its attachments.
	for _, r := range model.Structure(sp.planner.plan.Desired, sp.scope) {
		if previous.Get(r.ID()) == nil {
			deleteCascading(without, r.ID())
			deleteCascading(with, r.ID())
		}
	}

	for _, d := range sp.request.RollbackGate(ctx, sp.scope, sp.reads.View(without), sp.reads.View(with), sp.after, written) {
		sp.rejectUntilConfirmed(d, pending)
	}
}

// deleteCascading predicts a cascading deletion: it deletes a resource from state, and detaches or deletes its users.
func deleteCascading(state *model.Graph, id model.ID) {
	users := model.Users(state, id)
	state.Delete(id)

	for _, listed := range users {
		user := state.Get(listed.ID()) // the recursion may have changed it
		if user == nil {
			continue
		}
		if detached := user.Detach(id); detached != nil {
			state.Put(detached)
		} else {
			deleteCascading(state, user.ID())
		}
	}
}

// rejectUntilConfirmed reports an error about a resource that does not fit a rollback. pending may be nil.
func (sp *scopePlanner) rejectUntilConfirmed(d diag.Diagnostic, pending *api.Unconfirmed) {
	if pending != nil {
		d.Problem += " (" + pending.String() + ")"
	}
	d.Fix = "apply it after the change is confirmed"
	sp.report(d.WithCode(diag.CodeInUse))
}
