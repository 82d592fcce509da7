package analysis

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Exposure returns the traffic from external networks that reaches guests. An empty vpc selects
// the VPCs of the set, or all VPCs if the set is nil.
func (a *Analyzer) Exposure(ctx context.Context, set *model.Set, vpc string) (*api.ExposureReport, error) {
	g, warnings, err := a.Source.Preview(ctx, set, vpc)
	if err != nil {
		return nil, err
	}
	vpcs, err := a.selectVPCs(ctx, g, set, vpc)
	if err != nil {
		return nil, err
	}

	report := &api.ExposureReport{Items: []api.Exposure{}, Diagnostics: warnings}
	for i, vpc := range vpcs {
		progress.ReportVPCs(ctx, "analyzing", i, len(vpcs))
		policy, err := buildPolicy(ctx, g, vpc, a.CanView)
		if err != nil {
			return nil, err
		}

		items, err := policy.Exposure(ctx)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if errors.Is(err, resultsize.ErrTooLarge) {
			return nil, reject.Query(err.Error(), "select one VPC, or use reach with a public address as the destination")
		}
		if err != nil {
			return nil, reject.Resource(model.VPCID(vpc), "", err.Error(), "merge or remove rules")
		}

		report.Items = append(report.Items, items...)
		if forwarding, forwards := policy.DNSForwarding(); forwards {
			report.DNSForwarding = append(report.DNSForwarding, forwarding)
		}
	}

	if set == nil {
		report.Diagnostics, err = a.warnAboutDrift(ctx, g, vpcs, warnings)
	}
	return report, err
}
