package pipeline_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Keys in the tally of TestPipeline.
const (
	toNextHop   = "delivered to a next hop"
	fromNextHop = "delivered from behind a next hop"
	blackholed  = "blackholed"
	multipath   = "ECMP"
)

// routeDestinations are nested in each other. Some contain all tiers.
var routeDestinations = []string{
	"0.0.0.0/0", "10.0.0.0/8", "192.0.2.0/24", "172.16.0.0/24", "172.16.0.0/25", "172.16.0.127/32",
	"::/0", "fd00::/16", "2001:db8::/32", "2001:db8::/48", "fd99::7/128",
}

// generateRoutes returns routes through the attachments in docs, and expectations about them.
func (r *random) generateRoutes(docs []document) (routes []document) {
	density := pick(r, 0, 30, 60)
	for i, destination := range routeDestinations {
		if !r.chance(density) {
			continue
		}
		name, prefix := fmt.Sprint("r", i), netip.MustParsePrefix(destination)
		var hops []any
		for _, d := range docs {
			if d["kind"] == "Attachment" && len(hops) < 3 && canForward(d["spec"].(document), prefix) && r.chance(70) {
				hops = append(hops, document{"attachment": d["metadata"].(document)["name"]})
			}
		}
		if len(hops) == 0 {
			if r.chance(40) {
				routes = append(routes, resource("Route", r.vpc, name, document{"destination": destination, "blackhole": true}))
			}
			continue
		}
		routes = append(routes, resource("Route", r.vpc, name, document{"destination": destination, "nextHops": hops}))
		if prefix.Bits() > 0 && r.chance(40) {
			ends, from := []string{netipx.PrefixLastIP(prefix).String(), pick(r, r.tiers...)}, r.IntN(2)
			routes = append(routes, resource("Expectation", r.vpc, name,
				document{"from": ends[from], "to": ends[1-from], "traffic": "tcp 22, 80, 443", "expect": "allow"}))
		}
	}
	return routes
}

func canForward(attachment document, destination netip.Prefix) bool {
	sameFamily := func(a any) bool { return strings.Contains(a.(string), ":") == destination.Addr().Is6() }
	covers := func(text any) bool {
		a, err := model.ParseAllowedAddress(text.(string))
		return err == nil && a.Prefix.Overlaps(destination) && a.Prefix.Bits() <= destination.Bits()
	}
	allowed, _ := attachment["allowedAddresses"].([]any)
	return slices.ContainsFunc(attachment["addresses"].([]any), sameFamily) &&
		(attachment["portSecurity"] == false || slices.ContainsFunc(allowed, covers))
}

// findRoute returns the route that forwards or drops traffic to an address, or nil.
func (s *specs) findRoute(a netip.Addr) (found *model.RouteSpec) {
	for _, r := range s.routes {
		if r.Destination.Contains(a) && s.tierOf(a) == "" && !isLinkLocal(a) && (found == nil || r.Destination.Bits() > found.Destination.Bits()) {
			found = r
		}
	}
	return found
}

func (s *specs) isBlackholed(a netip.Addr) bool {
	r := s.findRoute(a)
	return r != nil && r.Blackhole
}

// listRoutedAddresses returns addresses at the borders of the routes.
func (s *specs) listRoutedAddresses() (addrs []netip.Addr) {
	for _, r := range s.routes {
		if last := netipx.PrefixLastIP(r.Destination); r.Destination.Bits() > 0 {
			addrs = append(addrs, r.Destination.Addr(), last, last.Next())
		}
	}
	return slices.DeleteFunc(addrs, func(a netip.Addr) bool { return s.findRoute(a) == nil })
}

// followRoute returns the verdict for a packet that matches a route.
func (s *specs) followRoute(p probe, r *model.RouteSpec) verdict {
	if r.Blackhole || isLinkLocal(p.Src) {
		return dropped
	}
	chosen := func(h model.NextHop) bool { return slices.Contains(s.guests[h.Attachment].Addresses, p.NextHop) }
	name := r.NextHops[max(0, slices.IndexFunc(r.NextHops, chosen))].Attachment
	hop := s.guests[name]
	if !hop.Enabled {
		return verdict{outcome: api.OutcomeNoHost}
	}
	if action := s.decide(s.lists[s.tiers[hop.Tier].ACL], model.Ingress, p, p.Src); action != model.Allow {
		return refused(action)
	}
	return s.received(p, name)
}

// checkBlackhole returns a complaint if trace or reach delivers a blackholed packet.
func (w *walker) checkBlackhole(q question, path api.TracePath) string {
	for _, p := range slices.Concat(w.byTier.Paths, w.byOf.Paths) {
		for _, part := range p.Parts {
			if p.To.Kind != api.EndpointOutside && part.Packets.To != nil && part.Packets.To.Contains(q.Dst) {
				return fmt.Sprintf("%s receives traffic for a blackhole", p.To)
			}
		}
	}
	if path.Passes {
		return "the destination is a blackhole"
	}
	return ""
}

func (w *walker) countRouted(q question, path api.TracePath, tally map[api.Outcome]int) {
	to := w.specs.findRoute(q.Dst)
	for key, occurred := range map[api.Outcome]bool{
		toNextHop:   path.Passes && to != nil,
		multipath:   path.Passes && to != nil && len(to.NextHops) > 1,
		fromNextHop: path.Passes && path.From.Attachment != "" && w.specs.findRoute(q.Src) != nil,
		blackholed:  path.OVN.Routed && w.specs.isBlackholed(q.Dst),
	} {
		if occurred {
			tally[key]++
		}
	}
}
