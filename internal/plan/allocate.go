package plan

import (
	"context"
	"math"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// allocateValues runs after all mutations, so that it avoids their fixed values and can reuse released ones.
func (p *planner) allocateValues(ctx context.Context) error {
	puts := slices.DeleteFunc(slices.Clone(p.request.Mutations), func(m Mutation) bool { return p.changes[m.ID].after == nil })
	for _, m := range puts { // claims can depend on the resolved references
		r := p.changes[m.ID].after
		if resolved := r.ResolveRefs(p.scopes[r.Scope()].after); resolved != r {
			p.setDesired(m.ID, resolved)
		}
	}

	allocator := model.Allocator{Previous: p.snap.Graph.Get, Released: p.indexReleased(), Held: p.snap.ClaimRows(), Salt: p.request.Salt}
	spansVPCs := countVPCs(p.sortedScopes()) > 1
	done := 0
	for _, kind := range model.Kinds() { // a kind can use the allocated values of earlier kinds
		for _, m := range puts {
			if m.ID.Kind == kind {
				if err := ctx.Err(); err != nil {
					return err
				}

				allocator.View = p.scopes[m.ID.Scope()].after
				allocated, found := allocator.Allocate(p.changes[m.ID].after, m.Resource)
				p.setDesired(m.ID, p.updateState(allocated))
				p.report(found...)

				done++
				if spansVPCs {
					progress.Report(ctx, "allocating addresses: %d of %d resources", done, len(puts))
				}
			}
		}
	}

	for _, m := range puts {
		p.inputs = append(p.inputs, p.changes[m.ID].after)
	}
	return nil
}

// updateState returns a written resource with its next model.State.
func (p *planner) updateState(r *model.Resource) *model.Resource {
	sp := p.scopes[r.Scope()]
	isNew := p.changes[r.ID()].before == nil && p.snap.Corrupt[r.ID()] == nil
	return r.UpdateState(sp.before, sp.after, isNew, p.request.Now)
}

// indexReleased returns the function for model.Allocator.Released. It adds the values that this plan
// releases to those of the snapshot, as the most recent ones, because their guests may still be running.
func (p *planner) indexReleased() func(within model.ID) map[string]int64 {
	released := map[model.ID]map[string]int64{}
	lookUp := func(within model.ID) map[string]int64 {
		if released[within] == nil {
			released[within] = p.snap.Released(within)
		}
		return released[within]
	}

	for _, c := range p.changes {
		if c.before == nil {
			continue
		}
		for _, claim := range c.before.Claims() {
			if claim.DelayReuse && len(p.plan.Desired.Holders(claim)) == 0 {
				lookUp(claim.Within)[claim.Value] = math.MaxInt64
			}
		}
	}
	return lookUp
}
