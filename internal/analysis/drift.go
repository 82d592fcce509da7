package analysis

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Reach, Exposure and Verify compute their answers from the specs, but packets follow OVN's rows. If someone has
// deleted an ACL row by hand, "web cannot reach db" may no longer be true. So a query about the stored state ends
// with a look at the drift: Verify fails the affected expectations, Trace lists the findings, and the others warn.

// driftByScope holds the findings that can affect traffic, by VPC or model.SharedScope.
type driftByScope map[string][]api.DriftFinding

// readDrift reads the drift of the scopes. They may contain duplicates.
func (a *Analyzer) readDrift(ctx context.Context, scopes []string) (driftByScope, error) {
	if len(scopes) == 0 {
		return nil, nil
	}
	return a.Source.TrafficDrift(ctx, slices.Compact(slices.Sorted(slices.Values(scopes))))
}

// selectDrift returns the findings that can affect the traffic between a VPC and some remote scopes.
// A remote scope is a peer, or model.SharedScope for traffic that leaves the VPC through an external
// network. The result omits the details that may name a VPC that the caller may not view.
func (a *Analyzer) selectDrift(all driftByScope, g *model.Graph, vpc string, remoteScopes []string) []api.DriftFinding {
	found := slices.Clone(all[vpc])
	for _, scope := range remoteScopes {
		findings := all[scope]
		if len(findings) == 0 {
			continue
		}
		switch {
		case scope == model.SharedScope:
			found = append(found, selectNetworkDrift(findings, model.ListNetworks(g, vpc))...)
		case a.CanView == nil || a.CanView(scope):
			found = append(found, findings...)
		default:
			found = append(found, redactFinding(findings[0], model.VPCID(scope)))
		}
	}
	return found
}

// selectNetworkDrift returns one finding for each of the external networks that has drifted. The
// findings are redacted, because the rows of a network refer to all VPCs that use it.
func selectNetworkDrift(shared []api.DriftFinding, networks []*model.Resource) []api.DriftFinding {
	var found []api.DriftFinding
	for _, network := range networks {
		isAboutNetwork := func(f api.DriftFinding) bool { return f.Resource == network.ID().String() }
		if i := slices.IndexFunc(shared, isAboutNetwork); i >= 0 {
			found = append(found, redactFinding(shared[i], network.ID()))
		}
	}
	return found
}

// redactFinding returns a finding that says only that a resource has drifted.
func redactFinding(f api.DriftFinding, id model.ID) api.DriftFinding {
	return api.DriftFinding{
		Kind:     f.Kind,
		Resource: id.String(),
		Problem:  "its rows have drifted or include unmanaged rows",
		Fix:      "an administrator can see the details with ovn-vpc drift",
	}
}

// markUnverified fails the expectations that hold according to the specs, but that drift can affect.
func (a *Analyzer) markUnverified(ctx context.Context, g *model.Graph, report *api.VerifyReport) error {
	var scopes []string
	for _, v := range report.Expectations {
		scopes = append(scopes, v.VPC)
		scopes = append(scopes, v.RemoteScopes...)
	}
	all, err := a.readDrift(ctx, scopes)
	if err != nil {
		return err
	}

	reported := map[string]bool{}
	for i := range report.Expectations {
		v := &report.Expectations[i]
		found := a.selectDrift(all, g, v.VPC, v.RemoteScopes)
		if len(found) > 0 && v.Holds {
			v.Holds = false
			v.Unverified = true
			v.Problem = fmt.Sprintf("cannot verify: OVN's rows of %s differ from the specs (%s)", describeSubject(found[0]), found[0].Fix)
		}

		for _, f := range found {
			if key := f.Row + f.Summary(); !reported[key] {
				reported[key] = true
				report.Drift = append(report.Drift, f)
			}
		}
	}
	return nil
}

func describeSubject(f api.DriftFinding) string {
	if f.Resource == "" {
		return "the VPC"
	}
	return f.Resource
}

