package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file handles the pairs of endpoints that have a gateway or NAT between them (wayConnections). The
// evaluator knows only rules, so findConnections first rewrites the query into what the rules see.
//
// Take a query from 198.51.100.7 to port 80 of a load balancer, which forwards to port 8080 of web-1 and web-2.
// It becomes two connections, one to each backend, with the headers "tcp 8080" and the offset 8000. A query
// for port 81 has no connection but a "loss": a sentence that says why the packets are lost, whatever the rules.
//
// A "frontend" is an address with destination NAT, and a "target" is one attachment that it leads to. A "tier route"
// sends the traffic between some tiers and the public gateway through a next hop, such as a firewall. The way
// then has two "legs", to the next hop and from it, each of which is a connection.
//
// Reach enters this file at buildConnectionPath, and Verify at verifyConnections.

// connection is one way through a gateway or a frontend, with the addresses and headers that the rules see.
type connection struct {
	from, to *endpoint
	headers  traffic.Set
	offset   int    // port in headers minus port in the query
	via      string // for reports: the destination NAT, tier route or resolver on the way, if any

	// sender and receiver name the attachments at the ends, if a tier route or a frontend has chosen them.
	sender, receiver string
	// sources and destinations are set if only some addresses of the queried endpoints take this way.
	sources, destinations *addrSubset

	// private is the destination after the NAT of a frontend. It is invalid if there is no such NAT.
	private netip.Addr

	// isPrerequisite marks one leg of a way through the next hop of a tier route. An expectation of allowed
	// traffic needs it, but its packets are not between the queried endpoints.
	isPrerequisite bool
}

// loss is the part of the packets between two endpoints that is lost whatever the rules.
type loss struct {
	reason  string
	packets api.PacketSet // with the ports of the query
}

// losses lists the reasons why packets are lost, the most helpful one first.
type losses []loss

// loseAll returns the loss of some headers between all addresses. If the reason is "", nothing is lost.
func loseAll(headers traffic.Set, reason string) losses {
	if reason == "" {
		return nil
	}
	return losses{{reason, api.PacketSet{Traffic: headers}}}
}

// loseFrom returns the loss of some headers from some of the sources.
func loseFrom(sources *netipx.IPSet, headers traffic.Set, reason string) losses {
	return losses{{reason, api.PacketSet{Traffic: headers, From: sources}}}
}

// isOutsideAddress reports whether an endpoint is a single address that only a gateway could lead to.
func (e *endpoint) isOutsideAddress() bool {
	return e.kind == kindOutside && e.address.IsValid()
}

// DescribeNoPath explains why a VPC without a gateway exchanges no traffic with an address.
func DescribeNoPath(addr netip.Addr) string {
	return fmt.Sprintf("the VPC has no gateway, and no route or active peering leads to %s", addr)
}

// findConnections returns the ways that packets to the destination's addresses take. If some of
// the wanted packets have no way, loss gives the reason.
func (p *Policy) findConnections(from, to *endpoint, wanted traffic.Set) (found []connection, loss string) {
	found, lost := p.followPackets(from, to, wanted)
	if len(lost) == 0 {
		return found, ""
	}
	return found, lost[0].reason
}

// followPackets is findConnections with all losses and their packets.
func (p *Policy) followPackets(from, to *endpoint, wanted traffic.Set) ([]connection, losses) {
	outboundRoute := p.findOutboundRoute(from, to.address)
	switch {
	case from.forger.forgesResolver: // a guest poses as the VPC's DNS resolver
		return nil, loseAll(wanted, ResolverSourceLoss)
	case to.kind == kindResolver:
		return p.findResolverConnections(from, to, wanted)
	case outboundRoute != nil: // a tier route diverts the packets from the gateway to its next hop
		return p.findDivertedConnections(outboundRoute, from, to, wanted)
	case p.frontends[to.address] != nil:
		return p.findFrontendConnections(from, to, wanted)
	}
	return p.findGatewayConnections(from, to, wanted)
}

