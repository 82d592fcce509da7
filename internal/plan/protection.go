package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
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
// deletion requires that the VPC's record is unchanged, so it also conflicts with turning the protection on.
func (p *planner) checkProtection(c *change) {
	if c.after == nil && isProtected(c.before) {
		fix := fmt.Sprintf("set it to false first, with apply or with ovn-vpc edit vpc %s", c.id.Name)
		p.report(c.before.FieldError(protectionField, "the VPC is protected from deletion", fix).WithCode(diag.CodeInUse))
	}
}

// checkSuspension rejects a change that would end a suspension as a side effect.
//
// An automatic rollback has no authorizer. Suppose that a tenant creates a tier and a guest provisionally, and that an
// operator suspends the guest. If the rollback deleted both, the tenant could create them again without the suspension.
func (p *planner) checkSuspension(c *change) {
	if p.request.Operation == api.OperationExpiry && c.after == nil && model.IsSuspended(c.before) {
		p.report(c.before.FieldError(model.SuspendedField, "the rollback would delete the suspended attachment",
			"confirm the change, or ask an operator to delete the attachment").WithCode(diag.CodeInUse))
		return
	}
	p.report(model.CheckSuspension(p.plan.Desired, c.before, c.after)...)
}

// checkPruneProtection requires approval if a prune deletes something that a rollback cannot restore, and the VPC
// is protected. A prune deletes the resources that the user's file omits. A truncated file may omit the
// protection too, so the stored VPC counts as well as the desired one. A cascading rollback needs the same approval.
func (sp *scopePlanner) checkPruneProtection() {
	losses := sp.listPruneLosses()
	if len(losses) == 0 {
		return
	}

	problem := "the prune deletes resources whose addresses a rollback may not restore: "
	if sp.request.RollbackTo != nil {
		problem = "the rollback deletes resources that another rollback may not restore: "
	}
	sp.requireApproval(problem + diag.Abbreviate(losses))
}

// checkMoveProtection requires the same approval if an apply or a rollback moves a guest away from its addresses.
// An edit names its one resource, so it needs no approval, like a deletion by name.
func (sp *scopePlanner) checkMoveProtection() {
	var moved []string
	for _, c := range sp.affected {
		m := sp.planner.mutations[c.id]
		if m == nil || !model.LeavesAddresses(c.before, c.after) {
			continue
		}
		if m.Pruned || sp.request.Operation == api.OperationApply {
			moved = append(moved, c.id.String())
		}
	}

	if len(moved) > 0 {
		sp.requireApproval("guests move to another tier and lose their addresses: " + diag.Abbreviate(moved))
	}
}

// requireApproval reports a loss if the VPC is protected. That is an error unless the user has approved it.
func (sp *scopePlanner) requireApproval(loss string) {
	id := model.VPCID(sp.scope)
	stored := sp.before.Get(id) // this precondition conflicts with turning the protection on
	desired := sp.after.Get(id)
	wasUnreadable := stored == nil
	if !isProtected(stored) && !isProtected(desired) && !wasUnreadable {
		return
	}

	fix := "check that the input is complete, and apply with --yes; REST: ?yes=true"
	if sp.request.RollbackTo != nil {
		fix = "check the revision, and roll back with --yes; REST: ?yes=true"
	}

	vpc := cmp.Or(desired, model.Placeholder(id))
	d := vpc.FieldError(protectionField, "the VPC is protected, and "+loss, fix).WithCode(diag.CodeProtected)
	if sp.request.ApprovePrune {
		d.Fix = ""
	}
	if sp.request.ApprovePrune || sp.request.Mode == ModePreview {
		d.Severity = diag.LevelWarning
	}
	sp.report(d)
}

// listPruneLosses names the resources that a Mutation.Pruned deletes irreversibly, by itself or by its cascade.
func (sp *scopePlanner) listPruneLosses() (losses []string) {
	cascades := slices.ContainsFunc(sp.affected, func(c *change) bool {
		m := sp.planner.mutations[c.id]
		return m != nil && m.Pruned && m.Cascade
	})

	for _, c := range sp.affected {
		isPruned := cascades && c.before != nil && c.after == nil
		if m := sp.planner.mutations[c.id]; m != nil {
			isPruned = m.Pruned
		}
		if isPruned && c.after == nil && sp.isIrreversibleDeletion(c) {
			losses = append(losses, c.id.String())
		}
	}
	return losses
}

// isIrreversibleDeletion reports whether a deleted resource is outside the history, like an
// attachment, or releases a value that another VPC can take, like a public address.
func (sp *scopePlanner) isIrreversibleDeletion(c *change) bool {
	if c.id.Kind.Lifecycle() == model.Runtime {
		return true
	}
	return slices.ContainsFunc(c.before.Claims(), sp.releasesShared)
}

// releasesShared reports whether a claim is on a Shared resource, and the VPC no longer holds it after the plan.
func (sp *scopePlanner) releasesShared(claim model.Claim) bool {
	inScope := func(id model.ID) bool { return id.Scope() == sp.scope }
	return claim.IsWithinShared() && !slices.ContainsFunc(sp.planner.plan.Desired.Holders(claim), inScope)
}
