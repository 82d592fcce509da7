package trace

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxWalks limits the number of packets that one query traces.
const maxWalks = 4096

// Input is the state of one VPC.
type Input struct {
	VPC   string
	Graph *model.Graph // includes the VPC's peers and external networks
	Rows  *nbdb.State

	// Stored has the resources as they are in the database, and Health says where they run and whether they
	// are up. Stored differs from Graph if the trace is about a planned state. Both may be nil.
	Stored *model.Graph
	Health *health.Snapshot

	// LoadVPC is called when an endpoint is in another VPC.
	LoadVPC func(vpc string) (Input, error)
	// FindNeighbor is model.FindNeighbor for all VPCs, including those that Graph lacks.
	FindNeighbor func(exit *model.Resource, destination netip.Addr) (model.Neighbor, error)
	// CanView reports whether results may name the resources of another VPC. nil allows that for all VPCs.
	CanView func(vpc string) bool
}

// Trace reports one path for all packets of a query that match the same rules.
func Trace(ctx context.Context, in Input, q api.TraceQuery) (*api.TraceReport, error) {
	t, err := newTracer(in)
	if err != nil {
		return nil, err
	}

	q.Traffic = cmp.Or(q.Traffic, t.describeFirstListener(q.To))
	headers, set, err := parseHeaders(q.Traffic)
	if err != nil {
		return nil, err
	}

	if err := t.loadPeer(ctx, in, q.From, q.To); err != nil {
		return nil, err
	}
	if err := t.loadNeighbor(in, q.To); err != nil {
		return nil, err
	}

	r := &api.TraceReport{
		VPC:       in.VPC,
		From:      q.From,
		To:        q.To,
		Traffic:   set.String(),
		Planned:   q.Set != nil,
		Reachable: true,
	}
	r.Protocols.Set = set

	traceAll := t.traceAll
	if q.AfterNAT {
		t.keepsBlockedForgeries = true
		traceAll = t.traceAfterNAT
	}
	walks, err := traceAll(ctx, r, headers)
	if err != nil {
		return nil, err
	}
	if q.Traffic == "" { // the default has a ping for each family
		r.Protocols.Set = keepTracedFamilies(set, walks)
		r.Traffic = r.Protocols.String()
	}

	for _, w := range walks {
		if err := resultsize.Add(ctx, w.TracePath); err != nil {
			return nil, reject.Query(err.Error(), "trace between single attachments, or trace fewer ports")
		}
		r.Paths = append(r.Paths, w.TracePath)
		r.Reachable = r.Reachable && w.IsReachable()
		r.Unknown = r.Unknown || w.Outcome == api.OutcomeUnknown
	}

	r.Notes = slices.Concat(t.buildNotes(q, walks), buildAnnouncementNotes(walks), t.buildResolverNotes(walks),
		t.buildChassisNotes(walks), t.buildFailureNotes(walks))
	r.CrossCheck = &traceCheck{t, r, walks}
	return r, nil
}

// tracer holds the resources and rows of one VPC.
type tracer struct {
	vpc                string
	graph              *model.Graph
	tiers, attachments []*model.Resource

	rows    map[rowName]nbdb.Row
	network *simulate.Network
	// canMark is true if the rows are for OVN 24.03 or later, where the sender's chassis applies ingress rules.
	canMark bool

	table         *model.RoutingTable
	gateways      []*gateway
	services      []*model.Service
	frontends     map[netip.Addr]host // VIPs and public addresses
	tierRouteHops []string            // the attachments that can be the next hop of a Route with tiers

	chassis placement
	stored  *model.Graph // Input.Stored: the resources that exist now, even if graph is planned
	health  *health.Snapshot

	links     []model.PeerLink // the VPC's active peerings
	peer      *tracer          // set if an endpoint is in a peer
	hidesPeer bool             // the caller may not view that peer

	neighbor *neighbor // set if the destination is behind a gateway, and only another VPC can have it

	keepsBlockedForgeries bool // the query is about a denied packet, whose source may be forged
}