// findGatewayConnections is followPackets without destination NAT. One end is a guest, and the other is an
// external address.
func (p *Policy) findGatewayConnections(from, to *endpoint, wanted traffic.Set) (found []connection, lost losses) {
	c := connection{from: from, to: to, headers: wanted}
	remote := to.address
	if from.kind == kindOutside {
		remote = from.address
	}
	g := p.findGateway(remote)
	f := iputil.FamilyOf(remote)
	switch {
	case len(p.gateways) == 0:
		return nil, loseAll(wanted, DescribeNoPath(remote))
	case g == nil:
		return nil, loseAll(wanted, cmp.Or(p.explainBlocked(remote), fmt.Sprintf("no gateway has a route to %s", remote)))
	}

	// Outbound packets pass only from the sources that the gateway lets out.
	if from.kind == kindGuest {
		return []connection{c.restrictSources(g.listAccepted(), f)}, g.findOutboundLoss(from, wanted, f)
	}

	// Inbound packets reach only the private addresses that the gateway routes.
	if unrouted := iputil.Subtract(to.dstAddrs.ofFamily(f), g.routed); !iputil.IsEmpty(unrouted) {
		reason := fmt.Sprintf("gateway %s does not route %s; use a public address as the destination",
			g.Gateway.Metadata.Name, to.dstAddrs.describeSubset(unrouted))
		lost = losses{{reason, api.PacketSet{Traffic: wanted, To: unrouted}}}
		c.to = &endpoint{acl: to.acl}
		c.to.dstAddrs, c.destinations = to.dstAddrs.restrict(g.routed, f)
	}

	if route := p.findTierRoute(to.guest.tier, f); route != nil && g == p.public {
		return route.listInboundLegs(c, to), append(lost, loseAll(wanted, route.loss)...)
	}
	return []connection{c}, lost
}

// explainBlocked returns "" unless an address leads to a gateway whose network blocks it.
func (p *Policy) explainBlocked(addr netip.Addr) string {
	entry, _ := p.table.Lookup(addr)
	if entry.Type != model.RouteBlocked {
		return ""
	}
	return model.DescribeBlocked(entry.Owner, entry.Prefix)
}

// findOutboundLoss returns nil if all addresses of a family can send through the gateway.
func (g *gateway) findOutboundLoss(from *endpoint, wanted traffic.Set, f traffic.Family) losses {
	refused := iputil.Subtract(from.srcAddrs.ofFamily(f), g.outbound)
	if iputil.IsEmpty(refused) {
		return nil
	}
	return loseFrom(refused, wanted, fmt.Sprintf("gateway %s has no SNAT, floating IP or routed tier for %s",
		g.Gateway.Metadata.Name, from.srcAddrs.describeSubset(refused)))
}

// restrictSources returns a copy of c that only some of its source addresses take.
func (c connection) restrictSources(sources *netipx.IPSet, f traffic.Family) connection {
	from := *c.from
	from.srcAddrs, c.sources = from.srcAddrs.restrict(sources, f)
	c.from = &from
	return c
}

// findFrontendConnections is followPackets for a destination such as a floating IP or a load balancer.
func (p *Policy) findFrontendConnections(from, to *endpoint, wanted traffic.Set) (found []connection, lost losses) {
	unserved := wanted // the headers that no target has taken so far
	for _, t := range p.frontends[to.address].targets {
		public := shiftPorts(t.headers, -t.offset).Intersect(wanted)
		if public.Empty() {
			continue
		}

		connections, lostToTarget := p.connectTarget(from, t, shiftPorts(public, t.offset))
		found = append(found, connections...)
		lost = append(lost, lostToTarget...)
		if t.nextHopOf == nil { // a next hop is only on the way to a guest
			unserved = unserved.Minus(public)
		}
	}

	if !unserved.Empty() {
		lost = append(loseAll(unserved, describeUnserved(from, to, unserved)), lost...)
	}
	return found, lost
}

func describeUnserved(from, to *endpoint, headers traffic.Set) string {
	return fmt.Sprintf("%s does not forward %s to any attachment", to.address, headers.Describe(commonFamilies(from, to)))
}

