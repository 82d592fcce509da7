package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Apply creates or updates the set's resources and repairs their rows. With prune, it deletes the resources that only
// this manager's files have listed, and that the set lacks, in the VPCs of the set and of model.Set.PruneIn; see prune.go.
// Without prune, it warns about those resources if the set contains the VPC itself.
// Each VPC commits separately; the result reports which did, also after an error.
func (e *Engine) Apply(ctx context.Context, set *model.Set, prune bool, wait api.Wait) (*api.Result, error) {
	extent, err := e.findExtent(ctx, set, prune)
	if err != nil {
		return &api.Result{VPCs: []api.VPCResult{}, DryRun: e.DryRun}, reportUnchanged(ctx, err)
	}
	return e.applyWithin(ctx, set, extent, wait)
}

func (e *Engine) applyWithin(ctx context.Context, set *model.Set, extent applyExtent, wait api.Wait) (*api.Result, error) {
	op := e.applyOperation(set, extent)
	op.request.ConfirmWithin = e.ConfirmWithin
	if err := op.loadConnections(ctx, extent.vpcs); err != nil {
		return &op.result, err
	}

	result, err := op.executeAndWait(ctx, wait)
	corrupt, ok := errors.AsType[*api.CorruptError](err)
	if !ok || !slices.Contains(extent.vpcs, corrupt.VPC) || result.Changed() {
		return result, err
	}

	// A corrupt record blocks only its own VPC, so apply the rest, if there is any.
	others := *set
	others.Resources = slices.DeleteFunc(slices.Clone(set.Resources), func(r *model.Resource) bool { return r.Scope() == corrupt.VPC })
	extent.vpcs = slices.DeleteFunc(slices.Clone(extent.vpcs), func(vpc string) bool { return vpc == corrupt.VPC })
	if len(others.Resources) == 0 && len(extent.vpcs) == 0 {
		return result, err
	}

	options := e.Options
	options.Delete = slices.DeleteFunc(slices.Clone(options.Delete), func(id model.ID) bool { return id.Scope() == corrupt.VPC })
	result, othersErr := e.With(options).applyWithin(ctx, &others, extent, wait)
	return result, errors.Join(err, othersErr)
}

// Plan returns the changes that Apply would make.
func (e *Engine) Plan(ctx context.Context, set *model.Set, prune bool) (*api.Plan, error) {
	extent, err := e.findExtent(ctx, set, prune)
	if err != nil {
		return nil, err
	}

	op := e.applyOperation(set, extent)
	if err := op.loadConnections(ctx, extent.vpcs); err != nil {
		return nil, err
	}
	return op.preview(ctx)
}

func (e *Engine) applyOperation(set *model.Set, extent applyExtent) *operation {
	var op *operation
	op = e.newOperation(api.OperationApply, extent.listIDs(set),
		func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
			set, unwritten := resolveIfMissing(snap, set)
			if err := op.checkCreateOnly(snap, set); err != nil {
				return nil, err
			}

			deletions, err := e.buildListedDeletions(snap, set)
			if err != nil {
				return nil, err
			}
			r.Mutations = append(e.putMutations(set.Resources), deletions...)
			r.MaxSize = e.MaxPlanSize

			var warnings diag.Diagnostics
			if extent.prune {
				warnings, err = e.addPrune(&r, snap, set, extent)
				if err != nil {
					return nil, err
				}
			} else {
				warnings = e.warnAboutUnpruned(snap, set)
			}

			p, err := plan.Build(ctx, e.NB, snap, r)
			if err != nil {
				return p, err
			}
			p.Diagnostics = slices.Concat(unwritten, warnings, p.Diagnostics)
			return p, nil
		})
	return op
}

