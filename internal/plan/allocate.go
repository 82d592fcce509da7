package plan

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// allocateValues runs after all mutations, so that it avoids their fixed values and can reuse released ones.
func (p *planner) allocateValues(ctx context.Context) error {
	puts := slices.DeleteFunc(slices.Clone(p.request.Mutations), func(m Mutation) bool { return p.changes[m.ID].after == nil })
	puts = append(puts, p.addFollowers(puts)...)
	for _, m := range puts { // claims can depend on the resolved references
		r := p.changes[m.ID].after
		if resolved := r.ResolveRefs(p.scopes[r.Scope()].after); resolved != r {
			p.setDesired(m.ID, resolved)
		}
	}

	allocator := p.newAllocator(puts)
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
	p.followMembers(allocator)
	return nil
}

// newAllocator returns an allocator for the written resources. The caller sets its View.
func (p *planner) newAllocator(puts []Mutation) *model.Allocator {
	return &model.Allocator{
		Previous:      p.snap.Graph.Get,
		Former:        p.snap.Former,
		FormerOfKind:  p.listFormerOfKind,
		Released:      p.indexReleased(puts),
		IsQuarantined: func(r *model.Resource, c model.Claim) bool { return p.authorizeReuse(r, c).HasErrors() },
		Held:          p.snap.ClaimRows(),
		Salt:          p.request.Salt,
	}
}

// followMembers updates the load balancers whose backend groups the request changes, unless it writes them itself. They
// get the probe sources that their backends need, and remember the backends that they lose.
func (p *planner) followMembers(allocator *model.Allocator) {
	isInput := map[model.ID]bool{}
	for _, r := range p.inputs {
		isInput[r.ID()] = true
	}

	for _, sp := range p.sortedScopes() {
		var changed []*model.Resource
		for _, c := range sp.affected {
			changed = append(changed, c.before, c.after)
		}

		allocator.View = sp.after
		for _, stored := range model.ListGroupBalancers(sp.before, changed...) {
			r := p.plan.Desired.Get(stored.ID())
			if r == nil || isInput[r.ID()] {
				continue
			}

			next, found := allocator.FollowMembers(r)
			p.report(found...)
			next = next.UpdateState(sp.before, sp.after, false, p.request.Now)
			if model.Equal(r, next) && r.State.Marshal() == next.State.Marshal() {
				continue // the usual attach changes only the rows
			}

			p.setDesired(r.ID(), next)
			p.changes[r.ID()].followsMembers = model.Equal(stored, r)
		}
	}
}

// listFormerOfKind implements model.Allocator.FormerOfKind. The snapshot does not know yet what this plan releases.
func (p *planner) listFormerOfKind(vpc string, kind model.Kind) (values []model.HeldValue) {
	for _, c := range p.scopes[vpc].affected {
		if c.id.Kind == kind {
			values = append(values, p.snap.Graph.HeldValues(c.before)...)
		}
	}
	return append(values, p.snap.FormerOfKind(vpc, kind)...)
}

// updateState returns a written resource with its next model.State.
func (p *planner) updateState(r *model.Resource) *model.Resource {
	sp := p.scopes[r.Scope()]
	isNew := p.changes[r.ID()].before == nil && p.snap.Corrupt[r.ID()] == nil
	return r.UpdateState(sp.before, sp.after, isNew, p.request.Now)
}

// These times of release put some addresses behind all that the snapshot lists.
const (
	releasedByPlan = math.MaxInt64 - 1 // their guests may still be running
	awaitedByPlan  = math.MaxInt64     // a resource of this plan has released them earlier, and may not have had its turn yet
)

// indexReleased returns the function for model.Allocator.Released. It adds the effects of this plan to the snapshot.
func (p *planner) indexReleased(puts []Mutation) func(within model.ID) model.Releases {
	releasing := map[string][]string{} // by the scope of the tier or network, because a tier may be renamed
	for _, c := range p.changes {
		if c.before == nil {
			continue
		}
		for _, claim := range c.before.Claims() {
			// The probes of a renamed tier still hold their source under the old name. They get it back
			// when their load balancer has its turn, unless a new guest has taken it by then.
			isInDoubt := claim.Shareable && !claim.IsWithinShared()
			if claim.DelayReuse && (isInDoubt || len(p.plan.Desired.Holders(claim)) == 0) {
				scope := claim.Within.Scope()
				releasing[scope] = append(releasing[scope], claim.Value)
			}
		}
	}

	// A tier's addresses are awaited only in its VPC, and those of an external network in any VPC.
	awaited := map[string][]model.HeldValue{} // by the scope of the tier or network
	for _, m := range puts {
		for _, scope := range []string{m.ID.Scope(), model.SharedScope} {
			awaited[scope] = append(awaited[scope], p.snap.Former(m.ID)...)
		}
	}

	released := map[model.ID]model.Releases{}
	return func(within model.ID) model.Releases {
		if released[within] != nil {
			return released[within]
		}

		times := map[string]int64{}
		for _, address := range releasing[within.Scope()] {
			times[address] = releasedByPlan
		}
		for _, value := range awaited[within.Scope()] {
			times[value.Address] = awaitedByPlan
		}
		released[within] = plannedReleases{stored: p.snap.Released(within), planned: times}
		return released[within]
	}
}

// plannedReleases overrides some of the stored times.
type plannedReleases struct {
	stored  model.Releases
	planned map[string]int64
}

func (r plannedReleases) TimeOf(address string) int64 {
	if time, ok := r.planned[address]; ok {
		return time
	}
	return r.stored.TimeOf(address)
}

func (r plannedReleases) All() map[string]int64 {
	times := r.stored.All()
	maps.Copy(times, r.planned)
	return times
}
