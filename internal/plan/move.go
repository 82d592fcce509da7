package plan

import (
	"github.com/ovn-vpc/ovn-vpc/model"
)

// A request can change resources that it does not name, the followers. The guests of a tier follow the removal and the
// return of its IPv6, and a load balancer follows a backend to another tier. See model/move.go.

// addFollowers makes the followers part of the input, so that they are allocated and validated like written resources.
// It returns a mutation for each. Those are not in planner.mutations, so all of the request's authorizers apply.
func (p *planner) addFollowers(puts []Mutation) (followers []Mutation) {
	isFollower := map[model.ID]bool{}
	follow := func(r *model.Resource) {
		if p.mutations[r.ID()] != nil || isFollower[r.ID()] {
			return
		}
		isFollower[r.ID()] = true
		p.setDesired(r.ID(), r.AsInput())
		followers = append(followers, Mutation{ID: r.ID(), Resource: r.WithoutAllocatedSources()})
	}

	for _, m := range puts {
		c := p.changes[m.ID]
		desired := p.scopes[m.ID.Scope()].after

		if model.LosesIPv6(c.before, c.after) {
			for _, r := range model.Users(desired, m.ID) {
				released := r.WithoutAllocatedIPv6(p.findWritten(r.ID()), c.before, c.after)
				if released != r {
					p.setDesired(r.ID(), released)
					follow(released)
				}
			}
		}

		// The revert of that removal does not name the guests of an orchestrator either.
		if model.GainsIPv6(c.before, c.after) {
			for _, r := range model.Users(model.WithoutPreconditions(desired), m.ID) {
				if restored := r.WithAllocatedIPv6(desired, p.snap.Former(r.ID())); restored != r {
					follow(restored)
				}
			}
		}

		// The checks of a guest's users depend on its tier. A Versioned user also brings in the VPC's structure,
		// whose rows depend on the tier of a next hop, for example.
		if model.ChangesTier(c.before, c.after) {
			for _, user := range model.Users(desired, m.ID) {
				isUntouched := p.changes[user.ID()] == nil
				follow(user)
				if isUntouched && !p.request.alwaysHasRevision() {
					p.changes[user.ID()].followsRuntime = true
				}
			}
		}
	}
	return followers
}

// findWritten returns a resource as the request has it, or nil.
func (p *planner) findWritten(id model.ID) *model.Resource {
	if m := p.mutations[id]; m != nil {
		return m.Resource
	}
	return nil
}

// recordMoves sets change.move for the moves that enter the history.
//
// A move by itself has no revision, like any other change of a guest. But suppose that one apply adds the tier "db" and
// moves a guest there. Unless the rollback moves the guest back, it can only fail, or delete the guest with the tier.
func (sp *scopePlanner) recordMoves() {
	if !sp.changesStructure() && !sp.request.alwaysHasRevision() {
		return
	}

	for _, c := range sp.affected {
		if move, isMoved := model.FindMove(c.id, sp.snap.Graph, sp.planner.plan.Desired); isMoved {
			c.move = &move
		}
	}
}

// alwaysHasRevision reports whether even a move by itself needs a revision: to await confirmation, or to show a rollback.
func (r *Request) alwaysHasRevision() bool { return r.ConfirmWithin > 0 || r.RollbackTo != nil }

// listRecordedMoves returns the moves that a rollback of the scope's changes would undo.
func (sp *scopePlanner) listRecordedMoves() map[model.ID]model.Move {
	moves := map[model.ID]model.Move{}
	for _, c := range sp.affected {
		if c.move != nil {
			moves[c.id] = *c.move
		}
	}
	return moves
}