// checkCreateOnly enforces api.ChangeOptions.CreateOnly. If another writer creates a resource after the
// snapshot, the transaction conflicts, and the next attempt fails here.
func (op *operation) checkCreateOnly(snap *store.Snapshot, set *model.Set) error {
	if !op.CreateOnly {
		return nil
	}

	// If an earlier attempt has committed a VPC, this operation may itself have created the resources.
	hasCommitted := map[string]bool{}
	for _, part := range op.result.VPCs {
		hasCommitted[part.VPC] = part.Committed > 0
	}

	for _, r := range set.Resources {
		exists := snap.Graph.Get(r.ID()) != nil || snap.Corrupt[r.ID()] != nil
		if exists && !hasCommitted[r.Scope()] {
			return &api.ExistsError{ID: r.ID()}
		}
	}
	return nil
}

// buildListedDeletions deletes the resources in api.ChangeOptions.Delete.
func (e *Engine) buildListedDeletions(snap *store.Snapshot, set *model.Set) (mutations []plan.Mutation, err error) {
	vpcs := set.VPCs()
	var problems diag.Diagnostics
	ids := slices.Compact(slices.SortedFunc(slices.Values(e.ChangeOptions.Delete), model.CompareIDs))
	for _, id := range ids {
		switch {
		case id.Kind.Global() || !slices.Contains(vpcs, id.VPC):
			problems = append(problems, model.Placeholder(id).FieldError("", "is not in a VPC of the applied resources", "delete it separately"))
		case set.Get(id) != nil:
			problems = append(problems, model.Placeholder(id).FieldError("", "is both applied and deleted", "choose one of the two"))
		case snap.Graph.Get(id) != nil || snap.Corrupt[id] != nil:
			mutations = append(mutations, plan.Mutation{ID: id, Authorizer: e.Authorizer})
		}
	}
	return mutations, api.Invalid(problems)
}

func (e *Engine) putMutations(resources []*model.Resource) (mutations []plan.Mutation) {
	for _, r := range resources {
		mutations = append(mutations, plan.Mutation{ID: r.ID(), Resource: r, Authorizer: e.Authorizer})
	}
	return mutations
}

func idsOf(resources []*model.Resource) (ids []model.ID) {
	for _, r := range resources {
		ids = append(ids, r.ID())
	}
	return ids
}

// Delete removes resources, or the rows that remain of a resource without a record.
// A resource that is in use is rejected, unless cascade deletes its users too.
func (e *Engine) Delete(ctx context.Context, ids []model.ID, cascade bool, wait api.Wait) (*api.Result, error) {
	// A missing resource is an error only until a plan has succeeded. After that, this operation may itself have deleted it.
	firstPlan := true
	op := e.newOperation(api.OperationDelete, ids, func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		for _, id := range ids {
			r.Mutations = append(r.Mutations, plan.Mutation{ID: id, Cascade: cascade, MustExist: firstPlan, Authorizer: e.Authorizer})
		}

		p, err := plan.Build(ctx, e.NB, snap, r)
		firstPlan = firstPlan && err != nil
		return p, err
	})

	if slices.ContainsFunc(ids, func(id model.ID) bool { return id.Kind == model.KindVPC }) {
		op.selection.Tables = translate.Tables() // the planner would ask for a full snapshot
	}
	return op.executeAndWait(ctx, wait)
}

// Validate checks the set's resources against each other and against the stored
// ones. It allocates nothing, so the set may already have errors.
func (e *Engine) Validate(ctx context.Context, set *model.Set) (found diag.Diagnostics, err error) {
	err = e.store().Read(ctx, selectScopes(idsOf(set.Resources)), func(snap *store.Snapshot) (err error) {
		set, _ := resolveIfMissing(snap, set)

		// Other diagnostics could reveal a Shared resource that the caller may not use.
		if found = e.authorizeRefs(snap, set); found.HasErrors() {
			return nil
		}

		// ValidateSet passes the stored resources plus the set to newView. Keep that graph for the second step.
		var desired *model.Graph
		newView := func(g *model.Graph) model.View {
			desired = g
			return snap.NewReadSet().View(g)
		}
		found, err = model.ValidateSet(ctx, set, snap.Graph, newView)
		if err != nil {
			return err
		}

		// A public address in the set may belong to a VPC that the snapshot lacks. If such a value
		// is taken, validate again with the holder's record.
		var competing []*model.Resource
		for _, r := range set.Resources {
			if resolved := desired.Get(r.ID()); slices.ContainsFunc(resolved.Claims(), model.Claim.IsWithinShared) {
				competing = append(competing, resolved)
			}
		}

		isTaken, err := snap.LookUpClaims(ctx, competing)
		if err != nil || !isTaken {
			return err
		}

		found, err = model.ValidateSet(ctx, set, snap.Graph, newView)
		return err
	})
	return found, err
}

