package analysis

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxSamples limits the packets that are cross-checked for one expectation.
const maxSamples = 100

// CrossCheck selects sample packets for a report that Verify returned for the same
// set. With a set, samples may use free addresses, which get placeholder attachments.
func (a *Analyzer) CrossCheck(ctx context.Context, set *model.Set, r *api.VerifyReport) (*trace.CrossCheck, error) {
	byVPC := map[string][]*api.Verdict{}
	for i, v := range r.Expectations {
		byVPC[v.VPC] = append(byVPC[v.VPC], &r.Expectations[i])
	}
	c := &trace.CrossCheck{}
	for _, vpc := range slices.Sorted(maps.Keys(byVPC)) {
		in, _, err := a.readTraceInput(ctx, set, vpc)
		if err != nil {
			return nil, err
		}
		policy, err := buildPolicy(in.Graph, vpc, a.CanView, model.List(in.Graph, vpc, model.KindAttachment)...)
		if err != nil {
			return nil, err
		}
		var sampled []trace.Expectation
		for _, v := range byVPC[vpc] {
			v.OVN = &api.CrossCheckResult{}
			expectation := in.Graph.Get(model.ID{Kind: model.KindExpectation, VPC: vpc, Name: v.Name})
			if expectation == nil {
				continue // deleted since Verify
			}
			samples, total, err := policy.Samples(ctx, expectation, set != nil, maxSamples)
			if err != nil {
				return nil, err
			}
			v.OVN.Total = total
			if len(samples) > 0 {
				sampled = append(sampled, trace.Expectation{Verdict: v, Samples: samples})
			}
		}
		if err := c.AddVPC(ctx, in, sampled); err != nil {
			return nil, err
		}
	}
	return c, nil
}
