package reach

import (
	"context"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// If two guests both send, each port takes the other guest's packets for replies, which pass its ingress rules. The
// sender's hypervisor prevents that, but not in every case; see docs/design/opening-packets.md. This file names
// the remaining cases for an expectation that holds only because of ingress rules.

// DescribeExceptions returns a note for a verdict of denied traffic that holds, or "" if no exception applies.
func (p *Policy) DescribeExceptions(ctx context.Context, v api.Verdict) (string, error) {
	ev := newEvaluator(false, worklimit.MeterOf(ctx))
	destinations := p.resolveEndpoint(v.To, Destination).endpoints
	for _, from := range p.resolveEndpoint(v.From, Source).endpoints {
		ev.dropSourceCaches()
		for _, to := range destinations {
			ev.meter.Spend(pairSteps)
			if err := ctx.Err(); err != nil {
				return "", err
			}

			if !p.findExposedTraffic(ev, from, to, v.Protocols.Set).Empty() {
				return fmt.Sprintf("if both guests send, ingress rules do not stop %s; to close that, deny egress from %s to %s",
					p.listExceptions(from, to), v.From, v.To), nil
			}
		}
	}
	return "", ctx.Err()
}

// findExposedTraffic returns the part of some denied traffic that a guest can send, and that the receiver can take for replies.
func (p *Policy) findExposedTraffic(ev *evaluator, from, to *endpoint, denied traffic.Set) traffic.Set {
	if p.callsPublicAddress(from, to) { // any guest behind the address may have sent to the caller
		return withoutICMP(ev.findEgress(from, to).Intersect(denied))
	}

	way := p.findWay(from, to)
	isBetweenGuests := from.leadsToTier() && to.leadsToTier() && (way == wayDirect || way == wayPeering)
	isTracked := to.acl != nil && !to.acl.stateless
	if !isBetweenGuests || !isTracked || !p.canExchange(from, to) || isSameGuest(from, to) {
		return traffic.Set{}
	}

	// The receiver's own packet must have the same protocol. Its port is the sender's source port, which can be any.
	sent := ev.findEgress(from, to).Intersect(denied)
	returned := ev.findEgress(to, from)
	var exposed traffic.Set
	for protocol := range 256 {
		if all := traffic.Protocol(uint8(protocol)); !returned.Intersect(all).Empty() {
			exposed = exposed.Union(sent.Intersect(all))
		}
	}
	return withoutICMP(exposed)
}

// withoutICMP removes ICMP from some traffic, because an echo request is never taken for a reply.
func withoutICMP(s traffic.Set) traffic.Set {
	return s.Minus(traffic.Protocol(traffic.ICMP)).Minus(traffic.Protocol(traffic.ICMPv6))
}

// callsPublicAddress reports whether a guest calls a public address that leads to guests of the VPC.
func (p *Policy) callsPublicAddress(from, to *endpoint) bool {
	front := p.frontends[to.address]
	return from.kind == kindGuest && front != nil && front.Gateway != "" && len(front.targets) > 0
}

// findEgress returns the traffic that the egress rules of one endpoint allow to any address of another.
func (ev *evaluator) findEgress(from, to *endpoint) (allowed traffic.Set) {
	product := ev.buildProduct(ev.connect(from, to))
	for _, f := range product.listFlows(func(o outcome) bool { return o.egress.isAllowed() }) {
		allowed = allowed.Union(f.traffic)
	}
	return allowed
}

// listExceptions names the packets between two endpoints that the sender's hypervisor does not judge.
func (p *Policy) listExceptions(from, to *endpoint) string {
	if p.callsPublicAddress(from, to) {
		return "calls to public addresses"
	}
	if from.acl != nil && from.acl.stateless {
		return "a sender in a stateless tier"
	}
	isRouted := !sharesTier(from, to)
	if isRouted && (p.isCentralized(from) || p.isCentralized(to)) {
		return "the routed packets of a centralized VPC"
	}

	cases := []string{"connections that an earlier rule allowed", "crafted TCP or ICMP packets", "addresses other than the guests' own"}
	if from.kind == kindPeer || to.kind == kindPeer {
		cases = append(cases, "guests with an egress bandwidth limit")
	}
	return strings.Join(append(cases, "or any packet before OVN 24.03"), ", ")
}

// isCentralized reports whether the VPC of an endpoint is known to route on one chassis.
func (p *Policy) isCentralized(e *endpoint) bool {
	owner := p
	if e.kind == kindPeer {
		if e.peer.policy == nil || e.peer.redacted {
			return false
		}
		owner = e.peer.policy
	}

	vpc := owner.resources.Get(model.VPCID(owner.vpc))
	return vpc != nil && !vpc.Spec.(*model.VPCSpec).IsDistributed()
}
