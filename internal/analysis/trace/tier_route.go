package trace

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A tier route is a Route with tiers. It sends all traffic between those tiers and the public gateway through
// a next hop, such as the firewall fw-1. In OVN, it is a set of router policies that reroute or drop packets.
//
// The rows do not say what fw-1 does with a packet. The way from app-1 to the internet is therefore two paths:
//
//	path 1   app-1 --> router --> fw-1      ends as "forwarded", with fw-1 as its Target
//	path 2   fw-1  --> router --> gateway   fw-1 keeps the source address of app-1, so it counts as a forger
//
// A tier route changes three steps of a trace, and this file has one function for each:
//
//  1. Before the request is traced, splitByNextHop finds out that fw-1 will get the packet.
//  2. When the hops are formatted, formatTierRouteHop describes what the router did.
//  3. When the reply is traced, finishReplyAtTierRoute checks that the route leads it back to the sender.

// findTierRoutePolicy returns the policy with which a tier route reroutes or drops a packet, or nil.
func findTierRoutePolicy(v simulate.Verdict) *simulate.PolicyStep {
	for _, s := range simulate.StepsOf[*simulate.PolicyStep](v) {
		if _, ok := translate.TierRouteOf(s.Key); ok {
			return s
		}
	}
	return nil
}

// splitByNextHop returns the destinations that traceInVPC must trace for a packet. That is just dst, unless a
// tier route reroutes the packet. Then it is a copy of dst with the next hop in reroutedTo. If the next hop is
// a virtual IP that fw-1 or fw-2 may hold, there is one copy for each of them.
func (t *tracer) splitByNextHop(src, dst host, h traffic.Packet, backend int) ([]host, error) {
	// Whether the route applies depends on the sender and on NAT, so a trial walk has to find out.
	packet := t.buildPacket(src, dst, h)
	v, err := t.walkRequest(src, dst, packet, backend)
	if err != nil {
		return nil, err
	}

	// If the router answered the packet itself, Rerouted is about that answer, not about the request.
	if !v.Rerouted || v.Replied {
		return []host{dst}, nil
	}

	receivers, err := t.resolveDestination(v.NextHop)
	if err != nil {
		return nil, err
	}

	// A path to "outside" ignores routes, so it would look the same for all holders. The comparison with
	// ovn-trace does follow the route, and needs one of them.
	// A packet that the router drops has only one path too.
	if dst.kind == hostOutsideSample || t.dropsBeforeNextHop(&receivers[0], v) {
		receivers = receivers[:1]
	}

	var copies []host
	for _, receiver := range receivers {
		dst.reroutedTo = &receiver
		copies = append(copies, dst)
	}
	return copies, nil
}

// dropsBeforeNextHop reports whether the router drops a packet for its own address, although a tier route takes it.
// Only a next hop whose MAC ovn-northd knows overrides that drop (ovn-northd(8), ARP/ND Resolution). OVN 23.03
// knows the MAC of a virtual IP's holder, but later versions learn it. nextHop may be nil.
func (t *tracer) dropsBeforeNextHop(nextHop *host, v simulate.Verdict) bool {
	return v.IsForRouter && nextHop != nil && nextHop.virtualIP != "" && t.canMark
}

// formatTierRouteHop returns the router's hop for a request or a reply that matches the policy of a tier route.
// The hop names the next hop, or says why the packet is dropped. The caller fills in the chassis.
func (t *tracer) formatTierRouteHop(policy *simulate.PolicyStep, v simulate.Verdict) api.TraceHop {
	hop := api.TraceHop{
		Location: routerPrefix + t.vpc,
		Verdict:  string(model.Deny),
		Text:     translate.DescribePolicy(policy.Key),
		Row:      policy.UUID,
		Match:    policy.Match,
	}

	name, _ := translate.TierRouteOf(policy.Key)
	route := t.graph.Get(t.makeID(model.KindRoute, name))
	switch {
	case v.Rerouted:
		hop.Verdict = verdictRouted
		hop.Text += ": next hop " + v.NextHop.String()
	case route == nil:
		// The row is left over from a Route that no longer exists, so no spec can explain the drop.
	case route.Spec.(*model.RouteSpec).Blackhole:
		hop.Text += ": it is a blackhole"
	default:
		hop.Text += ": its next hop gets no packets with this source address"
	}
	return hop
}

// finishReplyAtTierRoute returns the reply r with its last hops, after traceReply has found that a tier route takes
// it. src has sent the request. request and reply are the simulator's verdicts on the two packets.
//
// On path 2 above, the reply from the internet is addressed to app-1, but the route delivers it to fw-1.
// The reply passes if the rules let it in, because fw-1 has sent the request. If another guest had forged the
// address of app-1, the reply would still go to fw-1, and that guest would never see it.
func (t *tracer) finishReplyAtTierRoute(r *api.TraceReply, src host, request, reply simulate.Verdict) (*api.TraceReply, error) {
	hop := t.formatTierRouteHop(findTierRoutePolicy(reply), reply)
	if !reply.Rerouted { // the policy drops the reply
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

	// The reply arrives at the sender's tier, whose rules have the last word.
	hop.Chassis = t.chassis.locateRouter(r.Hops)
	r.Hops = append(r.Hops, hop)
	return extendReply(r, t.formatReplyHop(src, toPort, request, reply)), nil
}