// findTraceDrift returns the drift in the scopes that contain an endpoint of a trace.
func (a *Analyzer) findTraceDrift(ctx context.Context, g *model.Graph, r *api.TraceReport) ([]api.DriftFinding, error) {
	var remoteScopes []string
	for _, path := range r.Paths {
		for _, end := range []api.TraceEndpoint{path.From, path.To} {
			scope := scopeOfEndpoint(end, r.VPC)
			if scope != r.VPC && !slices.Contains(remoteScopes, scope) {
				remoteScopes = append(remoteScopes, scope)
			}
		}
	}

	scopes := append(slices.Clone(remoteScopes), r.VPC)
	crossed := listCrossedNetworks(g, r)
	if len(crossed) > 0 {
		scopes = append(scopes, model.SharedScope)
	}
	all, err := a.readDrift(ctx, scopes)
	if err != nil {
		return nil, err
	}

	found := a.selectDrift(all, g, r.VPC, remoteScopes)
	for _, f := range selectNetworkDrift(all[model.SharedScope], crossed) {
		if !slices.ContainsFunc(found, func(other api.DriftFinding) bool { return other.Resource == f.Resource }) {
			found = append(found, f)
		}
	}
	return found, nil
}

// listCrossedNetworks returns the external networks that may lie between the two VPCs of a trace to a model.Neighbor.
// It returns nil for any other trace.
func listCrossedNetworks(g *model.Graph, r *api.TraceReport) []*model.Resource {
	i := slices.IndexFunc(r.Paths, func(p api.TracePath) bool { return p.To.VPC != "" })
	if i < 0 {
		return nil
	}

	destination, _ := netip.ParseAddr(r.Paths[i].To.Address) // the zero address has no route
	entry, routed := model.RoutingTableOf(g, r.VPC).Lookup(destination)
	if !routed || entry.Owner.Kind != model.KindGateway {
		return nil
	}
	return model.SortUnique(append(model.ListNetworks(g, r.VPC), model.ListNeighborNetworks(g, entry.Owner, destination)...))
}

// scopeOfEndpoint returns the scope whose rows lead to an endpoint of a trace in a VPC.
func scopeOfEndpoint(end api.TraceEndpoint, vpc string) string {
	switch {
	case end.VPC != "": // in a peer or a neighbor
		return end.VPC
	case end.Tier != "", end.Resource == api.ResolverResource:
		return vpc
	default: // on or behind an external network
		return model.SharedScope
	}
}

// warnAboutDrift appends a warning for each VPC whose traffic may differ from its specs.
func (a *Analyzer) warnAboutDrift(ctx context.Context, g *model.Graph, vpcs []string, warnings diag.Diagnostics) (diag.Diagnostics, error) {
	scopes := slices.Clone(vpcs)
	remoteScopes := map[string][]string{}
	for _, vpc := range vpcs {
		// The external switches grow with the number of VPCs, so they are read only for a VPC that uses one.
		if len(model.ListNetworks(g, vpc)) > 0 {
			remoteScopes[vpc] = []string{model.SharedScope}
		}
		for _, link := range model.PeerLinks(g, vpc) {
			remoteScopes[vpc] = append(remoteScopes[vpc], link.Remote.VPC)
		}
		scopes = append(scopes, remoteScopes[vpc]...)
	}

	all, err := a.readDrift(ctx, scopes)
	if err != nil {
		return warnings, err
	}

	for _, vpc := range vpcs {
		found := a.selectDrift(all, g, vpc, remoteScopes[vpc])
		if len(found) == 0 {
			continue
		}
		warnings = append(warnings, diag.Diagnostic{
			Severity: diag.LevelWarning,
			Resource: model.VPCID(vpc).String(),
			Problem:  "the result follows the specs, but drift can affect the traffic: " + found[0].Summary(),
			Fix:      found[0].Fix,
		})
	}
	return warnings, nil
}
