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

// This file traces one packet between two hosts. Each function narrows the choices, and calls the next:
//
//	tracePacket   rules out a packet that nobody can send, and hands one for another VPC to peer.go or neighbor.go
//	traceInVPC    tries each backend of a load balancer, and each holder of a tier route's next hop
//	tracePath     has the simulator walk the request, and builds the path
//	traceReply    does the same for the reply (reply.go)
//
// A holder is an attachment that answers for a virtual IP. A forger is a guest that sends from an address which
// is not its own. A tier route leads the internet traffic of some tiers through an appliance (tier_route.go).

// The directions of ACL rows.
const (
	fromPort = "from-lport" // the packet leaves a port: egress
	toPort   = "to-lport"   // the packet arrives at a port: ingress
)

// walk is a traced path with the details that reports omit.
type walk struct {
	api.TracePath
	packet   match.Packet
	verdict  simulate.Verdict // what OVN does with packet; a path to "outside" differs, see tracePath
	backends int              // number of alternatives, if the packet is addressed to a VIP
	choices  string           // the assumed forger, next hops and holders; keeps such alternatives from being merged

	tracer   *tracer // nil if the path was not walked over the rows of one VPC
	noSender bool    // no enabled guest of the peer has the source address
	halves   []*walk // between two VPCs: the path in the sender's VPC and, if that passes, in the receiver's

	isAnnounced bool // the packet follows a route from DHCP, and not the direct path; see dhcp.go
}

// isBlocked reports whether the packet is known not to arrive.
func (w *walk) isBlocked() bool { return !w.Passes && w.Outcome != api.OutcomeUnknown }

// listParts returns the part of the path in each VPC.
func (w *walk) listParts() []*walk {
	if w.halves == nil {
		return []*walk{w}
	}
	return w.halves
}