type rowName struct{ table, name string }

func newTracer(in Input) (*tracer, error) {
	network, err := simulate.NewNetwork(in.Rows)
	if err != nil {
		return nil, rejectUnsupportedRow(in.VPC, err)
	}

	in.Stored = cmp.Or(in.Stored, in.Graph)
	in.Health = cmp.Or(in.Health, &health.Snapshot{})
	t := &tracer{
		vpc:         in.VPC,
		graph:       in.Graph,
		tiers:       model.List(in.Graph, in.VPC, model.KindTier),
		attachments: model.List(in.Graph, in.VPC, model.KindAttachment),
		rows:        map[rowName]nbdb.Row{},
		network:     network,
		canMark:     slices.ContainsFunc(nbdb.All[*nbdb.ACL](in.Rows), translate.IsActiveOpeningRow),
		table:       model.RoutingTableOf(in.Graph, in.VPC),
		services:    model.Services(in.Graph, in.VPC),
		chassis:     newPlacement(in),
		stored:      in.Stored,
		health:      in.Health,
		links:       model.PeerLinks(in.Graph, in.VPC),
	}

	t.addFrontends()
	t.tierRouteHops = t.listTierRouteHops()

	for _, table := range translate.Tables() {
		for _, row := range in.Rows.Rows(table) {
			t.rows[rowName{table, nbdb.NameOf(row)}] = row
		}
	}
	return t, nil
}

func (t *tracer) makeID(kind model.Kind, name string) model.ID {
	return model.ID{Kind: kind, VPC: t.vpc, Name: name}
}

// traceAll traces each header between each pair of hosts, and merges equivalent paths.
func (t *tracer) traceAll(ctx context.Context, r *api.TraceReport, headers []traffic.Packet) ([]*walk, error) {
	to, toErr := t.resolveHosts(r.To, reach.Destination, host{})
	// toErr is checked later, so that an error in the source is reported first.
	var firstDst host // stands for all destinations where only their gateway or service matters
	if len(to) > 0 {
		firstDst = to[0]
	}
	from, fromErr := t.resolveHosts(r.From, reach.Source, firstDst)
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, err
	}

	if n := len(from) * len(to) * len(headers) * max(1, t.countBackends(firstDst)); n > maxWalks {
		return nil, reject.Query(
			fmt.Sprintf("query too large: tracing %s to %s needs %d packets, the limit is %d", r.From, r.To, n, maxWalks),
			"specify an attachment or an IP address, or use ovn-vpc reach")
	}

	named, _ := t.findEndpoint(r.To) // nil for an address
	namesGuests := named != nil && slices.Contains([]model.Kind{model.KindAttachment, model.KindVirtualIP, model.KindTier}, named.Kind)
	var walks []*walk
	for _, s := range from {
		if namesGuests && s.isPublicClient() {
			paths, err := t.traceFromPublicClient(ctx, s, to, named.Kind, headers)
			if err != nil {
				return nil, err
			}
			walks = append(walks, paths...)
			continue
		}

		for _, d := range to {
			paths, err := t.traceHosts(ctx, s, d, headers)
			if err != nil {
				return nil, err
			}
			walks = append(walks, paths...)
		}
	}

	walks = mergeWalks(walks, (*walk).signature)
	if err := checkWalks(r, from, firstDst, walks); err != nil {
		return nil, err
	}
	return walks, nil
}

// mergeWalks returns the first walk with each signature, which then represents the others too.
func mergeWalks(walks []*walk, signature func(*walk) string) (merged []*walk) {
	bySignature := map[string]*walk{}
	for _, w := range walks {
		key := signature(w)
		if first := bySignature[key]; first != nil {
			first.Pairs += w.Pairs
			first.Protocols.Set = first.Protocols.Union(w.Protocols.Set)
			continue
		}
		bySignature[key] = w
		merged = append(merged, w)
	}
	return merged
}

