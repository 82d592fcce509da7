package cli

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// noteImplicitDeny names the tiers whose document omits spec.acl. That is valid, and therefore not a warning.
func (a *app) noteImplicitDeny(resources []*model.Resource) {
	var names []string
	for _, r := range resources {
		if r.Kind != model.KindTier || r.Source == nil {
			continue
		}
		line, column := r.Source.Pos("spec.acl") // the position of spec if the field is absent
		if specLine, specColumn := r.Source.Pos("spec"); line == specLine && column == specColumn {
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
		changed[c.ID()] = c.Action == api.ActionCreate ||
			slices.ContainsFunc(c.Fields, func(f api.FieldChange) bool { return f.Field == "spec.acl" })
	}
	a.noteImplicitDeny(slices.DeleteFunc(slices.Clone(resources), func(r *model.Resource) bool { return !changed[r.ID()] }))
}

func listResultChanges(result *api.Result) (changes []api.ResourceChange) {
	for _, vpc := range result.VPCs {
		changes = append(changes, vpc.Changes...)
	}
	return changes
}
