package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// The export of one VPC includes its offering and external networks, so that it works in an empty installation.
// But other VPCs share those. Suppose that an admin blocks a prefix on a network after the export. Restoring
// the VPC must not open that prefix again, so the export gives each Shared resource this annotation.
// An apply then only creates the resource, and does not store the annotation.
const (
	applyAnnotation = "ovn-vpc/apply"
	applyIfMissing  = "if-missing"
)

// Export returns the resources of a VPC, or of model.AllVPCs, with their allocated values and the Shared resources
// they need. Applying them reproduces the state. It returns an *api.CorruptError if it cannot read one of them.
func (e *Engine) Export(ctx context.Context, vpc string) (resources []*model.Resource, err error) {
	selection := store.Selection{All: vpc == model.AllVPCs, Scopes: []string{model.SharedScope, vpc}}
	err = e.store().Read(ctx, selection, func(snap *store.Snapshot) error {
		if err := snap.CheckKnown(); err != nil {
			return err
		}

		unreadable, err := snap.FindLost(ctx, vpc)
		if err != nil {
			return err
		}

		resources = snap.Graph.All()
		if vpc != model.AllVPCs {
			resources = snap.Graph.InScope(vpc)
		}

		needed := map[model.ID]bool{}
		if vpc != model.AllVPCs && !e.OmitShared {
			needed = listSharedTargets(resources)
		}
		for id := range needed {
			if shared := snap.Graph.Get(id); shared != nil {
				resources = append(resources, markIfMissing(shared))
			}
		}

		for id, cause := range snap.Corrupt {
			if vpc == model.AllVPCs || id.Scope() == vpc || needed[id] {
				unreadable[id] = cause
			}
		}
		return rejectUnreadable(unreadable)
	})
	if err != nil {
		return nil, err
	}

	for i, r := range resources {
		resources[i] = model.ExportDeletedPeer(r)
	}
	return model.Sort(resources), nil
}

// listSharedTargets returns the Shared resources that some resources refer to.
func listSharedTargets(resources []*model.Resource) map[model.ID]bool {
	targets := map[model.ID]bool{}
	for _, r := range resources {
		for _, ref := range r.Refs() {
			if ref.To.Kind.Lifecycle() == model.Shared {
				targets[ref.To] = true
			}
		}
	}
	return targets
}

func rejectUnreadable(causes map[model.ID]error) error {
	var found diag.Diagnostics
	for _, id := range slices.SortedFunc(maps.Keys(causes), model.CompareIDs) {
		found = append(found, plan.CorruptRecord(id, causes[id]))
	}
	return plan.CorruptError(found)
}

// markIfMissing returns a copy of a Shared resource that an apply only creates.
func markIfMissing(r *model.Resource) *model.Resource {
	marked := *r
	marked.Metadata.Annotations = map[string]string{}
	maps.Copy(marked.Metadata.Annotations, r.Metadata.Annotations)
	marked.Metadata.Annotations[applyAnnotation] = applyIfMissing
	return &marked
}

// resolveIfMissing returns the resources of a set that an apply writes. It leaves out the marked resources that exist,
// and warns about those that differ from their stored versions.
func resolveIfMissing(snap *store.Snapshot, set *model.Set) (*model.Set, diag.Diagnostics) {
	if !slices.ContainsFunc(set.Resources, isMarkedIfMissing) {
		return set, nil
	}

	written := &model.Set{PruneIn: set.PruneIn}
	var warnings diag.Diagnostics
	for _, r := range set.Resources {
		if !isMarkedIfMissing(r) {
			written.Add(r)
			continue
		}

		stored := snap.Graph.Get(r.ID())
		switch {
		case stored == nil && snap.Corrupt[r.ID()] == nil:
			written.Add(withoutMark(r))
		case stored == nil || !model.EqualSpecs(stored, r):
			warnings = append(warnings, r.FieldWarning("", "is not changed, because it exists and other VPCs may share it",
				"to overwrite it, remove the annotation "+applyAnnotation))
		}
	}
	return written, warnings
}

func isMarkedIfMissing(r *model.Resource) bool {
	return r.Kind.Lifecycle() == model.Shared && r.Metadata.Annotations[applyAnnotation] == applyIfMissing
}

func withoutMark(r *model.Resource) *model.Resource {
	unmarked := *r
	unmarked.Metadata.Annotations = maps.Clone(r.Metadata.Annotations)
	delete(unmarked.Metadata.Annotations, applyAnnotation)
	if len(unmarked.Metadata.Annotations) == 0 {
		unmarked.Metadata.Annotations = nil
	}
	return &unmarked
}
