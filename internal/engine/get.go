package engine

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Get returns the matching resources with their status, sorted by ID. It skips
// corrupt records, unless the filter names one: that is an *api.CorruptError.
func (e *Engine) Get(ctx context.Context, f api.Filter) (objects []api.Object, err error) {
	id := model.ID{Kind: f.Kind, VPC: f.VPC, Name: f.Name}
	if f.Kind.Global() {
		id.VPC = ""
	}
	selection := store.Selection{All: f.VPC == "", Scopes: []string{f.VPC}}
	if f.Kind != "" && f.Name != "" && (f.VPC != "" || f.Kind.Global()) {
		selection = store.Selection{IDs: []model.ID{id, model.VPCID(id.Scope())}}
	}
	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		resources := model.Sort(slices.DeleteFunc(listSelected(snap, selection), func(r *model.Resource) bool { return !f.MatchesResource(r) }))
		states, err := e.readStates(ctx, snap, resources, e.SB)
		if err != nil {
			return err
		}
		objects = nil
		view := snap.View()
		for i, r := range resources {
			if o := (api.Object{Resource: r, Status: r.Status(view, states[i])}); f.Matches(o) {
				if !selection.All && snap.CheckKnown() == nil {
					if err := analysis.AddStatus(ctx, &o, view); err != nil {
						return err
					}
				}
				objects = append(objects, o)
			}
		}
		return e.reportCorrupt(snap, f)
	})
	return objects, err
}

// listSelected returns the selected resources and the built-in ones of the selected VPCs.
func listSelected(snap *store.Snapshot, selection store.Selection) (resources []*model.Resource) {
	if selection.All {
		resources = snap.Graph.All()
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

func (e *Engine) reportCorrupt(snap *store.Snapshot, f api.Filter) error {
	for _, id := range snap.CorruptIDs() {
		switch d := plan.CorruptRecord(id, snap.Corrupt[id]); {
		case snap.Incomplete() || !(api.Filter{Kind: f.Kind, VPC: f.VPC, Name: f.Name}).MatchesResource(model.Placeholder(id)):
		case f.Name != "" && (f.VPC != "" || f.Kind.Global()):
			return plan.CorruptError(diag.Diagnostics{d})
		case e.Skipped != nil:
			d.Problem = "skipped, because " + d.Problem
			e.Skipped(id.Scope(), d)
		}
	}
	return nil
}

// Export returns the resources of a VPC, or of all for "", with their allocated
// values and the Shared resources they need. Applying them reproduces the state.
func (e *Engine) Export(ctx context.Context, vpc string) (resources []*model.Resource, err error) {
	err = e.store().Read(ctx, store.Selection{All: vpc == "", Scopes: []string{"", vpc}}, func(snap *store.Snapshot) error {
		if err := snap.CheckKnown(); err != nil {
			return err
		}
		if vpc == "" {
			resources = snap.Graph.All()
			return e.reportCorrupt(snap, api.Filter{})
		}
		resources = snap.Graph.InScope(vpc)
		for _, shared := range snap.Graph.InScope("") {
			if slices.ContainsFunc(snap.Graph.Referrers(shared.ID(), model.IndexAll), func(r *model.Resource) bool { return r.Scope() == vpc }) {
				resources = append(resources, shared)
			}
		}
		return e.reportCorrupt(snap, api.Filter{VPC: vpc})
	})
	return model.Sort(resources), err
}
