package reach

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// resolution is the result of resolving the source or destination of an expectation.
type resolution struct {
	endpoints []*endpoint // one for each class that may send or receive the traffic
	loss      string      // why traffic is lost regardless of rules
	problem   string      // why the endpoint is invalid
}

// resolveEndpoint resolves a name or an address.
func (p *Policy) resolveEndpoint(text string, role Role) resolution {
	if addr, err := netip.ParseAddr(text); err == nil {
		if link := p.findPeering(addr, role); link != nil {
			r := link.load().peer.resolveAddress(addr, role)
			if local := p.resolveAddress(addr, role); !link.outbound.Contains(addr) && len(local.endpoints) > 0 {
				local.endpoints = append(local.endpoints, r.endpoints...) // a longer route leads elsewhere, but the peer can still send
				return local
			}
			return r
		}
		return p.resolveAddress(addr, role)
	}
	e, err := api.ParseEndpoint(text)
	if err != nil {
		return resolution{problem: err.Error()}
	}
	tier, g := findEndpoint(p.tiers, e.Name), p.guests[e.Name]
	switch {
	case e.Kind == api.EndpointOutside:
		return resolution{endpoints: []*endpoint{p.outside}}
	case tier != nil && e.Kind != api.EndpointAttachment:
		return resolution{endpoints: tier.classes}
	case g == nil || e.Kind == api.EndpointTier:
		return resolution{problem: fmt.Sprintf("endpoint %q not found", text)}
	case !g.IsEnabled():
		return resolution{loss: "an attachment is disabled and cannot send or receive traffic"}
	}
	return resolution{endpoints: []*endpoint{findEndpoint(p.attachments, e.Name)}}
}

// resolveAddress follows virtual IPs and routes, but not peerings.
func (p *Policy) resolveAddress(addr netip.Addr, role Role) resolution {
	if role == Source && p.frontends[addr] != nil {
		return resolution{problem: fmt.Sprintf("%s is a NAT or load balancer address; use a tier or an attachment as the source", addr)}
	}
	e := p.newAddressEndpoint(addr)
	if holders, ok := p.holders[addr]; ok {
		return p.resolveHolders(e, holders)
	}
	route := FindRoute(p.routes, addr, role)
	if route == nil || e.tier != "" || p.findGateway(addr) != nil || role == Destination && p.findDiverted(routeSpec(route)).Contains(addr) {
		return resolution{endpoints: []*endpoint{e}}
	}
	if routeSpec(route).Blackhole {
		return resolution{loss: fmt.Sprintf("blackhole route %s drops all traffic to %s", route.Metadata.Name, addr)}
	}
	var r resolution
	for _, hop := range routeSpec(route).NextHops {
		candidates := p.listCandidates(hop)
		if len(candidates) == 0 {
			r.loss = fmt.Sprintf("next hop %s of route %s has no attachments", hop, route.Metadata.Name)
		}
		for _, name := range candidates {
			via := *e
			via.nextHop, via.virtual, via.dstAddrs.routed = name, hop.VirtualIP != "", true
			if g := p.guests[name]; g.IsEnabled() {
				r.addCandidate(&via, g)
			} else {
				r.loss = fmt.Sprintf("next hop %s of route %s is disabled", name, route.Metadata.Name)
			}
		}
	}
	return r
}

// resolveHolders resolves the address of a member or a virtual IP.
func (p *Policy) resolveHolders(e *endpoint, holders []string) (r resolution) {
	if len(holders) == 0 {
		r.loss = fmt.Sprintf("virtual IP %s has no attachments", e.address)
	}
	for _, name := range holders {
		g, held := p.guests[name], *e
		if !g.IsEnabled() {
			r.loss = fmt.Sprintf("attachment %s is disabled and cannot send or receive traffic", name)
			continue
		}
		if slices.Contains(g.virtual, e.address) {
			held.nextHop, held.virtual = name, true
		}
		held.assigned, held.assignable = e.dstAddrs.addrs, e.dstAddrs.addrs
		r.addCandidate(&held, g)
	}
	for _, held := range r.endpoints {
		held.floating = p.newFloatingEndpoint(held)
	}
	return r
}

// addCandidate adds an address with the rules of an attachment, unless another attachment of its class is a candidate.
func (r *resolution) addCandidate(e *endpoint, g *guest) {
	e.tier, e.class, e.acl, e.attachment = g.Tier, g.class.class, g.class.acl, g.name
	if e.nextHop != "" {
		e.Groups = e.class
	}
	for _, other := range r.endpoints {
		if other.tier == e.tier && other.class == e.class {
			other.attachment = ""
			return
		}
	}
	r.endpoints = append(r.endpoints, e)
}

// newAddressEndpoint returns an endpoint with a single address, in the tier that contains it or
// outside.
func (p *Policy) newAddressEndpoint(addr netip.Addr) *endpoint {
	single := newHostSpace(addr)
	e := &endpoint{
		Endpoint:   api.Endpoint{Kind: api.EndpointAddress, Name: addr.String()},
		address:    addr,
		srcAddrs:   single,
		dstAddrs:   single,
		assigned:   iputil.Intersect(single.addrs, p.outside.assigned),
		assignable: iputil.Intersect(single.addrs, p.outside.assignable),
	}
	for _, t := range p.tiers {
		if slices.ContainsFunc(t.dstAddrs.prefixes, func(n netip.Prefix) bool { return n.Contains(addr) }) {
			e.tier, e.acl = t.tier, t.acl
			e.floating = p.newFloatingEndpoint(e)
			e.assigned, e.assignable = iputil.Intersect(single.addrs, t.assigned), iputil.Intersect(single.addrs, t.assignable)
		}
	}
	return e
}
