package engine

import (
	"context"
	"math"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Reads run inside store.Read. If the callback looks up a record that the snapshot has not loaded, the snapshot
// becomes Incomplete, and store.Read calls again with more records. So the code here stops early on an
// incomplete snapshot, before it does anything slow or visible.

// Get returns the matching resources with their status, sorted by ID. It skips
// corrupt records, unless the filter names one: that is an *api.CorruptError.
// A filter for all VPCs covers only those that the Authorizer may view.
func (e *Engine) Get(ctx context.Context, f api.Filter) ([]api.Object, error) {
	return e.GetPage(ctx, f, Page{Limit: math.MaxInt})
}

// Page is a part of a list that is sorted by ID.
type Page struct {
	// After is the last ID of the previous page, which need not exist. It is zero for the first page.
	After model.ID
	// Limit is the maximum number of resources. It must be positive.
	Limit int
	// Includes can narrow the list. It may be nil.
	Includes func(*model.Resource) bool
}

// GetPage is like Get for a part of the list. It computes the status only for that part.
func (e *Engine) GetPage(ctx context.Context, f api.Filter, page Page) (objects []api.Object, err error) {
	err = e.store().Read(ctx, selectFiltered(f), func(snap *store.Snapshot) error {
		objects = nil
		// A filter on the status can reject any number of resources, so each batch is twice as large as the last.
		for batch := page; len(objects) < page.Limit; batch.Limit *= 2 {
			resources := e.listPage(snap, f, batch)
			matching, err := e.readObjects(ctx, snap, f, resources)
			if err != nil || snap.Incomplete() {
				return err // store.Read calls again with the missing records
			}

			objects = append(objects, matching...)
			if len(resources) < batch.Limit {
				break
			}
			batch.After = resources[len(resources)-1].ID()
		}

		return e.reportCorrupt(snap, f)
	})
	return objects[:min(len(objects), page.Limit)], err
}

// readObjects adds the status to resources, and returns those that match the filter.
// The result is meaningless if the snapshot is incomplete afterward.
func (e *Engine) readObjects(ctx context.Context, snap *store.Snapshot, f api.Filter, resources []*model.Resource) ([]api.Object, error) {
	isSinglePort := namesOneResource(f) && len(resources) == 1 && e.portUUID(resources[0]) != ""
	if isSinglePort {
		// The status of a port depends on its subnet. Reading that by ID avoids a scan of the whole VPC.
		for _, ref := range resources[0].Refs() {
			snap.RequireResource(ref.To)
		}
		if snap.Incomplete() {
			return nil, nil
		}
	}

	view := snap.View()
	query := health.NewQuery(view, resources)

	// Counting the quotas is too slow for a list.
	var quotas []model.QuotaStatus
	if f.Kind == model.KindVPC && namesOneResource(f) && len(resources) == 1 && !e.SkipQuotas {
		quotas = model.QuotasOf(view, resources[0])
	}

	if snap.Incomplete() {
		return nil, nil // the agents should be asked only once
	}

	observed := e.ReadOptionalHealth(ctx, query)
	states, err := e.readStates(ctx, snap, view, resources, observed)
	if err != nil {
		return nil, err
	}
	if f.Name != "" && len(resources) == 1 && !e.SkipAgents {
		states[0].PlugError = e.Prober().ReadPlugError(ctx, resources[0], states[0], observed.Agents)
	}

	// The analysis is too slow for all VPCs, and would be incomplete with an unknown kind.
	canAnalyze := !selectFiltered(f).All && snap.CheckKnown() == nil
	var objects []api.Object
	for i, r := range resources {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		o := api.Object{Resource: r, Status: r.Status(view, states[i])}
		if status, ok := o.Status.(*model.VPCStatus); ok {
			status.Quotas = quotas
		}
		if !f.Matches(o) {
			continue
		}

		if canAnalyze {
			if err := analysis.AddStatus(ctx, &o, view); err != nil {
				return nil, err
			}
		}
		objects = append(objects, o)
	}
	return objects, nil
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

// listPage returns the stored and built-in resources of a page, sorted by ID. It ignores filters on the status.
func (e *Engine) listPage(snap *store.Snapshot, f api.Filter, page Page) []*model.Resource {
	var resources []*model.Resource
	add := func(candidates ...*model.Resource) {
		for _, r := range candidates {
			isIncluded := page.Includes == nil || page.Includes(r)
			if isIncluded && f.MatchesResource(r) && model.CompareIDs(r.ID(), page.After) > 0 {
				resources = append(resources, r)
			}
		}
	}
	addBuiltins := func(vpc string) {
		if snap.Graph.Get(model.VPCID(vpc)) != nil {
			add(model.Builtins(vpc)...)
		}
	}

	// A filter that names one resource needs no search.
	selection := selectFiltered(f)
	if len(selection.IDs) > 0 {
		id := selection.IDs[0]
		if r := snap.Graph.Get(id); r != nil {
			add(r)
		}
		addBuiltins(id.Scope())
		return resources
	}

	scopes := selection.Scopes
	if selection.All {
		scopes = slices.DeleteFunc(snap.Graph.Scopes(), func(scope string) bool { return !e.canView(scope) })
	}

	// Visit the resources in the order of their IDs, so that the search can stop when the page is full.
	for _, kind := range model.Kinds() {
		if f.Kind != "" && kind != f.Kind {
			continue
		}
		hasBuiltins := slices.ContainsFunc(model.Builtins(""), func(r *model.Resource) bool { return r.Kind == kind })
		for _, scope := range scopes {
			if len(resources) >= page.Limit {
				break
			}
			for r := range snap.Graph.ListAfter(scope, kind, page.After) {
				add(r)
				if len(resources) == page.Limit {
					break
				}
			}
			if hasBuiltins {
				addBuiltins(scope)
			}
		}
	}
	return model.Sort(resources)[:min(len(resources), page.Limit)]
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
