package analysis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxWalks limits the number of packets that one query traces.
const maxWalks = 4096

// Trace walks packets over the northbound rows, or over the planned rows if the
// query has a set. It reports one path for all packets that match the same rules.
func (a *Analyzer) Trace(ctx context.Context, q api.TraceQuery) (*api.TraceReport, error) {
	vpc, err := a.selectTraceVPC(ctx, q)
	if err != nil {
		return nil, err
	}
	headers, text, err := parseHeaders(q.Traffic)
	if err != nil {
		return nil, err
	}
	t, err := a.newTracer(ctx, q.Set, vpc)
	if err != nil {
		return nil, err
	}
	broken, err := a.warnAboutExpectations(ctx, q.Set, t)
	if err != nil {
		return nil, err
	}
	r := &api.TraceReport{VPC: vpc, From: q.From, To: q.To, Traffic: text, Planned: q.Set != nil, Reachable: true,
		Diagnostics: slices.Concat(t.warnings, broken)}
	if t.chassis, err = a.readPlacement(ctx, t); err != nil {
		return nil, err
	}
	if err := a.loadPeer(ctx, t, q); err != nil {
		return nil, err
	}
	walks, err := t.traceAll(ctx, r, headers)
	if err != nil {
		return nil, err
	}
	for _, w := range walks {
		r.Paths = append(r.Paths, w.TracePath)
		r.Reachable = r.Reachable && w.Passes
	}
	r.Notes = append(t.buildNotes(q, walks), t.buildChassisNotes(walks)...)
	r.CrossCheck = &traceCheck{t, r, walks}
	r.Diagnostics.Sort()
	r.Locate(q.Set)
	return r, nil
}

// selectTraceVPC returns the VPC that the query names, or else the only VPC.
func (a *Analyzer) selectTraceVPC(ctx context.Context, q api.TraceQuery) (string, error) {
	var names []string
	switch {
	case q.VPC != "" && q.Set != nil && !slices.Contains(q.Set.VPCs(), q.VPC):
		return "", rejectQuery("the input has no resources in VPC "+q.VPC, "omit the input to trace the stored state")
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
		return "", rejectQuery("no VPCs found", "create one with ovn-vpc apply")
	case 1:
		return names[0], nil
	}
	return "", rejectQuery(fmt.Sprintf("a VPC name is required: found %d VPCs", len(names)), "select one with --vpc")
}

// warnAboutExpectations returns a warning for each expectation of the traced VPC that
// applying the set would break.
func (a *Analyzer) warnAboutExpectations(ctx context.Context, set *model.Set, t *tracer) (diag.Diagnostics, error) {
	if set == nil {
		return nil, nil
	}
	stored, _, err := a.Source.Preview(ctx, nil, t.vpc)
	if errors.As(err, new(*api.CorruptError)) {
		stored, err = model.NewGraph(), nil // the set replaces the corrupt records
	}
	if err != nil {
		return nil, err
	}
	change := Change{VPC: t.vpc, Before: stored, After: t.graph}
	for _, r := range model.ByVPC(set.Resources)[t.vpc] {
		change.Changed = append(change.Changed, r.ID())
	}
	found := CheckExpectations(change)
	for i := range found {
		found[i].Severity = diag.LevelWarning
	}
	return found, nil
}

// tracer holds the resources and rows of one VPC.
type tracer struct {
	vpc                string
	graph              *model.Graph
	warnings           diag.Diagnostics
	tiers, attachments []*model.Resource
	rows               map[rowName]nbdb.Row
	network            *trace.Network
	gateways           []*gateway
	frontends          map[netip.Addr]host // VIPs and public addresses
	chassis            placement
	links              []model.PeerLink
	peer               *tracer // set if an endpoint is in a peer
	hidesPeer          bool    // the caller may not view that peer
}

type rowName struct{ table, name string }

