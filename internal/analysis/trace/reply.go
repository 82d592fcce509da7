package trace

import (
	"cmp"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file traces the reply to a request that has passed; tracePath calls it. The client has sent the request,
// and the server has received it. The simulator keeps no connection state, so it cannot undo the request's NAT.
// The reply is therefore walked in two parts, each with the addresses that it has there:
//
//	server --> server's tier --> router      the reply as the server sends it
//	router --> client's tier --> client      the reply as the client receives it
//
// A host that is in no tier, such as one on the internet or in a peer VPC, has no such part.

// requiresReply reports whether a path is of no use without its reply, because the protocol has a handshake.
// A forger does not expect a reply, so its path says nothing about the connections of the address's regular user.
func requiresReply(w *walk, h traffic.Packet) bool {
	return reach.HasHandshake(h.Protocol) && !w.From.Forged
}

// traceReply traces the reply to a request, or returns nil if none is expected.
// g is the gateway that has or leads to the address that the client has called, or nil.
func (t *tracer) traceReply(client, server host, g *gateway, request *walk) (*api.TraceReply, error) {
	received, ok := simulate.BuildReply(request.packet)
	if !ok {
		return nil, nil
	}

	if hop, isLost := t.findReplyLossAtAnnouncedHop(server, request.verdict.Packet.Src); isLost {
		return &api.TraceReply{Hops: []api.TraceHop{hop}}, nil
	}

	// The reply leaves the server's tier.
	r := &api.TraceReply{Passes: true}
	sent := received
	var routing simulate.Verdict // shows where the router sends the reply
	var err error
	if server.tier != "" {
		sent, _ = simulate.BuildReply(request.verdict.Packet) // NAT keeps the protocol, so there is a reply
		routing, err = t.walkReply(t.sendFromHost(sent, server), client)
		if err != nil {
			return nil, err
		}
		r = extendReply(r, t.formatReplyHop(server, fromPort, request.verdict, routing))
	}

	// A firewall that forwards the packet of app-1 keeps its source address, so it counts as forging that address.
	// It gets the reply only if a tier route (tier_route.go) diverts the packets from the gateway to app-1.
	// To find that out, walk the reply from the gateway.
	hasSourceNAT := sent.Dst != client.addr
	returnsThroughGateway := g != nil && (server.tier == "" || hasSourceNAT)
	if client.isForged() && returnsThroughGateway {
		routing, err = t.walkReply(t.sendFromGateway(received, g), client)
		if err != nil {
			return nil, err
		}
	}

	if !r.Passes {
		return r, nil // the server's tier has stopped the reply
	}

	// The reply is at the router. Its further way depends on the client.
	calledFloatingIP := request.verdict.Target().IsValid() && request.backends == 0 // translated, but not balanced
	switch {
	case findTierRoutePolicy(routing) != nil:
		return t.finishReplyAtTierRoute(r, client, request.verdict, routing)

	case client.isForged():
		return t.stopReply(r, api.TraceHop{
			Verdict: verdictRouted,
			Text:    "the reply does not return to a guest that forged its address",
		}), nil

	case client.tier != "" && calledFloatingIP && !hasSourceNAT:
		// The client discards the reply, because it comes from the server's private address, which was not called.
		return t.stopReply(r, api.TraceHop{
			Verdict: verdictRouted,
			Text:    "the reply bypasses NAT, because the caller has no SNAT or floating IP",
		}), nil

	case client.tier != "":
		return t.finishReplyInTier(r, client, server, request.verdict, received)

	case client.kind == hostPeer && t.findPeer(client.addr) != client.peer.vpc:
		return t.stopReply(r, api.TraceHop{
			Verdict: string(api.OutcomeDropped),
			Text:    "a longer route keeps the reply from crossing the peering",
		}), nil

	case client.kind == hostExternal && t.table.ExplainDeadEnd(client.addr) != "":
		return t.stopReply(r, api.TraceHop{Verdict: string(api.OutcomeNoHost), Text: t.table.ExplainDeadEnd(client.addr)}), nil
	}
	return r, nil // the reply leaves the VPC
}

// finishReplyInTier returns r with its last hop, for the way from the router into the client's tier.
func (t *tracer) finishReplyInTier(
	r *api.TraceReply, client, server host, request simulate.Verdict, received match.Packet,
) (*api.TraceReply, error) {
	frame := t.sendFromOutside(received, client.tier) // starts at the router, wherever the server is
	if server.isResolver() {
		frame = t.sendFromResolver(received)
	}
	v, err := t.walkReply(frame, client)
	if err != nil {
		return nil, err
	}

	// Router policies match the input port, and only the DNS resolver's frame enters the router at its real port.
	isDroppedByPolicy := server.isResolver() && findDroppingPolicy(v) != nil
	if v.Reason == simulate.Blackhole || v.Outcome == api.OutcomeNoRoute || isDroppedByPolicy {
		return t.stopReply(r, t.newHopFormatter(server, client, v).formatRouterHop()), nil
	}
	return extendReply(r, t.formatReplyHop(client, toPort, request, v)), nil
}

// walkReply runs the simulator on a reply. Where several guests could get the reply, it selects the client.
func (t *tracer) walkReply(frame match.Packet, client host) (simulate.Verdict, error) {
	return t.walkRows(frame, simulate.WalkOptions{
		NextHop:      client.nextHop,
		Holder:       cmp.Or(client.holder(), client.forger()), // a forger may hold the next hop of a tier route
		IgnoreRoutes: client.kind == hostOutsideSample,         // the endpoint "outside" asks only about the rules
	})
}

// formatReplyHop returns the hop for a reply that leaves (fromPort) or enters (toPort) a host's tier. A
// tier that tracked the request allows the reply. Other tiers evaluate it as a new packet.
func (t *tracer) formatReplyHop(h host, direction string, request, reply simulate.Verdict) api.TraceHop {
	requestDirection := fromPort
	if direction == fromPort {
		requestDirection = toPort
	}
	requestStep := t.findTierStep(request, h.tier, requestDirection)
	replyStep := t.findTierStep(reply, h.tier, direction)

	hop := api.TraceHop{Location: tierLabel(h.tier)}
	switch {
	case requestStep != nil && requestStep.Action == nbdb.ACLActionAllowRelated:
		hop.Verdict = string(model.Allow)
		hop.Text = "established connection"
	case replyStep != nil:
		hop = formatACLRow(hop.Location, replyStep.MatchedRow)
	default: // the reply ended before the tier's ACL
		hop.Verdict = string(reply.Outcome)
		hop.Text = reply.Reason
	}

	hop.Chassis = t.chassis.attachments[h.guest.attachment]
	return hop
}

// extendReply returns a reply with the hops of r and the hop of a tier. It passes if that tier allows it.
func extendReply(r *api.TraceReply, hop api.TraceHop) *api.TraceReply {
	return &api.TraceReply{Hops: append(r.Hops, hop), Passes: hop.Verdict == string(model.Allow)}
}

// stopReply returns a reply that fails after the hops of r, with the given hop at the router.
func (t *tracer) stopReply(r *api.TraceReply, hop api.TraceHop) *api.TraceReply {
	hop.Location = routerPrefix + t.vpc
	hop.Chassis = t.chassis.locateRouter(r.Hops)
	return &api.TraceReply{Hops: append(r.Hops, hop)}
}
