package analysis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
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
	q, err := splitPort(q)
	if err != nil {
		return nil, err
	}
	vpc, notes, err := a.selectTraceVPC(ctx, q)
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

	r.Notes = append(notes, r.Notes...)
	r.Diagnostics = slices.Concat(warnings, broken)
	r.Diagnostics.Sort()
	r.Locate(q.Set)
	return r, nil
}

// splitPort moves the port of a destination such as 10.0.0.1:5432 or [fd00::1]:443 into the traffic.
func splitPort(q api.TraceQuery) (api.TraceQuery, error) {
	to, err := netip.ParseAddrPort(q.To)
	if hasPort := err == nil; !hasPort {
		return q, nil
	}

	protocol := cmp.Or(q.Traffic, "tcp")
	if !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
		return q, reject.Query(fmt.Sprintf("the destination %s already has a port", to), "specify only tcp, udp or sctp as the traffic")
	}

	q.To = to.Addr().String()
	q.Traffic = fmt.Sprintf("%s/%d", protocol, to.Port())
	return q, nil
}

// selectTraceVPC returns the VPC that the query names, or else the only VPC, or else the only VPC
// with an address of the query. The notes explain the last choice.
func (a *Analyzer) selectTraceVPC(ctx context.Context, q api.TraceQuery) (vpc string, notes []string, err error) {
	var names []string
	switch {
	case q.VPC != "" && q.Set != nil && !slices.Contains(q.Set.VPCs(), q.VPC) && !q.Set.IsCompleteIn(q.VPC):
		return "", nil, reject.Query("the input has no resources in VPC "+q.VPC, "omit the input to trace the stored state")
	case q.VPC != "":
		return q.VPC, nil, nil
	case q.Set != nil:
		names = q.Set.VPCs()
	default:
		objects, err := a.Source.Get(ctx, api.Filter{Kind: model.KindVPC})
		if err != nil {
			return "", nil, err
		}
		for _, o := range objects {
			names = append(names, o.Resource.Metadata.Name)
		}
	}

	switch len(names) {
	case 0:
		return "", nil, reject.Query("no VPCs found", "create one with ovn-vpc apply")
	case 1:
		return names[0], nil, nil
	}

	holders, err := a.findAddressHolders(ctx, q, names)
	if err != nil {
		return "", nil, err
	}
	if len(holders) != 1 {
		return "", nil, reject.Query(fmt.Sprintf("a VPC name is required: found %d VPCs", len(names)), "select one with --vpc")
	}

	vpc = slices.Collect(maps.Keys(holders))[0]
	note := fmt.Sprintf("tracing in VPC %s, which has the address %s", vpc, holders[vpc])
	return vpc, []string{note}, nil
}

// findAddressHolders returns, for each of the VPCs in which a resource has an address of the query, that address.
// It returns none if an endpoint is a name, because the name may be meant for another VPC.
func (a *Analyzer) findAddressHolders(ctx context.Context, q api.TraceQuery, vpcs []string) (map[string]string, error) {
	var addresses []string
	for _, endpoint := range []string{q.From, q.To} {
		if address, err := netip.ParseAddr(endpoint); err == nil {
			addresses = append(addresses, address.Unmap().String())
		} else if endpoint != string(api.EndpointOutside) {
			return nil, nil
		}
	}

	g, _, err := a.Source.Preview(ctx, q.Set, model.AllVPCs)
	if err != nil {
		return nil, err
	}

	holders := map[string]string{}
	for _, vpc := range vpcs {
		for _, r := range g.InScope(vpc) {
			if i := slices.IndexFunc(addresses, r.HasAddress); i >= 0 {
				holders[vpc] = addresses[i]
			}
		}
	}
	return holders, nil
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
	for _, r := range stored.InScope(in.VPC) {
		if isPruned := in.Graph.Get(r.ID()) == nil; isPruned {
			change.Changed = append(change.Changed, r.ID())
		}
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
	in.LoadVPC = func(other string) (trace.Input, error) {
		remote, _, err := a.readTraceInput(ctx, set, other)
		return remote, err
	}
	in.FindNeighbor = func(exit *model.Resource, destination netip.Addr) (model.Neighbor, error) {
		return a.findNeighbor(ctx, set, g, exit, destination)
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

// findNeighbor is model.FindNeighbor for the state after applying the set, which may be nil. g is the result of
// Source.Preview for that set, so it may lack the VPCs that the set does not change.
func (a *Analyzer) findNeighbor(
	ctx context.Context, set *model.Set, g *model.Graph, exit *model.Resource, destination netip.Addr,
) (model.Neighbor, error) {
	if len(model.ListNeighborNetworks(g, exit, destination)) == 0 {
		return model.Neighbor{}, nil
	}
	if found := model.FindNeighbor(g, exit, destination); found != (model.Neighbor{}) {
		return found, nil
	}

	stored, err := a.Source.FindNeighbor(ctx, exit, destination)
	if err != nil {
		return model.Neighbor{}, err
	}
	if set != nil && slices.Contains(set.VPCs(), stored.VPC) {
		return model.Neighbor{}, nil // the set releases the address
	}
	return stored, nil
}

// readStored returns the stored state of a VPC that a set is about to change.
func (a *Analyzer) readStored(ctx context.Context, vpc string) (*model.Graph, error) {
	stored, _, err := a.Source.Preview(ctx, nil, vpc)
	if errors.As(err, new(*api.CorruptError)) {
		return model.NewGraph(), nil // the set replaces the corrupt records
	}
	return stored, err
}
