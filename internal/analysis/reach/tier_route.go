package reach

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// A tier route sends one IP family's traffic between some tiers and the public gateway through a next hop, such as the
// firewall fw-1. Each direction then has two "legs":
//
//	outbound   app-1 --> fw-1, and fw-1 --> internet
//	inbound    internet --> fw-1, and fw-1 --> app-1
//
// The specs do not say what fw-1 forwards, so a packet normally counts as delivered after the first leg. While
// a Policy is built, fw-1 is therefore made a receiver of three kinds of packets:
//
//   - those from the tiers to the internet, which are "diverted" (addDiverted);
//   - those from the internet to a routed tier, which are in "transit" (addTransits);
//   - those from the internet that NAT translates to a guest in the tiers (addNextHopTargets).
//
// The functions from findOutboundRoute on give connection.go the legs for a query that names an address.
// "Tier routes" in doc.go says which results include the second leg.

// tierRoute is a Route that takes the packets between some tiers and the public gateway.
type tierRoute struct {
	name string
	note string   // explains the results for outside
	hops []*guest // the enabled attachments that may be the next hop; none for a blackhole route
	loss string   // why the route drops packets, or may do so
	// sources has the addresses that each of the tiers can send from through the route. As elsewhere
	// in this package, that includes the router's own address, although the router drops such packets.
	sources map[string]*netipx.IPSet
}

// tierFamily identifies the traffic that one tier route takes.
type tierFamily struct {
	tier   string
	family traffic.Family
}

// sourceFilter limits the sources that reach a destination, depending on the tier that they come from.
// The zero value has no limits.
type sourceFilter struct {
	byTier map[string]*netipx.IPSet // the source addresses that pass from each tier
	others *netipx.IPSet            // those that pass from other tiers, peers and outside; nil only in the zero value
}

// noAddresses is shared, because the evaluator caches its results by the identity of sets.
var noAddresses = &netipx.IPSet{}

// findAccepted returns the sources that pass from a tier, or nil if all do.
func (f sourceFilter) findAccepted(tier string) *netipx.IPSet {
	return cmp.Or(f.byTier[tier], f.others)
}

func (f sourceFilter) isEqual(other sourceFilter) bool {
	if f.others == nil || other.others == nil {
		return f.others == other.others
	}
	return f.others.Equal(other.others) && maps.EqualFunc(f.byTier, other.byTier, (*netipx.IPSet).Equal)
}

// transit is a routed prefix whose inbound packets a tier route delivers to an attachment.
type transit struct {
	prefix    netip.Prefix
	addresses *netipx.IPSet // the prefix as a set
	route     *tierRoute
	hop       *guest
}

func (p *Policy) findTierRoute(tier string, f traffic.Family) *tierRoute {
	return p.tierRoutes[tierFamily{tier, f}]
}

// addTierRoutes adds the tier routes. They have no effect without a public gateway of their family.
func (b *policyBuilder) addTierRoutes() error {
	p := b.policy
	if p.public == nil {
		return nil
	}

	p.tierRoutes = map[tierFamily]*tierRoute{}
	for _, r := range model.ListTierRoutes(b.view, p.vpc) {
		spec := routeSpec(r)
		if !p.public.behind.OverlapsPrefix(spec.Destination) {
			continue
		}
		if id, missing := r.MissingRef(b.view); missing {
			return &MissingError{r.ID(), id}
		}

		route := b.newTierRoute(r)
		family := iputil.FamilyOf(spec.Destination.Addr())
		for _, tier := range spec.Tiers {
			p.tierRoutes[tierFamily{tier, family}] = route
		}
		for _, hop := range route.hops {
			b.addDiverted(findEndpoint(p.attachments, hop.name), route, family)
			b.addDiverted(hop.class, route, family)
		}
		p.notes = append(p.notes, route.note)
	}

	b.addTransits()
	return nil
}

func describeTierRoute(r *model.Resource) string {
	spec := routeSpec(r)
	family := model.IPv6
	if spec.Destination.Addr().Is4() {
		family = model.IPv4
	}

	taken := fmt.Sprintf("all %s traffic between tier %s and the public gateway", family, strings.Join(spec.Tiers, ", "))
	if spec.Blackhole {
		return fmt.Sprintf("blackhole route %s drops %s", r.Metadata.Name, taken)
	}
	return fmt.Sprintf("route %s forwards %s to %s", r.Metadata.Name, taken, spec.NextHops[0])
}

func (b *policyBuilder) newTierRoute(r *model.Resource) *tierRoute {
	p := b.policy
	spec := routeSpec(r)
	route := &tierRoute{
		name:    r.Metadata.Name,
		note:    describeTierRoute(r) + "; the lines for outside show only what the rules allow",
		sources: map[string]*netipx.IPSet{},
	}
	if spec.Blackhole {
		route.loss = describeTierRoute(r)
		return route
	}

	route.hops, route.loss = p.listNextHops(r)
	for _, name := range spec.Tiers {
		route.sources[name] = p.table.AddressesBehind(name)
	}
	return route
}