// authorizeRefs returns an error for each resource of the set that has a reference which the caller may not add.
func (e *Engine) authorizeRefs(snap *store.Snapshot, set *model.Set) (denied diag.Diagnostics) {
	if e.Authorizer == nil {
		return nil
	}

	stored := snap.View()
	for _, r := range set.Resources {
		denied = append(denied, e.Authorizer.AuthorizeRefs(stored, r)...)
	}
	return denied
}

// Preview implements analysis.Source. It returns the resources as they would be after applying the set, which may
// be nil. They cover the set's VPCs, vpc, and their peers. It returns an *api.CorruptError if the
// structure of a requested VPC has a corrupt record, and warns about its other corrupt records.
// With model.Set.AnalyzeWithPrune, it deletes and rejects what the prune of Apply would.
func (e *Engine) Preview(ctx context.Context, set *model.Set, vpc string) (graph *model.Graph, warnings diag.Diagnostics, err error) {
	input := cmp.Or(set, &model.Set{})
	prune := input.AnalyzeWithPrune
	extent, err := e.findExtent(ctx, input, prune)
	if err != nil {
		return nil, nil, err
	}

	selection := selectScopes(append(extent.listIDs(input), model.VPCID(vpc)))
	selection.All = set == nil && vpc == model.AllVPCs

	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) (err error) {
		written, _ := resolveIfMissing(snap, input)
		request := plan.Request{
			Mutations:        e.putMutations(written.Resources),
			Operation:        api.OperationApply,
			Manager:          e.Manager,
			IsManagerUnknown: !prune,
			ApprovePrune:     true, // deletion protection then only warns, as in a plan
			OverwriteCorrupt: true,
			ReadChassis:      e.chassisReader(ctx),
			FindUnmapped:     e.mappingChecker(ctx),
		}
		var pruneWarnings diag.Diagnostics
		if prune {
			pruneWarnings, err = e.addPrune(&request, snap, written, extent)
			if err != nil {
				return err
			}
		}

		// The error is returned last: an unknown kind or a corrupt record is the more likely cause.
		graph, warnings, err = plan.Preview(ctx, e.NB, snap, request)

		for _, scope := range selection.Scopes {
			if scope != model.SharedScope && err == nil { // a rejected set may have any number of peerings
				model.PeerLinks(snap.NewReadSet().View(graph), scope) // makes the store load the peers
			}
		}

		warnings = slices.Concat(pruneWarnings, warnings, findCorrupt(snap, graph, selection, model.Runtime))
		return cmp.Or(snap.CheckKnown(), plan.CorruptError(findCorrupt(snap, graph, selection, model.Versioned)), err)
	})
	return graph, warnings, err
}

// ListVPCs implements analysis.Source.
func (e *Engine) ListVPCs(ctx context.Context, set *model.Set) ([]string, error) {
	if !set.AnalyzeWithPrune || len(set.PruneIn) == 0 {
		return set.VPCs(), nil
	}
	extent, err := e.findExtent(ctx, set, true)
	return extent.vpcs, err
}

// findCorrupt reports the resources of the selected scopes that the graph lacks because their records are unreadable.
func findCorrupt(snap *store.Snapshot, graph *model.Graph, selection store.Selection, l model.Lifecycle) (corrupt diag.Diagnostics) {
	for _, id := range snap.CorruptIDs() {
		isSelected := selection.All || slices.Contains(selection.Scopes, id.Scope())
		if isSelected && id.Kind.Lifecycle() == l && graph.Get(id) == nil {
			corrupt = append(corrupt, plan.CorruptRecord(id, snap.Corrupt[id]))
		}
	}
	return corrupt
}