func (a *Analyzer) newTracer(ctx context.Context, set *model.Set, vpc string) (*tracer, error) {
	g, warnings, err := a.Source.Preview(ctx, set, vpc)
	if err != nil {
		return nil, err
	}
	var state *nbdb.State
	switch id := model.VPCID(vpc); {
	case g.Get(id) == nil:
		err = &api.NotFoundError{ID: id}
	case set != nil:
		state, err = a.translateVPCs(g, vpc)
	default:
		state, err = a.readDatapaths(ctx, g, vpc)
	}
	if err != nil {
		return nil, err
	}
	t := &tracer{vpc: vpc, graph: g, warnings: warnings, rows: map[rowName]nbdb.Row{}, links: model.PeerLinks(g, vpc),
		tiers: model.List(g, vpc, model.KindTier), attachments: model.List(g, vpc, model.KindAttachment)}
	t.addFrontends()
	for _, table := range translate.Tables() {
		for _, row := range state.Rows(table) {
			t.rows[rowName{table, nbdb.NameOf(row)}] = row
		}
	}
	if t.network, err = trace.NewNetwork(state); err != nil {
		return nil, &api.CorruptError{VPC: vpc, Err: fmt.Errorf("tracing: %w", err)}
	}
	return t, nil
}

// traceAll traces each header between each pair of hosts, and merges equivalent paths.
func (t *tracer) traceAll(ctx context.Context, r *api.TraceReport, headers []traffic.Packet) ([]*walk, error) {
	to, toErr := t.resolveHosts(r.To, reach.Destination, host{})
	var firstDst host
	if len(to) > 0 {
		firstDst = to[0]
	}
	from, fromErr := t.resolveHosts(r.From, reach.Source, firstDst)
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, err
	}
	if n := len(from) * len(to) * len(headers) * max(1, firstDst.backends); n > maxWalks {
		return nil, rejectQuery(
			fmt.Sprintf("query too large: tracing %s to %s needs %d packets, the limit is %d", r.From, r.To, n, maxWalks),
			"specify an attachment or an IP address, or use ovn-vpc reach")
	}
	var walks []*walk
	bySignature := map[string]*walk{}
	for _, s := range from {
		for _, d := range to {
			src, dst, pairs := pickPair(s, d)
			for _, h := range headers {
				if pairs == 0 || s.addr.Is4() != d.addr.Is4() || s.addr.Is4() != (h.Family == traffic.IPv4) {
					continue
				}
				paths, err := t.tracePacket(src, dst, h)
				if err = cmp.Or(err, ctx.Err()); err != nil {
					return nil, err
				}
				for _, w := range paths {
					key := w.signature()
					if bySignature[key] == nil {
						bySignature[key], walks = w, append(walks, w)
					}
					bySignature[key].Pairs += pairs
				}
			}
		}
	}
	if len(walks) == 0 {
		fix := "the endpoints and the traffic must have an address family in common"
		if r.From == r.To || len(from) > 0 && from[0].isSameGuest(firstDst) {
			fix = "source and destination must differ"
		}
		return nil, rejectQuery(fmt.Sprintf("cannot send %s from %s to %s", r.Traffic, r.From, r.To), fix)
	}
	return walks, nil
}

