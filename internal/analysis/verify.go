package analysis

import (
	"context"
	"slices"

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
	vpcs, err := selectVPCs(g, set, vpc)
	if err != nil {
		return nil, err
	}

	report := &api.VerifyReport{Expectations: []api.Verdict{}, Diagnostics: warnings}
	for i, vpc := range vpcs {
		progress.ReportVPCs(ctx, "analyzing", i, len(vpcs))
		verdicts, err := verifyVPC(ctx, g, vpc, a.CanView)
		if err != nil {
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

// verifyVPC evaluates a VPC's expectations. If there are none, it reads nothing else.
func verifyVPC(ctx context.Context, v model.View, vpc string, canView func(string) bool) ([]api.Verdict, error) {
	expectations := model.List(v, vpc, model.KindExpectation)
	if len(expectations) == 0 {
		return nil, nil
	}

	policy, err := buildPolicy(ctx, v, vpc, canView)
	if err != nil {
		return nil, err
	}
	if policy == nil {
		return nil, &api.NotFoundError{ID: model.VPCID(vpc)}
	}

	verdicts, err := policy.Verify(ctx, expectations)
	for i := range verdicts {
		noteNewGuestViolations(&verdicts[i], v)
	}
	return verdicts, err
}

// AddStatus sets ExpectationsHeld in the status of a VPC, if the VPC has
// expectations and they can be verified. It ignores other kinds, and fails only if the context ends.
func AddStatus(ctx context.Context, o *api.Object, v model.View) error {
	status, ok := o.Status.(*model.VPCStatus)
	if !ok {
		return nil
	}
	if verdicts, err := verifyVPC(ctx, v, o.Resource.Metadata.Name, nil); err == nil && len(verdicts) > 0 {
		held := slices.DeleteFunc(verdicts, func(v api.Verdict) bool { return !v.Holds })
		status.ExpectationsHeld = new(len(held))
	}
	return ctx.Err()
}