// connectTarget returns the connections from an endpoint to one target. headers have the target's ports.
//
// If a tier route puts the firewall fw-1 before web-1, the frontend has a target for each of them. That for fw-1
// has the route in nextHopOf, and that for web-1 has it in through.
func (p *Policy) connectTarget(from *endpoint, t *target, headers traffic.Set) (found []connection, lost losses) {
	// A tier route takes only packets that pass the gateway. A guest's call to a service is balanced before that.
	passesGateway := from.kind == kindOutside || t.isFloating()
	if t.nextHopOf != nil && !passesGateway {
		return nil, nil
	}

	found, lost = p.connectDirectly(from, t, headers)
	if t.through == nil || !passesGateway || len(found) == 0 {
		return found, lost
	}

	// A tier route splits the way into two legs. The next hop has a target of its own for the first leg, so this
	// target contributes only the second: from the next hop to the guest.
	c := found[0]
	c.to = &endpoint{acl: c.to.acl, dstAddrs: newHostSpace(t.private)}

	public := shiftPorts(headers, -t.offset)
	lost = append(lost, loseAll(public, t.through.loss)...)
	usesGatewayAddress := from.kind == kindGuest && from.srcAddrs.addrs.Overlaps(p.public.shared)
	if usesGatewayAddress {
		reason := fmt.Sprintf("a guest without a floating IP calls %s from the gateway's address, "+
			"and the router does not accept that source from the next hop of route %s", t.address, t.through.name)
		lost = append(lost, loseFrom(iputil.Intersect(from.srcAddrs.addrs, p.public.shared), public, reason)...)
	}

	return t.through.listLegsFromNextHop(c), lost
}

// connectDirectly is connectTarget without regard to tier routes.
func (p *Policy) connectDirectly(from *endpoint, t *target, headers traffic.Set) (found []connection, lost losses) {
	c := connection{from: from, to: t.to, headers: headers, offset: t.offset, via: t.String(), receiver: t.attachment, private: t.private}
	f := iputil.FamilyOf(t.address)
	public := shiftPorts(headers, -t.offset)

	if reason := p.explainUnreachableTarget(from, t); reason != "" {
		return nil, loseAll(public, reason)
	}
	if from.kind == kindOutside {
		return []connection{c}, nil
	}

	// The client is a guest. It calls a floating IP in the first case, and a load balancer or port forward in the others.
	switch {
	case t.isFloating():
		// The receiver's rules see the caller's public address. The hairpin ACL accounts for that; see floating.go.
		c.to = &endpoint{acl: t.to.acl.hairpin, dstAddrs: t.to.dstAddrs}
		// The packets of an untranslated source may arrive, but the replies bypass the NAT.
		translated := iputil.Subtract(p.public.outbound, p.public.routed)
		if others := iputil.Subtract(from.srcAddrs.ofFamily(f), translated); !iputil.IsEmpty(others) {
			reason := fmt.Sprintf("%s needs SNAT or its own floating IP to call a floating IP", from.srcAddrs.describeSubset(others))
			lost = loseFrom(others, public, reason)
		}
		return []connection{c.restrictSources(p.public.callers[t.delivery()], f)}, lost
	case from.acl.stateless:
		reason := fmt.Sprintf("tier %s is stateless, so its guests cannot use %s %s", from.guest.tier, t.resource.Kind, t.resource.Name)
		return nil, loseAll(public, reason)
	case from.guest.tier == t.tier && from.srcAddrs.addrs.Contains(t.private):
		// No rule applies to a backend that is balanced to itself.
		self := c.restrictSources(t.to.dstAddrs.addrs, f)
		self.from = self.from.withoutRules()
		self.to = self.to.withoutRules()
		others := c.restrictSources(iputil.Subtract(from.srcAddrs.addrs, t.to.dstAddrs.addrs), f)
		return []connection{self, others}, nil
	case from.guest.tier != t.tier && from.validSources != nil:
		// On the way to another tier, the router drops spoofed sources.
		return []connection{c.restrictSources(from.validSources, f)}, nil
	}
	return []connection{c}, nil
}

// explainUnreachableTarget returns "" unless no call gets to a target. p.outside stands for all external clients at once.
func (p *Policy) explainUnreachableTarget(from *endpoint, t *target) string {
	f := iputil.FamilyOf(t.address)
	switch {
	case t.to == nil:
		return fmt.Sprintf("attachment %s is %s", t.attachment, p.guests[t.attachment].DescribeDisabled())
	case from.isOutsideAddress() && !p.serves(p.findGateway(from.address), t.address):
		return cmp.Or(p.explainBlocked(from.address), fmt.Sprintf("no gateway accepts traffic from %s to %s", from.address, t.address))
	case from == p.outside && p.serves(p.public, t.address) && !p.public.remote.Overlaps(from.srcAddrs.ofFamily(f)):
		return fmt.Sprintf("the blockedPrefixes of %s cover all clients of %s", model.NetworkID(p.public.Spec.Network), t.address)
	}
	return ""
}

