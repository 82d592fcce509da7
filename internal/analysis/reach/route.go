package reach

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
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

// addRoutes assigns the addresses behind each enabled next hop to it and to its class.
func (b *policyBuilder) addRoutes() error {
	p := b.policy
	slices.SortFunc(p.routes, func(x, y *model.Resource) int {
		return cmp.Compare(routeSpec(y).Destination.Bits(), routeSpec(x).Destination.Bits())
	})
	unroutable := iputil.SetOf(slices.Concat(b.tierPrefixes, model.UnroutablePrefixes()))
	taken := unroutable
	destinations, forwarded := map[*endpoint][]netip.Prefix{}, map[*endpoint][]*netipx.IPSet{}
	for _, r := range p.routes {
		spec := routeSpec(r)
		matched := iputil.Subtract(iputil.SetOf([]netip.Prefix{spec.Destination}), iputil.Union(taken, p.findDiverted(spec)))
		taken = iputil.Union(taken, matched)
		for _, hop := range spec.NextHops {
			if b.view.Get(hop.ID(p.vpc)) == nil {
				return &MissingError{r.ID(), hop.ID(p.vpc)}
			}
			for _, e := range p.listForwarders(hop) {
				destinations[e], forwarded[e] = append(destinations[e], spec.Destination), append(forwarded[e], matched)
			}
		}
	}
	for e, prefixes := range destinations {
		all := iputil.SetOf(prefixes)
		s := addrSpace{addrs: iputil.Subtract(all, unroutable), prefixes: all.Prefixes(), unusable: iputil.Intersect(all, unroutable)}
		e.srcAddrs = e.srcAddrs.union(s) // a next hop without port security has no allowedAddresses
		s.addrs, s.routed = iputil.Union(forwarded[e]...), true
		e.routed = &endpoint{Endpoint: e.Endpoint, tier: e.tier, class: e.class, acl: e.acl, srcAddrs: s, dstAddrs: s}
	}
	return nil
}

// listCandidates returns the names of the attachments that may be a next hop.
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

// addSourceValidation models the router policies that accept a tier's addresses only from that tier.
func (b *policyBuilder) addSourceValidation() {
	p := b.policy
	allTiers := model.HasSecurityGroups(b.view, p.vpc) || model.HasPeerings(b.view, p.vpc)
	var prefixes []netip.Prefix
	for _, tier := range p.tiers {
		if allTiers || !tier.acl.stateless && model.HasServices(b.view, p.vpc) {
			prefixes = append(prefixes, tier.dstAddrs.prefixes...)
		}
	}
	protected, spoofed := iputil.SetOf(prefixes), map[string]*netipx.IPSet{}
	for _, tier := range p.tiers {
		spoofed[tier.Name] = iputil.Subtract(protected, iputil.SetOf(tier.dstAddrs.prefixes))
	}
	for _, e := range slices.Concat(expandTiers(p.tiers), p.attachments) {
		if e.srcAddrs.addrs.Overlaps(spoofed[e.tier]) {
			e.validSources = iputil.Subtract(iputil.SetOf(defaultPrefixes()), spoofed[e.tier])
		}
	}
}

// staysInTier reports whether traffic between two endpoints bypasses the router.
func staysInTier(from, to *endpoint) bool { return from.tier == to.tier && !to.dstAddrs.routed }

// listRouted returns the routed counterparts of an endpoint's classes. e may be nil.
func (e *endpoint) listRouted() (routed []*endpoint) {
	for _, class := range e.listClasses() {
		if class.routed != nil {
			routed = append(routed, class.routed)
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
