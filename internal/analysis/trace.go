package analysis

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Trace walks packets over the northbound rows, or over the planned rows if the
// query has a set. It reports one path for all packets that match the same rules.
func (a *Analyzer) Trace(ctx context.Context, q api.TraceQuery) (*api.TraceReport, error) {
	vpc, err := a.selectTraceVPC(ctx, q)
	if err != nil {
		return nil, err
	}
	in, warnings, err := a.readTraceInput(ctx, q.Set, vpc)
	if err != nil {
		return nil, err
	}
	r, err := trace.Trace(ctx, in, q)
	if err != nil {
		return nil, err
	}
	if q.Set == nil {
		r.Drift, err = a.findTraceDrift(ctx, in.Graph, r)
		if err != nil {
			return nil, err
		}
	}
	broken, err := a.warnAboutExpectations(ctx, q.Set, in)
	if err != nil {
		return nil, err
	}
	r.Diagnostics = slices.Concat(warnings, broken)
	r.Diagnostics.Sort()
	r.Locate(q.Set)
	return r, nil
}

// selectTraceVPC returns the VPC that the query names, or else the only VPC.
func (a *Analyzer) selectTraceVPC(ctx context.Context, q api.TraceQuery) (string, error) {
	var names []string
	switch {
	case q.VPC != "" && q.Set != nil && !slices.Contains(q.Set.VPCs(), q.VPC):
		return "", reject.Query("the input has no resources in VPC "+q.VPC, "omit the input to trace the stored state")
	case q.VPC != "":
		return q.VPC, nil
	case q.Set != nil:
		names = q.Set.VPCs()
	default:
		objects, err := a.Source.Get(ctx, api.Filter{Kind: model.KindVPC})
		if err != nil {
			return "", err
		}
		for _, o := range objects {
			names = append(names, o.Resource.Metadata.Name)
		}
	}
	switch len(names) {
	case 0:
		return "", reject.Query("no VPCs found", "create one with ovn-vpc apply")
	case 1:
		return names[0], nil
	}
	return "", reject.Query(fmt.Sprintf("a VPC name is required: found %d VPCs", len(names)), "select one with --vpc")
}

// warnAboutExpectations returns a warning for each expectation of the traced VPC that
// applying the set would break.
func (a *Analyzer) warnAboutExpectations(ctx context.Context, set *model.Set, in trace.Input) (diag.Diagnostics, error) {
	if set == nil {
		return nil, nil
	}
	stored, err := a.readStored(ctx, in.VPC)
	if err != nil {
		return nil, err
	}
	change := Change{VPC: in.VPC, Before: stored, After: in.Graph, CanView: a.CanView}
	for _, r := range model.ByVPC(set.Resources)[in.VPC] {
		change.Changed = append(change.Changed, r.ID())
	}
	found := CheckExpectations(ctx, change)
	for i := range found {
		found[i].Severity = diag.LevelWarning
	}
	return found, ctx.Err()
}

// readTraceInput returns the state of a VPC after applying the set, which may be nil, and warnings.
func (a *Analyzer) readTraceInput(ctx context.Context, set *model.Set, vpc string) (trace.Input, diag.Diagnostics, error) {
	g, warnings, err := a.Source.Preview(ctx, set, vpc)
	if err != nil {
		return trace.Input{}, nil, err
	}
	if id := model.VPCID(vpc); g.Get(id) == nil {
		return trace.Input{}, nil, &api.NotFoundError{ID: id}
	}
	in := trace.Input{VPC: vpc, Graph: g, CanView: a.CanView}
	in.LoadPeer = func(peer string) (trace.Input, error) {
		remote, _, err := a.readTraceInput(ctx, set, peer)
		return remote, err
	}
	if set != nil {
		in.Rows, err = a.translateVPCs(g, vpc)
	} else {
		in.Rows, err = a.readDatapaths(ctx, g, vpc)
	}
	if err != nil {
		return trace.Input{}, nil, err
	}
	stored := g
	if set != nil { // a planned port is not bound, even if a port with its name is
		stored, err = a.readStored(ctx, vpc)
		if err != nil {
			return trace.Input{}, nil, err
		}
	}
	in.Stored = stored
	in.Health = a.Source.ReadOptionalHealth(ctx, health.NewVPCQuery(stored, vpc))
	return in, warnings, nil
}

// readStored returns the stored state of a VPC that a set is about to change.
func (a *Analyzer) readStored(ctx context.Context, vpc string) (*model.Graph, error) {
	stored, _, err := a.Source.Preview(ctx, nil, vpc)
	if errors.As(err, new(*api.CorruptError)) {
		return model.NewGraph(), nil // the set replaces the corrupt records
	}
	return stored, err
}
