package provider

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A security group without rules allows all egress. That can happen by accident: the rules come from a dynamic
// block, and its for_each is empty. In a YAML file, that accident shows as "rules: []", which is rejected unless
// the group sets defaults. The provider cannot tell an empty dynamic block from no block at all. So objectType.load
// requires defaults in every group without rules.

// isOpenByOmission reports whether a resource is a security group with neither rules nor defaults.
func isOpenByOmission(r *model.Resource) bool {
	group, ok := r.Spec.(*model.SecurityGroupSpec)
	return ok && len(group.Rules) == 0 && group.Defaults.Egress == ""
}

func rejectOpenGroup(r *model.Resource) diag.Diagnostic {
	return r.FieldError("spec.defaults", "is required in a group without any rule, because the group would allow all egress",
		`Add a rule block, or write defaults { egress = "deny" } or defaults { egress = "allow" }. `+
			"If the rules come from a dynamic block, its for_each is empty.")
}

// confirmOpenGroup adds the defaults that the object of a stored resource needs to be a valid configuration.
func confirmOpenGroup(r *model.Resource, object values) {
	if isOpenByOmission(r) {
		object["defaults"] = values{"egress": string(model.Allow)}
	}
}
