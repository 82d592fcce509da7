package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Role distinguishes the two endpoints of a packet.
type Role int

// The roles of an address in a packet.
const (
	Source Role = iota
	Destination
)

func routeSpec(r *model.Resource) *model.RouteSpec { return r.Spec.(*model.RouteSpec) }

// FindRoute returns the longest route that contains an address in no tier, or nil.
// For a source it skips blackholes, because the router does not check reverse paths.
func FindRoute(routes []*model.Resource, addr netip.Addr, role Role) (found *model.Resource) {
	longest := -1
	for _, r := range routes {
		if s := routeSpec(r); s.Destination.Contains(addr) && s.Destination.Bits() > longest && (role == Destination || !s.Blackhole) {
			found, longest = r, s.Destination.Bits()
		}
	}
	return found
}

// addRoutes assigns the addresses behind each enabled next hop to it and to its tier.
func (b *policyBuilder) addRoutes(tierPrefixes []netip.Prefix) error {
	p := b.policy
	slices.SortFunc(p.routes, func(x, y *model.Resource) int {
		return cmp.Compare(routeSpec(y).Destination.Bits(), routeSpec(x).Destination.Bits())
	})
	unroutable := mustPrefixSet(slices.Concat(tierPrefixes, model.UnroutablePrefixes()))
	taken := unroutable
	destinations, forwarded := map[*endpoint][]netip.Prefix{}, map[*endpoint][]*netipx.IPSet{}
	for _, r := range p.routes {
		spec := routeSpec(r)
		matched := subtractAddrs(mustPrefixSet([]netip.Prefix{spec.Destination}), unionAddrs(taken, p.findDiverted(spec)))
		taken = unionAddrs(taken, matched)
		for _, hop := range spec.NextHops {
			if slices.Contains(p.disabled, hop.Attachment) {
				continue
			}
			attachment := findEndpoint(p.attachments, hop.Attachment)
			if attachment == nil {
				return b.newMissingError(model.KindRoute, r.Metadata.Name, model.KindAttachment, hop.Attachment)
			}
			for _, e := range []*endpoint{attachment, findEndpoint(p.tiers, attachment.tier)} {
				destinations[e], forwarded[e] = append(destinations[e], spec.Destination), append(forwarded[e], matched)
			}
		}
	}
	for e, prefixes := range destinations {
		all := mustPrefixSet(prefixes)
		s := addrSpace{addrs: subtractAddrs(all, unroutable), prefixes: all.Prefixes(), unusable: intersectAddrs(all, unroutable)}
		e.srcAddrs = e.srcAddrs.union(s) // a next hop without port security has no allowedAddresses
		s.addrs, s.routed = unionAddrs(forwarded[e]...), true
		e.routed = &endpoint{Endpoint: e.Endpoint, tier: e.tier, acl: e.acl, srcAddrs: s, dstAddrs: s}
	}
	return nil
}

// staysInTier reports whether traffic between two endpoints bypasses the router.
func staysInTier(from, to *endpoint) bool { return from.tier == to.tier && !to.dstAddrs.routed }

// listRouted returns the routed counterparts of the endpoints of a kind. p may be nil.
func (p *Policy) listRouted(by api.EndpointKind) (routed []*endpoint) {
	for _, e := range p.listEndpoints(by) {
		if e.routed != nil {
			routed = append(routed, e.routed)
		}
	}
	return routed
}

// addRoutedParts extends a path by the traffic to the addresses behind its destination.
func (ev *evaluator) addRoutedParts(path api.ReachPath, from, to *endpoint, wanted traffic.Set) api.ReachPath {
	if to.routed == nil {
		return path
	}
	return mergePaths(path, ev.buildPath(from, to.routed, wanted), to)
}

// mergePaths extends a path to an endpoint by one to other addresses that lead there.
func mergePaths(path, routed api.ReachPath, to *endpoint) api.ReachPath {
	if len(path.Parts) == 0 {
		return routed
	}
	for i := range path.Parts {
		packets := &path.Parts[i].Packets
		packets.To = cmp.Or(packets.To, to.dstAddrs.addrs)
	}
	if len(routed.Parts) > 0 {
		path.Parts, path.Traffic = append(path.Parts, routed.Parts...), path.Traffic+api.TermSeparator+routed.Traffic
	}
	return path
}

// resolution is the result of resolving the source or destination of an expectation.
type resolution struct {
	endpoints []*endpoint // for a routed address, one for each tier with an enabled next hop
	loss      string      // why traffic is lost regardless of ACLs
	problem   string      // why the endpoint is invalid
}

// resolveEndpoint resolves a name or an address, following routes.
func (p *Policy) resolveEndpoint(text string, role Role) resolution {
	e, problem := p.lookupEndpoint(text)
	if e == nil {
		return resolution{problem: problem, loss: "an attachment is disabled and cannot send or receive traffic"}
	}
	addr := e.address // a name matches no route
	if role == Source && p.frontends[addr] != nil {
		return resolution{problem: fmt.Sprintf("%s is a NAT or load balancer address; use a tier or an attachment as the source", addr)}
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
		attachment := findEndpoint(p.attachments, hop.Attachment)
		if attachment == nil {
			r.loss = fmt.Sprintf("next hop %s of route %s is disabled", hop, route.Metadata.Name)
			continue
		}
		// Next hops in one tier are subject to the same ACL.
		if !slices.ContainsFunc(r.endpoints, func(other *endpoint) bool { return other.tier == attachment.tier }) {
			via := *e
			via.nextHop, via.tier, via.acl, via.dstAddrs.routed = hop.Attachment, attachment.tier, attachment.acl, true
			r.endpoints = append(r.endpoints, &via)
		}
	}
	return r
}