// traceHosts traces the headers of the hosts' family between one pair of the addresses that they represent.
func (t *tracer) traceHosts(ctx context.Context, from, to host, headers []traffic.Packet) ([]*walk, error) {
	src, dst, pairs := pickPair(from, to)
	family := iputil.FamilyOf(from.addr)
	if pairs == 0 || family != iputil.FamilyOf(to.addr) || areBothOutside(from, to) {
		return nil, nil
	}

	var walks []*walk
	for _, h := range headers {
		if h.Family != family {
			continue
		}

		receiver := t.selectService(dst, h)
		paths, err := t.tracePacket(src, receiver, h)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		announced, err := t.traceAnnouncedRoute(src, receiver, h)
		if err != nil {
			return nil, err
		}

		// A query with the resolver's address as its source can only be about forged packets.
		if !t.sendsFromResolverLink(src) && !t.keepsBlockedForgeries {
			paths = omitBlockedForgeries(paths)
		}
		for _, w := range append(announced, paths...) {
			w.locateDenial()
			w.Pairs = pairs
			w.Protocols.Set = h.Set()
			if w.Reply != nil {
				w.Reply.Required = requiresReply(w, h)
			}
			walks = append(walks, w)
		}
	}
	return walks, nil
}

// areBothOutside reports whether a packet between two hosts would not involve the VPC.
func areBothOutside(src, dst host) bool {
	endsInVPC := dst.tier != "" || dst.kind == hostFrontend || dst.kind == hostResolverLink || dst.isOnPublicNetwork()
	return src.tier == "" && !endsInVPC
}

// checkWalks returns an error if the query names no packet that anyone can send.
func checkWalks(r *api.TraceReport, from []host, dst host, walks []*walk) error {
	var src host
	if len(from) > 0 {
		src = from[0]
	}

	isForged := func(w *walk) bool { return w.From.Forged }
	hasSender := src.kind != hostUnassigned || slices.ContainsFunc(walks, isForged)
	switch {
	case len(walks) > 0 && hasSender:
		return nil
	case len(walks) > 0:
		return reject.Query(fmt.Sprintf("no attachment in tier %s has the source address %s", src.tier, src.addr), "")
	case src.addr.IsValid() && dst.addr.IsValid() && areBothOutside(src, dst):
		return reject.Query("both endpoints are outside the VPC", "specify at least one attachment or tier")
	}

	fix := "the endpoints and the traffic must have an address family in common"
	if r.From == r.To || src.isSameGuest(dst) {
		fix = "source and destination must differ"
	}
	return reject.Query(fmt.Sprintf("cannot send %s from %s to %s", r.Traffic, r.From, r.To), fix)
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
	add(hasHealthCheck, "backends are traced even if their health checks fail")
	add(func(w *walk) bool { return w.From.VirtualIP != "" || cmp.Or(w.Target, &w.To).VirtualIP != "" },
		"one path is shown for each attachment that may hold the virtual IP")

	add(func(w *walk) bool { return w.IsForwardedToNextHop() },
		"the trace ends at the next hop, which also returns the reply; for the rest of the path, "+
			"trace again with the source's IP address in place of its name, and read the paths that start at the next hop")
	add(t.isReroutedFromGateway,
		"the next hop gets the packet from the gateway's address, and can forward it only if it translates that source")

	add(func(w *walk) bool { return w.From.Forged },
		"a guest can forge the source address, because it has wide allowedAddresses or no port security")
	isSentByNextHop := func(w *walk) bool {
		return w.From.Forged && w.From.VPC == "" && slices.Contains(t.tierRouteHops, w.From.Attachment)
	}
	add(isSentByNextHop,
		"forged is normal for the next hop of a Route with tiers: a forwarded packet keeps the source address of its sender")

	if _, err := netip.ParseAddr(q.From); err != nil { // the source is a name, so only its own addresses were traced
		add(func(w *walk) bool { return w.isBlocked() && t.hasExtraSources(w.From.Attachment) },
			"the sender can also use other source addresses: trace one of them, or use ovn-vpc reach")
	}

	return append(notes, t.buildRouteNotes(q, walks)...)
}