// addDiverted lets a next hop, or its class, receive what the route's tiers send to the public gateway.
// It creates e.guest.diverted[f], an endpoint with the rules of e and the addresses behind the gateway.
func (b *policyBuilder) addDiverted(e *endpoint, route *tierRoute, f traffic.Family) {
	if e.guest.diverted[f] == nil {
		wholeFamily := newExactSpace(iputil.SetOf(defaultPrefixes()[f : f+1])) // 0.0.0.0/0 or ::/0

		// The next hop gets the addresses behind the gateway. Reports describe them as the whole family with
		// exceptions, but leave out the exceptions that go without saying.
		own := b.view.Get(model.VPCID(b.policy.vpc)).Spec.(*model.VPCSpec).CIDRs
		obvious := slices.Concat(own, model.UnroutablePrefixes(), b.policy.listResolverPrefixes(), []netip.Prefix{model.LinkLocalIPv4()})
		external := wholeFamily.without(iputil.Intersect(wholeFamily.addrs, iputil.SetOf(obvious)))
		external.addrs = iputil.Intersect(b.policy.public.behind, wholeFamily.addrs)

		e.guest.diverted[f] = e.newRouted(external)
		e.guest.diverted[f].senders = sourceFilter{byTier: map[string]*netipx.IPSet{}, others: noAddresses}
	}

	// Several routes can share a next hop. Each adds its tiers to the senders.
	maps.Copy(e.guest.diverted[f].senders.byTier, route.sources)
}

// addTransits finds the routed tiers whose inbound packets go to a next hop.
func (b *policyBuilder) addTransits() {
	p := b.policy
	for _, prefix := range p.public.RoutedPrefixes() {
		entry, _ := p.table.Lookup(prefix.Addr())
		tier := entry.Owner.Metadata.Name
		route := p.findTierRoute(tier, iputil.FamilyOf(prefix.Addr()))
		if route == nil {
			continue
		}
		for _, hop := range route.hops {
			addresses := iputil.Intersect(route.sources[tier], iputil.SetOf([]netip.Prefix{prefix}))
			p.transits = append(p.transits, transit{prefix: prefix, addresses: addresses, route: route, hop: hop})
		}
	}
}

// explainOpenedOutside returns notes on the opened traffic with outside that the rules allow, but that has no direct path.
// p may be nil.
func (p *Policy) explainOpenedOutside(opens []api.ReachChange) (notes []string) {
	if p == nil {
		return nil
	}

	for _, c := range opens {
		// Find the end of the change that is not outside.
		var inside api.Endpoint
		switch p.outside.label {
		case c.FromEndpoint:
			inside = c.ToEndpoint
		case c.ToEndpoint:
			inside = c.FromEndpoint
		default:
			continue
		}

		if len(p.gateways) == 0 && c.Via == "" {
			return []string{"the VPC has no gateway, so it is not connected to the internet; the lines with outside show what the rules allow"}
		}

		for _, f := range traffic.Families() {
			route := p.findTierRoute(inside.Name, f)
			showsOnlyRules := inside.Kind == api.EndpointTier && c.Via == ""
			if route != nil && showsOnlyRules && !slices.Contains(notes, route.note) {
				notes = append(notes, route.note)
			}
		}
	}
	return notes
}

// listDiverted returns the endpoints that addDiverted has created for the classes of e. e may be nil.
func (e *endpoint) listDiverted(f traffic.Family) (diverted []*endpoint) {
	for _, class := range e.listClasses() {
		if class.guest.diverted[f] != nil {
			diverted = append(diverted, class.guest.diverted[f])
		}
	}
	return diverted
}

// excludeDivertedTiers returns a filter for some sources, without the tiers whose IPv4 packets do not reach the public gateway.
func (p *Policy) excludeDivertedTiers(sources *netipx.IPSet) sourceFilter {
	filter := sourceFilter{byTier: map[string]*netipx.IPSet{}, others: sources}
	for key := range p.tierRoutes {
		if key.family == traffic.IPv4 {
			filter.byTier[key.tier] = noAddresses
		}
	}
	return filter
}

// addNextHopTargets takes a target, which is a destination NAT to one guest. If a tier route takes that guest's packets
// from the public gateway, it adds a copy for each next hop. seen is the destination that the client's egress rules see.
func (p *Policy) addNextHopTargets(t target, seen netip.Addr) {
	if t.through == nil {
		return
	}

	route := t.through
	for _, hop := range route.hops {
		next := t
		next.through = nil
		next.nextHopOf = route
		next.attachment = hop.name
		next.tier = hop.Tier
		next.to = p.newTargetEndpoint(hop.name, seen)
		p.addTarget(&next)
	}
}

// findOutboundRoute returns the tier route that takes a guest's packets to an address, or nil.
func (p *Policy) findOutboundRoute(from *endpoint, to netip.Addr) *tierRoute {
	route := p.findTierRoute(from.guest.tier, iputil.FamilyOf(to))
	if route == nil || !p.public.behind.Contains(to) {
		return nil
	}
	return route
}

