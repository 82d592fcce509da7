package plan

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const protectionField = "spec.deletionProtection"

// isProtected reports whether r, which may be nil, is a VPC with deletion protection.
func isProtected(r *model.Resource) bool {
	if r == nil {
		return false
	}
	spec, isVPC := r.Spec.(*model.VPCSpec) //nolint:forbidigo // VPC is the one kind that the core may name
	return isVPC && spec.DeletionProtection
}

// checkProtection rejects the deletion of a protected VPC, whatever causes it. The
// deletion guards the VPC's record, so it also conflicts with turning the protection on.
func (p *planner) checkProtection(c *change) {
	if c.after == nil && isProtected(c.before) {
		fix := fmt.Sprintf("set it to false first, with apply or with ovn-vpc edit vpc %s", c.id.Name)
		p.report(c.before.FieldError(protectionField, "the VPC is protected from deletion", fix).WithCode(diag.CodeInUse))
	}
}
