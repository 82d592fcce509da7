package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The directions of ACL rows.
const (
	fromPort = "from-lport"
	toPort   = "to-lport"
)

// walk is a traced path with the details that reports omit.
type walk struct {
	api.TracePath
	packet   match.Packet
	verdict  simulate.Verdict // follows routes, even if the path ignores them
	backends int              // number of alternatives, if the packet is addressed to a VIP
	choices  string           // identifies the next hops and the holders of virtual IPs
	tracer   *tracer          // nil if the path was not walked over the rows of one VPC
	halves   []*walk          // those that the packet reaches, if it crosses a peering
}

// listParts returns the part of the path in each VPC.
func (w *walk) listParts() []*walk {
	if w.halves == nil {
		return []*walk{w}
	}
	return w.halves
}

// signature is equal for walks of the same header that match the same rows.
func (w *walk) signature() string {
	text := fmt.Sprintln(w.Packet, w.From.Tier, w.To.Tier, w.Outcome, w.Reason, w.choices, w.Target)
	for _, h := range w.AllHops() {
		// Members can match the same row, although their security groups differ.
		if strings.HasPrefix(h.Location, attachmentPrefix) {
			text += fmt.Sprintln(h.Decision, h.Text)
			continue
		}
		text += fmt.Sprintln(h.Location, h.Verdict, h.Row, h.Decision)
		if h.Translation != nil {
			text += h.Translation.To
		}
	}
	return text
}

// tracePacket returns the paths of one packet: one for each backend if it is balanced.
func (t *tracer) tracePacket(src, dst host, h traffic.Packet) ([]*walk, error) {
	isExternal := src.tier == "" && !src.outside
	switch {
	case src.peer != "" || dst.peer != "":
		return t.traceAcrossPeering(src, dst, h)
	case src.tier != "" && src.port == "":
		return []*walk{t.newUnsentWalk(src, dst, h, fmt.Sprintf("no attachment in tier %s has the source address %s", src.tier, src.addr))}, nil
	case isExternal && len(t.gateways) == 0:
		return []*walk{t.newUnsentWalk(src, dst, h, reach.DescribeNoPath(src.addr))}, nil
	}
	return t.traceInVPC(src, dst, h)
}

// newUnsentWalk returns the path of a packet that has no way into the VPC's rows.
func (t *tracer) newUnsentWalk(src, dst host, h traffic.Packet, reason string) *walk {
	return &walk{TracePath: api.TracePath{
		From:    src.traceEndpoint(),
		To:      dst.traceEndpoint(),
		Packet:  simulate.FormatHeader(h),
		Outcome: api.OutcomeDropped,
		Hops:    []api.TraceHop{{Location: vpcPrefix + t.vpc, Verdict: string(api.OutcomeDropped), Text: reason}},
	}}
}

// omitBlockedForgeries removes the paths of forged packets that do not pass. Nobody relies on such a packet.
func omitBlockedForgeries(walks []*walk) []*walk {
	return slices.DeleteFunc(walks, func(w *walk) bool { return w.From.Forged && !w.Passes })
}

// traceInVPC is like tracePacket, but stops at the boundary of the VPC.
func (t *tracer) traceInVPC(src, dst host, h traffic.Packet) ([]*walk, error) {
	if err := cmp.Or(t.checkRows(src), t.checkRows(dst), t.checkGatewayRows(cmp.Or(t.findEntry(src, dst), dst.gateway))); err != nil {
		return nil, err
	}
	var walks []*walk
	for len(walks) == 0 || len(walks) < walks[0].backends {
		w, err := t.tracePath(src, dst, h, len(walks))
		if err != nil {
			return nil, err
		}
		t.chassis.setChassis(w)
		walks = append(walks, w)
	}
	return walks, nil
}

