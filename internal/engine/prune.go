package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// An apply with prune says that the set is all that its manager has in the set's VPCs. So the manager lists every
// resource in the set from then on, and stops listing the others. A resource is deleted when it loses its last manager.

// omitted holds the stored resources in the set's VPCs that a request neither applies nor lists for deletion.
// It leaves out the VPCs themselves, which no prune deletes.
type omitted struct {
	pruned []*model.Resource // only this manager lists them
	kept   []*model.Resource // the others
}

func (e *Engine) findOmitted(snap *store.Snapshot, set *model.Set) (o omitted) {
	for _, vpc := range set.VPCs() {
		for _, stored := range snap.Graph.InScope(vpc) {
			isRequested := set.Get(stored.ID()) != nil || slices.Contains(e.ChangeOptions.Delete, stored.ID())
			switch {
			case isRequested || stored.Kind.Global():
			case stored.IsListedBy(e.Manager) && len(stored.Ownership.ListedBy) == 1:
				o.pruned = append(o.pruned, stored)
			default:
				o.kept = append(o.kept, stored)
			}
		}
	}
	return o
}

// addPrune extends the request of an apply by its prune. It returns the warning about the resources that stay.
func (e *Engine) addPrune(r *plan.Request, snap *store.Snapshot, set *model.Set) (diag.Diagnostics, error) {
	if err := e.checkVPCsIncluded(snap, set); err != nil {
		return nil, err
	}

	for i, m := range r.Mutations {
		r.Mutations[i].Adopt = m.Resource != nil && !isPartOfExport(m.Resource, set)
	}

	o := e.findOmitted(snap, set)
	for _, stored := range o.pruned {
		r.Mutations = append(r.Mutations, plan.Mutation{ID: stored.ID(), Pruned: true, Authorizer: e.Authorizer})
	}
	for _, stored := range o.kept {
		if stored.IsListedBy(e.Manager) {
			r.Unlisted = append(r.Unlisted, stored.ID())
		}
	}
	return e.warnAboutOtherManagers(o.kept), nil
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
func (e *Engine) checkVPCsIncluded(snap *store.Snapshot, set *model.Set) error {
	var problems diag.Diagnostics
	byVPC := model.ByVPC(set.Resources)
	for _, vpc := range set.VPCs() {
		id := model.VPCID(vpc)
		stored := snap.Graph.Get(id)
		if stored == nil || !stored.IsListedBy(e.Manager) || set.Get(id) != nil {
			continue
		}

		problem := fmt.Sprintf("cannot prune: the input lacks %s, which the files of manager %q have declared", id, e.Manager)
		problems = append(problems, byVPC[vpc][0].FieldError("metadata.vpc", problem,
			"apply all files of the VPC together, or apply this part without --prune"))
	}
	return api.Invalid(problems)
}

// warnAboutOtherManagers returns one warning that names the resources which a prune keeps. Those that expose a VPC come
// first. It leaves out the other Runtime resources, the attachments, because an orchestrator normally creates many of them.
func (e *Engine) warnAboutOtherManagers(kept []*model.Resource) diag.Diagnostics {
	var exposing, others []string
	for _, r := range kept {
		switch info, _ := r.Kind.Info(); {
		case info.Exposes:
			exposing = append(exposing, e.describeWithManagers(r))
		case info.Lifecycle != model.Runtime:
			others = append(others, e.describeWithManagers(r))
		}
	}

	names := slices.Concat(exposing, others)
	if len(names) == 0 {
		return nil
	}
	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "the prune keeps resources that are not in the input, because they belong to other managers: " + strings.Join(names, ", "),
		Fix:      "to delete one, run ovn-vpc delete KIND VPC/NAME; REST: ?delete=KIND/VPC/NAME",
	}}
}

// describeWithManagers names a resource and the other managers that list it, or else its creator: "ACL shop/web of net".
func (e *Engine) describeWithManagers(r *model.Resource) string {
	others := strings.Join(r.WithoutManager(e.Manager).Ownership.ListedBy, " and ")
	return r.ID().String() + " of " + cmp.Or(others, r.Manager)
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
	pruned := e.findOmitted(snap, set).pruned
	if !slices.ContainsFunc(pruned, func(r *model.Resource) bool { return isDefined(r.Scope()) }) {
		return nil
	}

	// A forgotten port forward must not be hidden, so the resources that expose a VPC come first. Only the others are cut.
	var exposing, others []string
	for _, r := range pruned {
		if info, _ := r.Kind.Info(); info.Exposes {
			exposing = append(exposing, r.ID().String())
		} else {
			others = append(others, r.ID().String())
		}
	}

	kept := exposing
	if len(others) > 0 {
		kept = append(kept, diag.Abbreviate(others))
	}
	return diag.Diagnostics{{
		Severity: diag.LevelWarning,
		Code:     diag.CodeNotPruned,
		Problem:  "resources that are not in the input are kept: " + strings.Join(kept, ", "),
		Fix:      "to delete them, use --prune; REST: ?prune=true",
	}}
}
