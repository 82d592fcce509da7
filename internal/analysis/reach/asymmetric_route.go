package reach

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file verifies allowed traffic between a guest and an address behind a next hop in the guest's own tier.
// Only one direction of such a connection passes the router, and thus the tier's ACL:
//
//	guest --> router --> next hop
//	guest <--switch----- next hop

// isAsymmetric reports whether either the requests or the replies between two endpoints pass the router, but not both.
func (p *Policy) isAsymmetric(from, to *endpoint) bool {
	return sharesTier(from, to) && (p.takesDetour(from, to) || p.takesDetour(to, from))
}

// takesDetour reports whether guests of a tier send their packets for another endpoint of that tier to the router,
// because that endpoint is an address behind a next hop.
func (p *Policy) takesDetour(guests, remote *endpoint) bool {
	route, _ := p.table.Lookup(remote.address)
	isInTier := !guests.address.IsValid() || p.newAddressEndpoint(guests.address).guest.tier == guests.guest.tier
	if route.Type != model.RouteNextHop || !isInTier {
		return false
	}

	// The next hops have routes of their own, and DHCP can announce such a route to the other guests.
	others := guests.dstAddrs.addrs
	hops, _ := p.listNextHops(route.Owner)
	for _, hop := range hops {
		if guests.label == (api.Endpoint{Kind: api.EndpointAttachment, Name: hop.name}) {
			return false
		}
		others = iputil.Subtract(others, newHostSpace(hop.listAddresses()...).addrs)
	}
	return !iputil.IsEmpty(others) && len(p.listAnnouncedRouters(guests, remote.dstAddrs.addrs)) == 0
}

// verifyAsymmetric adds the violations of allowed traffic between two endpoints for which isAsymmetric is true.
func (v *verdict) verifyAsymmetric(from, to *endpoint, wanted traffic.Set) {
	src, dst := v.ev.connect(from, to)
	blocked := v.ev.findViolations(src, dst, wanted, true)
	v.addViolations(blocked)

	handshakes := wanted.Intersect(listHandshakes())
	if handshakes.Empty() || !v.needsReplies(blocked) {
		return
	}

	if !from.acl.stateless {
		problem := fmt.Sprintf("the next hop is in tier %s too, so the tier's stateful ACL sees only one direction of a connection, "+
			"which then stalls: give the next hop a tier of its own", from.guest.tier)
		v.addProblem(problem, api.PacketSet{Traffic: handshakes, From: from.srcAddrs.addrs, To: to.dstAddrs.addrs})
		return
	}

	// A stateless ACL filters the direction that passes the router. If that is not the requests, it is the replies.
	if !to.dstAddrs.routed {
		v.addViolations(v.ev.findUnanswered(from, to, wanted))
	}
}