// hasHealthCheck reports whether a load balancer with a health check is on a path, in any VPC.
func hasHealthCheck(w *walk) bool {
	return slices.ContainsFunc(w.listParts(), func(part *walk) bool {
		return part.verdict.Balancer != nil && len(part.verdict.Balancer.HealthCheck) > 0
	})
}

// isReroutedFromGateway reports whether a next hop gets a packet that has the public gateway's address as its
// source. That happens when a guest with SNAT calls the floating IP of a guest behind a tier route.
func (t *tracer) isReroutedFromGateway(w *walk) bool {
	gateway := model.PublicGateway(t.graph, t.vpc)
	if gateway == nil || !w.IsForwardedToNextHop() {
		return false
	}
	return w.verdict.Packet.Src == gateway.Spec.(*model.GatewaySpec).Address(model.IPv4)
}

// hasExtraSources reports whether an attachment, which need not exist, can send from addresses that are not its own.
func (t *tracer) hasExtraSources(attachment string) bool {
	r := t.graph.Get(t.makeID(model.KindAttachment, attachment))
	return r != nil && len(attachmentSpec(r).ExtraSources()) > 0
}

// buildRouteNotes explains a missing route, or that routes were ignored.
func (t *tracer) buildRouteNotes(q api.TraceQuery, walks []*walk) []string {
	// From outside to a public address, the packets come from ordinary addresses.
	comesFromOutside := namesOutside(q.From) && walks[0].To.Tier != ""
	if comesFromOutside || namesOutside(q.To) {
		return []string{"outside shows only what the rules allow: specify an IP address to follow routes, gateways and NAT"}
	}

	var notes []string
	if note := cmp.Or(t.describePendingPeerings(q.To), t.describePendingPeerings(q.From)); note != "" {
		notes = append(notes, note)
	}
	if t.peer != nil || !slices.ContainsFunc(walks, func(w *walk) bool { return w.Outcome == api.OutcomeNoRoute }) {
		return notes
	}

	if len(notes) == 0 && model.HasPeerings(t.graph, t.vpc) {
		notes = append(notes, "no active peering offers the destination, so the packet reaches no peer: see ovn-vpc get peerings")
	}
	if len(t.gateways) == 0 {
		notes = append(notes, "the VPC has no gateway: to see only what the rules allow, trace to outside")
	}
	return notes
}

// describePendingPeerings returns "" unless an endpoint is an address that a peer might have, whose Peering is not active.
func (t *tracer) describePendingPeerings(endpoint string) string {
	addr, err := netip.ParseAddr(endpoint)
	if _, isOwn := t.frontends[addr.Unmap()]; err != nil || isOwn {
		return ""
	}
	return t.table.DescribePendingPeerings(addr.Unmap())
}

// isTrackedPingToOtherGateway reports whether w is an answered ping from a
// stateful tier to another tier's gateway.
func isTrackedPingToOtherGateway(w *walk) bool {
	if !simulate.IsPing(w.packet) || w.Outcome != api.OutcomeAnswered || w.From.Tier == w.To.Tier {
		return false
	}

	isStateful := func(s *simulate.ACLStep) bool { return s.Action == "allow-related" }
	return slices.ContainsFunc(simulate.StepsOf[*simulate.ACLStep](w.verdict), isStateful)
}

// buildChassisNotes lists the candidates for each gateway on the paths whose active chassis is unknown.
func (t *tracer) buildChassisNotes(walks []*walk) (notes []string) {
	for _, g := range t.gateways {
		atGateway := func(h api.TraceHop) bool {
			return h.VPC == "" && h.Location == gatewayPrefix+g.name && t.chassis.gateways[g.name] == ""
		}
		if slices.ContainsFunc(walks, func(w *walk) bool { return slices.ContainsFunc(w.Hops, atGateway) }) {
			notes = append(notes, fmt.Sprintf("gateway %s has no known active chassis; its order of preference is %s",
				g.name, strings.Join(g.Chassis(), ", ")))
		}
	}
	return notes
}
