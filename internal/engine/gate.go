package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Gate applies a caller's defaults and permissions to a plan. The planner calls it on
// every attempt with the stored state that the transaction guards, so a concurrent write
// cannot invalidate its decision. Its methods must not modify their arguments.
//
// Plan files, drift repair, the rollback of an expired change and edits with Edit.Rules
// can bypass the gate: authorize those operations as a whole.
type Gate interface {
	// Default returns after with the caller's defaults filled in. It is called for new
	// resources, with a nil before, and for every resource of Apply and Plan.
	Default(before, after *model.Resource) *model.Resource
	// Authorize returns an error with model.CodeForbidden for each part of a change that
	// the caller may not make. before is nil for a creation, after for a deletion. They
	// are equal if only the resource's rows change, as in a dependent update.
	Authorize(before, after *model.Resource) model.Diagnostics
}

// WithGate returns a copy of the engine whose plans must pass the gate.
func (e *Engine) WithGate(g Gate) *Engine {
	other := *e
	other.gate = g
	return &other
}

// gateFor returns the gate for a resource, or nil if it is unrestricted.
func (e *Engine) gateFor(d *desire, id model.ID) Gate {
	if g := d.gates[id]; g != nil {
		return g
	}
	return e.gate
}

// withDefaults returns a submitted resource with the caller's defaults.
func (e *Engine) withDefaults(d *desire, r *model.Resource) *model.Resource {
	g, before := e.gateFor(d, r.ID()), d.world.before(r.ID())
	if isApply := d.through == ""; g == nil || before != nil && !isApply {
		return r
	}
	return g.Default(before, r)
}

// authorize returns the gate's objections to the planned change of a resource.
func (e *Engine) authorize(d *desire, id model.ID) model.Diagnostics {
	g, before, after := e.gateFor(d, id), d.world.before(id), d.resources[id]
	if g == nil || before == nil && after == nil { // the latter deletes a corrupt resource
		return nil
	}
	return g.Authorize(before, after)
}

// authorizeSpecs checks the resources whose specs change. It does not need valid input,
// so a forbidden request is reported as such even if it is also invalid.
func (e *Engine) authorizeSpecs(d *desire) {
	for _, r := range slices.Concat(d.input, d.removed) {
		id := r.ID()
		if denied := e.authorize(d, id); len(denied) > 0 && !same(d.world.before(id), d.resources[id]) {
			d.found = append(d.found, denied...)
		}
	}
}

// authorizeRows checks the resources whose rows change, dependent updates included.
func (e *Engine) authorizeRows(d *desire, affected map[string][]*change) {
	for _, changes := range affected {
		for _, c := range changes {
			if !c.same {
				d.found = append(d.found, e.authorize(d, c.id)...)
			}
		}
	}
}

// authorizeConfirm lets a caller confirm only a change that it is permitted to roll back.
func (e *Engine) authorizeConfirm(ctx context.Context, vpc string) error {
	if e.gate == nil {
		return nil
	}
	_, err := e.PlanRollback(ctx, vpc, RollbackOptions{})
	if errors.As(err, new(*InvalidError)) || errors.As(err, new(*DamagedError)) {
		// A change whose rollback is impossible must remain confirmable.
		return invalid(refusalOf(err).WithCode(model.CodeForbidden))
	}
	return err
}
