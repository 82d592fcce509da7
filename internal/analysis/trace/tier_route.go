package trace

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Whether a tier route takes a packet depends on the sender and on NAT, so only a walk over the rows
// can tell. The path then ends at the route's next hop, which is the path's Target:
//
//	app-1 --> router --> fw-1     the path of app-1's packet: forwarded to fw-1
//	fw-1  --> router --> gateway  another path, on which fw-1 "forges" the address of app-1
//
// The reply of each path returns to its own sender, so the two replies pass fw-1 as well.

// findTierRoutePolicy returns the policy with which a tier route reroutes or drops a packet, or nil.
func findTierRoutePolicy(v simulate.Verdict) *simulate.PolicyStep {
	for _, s := range simulate.StepsOf[*simulate.PolicyStep](v) {
		if _, ok := translate.TierRouteOf(s.Key); ok {
			return s
		}
	}
	return nil
}

// listTierRouteHops returns the attachments that are, or may hold, the next hop of a tier route.
func (t *tracer) listTierRouteHops() (attachments []string) {
	for _, r := range model.ListTierRoutes(t.graph, t.vpc) {
		spec := r.Spec.(*model.RouteSpec)
		hosts, _ := t.resolveNextHops(r, spec.Destination.Addr()) // a missing next hop is no attachment
		for _, h := range hosts {
			if h.kind == hostGuest {
				attachments = append(attachments, h.guest.attachment)
			}
		}
	}
	return attachments
}

// isReroutedFromGateway reports whether a next hop gets a packet that has the public gateway's address as its source.
func (t *tracer) isReroutedFromGateway(w *walk) bool {
	gateway := model.PublicGateway(t.graph, t.vpc)
	return gateway != nil && w.IsForwardedToNextHop() && w.verdict.Packet.Src == gateway.Spec.(*model.GatewaySpec).Address(model.IPv4)
}

// splitByNextHop returns one copy of dst for each attachment that may hold the next hop of the tier route that
// takes a packet. It returns dst as it is if there is no such route.
func (t *tracer) splitByNextHop(src, dst host, h traffic.Packet, backend int) ([]host, error) {
	v, err := t.walkRequest(src, dst, t.buildPacket(src, dst, h), backend)
	if err != nil {
		return nil, err
	}
	if !v.Rerouted || v.Replied {
		return []host{dst}, nil
	}
	hops, err := t.resolveDestination(v.NextHop)
	if err != nil {
		return nil, err
	}
	if dst.kind == hostOutsideSample {
		hops = hops[:1] // only the cross-check follows the route
	}
	var copies []host
	for _, hop := range hops {
		dst.reroutedTo = &hop
		copies = append(copies, dst)
	}
	return copies, nil
}

// formatTierRouteHop describes what a tier route does with a packet. The hop has no chassis.
func (t *tracer) formatTierRouteHop(policy *simulate.PolicyStep, v simulate.Verdict) api.TraceHop {
	hop := api.TraceHop{
		Location: routerPrefix + t.vpc,
		Verdict:  string(model.Deny),
		Text:     translate.DescribePolicy(policy.Key),
		Row:      policy.UUID,
		Match:    policy.Match,
	}
	name, _ := translate.TierRouteOf(policy.Key)
	route := t.graph.Get(t.makeID(model.KindRoute, name)) // nil if the row is an orphan
	switch {
	case v.Rerouted:
		hop.Verdict = verdictRouted
		hop.Text += ": next hop " + v.NextHop.String()
	case route == nil:
	case route.Spec.(*model.RouteSpec).Blackhole:
		hop.Text += ": it is a blackhole"
	default:
		hop.Text += ": its next hop gets no packets with this source address"
	}
	return hop
}

// describeAbsentNextHop explains why the router finds no port for a next hop.
func describeAbsentNextHop(hop host) string {
	switch hop.kind {
	case hostGuest:
		return "attachment " + hop.guest.attachment + " is disabled"
	case hostUnheld:
		return "virtual IP " + hop.virtualIP + " has no attachments"
	default:
		return "no attachment has that address"
	}
}

// finishReplyAtTierRoute completes a reply that a tier route takes. The reply arrives only if the
// route's next hop is src, the sender of the request.
func (t *tracer) finishReplyAtTierRoute(r *api.TraceReply, src host, request, reply simulate.Verdict) (*api.TraceReply, error) {
	hop := t.formatTierRouteHop(findTierRoutePolicy(reply), reply)
	if !reply.Rerouted {
		return t.stopReply(r, hop), nil
	}
	receivers, err := t.resolveDestination(reply.NextHop)
	if err != nil {
		return nil, err
	}
	isSender := func(h host) bool { return h.kind == hostGuest && h.guest.port == src.guest.port }
	if !slices.ContainsFunc(receivers, isSender) {
		hop.Text += ", which did not send the request"
		return t.stopReply(r, hop), nil
	}
	hop.Chassis = t.chassis.locateRouter(r.Hops)
	r.Hops = append(r.Hops, hop)
	t.addReplyHop(r, src, toPort, request, reply)
	return r, nil
}
