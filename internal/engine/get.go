package engine

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Get returns the matching resources with their status, sorted by ID. It skips
// corrupt records, unless the filter names one: that is an *api.CorruptError.
// A filter for all VPCs covers only those that the Authorizer may view.
func (e *Engine) Get(ctx context.Context, f api.Filter) (objects []api.Object, err error) {
	selection := selectFiltered(f)
	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		resources := slices.DeleteFunc(e.listSelected(snap, selection), func(r *model.Resource) bool { return !f.MatchesResource(r) })
		model.Sort(resources)
		if namesOneResource(f) && len(resources) == 1 && e.portUUID(resources[0]) != "" {
			// The status of a port depends on its subnet. Reading that by ID avoids a scan of the whole VPC.
			for _, ref := range resources[0].Refs() {
				snap.RequireResource(ref.To)
			}
			if snap.Incomplete() {
				return nil // store.Read calls again
			}
		}
		view := snap.View()
		query := health.NewQuery(view, resources)
		if snap.Incomplete() {
			return nil // store.Read calls again, and the agents should be asked only once
		}
		observed := e.ReadOptionalHealth(ctx, query)
		states, err := e.readStates(ctx, snap, view, resources, observed)
		if err != nil {
			return err
		}
		if f.Name != "" && len(resources) == 1 && !e.SkipAgents {
			states[0].PlugError = e.Prober().ReadPlugError(ctx, resources[0], states[0], observed.Agents)
		}
		objects = nil
		for i, r := range resources {
			if err := ctx.Err(); err != nil {
				return err
			}
			o := api.Object{Resource: r, Status: r.Status(view, states[i])}
			if !f.Matches(o) {
				continue
			}
			// The analysis is too slow for all VPCs, and would be incomplete with an unknown kind.
			if !selection.All && snap.CheckKnown() == nil {
				if err := analysis.AddStatus(ctx, &o, view); err != nil {
					return err
				}
			}
			objects = append(objects, o)
		}
		return e.reportCorrupt(snap, f)
	})
	return objects, err
}

// namesOneResource reports whether the filter has a name, and the VPC in which to look for it if one is needed.
func namesOneResource(f api.Filter) bool {
	if f.Name == "" {
		return false
	}
	return f.VPC != model.AllVPCs || f.Kind.Global()
}

// selectFiltered returns the smallest selection that covers a filter.
func selectFiltered(f api.Filter) store.Selection {
	if f.Kind == "" || !namesOneResource(f) {
		return store.Selection{All: f.VPC == model.AllVPCs, Scopes: []string{f.VPC}}
	}
	id := model.ID{Kind: f.Kind, Name: f.Name}
	if !f.Kind.Global() {
		id.VPC = f.VPC
	}
	return store.Selection{IDs: []model.ID{id, model.VPCID(id.Scope())}}
}

// listSelected returns the selected resources and the built-in ones of the selected VPCs.
func (e *Engine) listSelected(snap *store.Snapshot, selection store.Selection) (resources []*model.Resource) {
	if selection.All {
		for _, scope := range snap.Graph.Scopes() {
			if e.canView(scope) {
				resources = append(resources, snap.Graph.InScope(scope)...)
			}
		}
	} else if len(selection.Scopes) > 0 {
		resources = snap.Graph.InScope(selection.Scopes[0])
	}
	for _, id := range slices.Compact(slices.Clone(selection.IDs)) {
		if r := snap.Graph.Get(id); r != nil {
			resources = append(resources, r)
		}
	}
	for _, r := range resources {
		if r.Kind == model.KindVPC {
			resources = append(resources, model.Builtins(r.Metadata.Name)...)
		}
	}
	return resources
}

// reportCorrupt passes the corrupt records that the filter may match to Skipped. It returns an
// error instead if the filter names such a record.
func (e *Engine) reportCorrupt(snap *store.Snapshot, f api.Filter) error {
	if snap.Incomplete() {
		return nil // store.Read calls again
	}
	byID := api.Filter{Kind: f.Kind, VPC: f.VPC, Name: f.Name} // nothing else is known of a corrupt record
	for _, id := range snap.CorruptIDs() {
		if !byID.MatchesResource(model.Placeholder(id)) {
			continue
		}
		d := plan.CorruptRecord(id, snap.Corrupt[id])
		if namesOneResource(f) {
			return plan.CorruptError(diag.Diagnostics{d})
		}
		if e.Skipped != nil {
			d.Problem = "skipped, because " + d.Problem
			e.Skipped(id.Scope(), d)
		}
	}
	return nil
}

// ReadAll calls fn with the readable resources of all VPCs. fn must not modify the graph.
func (e *Engine) ReadAll(ctx context.Context, fn func(*model.Graph)) error {
	return e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		if err := snap.CheckKnown(); err != nil {
			return err
		}
		fn(snap.Graph)
		return nil
	})
}

// Export returns the resources of a VPC, or of model.AllVPCs, with their allocated
// values and the Shared resources they need. Applying them reproduces the state.
func (e *Engine) Export(ctx context.Context, vpc string) (resources []*model.Resource, err error) {
	selection := store.Selection{All: vpc == model.AllVPCs, Scopes: []string{model.SharedScope, vpc}}
	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		if err := snap.CheckKnown(); err != nil {
			return err
		}
		if vpc == model.AllVPCs {
			resources = snap.Graph.All()
			return e.reportCorrupt(snap, api.Filter{})
		}
		resources = snap.Graph.InScope(vpc)
		for _, shared := range snap.Graph.InScope(model.SharedScope) {
			if slices.ContainsFunc(snap.Graph.Referrers(shared.ID(), model.IndexAll), func(r *model.Resource) bool { return r.Scope() == vpc }) {
				resources = append(resources, shared)
			}
		}
		return e.reportCorrupt(snap, api.Filter{VPC: vpc})
	})
	return model.Sort(resources), err
}
