package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// An apply with prune says that the set is all that its manager has in some VPCs; see applyExtent. So the manager lists
// every resource in the set from then on, and stops listing the others. A resource is deleted when it loses its last manager.

// omitted holds the stored resources in some VPCs that a request neither applies nor lists for deletion.
type omitted struct {
	pruned []*model.Resource // only this manager lists them
	kept   []*model.Resource // the others, and the VPCs themselves, which no prune deletes
}

func (e *Engine) findOmitted(snap *store.Snapshot, set *model.Set, vpcs []string) (o omitted) {
	for _, vpc := range vpcs {
		for _, stored := range snap.Graph.InScope(vpc) {
			isRequested := set.Get(stored.ID()) != nil || slices.Contains(e.ChangeOptions.Delete, stored.ID())
			isLastManager := stored.IsListedBy(e.Manager) && len(stored.Ownership.ListedBy) == 1
			switch {
			case isRequested:
			case isLastManager && !stored.Kind.Global():
				o.pruned = append(o.pruned, stored)
			default:
				o.kept = append(o.kept, stored)
			}
		}
	}
	return o
}

// addPrune extends the request of an apply by its prune, and returns the prune's warnings.
func (e *Engine) addPrune(r *plan.Request, snap *store.Snapshot, set *model.Set, extent applyExtent) (diag.Diagnostics, error) {
	vpcs, unreadable := dropUnreadableVPCs(snap, set, extent.vpcs)
	if len(unreadable) > 0 && r.Mode != plan.ModePreview {
		return nil, plan.CorruptError(unreadable)
	}
	if err := e.checkVPCsIncluded(snap, set, vpcs); err != nil {
		return nil, err
	}

	for i, m := range r.Mutations {
		r.Mutations[i].Adopt = m.Resource != nil && !isPartOfExport(m.Resource, set)
	}

	o := e.findOmitted(snap, set, vpcs)
	for _, stored := range o.pruned {
		r.Mutations = append(r.Mutations, plan.Mutation{ID: stored.ID(), Pruned: true, Authorizer: e.Authorizer})
	}
	for _, stored := range o.kept {
		if stored.IsListedBy(e.Manager) {
			r.Unlisted = append(r.Unlisted, stored.ID())
		}
	}

	return slices.Concat(unreadable, extent.warnings, e.warnAboutUncoveredVPCs(snap, set),
		e.warnAboutOtherManagers(o.kept), e.warnAboutLostValues(snap, o)), nil
}

// dropUnreadableVPCs leaves out and reports the VPCs that the set does not refer to, and whose own record is lost or
// corrupt. Only that record tells whether such a VPC is this manager's own, which the prune must not empty.
func dropUnreadableVPCs(snap *store.Snapshot, set *model.Set, vpcs []string) (readable []string, unreadable diag.Diagnostics) {
	inSet := set.VPCs()
	for _, vpc := range vpcs {
		id := model.VPCID(vpc)
		if cause := snap.Corrupt[id]; cause != nil && !slices.Contains(inSet, vpc) {
			unreadable = append(unreadable, plan.CorruptRecord(id, cause))
		} else {
			readable = append(readable, vpc)
		}
	}
	return readable, unreadable
}

// isPartOfExport reports whether r comes with the export of its whole VPC. Restoring that must not make the manager
// list an orchestrator's guests, or its next prune would delete them. A single exported document among
// other files is different: the user has copied it there to manage it.
func isPartOfExport(r *model.Resource, set *model.Set) bool {
	vpc := set.Get(model.VPCID(r.Scope()))
	return r.Ownership != nil && vpc != nil && vpc.Ownership != nil
}

// checkVPCsIncluded rejects a set that has resources of a VPC that this manager's files declared, but lacks the VPC itself.
// Such a set is probably one of several files, and the prune would delete the resources of all the others.
// With model.Set.PruneIn, the manager can hand the VPC's document over to another named manager that lists it.
func (e *Engine) checkVPCsIncluded(snap *store.Snapshot, set *model.Set, vpcs []string) error {
	var problems diag.Diagnostics
	byVPC := model.ByVPC(set.Resources)
	for _, vpc := range vpcs {
		id := model.VPCID(vpc)
		stored := snap.Graph.Get(id)
		if stored == nil || !stored.IsListedBy(e.Manager) || set.Get(id) != nil {
			continue
		}

		fix := "apply all files of the VPC together, or apply this part without --prune"
		if stored.HasOtherNamedManager(e.Manager) {
			if set.IsCompleteIn(vpc) {
				continue
			}
			fix += "; to leave the VPC's document to its other manager, use --prune-in " + vpc
		}

		problem := fmt.Sprintf("cannot prune: the input lacks %s, which the files of manager %q have declared", id, e.Manager)
		if resources := byVPC[vpc]; len(resources) > 0 {
			problems = append(problems, resources[0].FieldError("metadata.vpc", problem, fix))
		} else { // the other manager has left since findExtent
			problems = append(problems, stored.FieldError("", problem, "run the command again"))
		}
	}
	return api.Invalid(problems)
}