// buildNotes returns the caveats that apply to a trace.
func (t *tracer) buildNotes(q api.TraceQuery, walks []*walk) []string {
	var notes []string
	add := func(applies func(*walk) bool, text string) {
		if slices.ContainsFunc(walks, applies) {
			notes = append(notes, text)
		}
	}
	if q.Traffic == "" {
		notes = append(notes, "no traffic specified: tracing ICMP echo (ping)")
	}
	add(func(w *walk) bool { return w.Pairs > 1 }, "one packet is shown for each group of addresses that match the same rules")
	add(func(w *walk) bool { return w.packet.Frag },
		"on the kernel datapath, stateful ACLs see the reassembled packet: trace its port or ICMP type instead")
	add(isTrackedPingToOtherGateway,
		"on the kernel datapath, the echo reply from another tier's gateway arrives only if the sender's ingress rules allow it")
	add(func(w *walk) bool { return w.backends > 1 }, "one path is shown for each backend; a connection takes one of them")
	add(func(w *walk) bool { return w.verdict.Balancer != nil && len(w.verdict.Balancer.HealthCheck) > 0 },
		"backends are traced even if their health checks fail")
	add(func(w *walk) bool { return w.From.VirtualIP != "" || w.To.VirtualIP != "" },
		"one path is shown for each attachment that may hold the virtual IP")
	if t.peer != nil {
		return notes
	}
	if q.To != string(api.EndpointOutside) && len(model.List(t.graph, t.vpc, model.KindPeering)) > 0 {
		add(func(w *walk) bool { return w.Outcome == api.OutcomeNoRoute },
			"no active peering offers the destination, so the packet reaches no peer: see ovn-vpc get peerings")
	}
	if len(t.gateways) > 0 {
		add(func(w *walk) bool {
			return q.To == string(api.EndpointOutside) || q.From == string(api.EndpointOutside) && w.To.Tier != ""
		}, "outside shows only what the rules allow: specify an IP address to follow routes, gateways and NAT")
		return notes
	}
	add(func(w *walk) bool { return w.To.Tier == "" && w.verdict.Route == nil },
		"the VPC has no gateway: the result shows whether the rules allow the packet out")
	add(func(w *walk) bool { return w.Outcome == api.OutcomeNoRoute && w.verdict.Route != nil },
		"static routes are ignored for outside: specify an IP address to follow them")
	add(func(w *walk) bool { return w.From.Tier == "" },
		"the VPC has no gateway: the packet is traced as if it had arrived at the router")
	return notes
}

// isTrackedPingToOtherGateway reports whether w is an answered ping from a
// stateful tier to another tier's gateway.
func isTrackedPingToOtherGateway(w *walk) bool {
	return trace.IsPing(w.packet) && w.Outcome == api.OutcomeAnswered && w.From.Tier != w.To.Tier &&
		slices.ContainsFunc(w.verdict.Steps, func(s trace.Step) bool { return s.Action == "allow-related" })
}

// readPlacement reads the chassis of the VPC's attachments and gateways from their status.
func (a *Analyzer) readPlacement(ctx context.Context, t *tracer) (placement, error) {
	p := placement{t.graph.Get(model.VPCID(t.vpc)).Spec.(*model.VPCSpec).Chassis, map[string]string{}, map[string]string{}}
	kinds := []model.Kind{model.KindAttachment}
	if len(t.gateways) > 0 {
		kinds = append(kinds, model.KindGateway)
	}
	for _, kind := range kinds {
		objects, err := a.Source.Get(ctx, api.Filter{Kind: kind, VPC: t.vpc})
		if err != nil {
			return p, err
		}
		for _, o := range objects {
			switch status := o.Status.(type) {
			case *model.AttachmentStatus:
				p.attachments[o.Resource.Metadata.Name] = status.Chassis
			case *model.GatewayStatus:
				p.gateways[gatewayPrefix+o.Resource.Metadata.Name] = status.ActiveChassis
			}
		}
	}
	return p, nil
}

// buildChassisNotes lists the candidates for each gateway on the paths whose active chassis is unknown.
func (t *tracer) buildChassisNotes(walks []*walk) (notes []string) {
	for _, g := range t.gateways {
		atGateway := func(h api.TraceHop) bool {
			return h.Location == gatewayPrefix+g.name && t.chassis.gateways[h.Location] == ""
		}
		if slices.ContainsFunc(walks, func(w *walk) bool { return slices.ContainsFunc(w.Hops, atGateway) }) {
			notes = append(notes, fmt.Sprintf("gateway %s has no known active chassis; its order of preference is %s",
				g.name, strings.Join(g.Chassis(), ", ")))
		}
	}
	return notes
}
