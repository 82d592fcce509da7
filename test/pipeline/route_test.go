package pipeline_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Keys of the coverage counters for routes.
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
func (r *generator) generateRoutes(docs []document) (routes []document) {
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
				routes = append(routes, newDocument("Route", r.vpc, name, document{"destination": destination, "blackhole": true}))
			}
			continue
		}
		routes = append(routes, newDocument("Route", r.vpc, name, document{"destination": destination, "nextHops": hops}))
		if prefix.Bits() > 0 && r.chance(40) {
			endpoints, from := []string{netipx.PrefixLastIP(prefix).String(), pick(r, r.tiers...)}, r.IntN(2)
			routes = append(routes, newDocument("Expectation", r.vpc, name,
				document{"from": endpoints[from], "to": endpoints[1-from], "traffic": "tcp 22, 80, 443", "expect": "allow"}))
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
func (o *oracle) findRoute(a netip.Addr) (best *model.RouteSpec) {
	for _, r := range o.routes {
		if r.Destination.Contains(a) && o.findTier(a) == "" && !isLinkLocal(a) && (best == nil || r.Destination.Bits() > best.Destination.Bits()) {
			best = r
		}
	}
	return best
}

func (o *oracle) isBlackholed(a netip.Addr) bool {
	r := o.findRoute(a)
	return r != nil && r.Blackhole
}

// listRoutedAddresses returns addresses at the boundaries of the routes.
func (o *oracle) listRoutedAddresses() (addrs []netip.Addr) {
	for _, r := range o.routes {
		if last := netipx.PrefixLastIP(r.Destination); r.Destination.Bits() > 0 {
			addrs = append(addrs, r.Destination.Addr(), last, last.Next())
		}
	}
	return slices.DeleteFunc(addrs, func(a netip.Addr) bool { return o.findRoute(a) == nil })
}

// followRoute returns the verdict for a packet that matches a route.
func (o *oracle) followRoute(p probe, r *model.RouteSpec) verdict {
	if r.Blackhole || isLinkLocal(p.Src) {
		return dropped
	}
	chosen := func(h model.NextHop) bool { return slices.Contains(o.attachments[h.Attachment].Addresses, p.NextHop) }
	name := r.NextHops[max(0, slices.IndexFunc(r.NextHops, chosen))].Attachment
	hop := o.attachments[name]
	if !hop.IsEnabled() {
		return verdict{outcome: api.OutcomeNoHost}
	}
	if action := o.evaluateACL(o.acls[o.tiers[hop.Tier].ACL], model.Ingress, p, p.Src); action != model.Allow {
		return blockedVerdict(action)
	}
	return o.deliverTo(p, name)
}

// checkBlackhole describes the mismatch if trace or reach delivers a blackholed packet.
func (rc *reachChecker) checkBlackhole(q query, path api.TracePath) string {
	for _, p := range slices.Concat(rc.byTier.Paths, rc.byAttachment.Paths) {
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

func (rc *reachChecker) countRouted(q query, path api.TracePath, counts map[api.Outcome]int) {
	to := rc.oracle.findRoute(q.Dst)
	for key, occurred := range map[api.Outcome]bool{
		toNextHop:   path.Passes && to != nil,
		multipath:   path.Passes && to != nil && len(to.NextHops) > 1,
		fromNextHop: path.Passes && path.From.Attachment != "" && rc.oracle.findRoute(q.Src) != nil,
		blackholed:  path.OVN.Routed && rc.oracle.isBlackholed(q.Dst),
	} {
		if occurred {
			counts[key]++
		}
	}
}