// tracePath traces one packet and its reply. backend selects a load balancer's backend by index.
func (t *tracer) tracePath(src, dst host, h traffic.Packet, backend int) (*walk, error) {
	packet := t.buildPacket(src, dst, h)
	// The router's own replies take the route to the source.
	opts := simulate.WalkOptions{NextHop: cmp.Or(dst.nextHop, src.nextHop), Holder: cmp.Or(dst.holder(), src.holder()), Backend: backend}
	actual, err := t.walkRows(packet, opts)
	v := actual
	if err == nil && dst.outside {
		v, err = t.walkRows(packet, simulate.WalkOptions{IgnoreRoutes: true})
	}
	if err != nil {
		return nil, err
	}
	if isUnserved(dst, v) {
		v.Outcome, v.Reason = api.OutcomeNoHost, ""
	}
	leavesVPC := v.Outcome == api.OutcomeForwarded || (dst.outside && v.Outcome == api.OutcomeNoRoute)
	choices := fmt.Sprintln(src.forged, src.nextHop, src.holder(), dst.nextHop, dst.holder())
	w := &walk{packet: packet, verdict: actual, choices: choices, tracer: t, TracePath: api.TracePath{
		From: src.traceEndpoint(), To: dst.traceEndpoint(), Packet: simulate.FormatHeader(h), Outcome: v.Outcome, Reason: v.Reason,
		Passes: v.Outcome == api.OutcomeDelivered || v.Outcome == api.OutcomeAnswered || leavesVPC,
		Hops:   truncateHops(t.buildHops(src, dst, v)),
	}}
	if step, _ := t.findStep(v, src.tier, fromPort); translate.IsEarlyDrop(step.Key) {
		return w, t.explainEarlyDrop(w, src, backend)
	}
	target := t.findTarget(dst, v)
	if v.Target().IsValid() {
		w.Target, w.backends = new(target.traceEndpoint()), v.Backends
	}
	if v.Outcome == api.OutcomeDelivered && !t.staysInTier(src, dst) && !v.IsSelfBalanced() || leavesVPC {
		w.Reply, err = t.traceReply(src, target, w)
	}
	return w, cmp.Or(t.checkRows(target), err)
}

// findTarget returns the host that a packet is addressed to after destination NAT.
func (t *tracer) findTarget(dst host, v simulate.Verdict) host {
	if target := v.Target(); target.IsValid() {
		return t.findOwner(target.Addr())
	}
	return dst
}

// isUnserved reports whether a packet to a frontend reached the router, but matched no listener or
// NAT. The router may go on to look for the address on the external network, where no host has it.
func isUnserved(dst host, v simulate.Verdict) bool {
	return dst.frontend != "" && v.Routed && v.Balancer == nil && !v.Target().IsValid() && !v.Replied
}

// explainEarlyDrop finds the cause of a drop before load balancing, by tracing without such rows.
func (t *tracer) explainEarlyDrop(w *walk, src host, backend int) error {
	hop := &w.Hops[len(w.Hops)-1]
	if model.ACLOf(t.graph, t.graph.Get(t.makeID(model.KindTier, w.From.Tier))).Stateless {
		hop.Text = "a stateless tier cannot use the VPC's load balancers and port forwards"
		return nil
	}
	v, err := t.walkRows(w.packet, simulate.WalkOptions{Backend: backend, IgnoreEarlyDrops: true})
	causes := t.buildFilterHops(src, fromPort, v)
	if err != nil || v.Backends == 0 || !slices.ContainsFunc(causes, endsPath) {
		return err
	}
	for i := range causes {
		cause := &causes[i]
		cause.Row, cause.Match = hop.Row, hop.Match
		if endsPath(*cause) {
			cause.Verdict = hop.Verdict
			cause.Text = strings.TrimPrefix(cause.Text+"; dropped before load balancing, because all backends are denied", "; ")
		}
	}
	w.Hops, w.Target, w.backends = causes, new(t.findOwner(v.Target().Addr()).traceEndpoint()), v.Backends
	return nil
}

// checkRows returns an error if a row between a host and the router is missing.
func (t *tracer) checkRows(h host) error {
	tier := t.makeID(model.KindTier, h.tier)
	return cmp.Or(
		t.checkRow(model.VPCID(t.vpc), nbdb.LogicalRouterTable, translate.RouterName(t.vpc)),
		t.checkRow(tier, nbdb.LogicalSwitchTable, translate.SwitchName(t.vpc, h.tier)),
		t.checkRow(tier, nbdb.LogicalRouterPortTable, translate.RouterPortName(t.vpc, h.tier)),
		t.checkRow(tier, nbdb.LogicalSwitchPortTable, translate.SwitchRouterPortName(t.vpc, h.tier)),
		t.checkRow(t.makeID(model.KindAttachment, h.attachment), nbdb.LogicalSwitchPortTable, h.port))
}

