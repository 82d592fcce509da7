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

// The roles.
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
func (b *reader) addRoutes(tierPrefixes []netip.Prefix) error {
	p := b.policy
	slices.SortFunc(p.routes, func(x, y *model.Resource) int {
		return cmp.Compare(routeSpec(y).Destination.Bits(), routeSpec(x).Destination.Bits())
	})
	unroutable := rangesOf(slices.Concat(tierPrefixes, model.Unrouted()))
	taken := unroutable
	destinations, forwarded := map[*place][]netip.Prefix{}, map[*place][]*netipx.IPSet{}
	for _, r := range p.routes {
		spec := routeSpec(r)
		won := minus(rangesOf([]netip.Prefix{spec.Destination}), taken)
		taken = union(taken, won)
		for _, hop := range spec.NextHops {
			if slices.Contains(p.disabled, hop.Attachment) {
				continue
			}
			attachment := p.find(p.attachments, hop.Attachment)
			if attachment == nil {
				return b.missing(model.KindRoute, r.Metadata.Name, model.KindAttachment, hop.Attachment)
			}
			for _, at := range []*place{attachment, p.find(p.tiers, attachment.tier)} {
				destinations[at], forwarded[at] = append(destinations[at], spec.Destination), append(forwarded[at], won)
			}
		}
	}
	for at, prefixes := range destinations {
		all := rangesOf(prefixes)
		s := space{all: minus(all, unroutable), named: all.Prefixes(), idle: intersect(all, unroutable)}
		at.sends = at.sends.join(s) // a next hop without port security has no allowedAddresses
		s.all, s.routed = union(forwarded[at]...), true
		at.behind = &place{Endpoint: at.Endpoint, tier: at.tier, list: at.list, sends: s, receives: s}
	}
	return nil
}

// staysInTier reports whether traffic between two places bypasses the router.
func staysInTier(from, to *place) bool { return from.tier == to.tier && !to.receives.routed }

// listRouted returns the places behind the endpoints of a kind. p may be nil.
func (p *Policy) listRouted(by api.EndpointKind) (routed []*place) {
	for _, at := range p.ends(by) {
		if at.behind != nil {
			routed = append(routed, at.behind)
		}
	}
	return routed
}

// addRoutedParts extends a path by the traffic to the addresses behind its destination.
func (j *joiner) addRoutedParts(path api.ReachPath, from, to *place, wanted *traffic.Set) api.ReachPath {
	if to.behind == nil {
		return path
	}
	routed := j.path(from, to.behind, wanted)
	if len(path.Parts) == 0 {
		return routed
	}
	for i := range path.Parts {
		packets := &path.Parts[i].Packets
		packets.To = cmp.Or(packets.To, to.receives.all)
	}
	if len(routed.Parts) > 0 {
		path.Parts, path.Traffic = append(path.Parts, routed.Parts...), path.Traffic+" + "+routed.Traffic
	}
	return path
}

// resolution is the meaning of an expectation's endpoint.
type resolution struct {
	places  []*place // for a routed address, one for each tier with an enabled next hop
	loss    string   // why traffic is lost regardless of ACLs
	problem string   // why the endpoint is invalid
}

func (p *Policy) resolveEndpoint(text string, role Role) resolution {
	at, problem := p.meant(text)
	if at == nil {
		return resolution{problem: problem, loss: "an attachment is disabled: nothing reaches it, and it reaches nothing"}
	}
	addr, _ := netip.ParseAddr(text) // a name matches no route
	route := FindRoute(p.routes, addr, role)
	if route == nil || at.tier != "" {
		return resolution{places: []*place{at}}
	}
	if routeSpec(route).Blackhole {
		return resolution{loss: fmt.Sprintf("blackhole route %s drops all traffic to %s", route.Metadata.Name, addr)}
	}
	var r resolution
	for _, hop := range routeSpec(route).NextHops {
		attachment := p.find(p.attachments, hop.Attachment)
		if attachment == nil {
			r.loss = fmt.Sprintf("next hop %s of route %s is disabled", hop, route.Metadata.Name)
			continue
		}
		// Next hops in one tier are subject to the same ACL.
		if !slices.ContainsFunc(r.places, func(other *place) bool { return other.tier == attachment.tier }) {
			via := *at
			via.nextHop, via.tier, via.list, via.receives.routed = hop.Attachment, attachment.tier, attachment.list, true
			r.places = append(r.places, &via)
		}
	}
	return r
}