// findDeliveries returns all ways on which packets of one endpoint are delivered to the other: to its own addresses
// (direct), through a frontend (indirect), or because it is the next hop of a tier route (transit).
func (p *Policy) findDeliveries(from, to *endpoint, wanted traffic.Set) []connection {
	direct, _ := p.findConnections(from, to, wanted.Intersect(commonFamilies(from, to)))
	all := slices.Concat(direct, p.findIndirectConnections(from, to, wanted), p.findTransitConnections(from, to, wanted))
	return slices.DeleteFunc(all, func(c connection) bool { return c.isPrerequisite })
}

// findIndirectConnections returns the ways from an external address to an endpoint through
// frontends. wanted is the traffic that the endpoint receives.
func (p *Policy) findIndirectConnections(from, to *endpoint, wanted traffic.Set) (found []connection) {
	for _, t := range p.findTargets(to) {
		if headers := t.headers.Intersect(wanted); !headers.Empty() {
			connections, _ := p.connectTarget(from, t, headers)
			found = append(found, connections...)
		}
	}

	// The query names the guest and its own ports, so the results must not be shifted to the public ports.
	for i := range found {
		found[i].offset = 0
	}
	return found
}

// verifyConnections checks an expectation for one pair of endpoints, and adds the violations to the verdict.
func (p *Policy) verifyConnections(v *verdict, from, to *endpoint, wanted traffic.Set) {
	// Allowed traffic must work on the way that the expectation names. Denied traffic must not arrive on any way.
	var connections []connection
	if v.Expect == model.Allow {
		var lost losses
		connections, lost = p.followPackets(from, to, wanted)
		v.addLosses(from, to, lost)
		if p.findOutboundRoute(from, to.address) == nil { // the next hop of a tier route may have its own way there
			v.addLosses(from, to, loseAll(wanted, p.table.ExplainDeadEnd(to.address)))
		}
	} else {
		connections = p.findDeliveries(from, to, wanted)
	}

	for _, c := range connections {
		violations := v.findViolations(c.from, c.to, c.headers)
		for i := range violations {
			found := &violations[i]
			found.From = cmp.Or(found.From, c.sources.apiAddresses())
			found.To = cmp.Or(found.To, c.destinations.apiAddresses())
			found.Via = c.via

			// Describe the packets as the expectation names them: by the frontend, or by the guest behind it.
			found.packets.Traffic = shiftPorts(found.packets.Traffic, -c.offset)
			if to.address.IsValid() {
				found.packets.To = to.dstAddrs.addrs
			} else if c.private.IsValid() {
				found.packets.To = newHostSpace(c.private).addrs
			}
		}
		v.addViolations(violations)
	}
}

// buildConnectionPath returns the wanted traffic that the rules allow, over all connections between two endpoints.
func (p *Policy) buildConnectionPath(ev *evaluator, from, to *endpoint, wanted traffic.Set) api.ReachPath {
	path := api.ReachPath{From: from.label, To: to.label}
	possible := commonFamilies(from, to)

	var terms []string
	for _, c := range p.findDeliveries(from, to, wanted) {
		prod := ev.buildProduct(c.from, c.to)
		for _, part := range ev.buildParts(prod, c.from, c.to, c.headers) {
			path.Parts = append(path.Parts, c.adjustPart(part, possible))
		}
		for _, part := range summarizeParts(prod, c.to, c.headers) {
			terms = append(terms, c.adjustPart(part, possible).Term())
		}
	}

	path.Traffic = strings.Join(terms, api.TermSeparator)
	return path
}

// adjustPart converts a part to the ports and endpoints of the query.
func (c connection) adjustPart(part api.ReachPart, possible traffic.Set) api.ReachPart {
	part.Packets = api.PacketSet{
		Traffic: shiftPorts(part.Packets.Traffic, -c.offset),
		From:    cmp.Or(part.Packets.From, c.sources.ipSet()),
		To:      cmp.Or(part.Packets.To, c.destinations.ipSet()),
	}
	part.From = cmp.Or(part.From, c.sources.apiAddresses())
	part.To = cmp.Or(part.To, c.destinations.apiAddresses())
	part.Traffic = part.Packets.Traffic.Describe(possible)
	part.Via = c.via
	return part
}