// checkGatewayRows is like checkRows for a gateway, which may be nil.
func (t *tracer) checkGatewayRows(g *gateway) error {
	if g == nil {
		return nil
	}
	return cmp.Or(
		t.checkRow(model.NetworkID(g.Spec.Network), nbdb.LogicalSwitchPortTable, translate.LocalnetPortName(g.Spec.Network)),
		t.checkRow(g.Gateway.ID(), nbdb.LogicalRouterPortTable, translate.GatewayPortName(t.vpc, g.name)),
		t.checkRow(g.Gateway.ID(), nbdb.LogicalSwitchPortTable, translate.GatewaySwitchPortName(t.vpc, g.name)))
}

func (t *tracer) checkRow(id model.ID, table, name string) error {
	if id.Name == "" || t.rows[rowName{table, name}] != nil {
		return nil
	}
	return reject.Resource(id, "", fmt.Sprintf("cannot trace: %s %q is missing", table, name), "restore it with ovn-vpc drift --repair")
}

func (t *tracer) walkRows(p match.Packet, opts simulate.WalkOptions) (simulate.Verdict, error) {
	opts.Port = p.Inport
	v, err := t.network.Walk(opts, p)
	if err != nil {
		return v, &api.CorruptError{VPC: t.vpc, Err: fmt.Errorf("tracing: %w", err)}
	}
	return v, nil
}

// traceReply traces the reply to a request, or returns nil if none is expected. A
// tier that tracked the request allows the reply. Other tiers evaluate it as a new packet.
func (t *tracer) traceReply(src, dst host, request *walk) (*api.TraceReply, error) {
	packet, ok := simulate.BuildReply(request.packet)
	if !ok {
		return nil, nil
	}
	sent := packet
	if dst.tier != "" {
		sent, _ = simulate.BuildReply(request.verdict.Packet)
	}
	r := &api.TraceReply{Passes: true}
	for _, side := range []struct {
		tier, requestDirection, replyDirection string
		packet                                 match.Packet
	}{
		{dst.tier, toPort, fromPort, t.sendFromHost(sent, dst)},
		{src.tier, fromPort, toPort, t.sendFromOutside(packet, src.tier)},
	} {
		if side.tier == "" || !r.Passes {
			continue
		}
		toFloatingIP := request.Target != nil && request.backends == 0
		if side.replyDirection == toPort && toFloatingIP && sent.Dst == src.addr {
			return &api.TraceReply{Hops: append(r.Hops, api.TraceHop{Location: routerPrefix + t.vpc, Verdict: verdictRouted,
				Text: "the reply bypasses NAT, because the caller has no SNAT or floating IP"})}, nil
		}
		v, err := t.walkRows(side.packet, simulate.WalkOptions{NextHop: src.nextHop, Holder: src.holder(), IgnoreRoutes: src.outside})
		if err != nil {
			return nil, err
		}
		if v.Reason == simulate.Blackhole && side.replyDirection == toPort {
			return &api.TraceReply{Hops: append(r.Hops, t.buildRouterHop(dst, src, v))}, nil
		}
		hop := api.TraceHop{Location: tierLabel(side.tier), Verdict: string(model.Allow), Text: "established connection"}
		if step, _ := t.findStep(request.verdict, side.tier, side.requestDirection); step.Action != "allow-related" {
			hop.Verdict, hop.Text = string(v.Outcome), v.Reason
			if step, ok := t.findStep(v, side.tier, side.replyDirection); ok {
				hop = buildACLHop(hop.Location, step)
			}
		}
		r.Hops, r.Passes = append(r.Hops, hop), hop.Verdict == string(model.Allow)
	}
	if r.Passes && src.peer != "" && t.findPeer(src.addr) != src.peer {
		return &api.TraceReply{Hops: append(r.Hops, api.TraceHop{Location: routerPrefix + t.vpc, Verdict: string(api.OutcomeDropped),
			Text: "a longer route keeps the reply from crossing the peering"})}, nil
	}
	return r, nil
}
