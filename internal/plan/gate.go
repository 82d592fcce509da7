package plan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// runGate checks each VPC once against all changes that affect it: in its own scope if the plan
// modifies the VPC or its links, and otherwise with the Shared resources that it depends on.
func (p *scopePlanner) runGate(ctx context.Context) {
	changed := p.listModified()
	for _, peer := range p.changedPeers {
		changed = append(changed, peer.listModified()...)
	}
	if p.Gate == nil || len(changed) == 0 {
		return
	}
	if p.scope != model.SharedScope {
		if shared := p.scopes[model.SharedScope]; shared != nil && shared.findDependentScopes()[p.scope] {
			changed = append(changed, shared.listModified()...)
		}
		p.overridden = p.callGate(ctx, &p.result, changed)
		return
	}
	for _, vpc := range slices.Sorted(maps.Keys(p.findDependentScopes())) {
		if ctx.Err() != nil {
			return
		}
		if own := p.scopes[vpc]; own != nil && len(own.listModified())+len(own.changedPeers) > 0 {
			continue // the VPC's own scope runs the gate
		}
		part := api.VPCPlan{VPC: vpc}
		p.callGate(ctx, &part, changed)
		addImpact(&p.result, part)
	}
}

// addImpact adds another VPC's effect on traffic to a plan, if there is any.
func addImpact(to *api.VPCPlan, other api.VPCPlan) {
	changesTraffic := other.Reach != nil && !other.Reach.Empty()
	if changesTraffic || other.ReachSkipped != "" {
		to.Affected = append(to.Affected, other.Impacts()...)
	}
}

func (p *scopePlanner) listModified() (ids []model.ID) {
	for _, c := range p.affected {
		if c.modified {
			ids = append(ids, c.id)
		}
	}
	return ids
}

func (p *scopePlanner) findDependentScopes() map[string]bool {
	scopes := map[string]bool{}
	for _, r := range p.dependents {
		scopes[r.Scope()] = true
	}
	return scopes
}

// callGate reports the gate's findings for one VPC, and returns the names of overridden expectations.
func (p *scopePlanner) callGate(ctx context.Context, part *api.VPCPlan, changed []model.ID) (overridden []string) {
	for _, d := range p.Gate(ctx, part, p.before, p.after, changed) {
		if d.Code == diag.CodeExpectation && p.toleratesViolations() {
			id, _ := model.ParseID(d.Resource)
			d.Severity = diag.LevelWarning
			overridden = append(overridden, id.Name)
		}
		p.report(d)
	}
	if p.Report != nil {
		untracked := p.snap.NewReadSet()
		p.Report(ctx, part, untracked.View(p.snap.Graph), untracked.View(p.plan.Desired), changed)
	}
	return overridden
}

// toleratesViolations reports whether a violated expectation of the scope is only a warning.
func (p *scopePlanner) toleratesViolations() bool {
	if p.Lenient {
		return true
	}
	return p.OverrideExpectations && p.mayOverride()
}

// PendingError returns the *api.ConflictError for a structural change while u awaits confirmation.
func PendingError(u *api.Unconfirmed) error {
	return &api.ConflictError{Err: fmt.Errorf("VPC %s: %s: confirm it or roll it back before changing the VPC's structure", u.VPC, u)}
}

// checkPending ensures that a change which awaits confirmation can still be rolled back.
func (p *scopePlanner) checkPending(ctx context.Context) error {
	if !p.isRequested() {
		return nil
	}
	pending := history.Pending(p.reads, p.scope)
	if p.ConfirmWithin > 0 {
		p.checkProvisional()
		p.warnAboutWithdrawals()
	}
	if pending == nil || pending.ID == p.OperationID || p.EndPending {
		return nil
	}
	vpc := model.Placeholder(model.VPCID(p.scope))
	switch expired := pending.Expired(p.Now); {
	case p.DryRun && expired:
		p.report(vpc.FieldWarning("", pending.String()+" and has expired: it will be rolled back first, so the result may differ from this plan",
			"roll it back, and plan again"))
		return nil
	case p.changesStructure() && !p.Lenient:
		return PendingError(pending)
	case p.changesStructure():
		p.report(vpc.FieldWarning("", pending.String()+": the VPC's structure cannot change until then", "confirm it, or roll it back"))
	case expired:
		return nil // its rollback has already failed
	}
	previous, err := p.loadRollbackState(ctx)
	if err != nil || previous == nil {
		return err
	}
	p.checkRollbackPossible(previous, pending)
	return nil
}

