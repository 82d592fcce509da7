package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// sortedScopes returns the scopes in commit order. Shared resources come before the VPCs
// that use them, unless they are deleted or chooseCommitOrder has reversed the order.
func (p *planner) sortedScopes() []*scopePlanner {
	sorted := slices.SortedFunc(maps.Values(p.scopes), func(a, b *scopePlanner) int { return cmp.Compare(a.scope, b.scope) })
	if shared := p.scopes[""]; shared != nil && slices.ContainsFunc(shared.affected, func(c *change) bool { return c.after == nil }) {
		return append(sorted[1:], shared)
	}
	if p.reversed {
		slices.Reverse(sorted)
	}
	return sorted
}

// chooseCommitOrder ensures that the states between the commits of the scopes are valid, because an
// operation can end at any of them. For example, a VPC must release an address before another takes it.
func (p *planner) chooseCommitOrder() error {
	mayRelease := func(sp *scopePlanner) bool {
		return slices.ContainsFunc(sp.affected, func(c *change) bool { return c.modified && c.before != nil })
	}
	if len(p.inputs) == 0 || !slices.ContainsFunc(p.sortedScopes()[1:], mayRelease) {
		return nil
	}
	found := p.validateIntermediateStates()
	p.reversed = len(found) > 0
	if !p.reversed || len(p.validateIntermediateStates()) == 0 {
		return nil
	}
	for _, d := range found {
		d.Fix = "each VPC commits separately, so apply the change that resolves this first, by itself"
		p.report(d)
	}
	return api.Invalid(p.plan.Diagnostics)
}

// validateIntermediateStates returns the errors of the first invalid state in the current commit order.
func (p *planner) validateIntermediateStates() diag.Diagnostics {
	state, scopes := p.snap.Graph.Clone(), p.sortedScopes()
	for _, sp := range scopes[:len(scopes)-1] {
		var inputs []*model.Resource
		for _, c := range sp.affected {
			if c.after == nil {
				state.Delete(c.id)
			} else if c.modified {
				state.Put(c.after)
				inputs = append(inputs, c.after)
			}
		}
		view, resources := sp.reads.View(state), slices.Concat(inputs, model.Structure(state, sp.scope))
		for _, r := range inputs {
			if before := p.snap.Graph.Get(r.ID()); before != nil {
				resources = append(resources, model.Dependents(view, before, r)...)
			}
		}
		validator := model.NewValidator(inputs, p.snap.Graph.Get)
		validator.Untracked = p.snap.NewReadSet().View(state)
		if found := validator.Validate(view, slices.Compact(model.Sort(resources))).Errors(); len(found) > 0 {
			return found
		}
	}
	return nil
}
