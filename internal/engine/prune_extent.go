package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// applyExtent says which VPCs an apply covers. These are the VPCs of the set, and for a prune possibly more.
//
// Suppose that the manager "app" lists a port forward in the VPC "bank", and nothing else there. When a commit
// removes that file, nothing in the set refers to "bank". What happens then depends on model.Set.PruneIn:
//
//	PruneIn              the prune
//	matches "bank"       covers "bank" too, unless the VPC itself has left the files; see isAbandoned
//	has other patterns   leaves "bank" alone, because another job may apply its files
//	is empty             is rejected, because it cannot tell which of the two is meant
//
// A default manager stands for many sets of files, so without PruneIn its prune leaves "bank" alone.
type applyExtent struct {
	prune    bool
	vpcs     []string         // sorted
	warnings diag.Diagnostics // about what the patterns do not cover
}

// listIDs returns the IDs of the set's resources, and of the VPCs that only the prune covers.
func (x applyExtent) listIDs(set *model.Set) []model.ID {
	ids := idsOf(set.Resources)
	inSet := set.VPCs()
	for _, vpc := range x.vpcs {
		if _, found := slices.BinarySearch(inSet, vpc); !found {
			ids = append(ids, model.VPCID(vpc))
		}
	}
	return ids
}

// findExtent returns the extent of an apply.
//
// The search may read the records of all VPCs, so it runs once, before the attempts, and adds no preconditions.
// If the manager gets its first resource in a VPC after the search, that write counts as later than the prune.
func (e *Engine) findExtent(ctx context.Context, set *model.Set, prune bool) (applyExtent, error) {
	extent := applyExtent{prune: prune, vpcs: set.VPCs()}
	switch {
	case !prune:
		return extent, nil
	case len(set.PruneIn) == 0 && model.IsDefaultManager(e.Manager):
		return extent, nil
	case len(set.PruneIn) == 0:
		return extent, e.checkNoOtherVPCs(ctx, set)
	}

	if err := model.CheckPruneIn(set.PruneIn); err != nil {
		return extent, api.Invalid(diag.Diagnostics{{Severity: diag.LevelError, Problem: "cannot prune: " + err.Error()}})
	}

	selection := store.Selection{Scopes: set.PruneIn}
	if strings.ContainsAny(strings.Join(set.PruneIn, ""), "*?[") {
		selection = store.Selection{All: true}
	}

	err := e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		others := e.listOtherVPCs(snap, set)
		extent.warnings = warnAboutUnusedPatterns(set.PruneIn, slices.Concat(extent.vpcs, others))
		for _, vpc := range others {
			if !set.IsCompleteIn(vpc) {
				continue
			}

			switch listed := e.findListed(snap, vpc); {
			case e.isAbandoned(snap, vpc):
				extent.warnings = append(extent.warnings, warnAboutAbandoned(vpc, listed))
			case len(listed) > 0:
				extent.vpcs = append(extent.vpcs, vpc)
			}
		}
		return snap.CheckKnown()
	})

	slices.Sort(extent.vpcs)
	return extent, err
}

// checkNoOtherVPCs rejects a prune if its manager lists resources in a VPC that the set does not refer to.
func (e *Engine) checkNoOtherVPCs(ctx context.Context, set *model.Set) error {
	return e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		if err := snap.CheckKnown(); err != nil {
			return err
		}

		var listed []*model.Resource
		for _, vpc := range e.listOtherVPCs(snap, set) {
			listed = append(listed, e.findListed(snap, vpc)...)
		}
		if len(listed) == 0 {
			return nil
		}

		// The fix suggests no wildcard. Someone else may use the same manager name in VPCs that the caller may edit.
		return api.Invalid(diag.Diagnostics{{
			Severity: diag.LevelError,
			Code:     diag.CodeNotPruned,
			Problem: fmt.Sprintf("cannot prune: manager %q lists resources in VPCs that the input lacks: %s",
				e.Manager, summarizeResources(listed, formatID)),
			Fix: "name the VPCs for which the input has all files of this manager with --prune-in VPC,...; " +
				"these resources are pruned only if you name their VPC; REST: ?pruneIn=VPC,...",
		}})
	})
}

// listOtherVPCs returns the VPCs of a snapshot that the caller may view, and that the set does not refer to.
func (e *Engine) listOtherVPCs(snap *store.Snapshot, set *model.Set) []string {
	inSet := set.VPCs()
	return slices.DeleteFunc(snap.Graph.Scopes(), func(scope string) bool {
		_, isInSet := slices.BinarySearch(inSet, scope)
		return isInSet || scope == model.SharedScope || !e.canView(scope)
	})
}

// findListed returns the resources of a VPC that the manager lists.
func (e *Engine) findListed(snap *store.Snapshot, vpc string) []*model.Resource {
	return slices.DeleteFunc(snap.Graph.InScope(vpc), func(r *model.Resource) bool { return !r.IsListedBy(e.Manager) })
}

// isAbandoned reports whether a VPC that the set does not refer to is the manager's own. A prune does not empty such
// a VPC, because the files may only be missing from the input. It counts as handed over only if a named manager
// lists the VPC too: one prune by hand is enough to make a default manager list it.
func (e *Engine) isAbandoned(snap *store.Snapshot, vpc string) bool {
	stored := snap.Graph.Get(model.VPCID(vpc))
	return stored != nil && stored.IsListedBy(e.Manager) && !stored.HasOtherNamedManager(e.Manager)
}

// warnAboutAbandoned returns the warning about an abandoned VPC, in which the manager lists the given resources.
func warnAboutAbandoned(vpc string, listed []*model.Resource) diag.Diagnostic {
	problem := "is not in the input, but stays with all its resources"
	if exposing := slices.DeleteFunc(listed, func(r *model.Resource) bool { return !exposesVPC(r) }); len(exposing) > 0 {
		problem += ", including " + summarizeResources(exposing, formatID)
	}

	fix := fmt.Sprintf("restore its files, or delete it with ovn-vpc delete vpc %s --cascade", vpc)
	return model.Placeholder(model.VPCID(vpc)).FieldWarning("", problem, fix).WithCode(diag.CodeNotPruned)
}

// warnAboutUnusedPatterns names the patterns that match none of the VPCs, because they may be mistyped.
func warnAboutUnusedPatterns(patterns, vpcs []string) diag.Diagnostics {
	unused := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
		single := model.Set{PruneIn: []string{pattern}}
		return slices.ContainsFunc(vpcs, single.IsCompleteIn)
	})
	if len(unused) == 0 {
		return nil
	}
	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "patterns of the prune match no VPC that you may view: " + diag.Abbreviate(unused),
		Fix:      "check --prune-in; REST: ?pruneIn=",
	}}
}
