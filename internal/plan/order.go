package plan

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// commitGroup is a set of scopes that share their transactions. Each scope starts in a group of its own, and
// the groups commit one after the other. linkPeers joins the groups of peered VPCs that must change at once.
type commitGroup struct {
	planner *planner
	scopes  []*scopePlanner // sorted by name
}

// joinGroups makes two scopes commit together.
func (sp *scopePlanner) joinGroups(other *scopePlanner) {
	if sp.group == other.group {
		return
	}
	for _, member := range other.group.scopes {
		member.group = sp.group
		sp.group.scopes = append(sp.group.scopes, member)
	}
	slices.SortFunc(sp.group.scopes, compareScopes)
}

func compareScopes(a, b *scopePlanner) int { return cmp.Compare(a.scope, b.scope) }

func (g *commitGroup) listAffected() (affected []*change) {
	for _, sp := range g.scopes {
		affected = append(affected, sp.affected...)
	}
	return affected
}

// sortedGroups returns the groups in the order of their first scopes.
func (p *planner) sortedGroups() (groups []*commitGroup) {
	for _, sp := range p.sortedScopes() {
		if sp == sp.group.scopes[0] {
			groups = append(groups, sp.group)
		}
	}
	return groups
}

// sortedScopes returns the scopes in commit order. Shared resources come before the VPCs
// that use them, unless they are deleted or chooseCommitOrder has reversed the order.
func (p *planner) sortedScopes() []*scopePlanner {
	sorted := slices.SortedFunc(maps.Values(p.scopes), compareScopes)
	isDeletion := func(c *change) bool { return c.after == nil }
	if shared := p.scopes[model.SharedScope]; shared != nil && slices.ContainsFunc(shared.affected, isDeletion) {
		return append(sorted[1:], shared) // SharedScope sorts before all names
	}
	if p.reversed {
		slices.Reverse(sorted)
	}
	return sorted
}

// chooseCommitOrder ensures that the states between the commits of the scopes are valid, because an
// operation can end at any of them. For example, a VPC must release an address before another takes it.
func (p *planner) chooseCommitOrder(ctx context.Context) error {
	// The order matters only if a later group changes or deletes something, and so may free what an earlier one needs.
	mayRelease := func(g *commitGroup) bool {
		return slices.ContainsFunc(g.listAffected(), func(c *change) bool { return c.modified && c.before != nil })
	}
	if len(p.inputs) == 0 || !slices.ContainsFunc(p.sortedGroups()[1:], mayRelease) {
		return nil
	}

	found, err := p.validateIntermediateStates(ctx)
	if err != nil || len(found) == 0 {
		return err
	}

	// Only one other order is tried.
	p.reversed = true
	if foundReversed, err := p.validateIntermediateStates(ctx); err != nil || len(foundReversed) == 0 {
		return err
	}

	for _, d := range found {
		d.Fix = "each VPC commits separately, so apply the change that resolves this first, by itself"
		p.report(d)
	}
	return api.Invalid(p.plan.Diagnostics)
}

// validateIntermediateStates returns the errors of the first invalid state in the current commit order.
func (p *planner) validateIntermediateStates(ctx context.Context) (diag.Diagnostics, error) {
	state := p.snap.Graph.Clone()
	groups := p.sortedGroups()
	for _, g := range groups[:len(groups)-1] {
		var inputs, structure []*model.Resource
		for _, sp := range g.scopes {
			inputs = append(inputs, sp.applyTo(state)...)
			structure = append(structure, model.Structure(state, sp.scope)...)
		}

		view := g.scopes[0].reads.View(state)
		resources := slices.Concat(inputs, structure)
		for _, r := range inputs {
			if before := p.snap.Graph.Get(r.ID()); before != nil {
				resources = append(resources, model.Dependents(view, before, r)...)
			}
		}

		validator := model.NewValidator(inputs, p.snap.Graph.Get)
		found, err := validator.Validate(ctx, view, model.SortUnique(resources))
		if err != nil || found.HasErrors() {
			return found.Errors(), err
		}
	}
	return nil, nil
}

// applyTo makes the scope's changes in a state, and returns the resources that it has written.
func (sp *scopePlanner) applyTo(state *model.Graph) (written []*model.Resource) {
	for _, c := range sp.affected {
		if c.after == nil {
			state.Delete(c.id)
		} else if c.modified {
			state.Put(c.after)
			written = append(written, c.after)
		}
	}
	return written
}
