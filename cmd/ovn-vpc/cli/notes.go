package cli

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// noteImplicitDeny prints a note that names the tiers whose document omits spec.acl. Such a tier denies all
// routed traffic, which may surprise its author. The spec is valid, so the note is not a warning.
func (a *app) noteImplicitDeny(resources []*model.Resource) {
	var names []string
	for _, r := range resources {
		if r.Kind != model.KindTier || r.Source == nil {
			continue
		}

		// The spec already holds the default, so only the source shows whether the user wrote the field.
		// For an absent field, Pos returns the position of its parent.
		line, column := r.Source.Pos("spec.acl")
		specLine, specColumn := r.Source.Pos("spec")
		if line == specLine && column == specColumn {
			names = append(names, qualifiedName(r.ID()))
		}
	}

	if len(names) > 0 {
		a.printer.Noticef("note: a tier without spec.acl uses %s, which denies all routed traffic: %s",
			model.ACLDefaultDeny, diag.Abbreviate(names))
	}
}

// noteNewImplicitDeny is noteImplicitDeny for the resources that the changes create, or whose ACL they replace.
func (a *app) noteNewImplicitDeny(resources []*model.Resource, changes []api.ResourceChange) {
	changed := map[model.ID]bool{}
	for _, c := range changes {
		replacesACL := slices.ContainsFunc(c.Fields, func(f api.FieldChange) bool { return f.Field == "spec.acl" })
		changed[c.ID()] = c.Action == api.ActionCreate || replacesACL
	}

	affected := slices.DeleteFunc(slices.Clone(resources), func(r *model.Resource) bool { return !changed[r.ID()] })
	a.noteImplicitDeny(affected)
}

func listResultChanges(result *api.Result) (changes []api.ResourceChange) {
	for _, vpc := range result.VPCs {
		changes = append(changes, vpc.Changes...)
	}
	return changes
}
