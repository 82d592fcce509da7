package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file models static routes. Suppose that a Route leads 10.8.0.0/24 to the attachment vpn-1. Packets for
// that prefix pass the rules of vpn-1, so reports show them as traffic to vpn-1. The endpoints of vpn-1 and of
// its class each get a "routed counterpart": an endpoint with the same name and rules, but with 10.8.0.0/24
// as its addresses. (The class of vpn-1 is the part of its tier that has the same security groups.)
//
// A Route with tiers, or tier route, instead diverts those tiers' traffic with the public gateway; see tier_route.go.

func routeSpec(r *model.Resource) *model.RouteSpec { return r.Spec.(*model.RouteSpec) }

// addRoutes assigns the addresses behind each enabled next hop to it and to its class.
func (b *policyBuilder) addRoutes() error {
	p := b.policy

	// Both maps have an entry for each next hop, and for its class.
	prefixes := map[*endpoint][]netip.Prefix{}  // the destinations in the specs of its routes
	received := map[*endpoint][]*netipx.IPSet{} // those addresses, unless a longer prefix leads elsewhere
	for _, r := range b.list(model.KindRoute) {
		spec := routeSpec(r)
		if spec.IsTierRoute() {
			continue
		}

		addrs := p.table.Destinations(r.ID())
		for _, hop := range spec.NextHops {
			if b.view.Get(hop.ID(p.vpc)) == nil {
				return &MissingError{r.ID(), hop.ID(p.vpc)}
			}
			for _, e := range p.listForwarders(hop) {
				prefixes[e] = append(prefixes[e], spec.Destination)
				received[e] = append(received[e], addrs)
			}
		}
	}

	// No route gets the packets for these addresses. That goes without saying, so reports show a default route
	// as "0.0.0.0/0", and do not list each tier as an exception.
	neverRouted := iputil.SetOf(slices.Concat(b.tierPrefixes, model.UnroutablePrefixes(), p.listResolverPrefixes()))
	for e := range prefixes {
		declared := newExactSpace(iputil.SetOf(prefixes[e]))
		routable := declared.without(iputil.Intersect(declared.addrs, neverRouted))

		// A next hop also sends from these addresses. Without port security, it has no allowedAddresses that say so.
		e.srcAddrs = e.srcAddrs.union(routable)

		// The next hop may receive fewer addresses, because another route can take 10.8.0.7 out of 10.8.0.0/24.
		// The copy keeps the declared prefixes, so that reports can say "10.8.0.0/24 except 10.8.0.7".
		delivered := routable
		delivered.addrs = iputil.Subtract(iputil.Union(received[e]...), iputil.SetOf(model.UnroutablePrefixes()))
		e.guest.routed = e.newRouted(delivered)
	}
	return nil
}

// newRouted returns an endpoint with the same name and rules for some addresses behind e.
func (e *endpoint) newRouted(behind addrSpace) *endpoint {
	behind.routed = true
	return &endpoint{
		kind:     kindGuest,
		label:    e.label,
		class:    e.class,
		acl:      e.acl,
		srcAddrs: behind,
		dstAddrs: behind,
		guest:    guestEndpoint{tier: e.guest.tier},
	}
}

// listNextHops returns the enabled attachments that may be a next hop of a route. If a next hop is
// disabled, or is a virtual IP without attachments, loss says so: the route can then drop packets.
func (p *Policy) listNextHops(route *model.Resource) (hops []*guest, loss string) {
	for _, hop := range routeSpec(route).NextHops {
		candidates := p.listCandidates(hop)
		if len(candidates) == 0 {
			loss = fmt.Sprintf("next hop %s of route %s has no attachments", hop, route.Metadata.Name)
		}
		for _, name := range candidates {
			if g := p.guests[name]; g.IsEnabled() {
				hops = append(hops, g)
			} else {
				loss = fmt.Sprintf("next hop %s of route %s is %s", name, route.Metadata.Name, g.DescribeDisabled())
			}
		}
	}
	return hops, loss
}

// listCandidates returns the names of the attachments that may be a next hop: either the one that the route
// names, or all that may hold its virtual IP.
func (p *Policy) listCandidates(hop model.NextHop) []string {
	if hop.VirtualIP != "" {
		return p.virtualIPs[hop.VirtualIP].Attachments
	}
	return []string{hop.Attachment}
}

// listForwarders returns the enabled candidates of a next hop, and their classes.
func (p *Policy) listForwarders(hop model.NextHop) (endpoints []*endpoint) {
	for _, name := range p.listCandidates(hop) {
		if g := p.guests[name]; g.IsEnabled() {
			endpoints = append(endpoints, findEndpoint(p.attachments, name), g.class)
		}
	}
	return endpoints
}

// staysInTier reports whether traffic between two endpoints bypasses the router.
func staysInTier(from, to *endpoint) bool { return sharesTier(from, to) && !to.dstAddrs.routed }

// listRouted returns the routed counterparts of an endpoint's classes. e may be nil.
func (e *endpoint) listRouted() (routed []*endpoint) {
	for _, class := range e.listClasses() {
		if class.guest.routed != nil {
			routed = append(routed, class.guest.routed)
		}
	}
	return routed
}

// addRoutedParts extends a path by the traffic to the addresses behind its destination. A next hop has up to
// three counterparts for them: "routed" has the destinations of its static routes. For each family, "diverted" has
// the external addresses whose packets a tier route sends to the next hop instead of the public gateway.
func (ev *evaluator) addRoutedParts(path api.ReachPath, from, to *endpoint, wanted traffic.Set) api.ReachPath {
	for _, behind := range []*endpoint{to.guest.routed, to.guest.diverted[traffic.IPv4], to.guest.diverted[traffic.IPv6]} {
		if behind != nil {
			path = mergePaths(path, ev.buildPath(from, behind, wanted), to)
		}
	}
	return path
}

// mergePaths joins two paths that end at the endpoint to. path has the parts found so far, and routed has those
// for further addresses that lead to the endpoint, such as a route's destination or a floating IP.
func mergePaths(path, routed api.ReachPath, to *endpoint) api.ReachPath {
	if len(path.Parts) == 0 {
		return routed
	}

	// A nil To means all addresses of the destination, which is ambiguous now that it has further addresses.
	for i := range path.Parts {
		packets := &path.Parts[i].Packets
		packets.To = cmp.Or(packets.To, to.dstAddrs.addrs)
	}

	if len(routed.Parts) > 0 {
		path.Parts = append(path.Parts, routed.Parts...)
		path.Traffic = path.Traffic + api.TermSeparator + routed.Traffic
	}
	return path
}