// signature is equal for walks of the same header that match the same rows. The report shows only one of them.
func (w *walk) signature() string {
	text := fmt.Sprintln(w.Packet, w.From.Tier, w.To.Tier, w.To.Resource, w.Outcome, w.Reason, w.choices, w.Target)
	for _, h := range w.AllHops() {
		// Members can match the same row, although their security groups differ.
		if w.isAtAttachment(h) {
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

// isAtAttachment reports whether a hop shows the security groups of the sender or the receiver.
func (w *walk) isAtAttachment(h api.TraceHop) bool {
	for _, part := range w.listParts() {
		receiver := cmp.Or(part.Target, &part.To)
		if h.Location == attachmentPrefix+part.From.Attachment || h.Location == attachmentPrefix+receiver.Attachment {
			return true
		}
	}
	return false
}

// tracePacket returns the paths of one packet: one for each backend if it is balanced, and for each
// attachment that may hold the next hop of a tier route.
func (t *tracer) tracePacket(src, dst host, h traffic.Packet) ([]*walk, error) {
	switch {
	case src.kind == hostUnassigned || src.kind == hostUnheld:
		reason := fmt.Sprintf("no attachment in tier %s has the source address %s", src.tier, src.addr)
		return []*walk{t.newUnsentWalk(src, dst, h, reason)}, nil
	case src.kind == hostResolverLink:
		return []*walk{t.newUnsentWalk(src, dst, h, reach.ResolverSourceLoss)}, nil
	case src.kind == hostPeer || dst.kind == hostPeer:
		return t.traceAcrossPeering(src, dst, h)
	case src.kind == hostExternal && len(t.gateways) == 0:
		return []*walk{t.newUnsentWalk(src, dst, h, reach.DescribeNoPath(src.addr))}, nil
	case t.neighbor != nil:
		return t.traceToNeighbor(src, dst, h)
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

// omitBlockedForgeries removes the paths of forged packets that reach no other host. Nobody relies on such a packet.
func omitBlockedForgeries(walks []*walk) []*walk {
	return slices.DeleteFunc(walks, func(w *walk) bool {
		// OVN returns a packet that it balances to its own source to the port that sent it.
		isLost := w.isBlocked() || w.verdict.IsSelfBalanced()
		return w.From.Forged && isLost
	})
}

// traceInVPC is like tracePacket, but stops at the boundary of the VPC.
func (t *tracer) traceInVPC(src, dst host, h traffic.Packet) ([]*walk, error) {
	gateway := cmp.Or(t.findEntry(src, dst), dst.gateway)
	if err := cmp.Or(t.checkRows(src), t.checkRows(dst), t.checkResolverRows(dst), t.checkGatewayRows(gateway)); err != nil {
		return nil, err
	}

	var walks []*walk
	// The first walk reveals the number of backends.
	for backend := 0; backend == 0 || backend < walks[0].backends; backend++ {
		alternatives, err := t.splitByNextHop(src, dst, h, backend)
		if err != nil {
			return nil, err
		}
		for _, to := range alternatives {
			w, err := t.tracePath(src, to, h, backend)
			if err != nil {
				return nil, err
			}
			t.chassis.setChassis(w)
			walks = append(walks, w)
		}
	}
	return walks, nil
}

// walkRequest walks a packet along the next hops, and to the holders, that its hosts select.
func (t *tracer) walkRequest(src, dst host, p match.Packet, backend int) (simulate.Verdict, error) {
	return t.walkRows(p, simulate.WalkOptions{
		// The router's own replies take the route to the source.
		NextHop:      cmp.Or(dst.nextHop, src.nextHop),
		Holder:       dst.holder(),
		SourceHolder: src.holder(),
		Backend:      backend,
	})
}

// tracePath traces one packet and its reply. backend selects a load balancer's backend by index.
func (t *tracer) tracePath(src, dst host, h traffic.Packet, backend int) (*walk, error) {
	packet := t.buildPacket(src, dst, h)
	withRoutes, err := t.walkRequest(src, dst, packet, backend)
	if err != nil {
		return nil, err
	}

	// shown is the verdict that the report shows. If the user wrote "outside", dst is only a sample address, and
	// the question is what the rules allow, with or without a gateway. A second walk therefore ignores the routes.
	// withRoutes stays unchanged for the comparison with ovn-trace, which always follows them.
	shown := withRoutes
	isToOutside := dst.kind == hostOutsideSample
	if isToOutside {
		shown, err = t.walkRows(packet, simulate.WalkOptions{IgnoreRoutes: true})
		if err != nil {
			return nil, err
		}
	}

	if t.dropsBeforeNextHop(dst.reroutedTo, shown) {
		shown, err = t.walkRows(packet, simulate.WalkOptions{KeepLocalPackets: true})
		if err != nil {
			return nil, err
		}
	}

	// The simulator knows only ports. Correct its outcome where the resources say more.
	if isUnserved(dst, shown) || isUnheld(dst, shown) {
		shown.Outcome = api.OutcomeNoHost
		shown.Reason = ""
	}
	if shown.Rerouted && shown.Outcome == api.OutcomeDelivered {
		shown.Outcome = api.OutcomeForwarded // the port belongs to a tier route's next hop, not to dst
	}

	// A packet to outside is walked without routes, so "no route" means that the rules have let it out.
	isAllowedOut := isToOutside && shown.Outcome == api.OutcomeNoRoute
	travelsOn := shown.Outcome == api.OutcomeForwarded || isAllowedOut // beyond the end of this path
	w := &walk{
		TracePath: api.TracePath{
			From:    src.traceEndpoint(),
			To:      dst.traceEndpoint(),
			Packet:  simulate.FormatHeader(h),
			Passes:  shown.Outcome == api.OutcomeDelivered || shown.Outcome == api.OutcomeAnswered || travelsOn,
			Outcome: shown.Outcome,
			Reason:  shown.Reason,
			Hops:    t.formatHops(src, dst, shown),
		},
		packet:  packet,
		verdict: withRoutes,
		choices: fmt.Sprintln(src.forger(), src.nextHop, src.holder(), dst.nextHop, dst.holder()),
		tracer:  t,
	}

	if step := t.findTierStep(shown, src.tier, fromPort); step != nil && translate.IsEarlyDrop(step.Key) {
		if err := t.explainEarlyDrop(w, src, backend); err != nil {
			return nil, err
		}
		return w, nil
	}

	target := t.findTarget(dst, shown)
	if err := t.checkRows(target); err != nil {
		return nil, err
	}
	hasDestinationNAT := shown.Target().IsValid()
	if hasDestinationNAT || isRerouted(dst, shown) {
		w.Target = new(target.traceEndpoint())
		w.backends = shown.Backends
	}

	// Only a reply that is routed can meet a stateless ACL.
	isRoutedToGuest := shown.Outcome == api.OutcomeDelivered && !t.staysInTier(src, dst) && !shown.IsSelfBalanced()
	if isRoutedToGuest || travelsOn {
		w.Reply, err = t.traceReply(src, target, dst.gateway, w)
		if err != nil {
			return nil, err
		}
	}
	return w, nil
}

// findTarget returns the host that a packet is addressed to after destination NAT, or the next hop that gets
// the packet in place of that host.
func (t *tracer) findTarget(dst host, v simulate.Verdict) host {
	switch target := v.Target(); {
	case isRerouted(dst, v):
		hop := *dst.reroutedTo
		hop.addr = cmp.Or(target.Addr(), dst.addr)
		return hop
	case !target.IsValid():
		return dst
	case dst.frontend.target != nil && dst.frontend.target.addr == target.Addr():
		return *dst.frontend.target // the floating IP leads to a virtual IP, and this is its assumed holder
	default:
		return t.findOwner(target.Addr())
	}
}

// isRerouted reports whether a packet takes a tier route to dst.reroutedTo.
func isRerouted(dst host, v simulate.Verdict) bool { return dst.reroutedTo != nil && v.Rerouted }

// isUnserved reports whether a packet to a frontend reached the router, but matched no listener or
// NAT. The router may go on to look for the address on the external network, where no host has it.
func isUnserved(dst host, v simulate.Verdict) bool {
	if findTierRoutePolicy(v) != nil {
		return false
	}
	return dst.kind == hostFrontend && v.Routed && v.Balancer == nil && !v.Target().IsValid() && !v.Replied
}

// isUnheld reports whether a packet to a virtual IP without attachments was delivered. The switch
// offers a frame for an unknown MAC to the guests without port security, but the address is not theirs.
func isUnheld(dst host, v simulate.Verdict) bool {
	return dst.kind == hostUnheld && v.Outcome == api.OutcomeDelivered && !v.Rerouted
}

// explainEarlyDrop replaces the hops of a packet that an early drop has stopped. An early drop is a row that
// drops a call to a service before load balancing, for example because the client's egress rules deny all
// backends. The row does not name those rules, so a second walk without early drops finds them.
func (t *tracer) explainEarlyDrop(w *walk, src host, backend int) error {
	hop := &w.Hops[len(w.Hops)-1]
	if model.ACLOf(t.graph, t.graph.Get(t.makeID(model.KindTier, w.From.Tier))).Stateless {
		hop.Text = "a stateless tier cannot use the VPC's load balancers and port forwards"
		return nil
	}

	v, err := t.walkRows(w.packet, simulate.WalkOptions{Backend: backend, IgnoreEarlyDrops: true})
	if err != nil {
		return err
	}
	causes := t.formatFilterHops(src, fromPort, t.findTierStep(v, src.tier, fromPort))
	if v.Backends == 0 || !slices.ContainsFunc(causes, endsPath) {
		return nil // no rule is the cause, so the row's own description stays
	}

	// The hops name the rules that are the cause, but the row that OVN really applies.
	for i := range causes {
		cause := &causes[i]
		cause.Row = hop.Row
		cause.Match = hop.Match
		if endsPath(*cause) {
			cause.Verdict = hop.Verdict
			cause.Text = strings.TrimPrefix(cause.Text+"; dropped before load balancing, because all backends are denied", "; ")
		}
	}

	w.Hops = causes
	w.Target = new(t.findOwner(v.Target().Addr()).traceEndpoint())
	w.backends = v.Backends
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
		t.checkRow(t.makeID(model.KindAttachment, h.guest.attachment), nbdb.LogicalSwitchPortTable, h.guest.port))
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

// checkRow returns an error if a row of the resource id is missing. An id without a name, such as the tier
// of an external host, needs no row.
func (t *tracer) checkRow(id model.ID, table, name string) error {
	if id.Name == "" || t.rows[rowName{table, name}] != nil {
		return nil
	}
	return reject.Resource(id, "", fmt.Sprintf("cannot trace: %s %q is missing", table, name), "restore it with ovn-vpc drift --repair")
}

// walkRows runs the simulator on a packet that enters OVN at p.Inport.
func (t *tracer) walkRows(p match.Packet, opts simulate.WalkOptions) (simulate.Verdict, error) {
	opts.Port = p.Inport
	v, err := t.network.Walk(opts, p)
	if err != nil {
		return simulate.Verdict{}, rejectUnsupportedRow(t.vpc, err)
	}
	return v, nil
}

// rejectUnsupportedRow returns the error for a row that the simulator cannot evaluate. Such a row
// may be valid in OVN, so it is no sign of corrupt data.
func rejectUnsupportedRow(vpc string, err error) error {
	return reject.Resource(model.VPCID(vpc), "", "cannot trace: "+err.Error(),
		"check the row with ovn-vpc drift, or use ovn-trace")
}