// loadRollbackState returns the state before the scope's unconfirmed change, or nil if a rollback is impossible anyway.
func (p *scopePlanner) loadRollbackState(ctx context.Context) (*model.Graph, error) {
	log, err := history.Load(ctx, p.snap, p.scope)
	if err != nil {
		return nil, err
	}
	previous, err := log.BeforePending()
	if errors.As(err, new(*api.InvalidError)) {
		return nil, nil
	}
	return previous, err
}

// checkProvisional checks the resources outside the history in a change that needs confirmation.
func (p *scopePlanner) checkProvisional() {
	inScope := func(id model.ID) bool { return id.Scope() == p.scope }
	for _, c := range p.affected {
		// The history keeps only the previous versions of readable, Versioned resources.
		overwritesUnversioned := c.before != nil && !c.isVersioned()
		losesPrevious := overwritesUnversioned || p.snap.Corrupt[c.id] != nil
		if c.modified && losesPrevious {
			p.report(c.subject().FieldError("", "this change cannot be rolled back", "apply it separately, without a confirmation deadline"))
		}
		if c.before == nil && isProtected(c.after) {
			p.report(c.after.FieldError(protectionField, "would prevent the rollback, which deletes the new VPC",
				"set it after the change is confirmed"))
		}
		for _, claim := range p.snap.Graph.StoredClaims(c.before) {
			if isWithinShared(claim) && !slices.ContainsFunc(p.plan.Desired.Holders(claim), inScope) {
				p.report(c.subject().FieldWarning("", fmt.Sprintf("a rollback fails if another VPC takes the released %s", claim.Value),
					"release it after the change is confirmed"))
			}
		}
	}
	p.checkRollbackPossible(p.snap.Graph.Clone(), nil)
}

// checkRollbackPossible validates the written Runtime resources against the structure
// that a rollback would restore. pending is nil if this plan is the provisional change.
func (p *scopePlanner) checkRollbackPossible(previous *model.Graph, pending *api.Unconfirmed) {
	for _, c := range p.affected {
		if !c.modified || c.after == nil || c.id.Kind.Lifecycle() != model.Runtime {
			continue
		}
		reject := func(problem string) {
			if pending != nil {
				problem += " (" + pending.String() + ")"
			}
			p.report(c.after.FieldError("", problem, "apply it after the change is confirmed").WithCode(diag.CodeInUse))
		}
		if host, ok := c.after.Spec.(model.HostConfigurer); ok && host.ConfiguresHost() && pending != nil {
			reject("a rollback could change the host routes that it configures")
		}
		survivor := c.after // as the cascading deletions of a rollback would leave it
		for survivor != nil {
			id, missing := survivor.MissingRef(previous)
			if !missing {
				break
			}
			isNewReference := c.before == nil || !refersTo(c.before, id)
			if pending != nil && isNewReference { // only the provisional change may use what it creates
				reject(fmt.Sprintf("a rollback would delete %s", id))
			}
			survivor = survivor.Detach(id)
		}
		if survivor == nil {
			continue
		}
		previous.Put(survivor)
		validator := model.NewValidator([]*model.Resource{survivor}, p.snap.Graph.Get)
		resources := append(previous.Referrers(c.id, model.IndexAll), survivor)
		for _, d := range validator.Validate(p.reads.View(previous), resources).Errors() {
			reject("it would prevent a rollback: " + d.Problem)
		}
	}
}