// warnAboutUncoveredVPCs names the VPCs in which the manager gets its first resources, although model.Set.PruneIn
// does not match them. If the commit that adds those resources is reverted, the prune will not look there.
func (e *Engine) warnAboutUncoveredVPCs(snap *store.Snapshot, set *model.Set) diag.Diagnostics {
	if len(set.PruneIn) == 0 {
		return nil
	}

	uncovered := slices.DeleteFunc(set.VPCs(), func(vpc string) bool { return set.IsCompleteIn(vpc) || len(e.findListed(snap, vpc)) > 0 })
	if len(uncovered) == 0 {
		return nil
	}
	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "a later prune will not notice if the input loses these VPCs, because no pattern matches them: " + diag.Abbreviate(uncovered),
		Fix:      "add them to --prune-in; REST: ?pruneIn=",
	}}
}

// warnAboutOtherManagers returns one warning that names those of the kept resources that need attention:
//
//   - The manager's files have dropped the resource, so the user may expect its deletion.
//   - The resource exposes its VPC, and no named manager looks after it. Someone may have added it by hand.
//
// The resources of other teams and of orchestrators are no news, and would hide these.
func (e *Engine) warnAboutOtherManagers(kept []*model.Resource) diag.Diagnostics {
	var notable []*model.Resource
	for _, r := range kept {
		isStray := exposesVPC(r) && !slices.ContainsFunc(e.listOtherManagers(r), isNamedManager)
		if r.IsListedBy(e.Manager) || isStray {
			notable = append(notable, r)
		}
	}
	if len(notable) == 0 {
		return nil
	}

	names := summarizeResources(notable, func(r *model.Resource) string {
		return r.ID().String() + " of " + strings.Join(e.listOtherManagers(r), " and ")
	})
	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "the prune keeps resources that are not in the input, because they belong to other managers: " + names,
		Fix:      "to delete one, run ovn-vpc delete KIND VPC/NAME; REST: ?delete=KIND/VPC/NAME",
	}}
}

// listOtherManagers returns the other managers that list a resource, or else its creator.
func (e *Engine) listOtherManagers(r *model.Resource) []string {
	if others := r.WithoutManager(e.Manager).Ownership.ListedBy; len(others) > 0 {
		return others
	}
	return []string{r.Manager}
}

func isNamedManager(name string) bool { return !model.IsDefaultManager(name) }

// warnAboutLostValues returns a warning for each pruned resource that the manager's old files would not restore as it is.
//
// Suppose that an orchestrator has bound the attachment "db" to a VM, and has given it a floating IP. If a prune
// deletes "db" and a revert creates it again, it has no interface ID, no chassis and no floating IP.
func (e *Engine) warnAboutLostValues(snap *store.Snapshot, o omitted) (warnings diag.Diagnostics) {
	isInNoFile := map[model.ID]bool{}
	for _, r := range o.kept {
		isInNoFile[r.ID()] = len(r.Ownership.ListedBy) == 0
	}

	stored := snap.View()
	for _, r := range o.pruned {
		lost := r.DescribeValuesNotSetBy(e.Manager)
		for _, user := range model.Users(stored, r.ID()) {
			if isInNoFile[user.ID()] {
				lost = append(lost, "its use by "+user.ID().String())
			}
		}

		if len(lost) > 0 {
			problem := "the prune deletes it with values that the files do not have, and that a revert will not restore: "
			warnings = append(warnings, r.FieldWarning("", problem+strings.Join(lost, ", "),
				"to move it to another manager instead, apply the files of that manager first"))
		}
	}
	return warnings.Limit()
}

// warnAboutUnpruned returns one warning that names the resources which a prune would delete.
//
// A set without the VPC itself is usually meant as a part of that VPC, such as one more attachment, so it
// causes no warning. But if another VPC causes one, the list covers all VPCs, because the prune would too.
func (e *Engine) warnAboutUnpruned(snap *store.Snapshot, set *model.Set) diag.Diagnostics {
	isDefined := func(vpc string) bool { return set.Get(model.VPCID(vpc)) != nil }
	if !slices.ContainsFunc(set.VPCs(), isDefined) {
		return nil // without visiting every resource of a large VPC
	}
	pruned := e.findOmitted(snap, set, set.VPCs()).pruned
	if !slices.ContainsFunc(pruned, func(r *model.Resource) bool { return isDefined(r.Scope()) }) {
		return nil
	}

	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "resources that are not in the input are kept: " + summarizeResources(pruned, formatID),
		Fix:      "to delete them, use --prune; REST: ?prune=true",
	}}
}

// summarizeResources lists resources in a message. A forgotten port forward must not be
// hidden, so the resources that expose a VPC come first, and only the others are cut.
func summarizeResources(resources []*model.Resource, describe func(*model.Resource) string) string {
	var names, others []string
	for _, r := range resources {
		if exposesVPC(r) {
			names = append(names, describe(r))
		} else {
			others = append(others, describe(r))
		}
	}

	if len(others) > 0 {
		names = append(names, diag.Abbreviate(others))
	}
	return strings.Join(names, ", ")
}

func formatID(r *model.Resource) string { return r.ID().String() }

func exposesVPC(r *model.Resource) bool {
	info, _ := r.Kind.Info()
	return info.Exposes
}
