package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// A tenant's change can update the rows of a peered VPC that belongs to another tenant; see peer.go. This file
// keeps the resources of such a hidden VPC out of the diagnostics, errors and plans that the caller receives.

// CanView reports whether every caller that shares the request may view a VPC.
func (r *Request) CanView(vpc string) bool {
	return !slices.ContainsFunc(r.Authorizers, func(a Authorizer) bool { return a != nil && !a.CanView(vpc) })
}

// isHidden reports whether a VPC is outside the request, and a caller may not view it.
func (p *planner) isHidden(vpc string) bool { return p.isForeign(vpc) && !p.request.CanView(vpc) }

// report adds the diagnostics of a scope to the plan. For a hidden peer it adds only their type.
func (sp *scopePlanner) report(found ...diag.Diagnostic) {
	if !sp.planner.isHidden(sp.scope) {
		sp.planner.report(found...)
		return
	}

	for _, d := range found {
		problem := "the rows of the peer VPC " + sp.scope + " cannot be updated"
		if d.Code == diag.CodeExpectation {
			problem = "the change is denied by an expectation of the peer VPC " + sp.scope
		} else if d.Severity == diag.LevelWarning {
			continue
		}

		redacted := sp.cause.FieldError("", problem, "ask the owner of that VPC").WithCode(d.Code)
		redacted.Severity = d.Severity
		if !slices.Contains(sp.planner.plan.Diagnostics, redacted) {
			sp.planner.report(redacted)
		}
	}
}

// redactError removes the details of corruption in a hidden peer.
func (p *planner) redactError(err error) error {
	if corrupt, ok := errors.AsType[*api.CorruptError](err); ok && p.isHidden(corrupt.VPC) {
		return &api.CorruptError{
			VPC: corrupt.VPC,
			Err: fmt.Errorf("the peer VPC %s needs a repair: ask its owner", corrupt.VPC),
		}
	}
	return err
}

// redactPlan removes the resources of hidden VPCs. A preview omits the transactions that depend on
// such a VPC, because even a precondition shows whether it exists.
func (p *planner) redactPlan() {
	for i := range p.plan.VPCs {
		part := &p.plan.VPCs[i]
		part.Changes = slices.DeleteFunc(part.Changes, func(c api.ResourceChange) bool { return p.isHidden(c.ID().Scope()) })

		readsHidden := false
		for _, t := range part.Transactions {
			for k, precondition := range t.Preconditions {
				scope, ok := store.FindPreconditionScope(precondition.Name)
				if ok && precondition.Table == store.Table && p.isHidden(scope) {
					t.Preconditions[k].Name = "another VPC" // a conflict reports this name
					readsHidden = true
				}
			}
		}
		if readsHidden && p.request.Mode == ModePreview {
			part.Transactions = part.Transactions[:0]
		}
	}
}
