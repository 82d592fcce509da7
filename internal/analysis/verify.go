package analysis

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Verify evaluates the expectations of a VPC. An empty vpc selects the VPCs of the
// set, or all VPCs if the set is nil. Without a set, an expectation does not hold if drift can
// affect it, or if ovn-northd has not processed the stored state.
func (a *Analyzer) Verify(ctx context.Context, set *model.Set, vpc string) (*api.VerifyReport, error) {
	g, warnings, err := a.Source.Preview(ctx, set, vpc)
	if err != nil {
		return nil, err
	}
	vpcs, err := a.selectVPCs(ctx, g, set, vpc)
	if err != nil {
		return nil, err
	}

	withHolders, err := a.addForeignHolders(ctx, g, vpcs)
	if err != nil {
		return nil, err
	}

	report := &api.VerifyReport{Expectations: []api.Verdict{}, Diagnostics: warnings}
	for i, vpc := range vpcs {
		progress.ReportVPCs(ctx, "analyzing", i, len(vpcs))
		policy, verdicts, err := verifyVPC(ctx, withHolders, vpc, a.CanView)
		if err != nil {
			return nil, err
		}
		if err := noteExceptions(ctx, policy, verdicts); err != nil {
			return nil, err
		}
		if err := resultsize.Check(ctx); err != nil {
			return nil, reject.Query(err.Error(), "select one VPC, or narrow the endpoints and traffic of the expectations that fail")
		}
		report.Expectations = append(report.Expectations, verdicts...)
	}

	// A planned state has no rows in OVN that could differ from it.
	if set != nil {
		return report, nil
	}
	if err := a.markUnverified(ctx, g, report); err != nil {
		return nil, err
	}
	if err := a.markUnprocessed(ctx, report); err != nil {
		return nil, err
	}
	return report, nil
}

// noteExceptions adds a note to each denial that holds, but that two guests can get around if both send.
func noteExceptions(ctx context.Context, policy *reach.Policy, verdicts []api.Verdict) (err error) {
	for i, v := range verdicts {
		if v.Expect != model.Deny || !v.Holds || v.Note != "" {
			continue
		}
		if verdicts[i].Note, err = policy.DescribeExceptions(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// addForeignHolders returns a copy of a preview with the resources of other VPCs whose public addresses the expectations
// of some VPCs need. It reads the other VPCs only if the preview has no holder for such an address.
func (a *Analyzer) addForeignHolders(ctx context.Context, g *model.Graph, vpcs []string) (*model.Graph, error) {
	var claims []model.Claim
	for _, vpc := range vpcs {
		for _, r := range model.List(g, vpc, model.KindExpectation) {
			spec := r.Spec.(*model.ExpectationSpec)
			addr, err := netip.ParseAddr(spec.To)
			if err != nil || spec.Expect != model.Allow {
				continue
			}
			if claim, isInPool := model.FindPoolClaim(g, vpc, addr); isInPool && len(g.Holders(claim)) == 0 {
				claims = append(claims, claim)
			}
		}
	}
	if len(claims) == 0 {
		return g, nil
	}

	// If only some records are corrupt, there is a graph too. The corruption of another VPC must not fail this query.
	stored, _, err := a.Source.Preview(ctx, nil, model.AllVPCs)
	if stored == nil {
		return nil, err
	}

	complete := g.Clone()
	for _, claim := range claims {
		for _, id := range stored.Holders(claim) {
			if g.Get(model.VPCID(id.Scope())) == nil { // otherwise the previewed change releases the address
				complete.Put(stored.Get(id))
			}
		}
	}
	return complete, nil
}

// verifyVPC evaluates a VPC's expectations, and returns its policy too. If there are none, it reads nothing else and returns neither.
func verifyVPC(ctx context.Context, v model.View, vpc string, canView func(string) bool) (*reach.Policy, []api.Verdict, error) {
	expectations := model.List(v, vpc, model.KindExpectation)
	if len(expectations) == 0 {
		return nil, nil, nil
	}

	policy, err := buildExpectationPolicy(ctx, v, vpc, canView)
	if err != nil {
		return nil, nil, err
	}
	if policy == nil {
		return nil, nil, &api.NotFoundError{ID: model.VPCID(vpc)}
	}

	verdicts, err := policy.Verify(ctx, expectations)
	for i := range verdicts {
		noteNewGuestViolations(&verdicts[i], v)
	}
	return policy, verdicts, err
}

// buildExpectationPolicy is buildPolicy for verifying expectations.
func buildExpectationPolicy(ctx context.Context, v model.View, vpc string, canView func(string) bool) (*reach.Policy, error) {
	known := slices.Concat(model.List(v, vpc, model.KindFloatingIP), listMembers(v, vpc))
	return compileExpectationPolicy(ctx, v, vpc, canView, readExpectationInputs(v, vpc, known))
}

// readExpectationInputs is readPolicyInputs with the guests that DHCP announces as routers. Allowed traffic must pass their groups.
func readExpectationInputs(v model.View, vpc string, extra []*model.Resource) []*model.Resource {
	return readPolicyInputs(v, vpc, slices.Concat(extra, listAnnouncedRouters(v, vpc)))
}

// listAnnouncedRouters returns the guests that DHCP announces as routers.
func listAnnouncedRouters(v model.View, vpc string) (routers []*model.Resource) {
	for _, tier := range model.List(v, vpc, model.KindTier) {
		for _, addr := range reach.ListAnnouncedRouters(tier.Spec.(*model.TierSpec)) {
			if owner := model.FindAddressOwner(v, tier.ID(), addr); owner != nil {
				routers = append(routers, owner)
			}
		}
	}
	return routers
}

// compileExpectationPolicy is compilePolicy for verifying expectations. The policy finds the holder of an address
// in the view, even if that holder is not among the resources.
func compileExpectationPolicy(ctx context.Context, v model.View, vpc string, canView func(string) bool,
	resources []*model.Resource) (*reach.Policy, error) {
	policy, err := compilePolicy(ctx, v, vpc, canView, resources)
	if err != nil || policy == nil {
		return nil, err
	}
	return policy.WithHolders(v), nil
}

// AddStatus sets ExpectationsHeld in the status of a VPC, if the VPC has
// expectations and they can be verified. It ignores other kinds, and fails only if the context ends.
func AddStatus(ctx context.Context, o *api.Object, v model.View) error {
	status, ok := o.Status.(*model.VPCStatus)
	if !ok {
		return nil
	}
	if _, verdicts, err := verifyVPC(ctx, v, o.Resource.Metadata.Name, nil); err == nil && len(verdicts) > 0 {
		held := slices.DeleteFunc(verdicts, func(v api.Verdict) bool { return !v.Holds })
		status.ExpectationsHeld = new(len(held))
	}
	return ctx.Err()
}
