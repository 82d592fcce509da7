package analysis

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// driftByScope holds the findings that can affect traffic.
type driftByScope map[string][]api.DriftFinding

// readDrift reads the drift of the scopes. They may contain duplicates.
func (a *Analyzer) readDrift(ctx context.Context, scopes []string) (driftByScope, error) {
	if len(scopes) == 0 {
		return nil, nil
	}
	return a.Source.TrafficDrift(ctx, slices.Compact(slices.Sorted(slices.Values(scopes))))
}

// selectDrift returns the findings of a VPC and of the remote scopes: peers, and "" for the VPC's
// external networks. It omits the details that may name a VPC that the caller may not view.
func (a *Analyzer) selectDrift(all driftByScope, g *model.Graph, vpc string, remote []string) []api.DriftFinding {
	found := slices.Clone(all[vpc])
	addSummary := func(f api.DriftFinding, id model.ID) {
		found = append(found, api.DriftFinding{Kind: f.Kind, Resource: id.String(),
			Problem: "its rows have drifted or include unmanaged rows", Fix: "an administrator can see the details with ovn-vpc drift"})
	}
	for _, scope := range remote {
		switch {
		case len(all[scope]) == 0:
		case scope == "":
			for _, network := range model.ListNetworks(g, vpc) {
				if i := slices.IndexFunc(all[""], func(f api.DriftFinding) bool { return f.Resource == network.ID().String() }); i >= 0 {
					addSummary(all[""][i], network.ID())
				}
			}
		case a.CanView == nil || a.CanView(scope):
			found = append(found, all[scope]...)
		default:
			addSummary(all[scope][0], model.VPCID(scope))
		}
	}
	return found
}

// markUnverified fails the expectations that hold according to the specs, but that drift can affect.
func (a *Analyzer) markUnverified(ctx context.Context, g *model.Graph, report *api.VerifyReport) error {
	var scopes []string
	for _, v := range report.Expectations {
		scopes = append(append(scopes, v.VPC), v.RemoteScopes...)
	}
	all, err := a.readDrift(ctx, scopes)
	reported := map[string]bool{}
	for i := range report.Expectations {
		v := &report.Expectations[i]
		found := a.selectDrift(all, g, v.VPC, v.RemoteScopes)
		if len(found) > 0 && v.Holds {
			v.Holds, v.Unverified = false, true
			v.Problem = fmt.Sprintf("cannot verify: OVN's rows of %s differ from the specs (%s)", describeSubject(found[0]), found[0].Fix)
		}
		for _, f := range found {
			if key := f.Row + f.Summary(); !reported[key] {
				reported[key], report.Drift = true, append(report.Drift, f)
			}
		}
	}
	return err
}

func describeSubject(f api.DriftFinding) string {
	if f.Resource == "" {
		return "the VPC"
	}
	return f.Resource
}

// findTraceDrift returns the drift in the scopes that contain an endpoint of a trace.
func (a *Analyzer) findTraceDrift(ctx context.Context, g *model.Graph, r *api.TraceReport) ([]api.DriftFinding, error) {
	var remote []string
	for _, path := range r.Paths {
		for _, end := range []api.TraceEndpoint{path.From, path.To} {
			if (end.VPC != "" || end.Tier == "") && end.VPC != r.VPC && !slices.Contains(remote, end.VPC) {
				remote = append(remote, end.VPC)
			}
		}
	}
	all, err := a.readDrift(ctx, append(remote, r.VPC))
	return a.selectDrift(all, g, r.VPC, remote), err
}

// warnAboutDrift appends a warning for each VPC whose traffic may differ from its specs.
func (a *Analyzer) warnAboutDrift(ctx context.Context, g *model.Graph, vpcs []string, warnings diag.Diagnostics) (diag.Diagnostics, error) {
	scopes, remote := slices.Clone(vpcs), map[string][]string{}
	for _, vpc := range vpcs {
		remote[vpc] = []string{""}
		for _, link := range model.PeerLinks(g, vpc) {
			remote[vpc] = append(remote[vpc], link.Remote.VPC)
		}
		scopes = append(scopes, remote[vpc]...)
	}
	all, err := a.readDrift(ctx, scopes)
	for _, vpc := range vpcs {
		if found := a.selectDrift(all, g, vpc, remote[vpc]); len(found) > 0 {
			warnings = append(warnings, diag.Diagnostic{Severity: diag.LevelWarning, Resource: model.VPCID(vpc).String(),
				Problem: "the result follows the specs, but drift can affect the traffic: " + found[0].Summary(), Fix: found[0].Fix})
		}
	}
	return warnings, err
}
