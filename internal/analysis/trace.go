package analysis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	walks, err := t.traceAll(ctx, r, headers)
	if err != nil {
		return nil, err
	}
	for _, w := range walks {
		r.Paths = append(r.Paths, w.TracePath)
		r.Reachable = r.Reachable && w.Passes
	}
	r.Notes = buildNotes(q, walks)
	r.CrossCheck = &traceCheck{t, r, walks}
	r.Diagnostics.Sort()
	r.Locate(q.Set)
	return r, a.addChassis(ctx, r, t.graph.Get(model.VPCID(vpc)).Spec.(*model.VPCSpec).Chassis)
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
	case set != nil && slices.Contains(set.VPCs(), vpc):
		state, err = a.translateVPCs(g, vpc)
	default:
		state, err = a.readDatapaths(ctx, vpc)
	}
	if err != nil {
		return nil, err
	}
	t := &tracer{vpc: vpc, graph: g, warnings: warnings, rows: map[rowName]nbdb.Row{},
		tiers: model.List(g, vpc, model.KindTier), attachments: model.List(g, vpc, model.KindAttachment)}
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
	from, fromErr := t.resolveHosts(r.From, reach.Source)
	to, toErr := t.resolveHosts(r.To, reach.Destination)
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, err
	}
	if n := len(from) * len(to) * len(headers); n > maxWalks {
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
				w, err := t.tracePacket(src, dst, h)
				if err = cmp.Or(err, ctx.Err()); err != nil {
					return nil, err
				}
				key := w.signature()
				if bySignature[key] == nil {
					bySignature[key], walks = w, append(walks, w)
				}
				bySignature[key].Pairs += pairs
			}
		}
	}
	if len(walks) == 0 {
		fix := "the endpoints and the traffic must have an address family in common"
		if r.From == r.To {
			fix = "source and destination must differ"
		}
		return nil, rejectQuery(fmt.Sprintf("cannot send %s from %s to %s", r.Traffic, r.From, r.To), fix)
	}
	return walks, nil
}

// buildNotes returns the caveats that apply to a trace.
func buildNotes(q api.TraceQuery, walks []*walk) []string {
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
	add(func(w *walk) bool { return w.To.Tier == "" && w.verdict.Route == nil },
		"external connectivity is not supported yet: the result shows whether the ACLs allow the packet out")
	add(func(w *walk) bool { return w.Outcome == api.OutcomeNoRoute && w.verdict.Route != nil },
		"static routes are ignored for outside: specify an IP address to follow them")
	add(func(w *walk) bool { return w.From.Tier == "" },
		"external connectivity is not supported yet: the packet is traced as if it had arrived at the router")
	return notes
}

// isTrackedPingToOtherGateway reports whether w is an answered ping from a
// stateful tier to another tier's gateway.
func isTrackedPingToOtherGateway(w *walk) bool {
	p := w.packet
	ping := p.Proto == traffic.ICMP && p.ICMPType == echoRequest || p.Proto == traffic.ICMPv6 && p.ICMPType == echoRequestV6
	return ping && w.Outcome == api.OutcomeAnswered && w.From.Tier != w.To.Tier &&
		slices.ContainsFunc(w.verdict.Steps, func(s trace.Step) bool { return s.Action == "allow-related" })
}

// addChassis fills in the chassis of endpoints and hops. routerChassis is empty
// for a distributed router.
func (a *Analyzer) addChassis(ctx context.Context, r *api.TraceReport, routerChassis string) error {
	objects, err := a.Source.Get(ctx, api.Filter{Kind: model.KindAttachment, VPC: r.VPC})
	if err != nil {
		return err
	}
	chassis := map[string]string{}
	for _, o := range objects {
		if status, ok := o.Status.(*model.AttachmentStatus); ok {
			chassis[o.Resource.Metadata.Name] = status.Chassis
		}
	}
	for i := range r.Paths {
		p := &r.Paths[i]
		p.From.Chassis, p.To.Chassis = chassis[p.From.Attachment], chassis[p.To.Attachment]
		setHopChassis(p.Hops, p.From, p.To, routerChassis)
		if p.Reply != nil {
			setHopChassis(p.Reply.Hops, p.To, p.From, routerChassis)
		}
	}
	return nil
}

func setHopChassis(hops []api.TraceHop, from, to api.TraceEndpoint, routerChassis string) {
	for i := range hops {
		switch h := &hops[i]; {
		case strings.HasPrefix(h.Location, routerPrefix):
			h.Chassis = cmp.Or(routerChassis, from.Chassis) // a distributed router runs on the sender's chassis
		case i == 0 && h.Location == tierLabel(from.Tier):
			h.Chassis = from.Chassis
		case h.Location == tierLabel(to.Tier):
			h.Chassis = to.Chassis
		}
	}
}
