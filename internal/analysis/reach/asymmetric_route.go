package reach

import (
	"fmt"
	"slices"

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
// because that endpoint is an address behind a next hop. The next hops themselves have routes of their own.
func (p *Policy) takesDetour(guests, remote *endpoint) bool {
	hops := p.listNextHopsTo(remote)
	if len(hops) == 0 {
		return false
	}

	others := guests.dstAddrs.addrs
	for _, hop := range hops {
		if guests.label == (api.Endpoint{Kind: api.EndpointAttachment, Name: hop.name}) {
			return false
		}
		others = iputil.Subtract(others, newHostSpace(hop.listAddresses()...).addrs)
	}

	// With allowedAddresses, a guest can also send from an address outside its tier.
	isInTier := !guests.address.IsValid() || p.newAddressEndpoint(guests.address).guest.tier == guests.guest.tier
	return isInTier && !iputil.IsEmpty(others)
}

// listNextHopsTo returns the enabled next hops of the Route that leads to an endpoint, if that is a single address.
func (p *Policy) listNextHopsTo(e *endpoint) []*guest {
	entry, _ := p.table.Lookup(e.address)
	if entry.Type != model.RouteNextHop {
		return nil
	}
	hops, _ := p.listNextHops(entry.Owner)
	return hops
}

// hasDirectRoute reports whether DHCP tells guests to send their packets for an address straight to its next hop.
func (p *Policy) hasDirectRoute(guests, remote *endpoint) bool {
	for _, router := range p.listAnnouncedRouters(guests, remote.dstAddrs.addrs) {
		hasAddress := func(hop *guest) bool { return slices.Contains(hop.listAddresses(), router.address) }
		if slices.ContainsFunc(p.listNextHopsTo(remote), hasAddress) {
			return true
		}
	}
	return false
}

// verifyAsymmetric adds the violations of allowed traffic between two endpoints for which isAsymmetric is true.
func (p *Policy) verifyAsymmetric(v *verdict, from, to *endpoint, wanted traffic.Set) {
	src, dst := v.ev.connect(from, to)
	blocked := v.ev.findViolations(src, dst, wanted, true)
	v.addViolations(blocked)

	handshakes := wanted.Intersect(listHandshakes())
	if handshakes.Empty() || !v.needsReplies(blocked) {
		return
	}

	switch {
	case p.hasDirectRoute(from, to), p.hasDirectRoute(to, from):
		// Neither direction passes the router.
	case !from.acl.stateless:
		problem := fmt.Sprintf("the next hop is in tier %s too, so the tier's stateful ACL sees only one direction of a connection, "+
			"which then stalls: give the next hop a tier of its own, or name only the next hop", from.guest.tier)
		v.addProblem(problem, api.PacketSet{Traffic: handshakes, From: from.srcAddrs.addrs, To: to.dstAddrs.addrs})
	case !to.dstAddrs.routed:
		// The requests have taken the switch, so the replies pass the router and the stateless ACL.
		v.addViolations(v.ev.findUnanswered(from, to, wanted))
	}
}