// findDivertedConnections is followPackets for the packets that findOutboundRoute has a route for.
func (p *Policy) findDivertedConnections(route *tierRoute, from, to *endpoint, wanted traffic.Set) (found []connection, lost losses) {
	diverted := wanted // the headers that the route takes

	// The guest's switch balances the calls to a service, so the router never sees the public address.
	if front := p.frontends[to.address]; front != nil {
		found, lost = p.findFrontendConnections(from, to, wanted.Intersect(front.balanced))
		diverted = wanted.Minus(front.balanced)
		if !diverted.Empty() && !front.isAssignedFloatingIP() { // the packets are lost, even if the next hop gets them
			lost = append(loseAll(diverted, describeUnserved(from, to, diverted)), lost...)
		}
	}
	if diverted.Empty() {
		return found, lost
	}

	lost = append(lost, loseAll(diverted, route.loss)...)
	if len(route.hops) == 0 {
		return found, lost
	}

	f := iputil.FamilyOf(to.address)
	accepted := route.sources[from.guest.tier]
	if refused := iputil.Subtract(from.srcAddrs.ofFamily(f), accepted); !iputil.IsEmpty(refused) {
		reason := fmt.Sprintf("route %s drops the packets from %s, which are not addresses of tier %s",
			route.name, from.srcAddrs.describeSubset(refused), from.guest.tier)
		lost = append(lost, loseFrom(refused, diverted, reason)...)
	}

	c := connection{from: from, to: to, headers: diverted}.restrictSources(accepted, f)
	return append(found, route.listLegsToNextHop(c)...), lost
}

// listLegsToNextHop returns c once for each next hop, with the rules of that next hop as the destination.
func (r *tierRoute) listLegsToNextHop(c connection) (legs []connection) {
	for _, hop := range r.hops {
		legs = append(legs, r.newLegToNextHop(c, hop))
	}
	return legs
}

func (r *tierRoute) newLegToNextHop(c connection, hop *guest) connection {
	c.to = &endpoint{acl: hop.class.acl, dstAddrs: c.to.dstAddrs}
	c.via = fmt.Sprintf("Route %s (to %s)", r.name, hop.name)
	c.receiver = hop.name
	return c
}

// listLegsFromNextHop returns an inbound connection as each next hop forwards it, without translation.
func (r *tierRoute) listLegsFromNextHop(c connection) (legs []connection) {
	for _, hop := range r.hops {
		leg := c
		leg.from = &endpoint{acl: hop.class.acl, srcAddrs: c.from.srcAddrs}
		leg.via = fmt.Sprintf("Route %s (from %s)", r.name, hop.name)
		leg.sender = hop.name
		leg.isPrerequisite = true
		legs = append(legs, leg)
	}
	return legs
}

// listInboundLegs returns the two legs of a connection from an external address to a routed tier.
//
// If the query names an address, the first leg delivers its packets: they have that destination. If the query
// names a guest or a tier, the first leg ends at another endpoint, so it is only a prerequisite.
func (r *tierRoute) listInboundLegs(c connection, to *endpoint) []connection {
	legs := r.listLegsToNextHop(c)
	for i := range legs {
		legs[i].isPrerequisite = !to.address.IsValid()
	}
	return append(legs, r.listLegsFromNextHop(c)...)
}

// isInTransit reports whether a next hop gets the packets from the public gateway for an address of a routed tier.
func (p *Policy) isInTransit(addr netip.Addr) bool {
	return slices.ContainsFunc(p.transits, func(t transit) bool { return t.addresses.Contains(addr) })
}

// isPublicClient reports whether an endpoint is an address from which the public gateway accepts packets.
func (p *Policy) isPublicClient(e *endpoint) bool {
	return e.isOutsideAddress() && p.public != nil && p.public.remote.Contains(e.address)
}

// findTransitConnections returns the ways on which a next hop gets an external address's packets for routed tiers.
func (p *Policy) findTransitConnections(from, to *endpoint, wanted traffic.Set) (found []connection) {
	if !p.isPublicClient(from) {
		return nil
	}

	for _, t := range p.transits {
		isReceiver := to.label == t.hop.class.label || to.label == api.Endpoint{Kind: api.EndpointAttachment, Name: t.hop.name}
		// The public gateway does not serve an internal load balancer, so its address is routed like any other.
		isInternalService := p.frontends[to.address] != nil && t.addresses.Contains(to.address)

		switch {
		case isInternalService:
			found = append(found, t.route.newLegToNextHop(connection{from: from, to: to, headers: wanted}, t.hop))
		case isReceiver:
			c := connection{from: from, to: &endpoint{dstAddrs: newExactSpace(t.addresses)}, headers: wanted}
			c.destinations = &addrSubset{set: t.addresses, description: api.Addresses{In: []netip.Prefix{t.prefix}}}
			found = append(found, t.route.newLegToNextHop(c, t.hop))
		}
	}
	return found
}
