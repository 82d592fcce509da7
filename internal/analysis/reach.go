package analysis

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Reach returns the allowed traffic between endpoints. If the query covers several
// VPCs, it skips those that lack a requested endpoint.
func (a *Analyzer) Reach(ctx context.Context, set *model.Set, o api.ReachOptions) (*api.ReachReport, error) {
	g, warnings, err := a.Source.Preview(ctx, set, o.VPC)
	if err != nil {
		return nil, err
	}
	vpcs, err := a.selectVPCs(ctx, g, set, o.VPC)
	if err != nil {
		return nil, err
	}

	report := &api.ReachReport{VPCs: []*api.ReachResult{}, Diagnostics: warnings}
	var missing *api.NotFoundError
	for i, vpc := range vpcs {
		progress.ReportVPCs(ctx, "analyzing", i, len(vpcs))
		result, err := a.computeReach(ctx, g, vpc, o)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if errors.As(err, &missing) && len(vpcs) > 1 {
			continue
		}
		if err != nil {
			return nil, err
		}
		report.VPCs = append(report.VPCs, result)
	}

	// No VPC has the endpoint, so the error should not name one of them.
	if len(report.VPCs) == 0 && missing != nil {
		missing.ID.VPC = ""
		return nil, missing
	}

	if set == nil {
		report.Diagnostics, err = a.warnAboutDrift(ctx, g, vpcs, warnings)
	}
	return report, err
}

func (a *Analyzer) computeReach(ctx context.Context, g *model.Graph, vpc string, o api.ReachOptions) (*api.ReachResult, error) {
	from, err := resolveEndpoints(g, vpc, o.From, o.By)
	if err != nil {
		return nil, err
	}
	to, err := resolveEndpoints(g, vpc, o.To, o.By)
	if err != nil {
		return nil, err
	}

	policy, err := buildPolicy(ctx, g, vpc, a.CanView, g.InScope(vpc)...)
	if err != nil {
		return nil, err
	}
	result, err := policy.Reach(ctx, reach.Options{
		By: o.By, Rules: o.Rules, From: from, To: to, Traffic: o.Traffic, Protocols: !o.OmitProtocols,
	})
	if errors.Is(err, resultsize.ErrTooLarge) {
		return nil, reject.Query(err.Error(), "narrow the query with vpc, from, to or traffic, report by tier, or omit the rules")
	}
	if errors.As(err, new(*reach.TooManyPairsError)) {
		return nil, reject.Resource(model.VPCID(vpc), "", err.Error(), "narrow the query with --from or --to")
	}
	if err != nil {
		return nil, reject.Query(err.Error(), "")
	}

	markNewGuestPaths(result, g, o)
	return result, nil
}

// resolveEndpoints checks that the endpoints exist, and fills in missing kinds.
func resolveEndpoints(v model.View, vpc string, endpoints []api.Endpoint, preferred api.EndpointKind) ([]api.Endpoint, error) {
	var resolved []api.Endpoint
	for _, e := range endpoints {
		if e.Kind == api.EndpointPeer {
			namesPeer := func(r *model.Resource) bool { return r.Spec.(*model.PeeringSpec).Peer == e.Name }
			if !slices.ContainsFunc(model.List(v, vpc, model.KindPeering), namesPeer) {
				return nil, &api.NotFoundError{ID: model.ID{Kind: model.KindPeering, VPC: vpc, Name: e.Name}}
			}
			resolved = append(resolved, e)
			continue
		}

		// A bare name such as "web" gets the first kind that has a resource with this name.
		kinds := []api.EndpointKind{e.Kind}
		if e.Kind == "" {
			kinds = []api.EndpointKind{preferred, api.EndpointTier, api.EndpointAttachment}
		}
		i := slices.IndexFunc(kinds, func(kind api.EndpointKind) bool {
			if kind == api.EndpointOutside || kind == api.EndpointAddress {
				return true // these need no resource
			}
			return kind != "" && v.Get(endpointID(vpc, kind, e.Name)) != nil
		})
		if i < 0 {
			return nil, &api.NotFoundError{ID: endpointID(vpc, kinds[0], e.Name)}
		}
		resolved = append(resolved, api.Endpoint{Kind: kinds[i], Name: e.Name, Groups: e.Groups})
	}
	return resolved, nil
}

func endpointID(vpc string, kind api.EndpointKind, name string) model.ID {
	switch kind {
	case api.EndpointAttachment:
		return model.ID{Kind: model.KindAttachment, VPC: vpc, Name: name}
	case api.EndpointGroup:
		return model.ID{Kind: model.KindSecurityGroup, VPC: vpc, Name: name}
	}
	return model.ID{Kind: model.KindTier, VPC: vpc, Name: name}
}
