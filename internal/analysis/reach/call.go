package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file answers one question for FindDenied (recorded.go): if the client of a recorded connection called
// again under a given policy, what would happen? listCalls reconstructs the address and port that the client
// has called. evaluate then lists all paths of that call, each with the rules that deny it.
//
// A "frontend" is an address with destination NAT, such as that of a load balancer. A "tier route" sends the traffic
// between some tiers and the public gateway through a next hop, such as a firewall. A "loss" is a sentence that says
// why packets are lost whatever the rules. The type connection is one leg of a path, not a recorded api.Connection.

// call is a recorded connection as its client has opened it, before destination NAT. It does not say who
// has received the connection, because the next one can take another path.
type call struct {
	client, server api.ConnectionEndpoint // without attachments and tiers
	packet         traffic.Packet
	serverPort     uint16 // after destination NAT
	isProxied      bool   // assume that the next hop of a tier route answers or masquerades the call
	// oneWayPeer names the client's VPC if the client is behind a peering, and a more specific route takes its replies.
	oneWayPeer string
}

func (c call) isOneWay() bool { return c.oneWayPeer != "" }

// callResult says what becomes of a call under one policy.
type callResult struct {
	paths []callPath
	// losses say why there is no path, or why some packets are dropped regardless of rules.
	losses []string
}

func (r *callResult) addLoss(loss string) {
	if loss != "" && !slices.Contains(r.losses, loss) {
		r.losses = append(r.losses, loss)
	}
}

// callPath is one way that a call can take. A call has a path for each backend of a load balancer, each
// next hop of a route, and each holder of a virtual IP. The next hop of a tier route splits a path into legs:
//
//	client --> load balancer --+--> app-1             a path with one leg
//	                           +--> fw --> job-1      a path with two legs
type callPath struct {
	id     string   // equal for the same path under another policy
	guests []string // the attachments on the path, as far as they are known
	legs   []connection
	by     []api.Decision // the rules that deny the request

	replyFilters []replyFilter
	replies      traffic.Set // those of the possible replies that pass all replyFilters
}

// replyFilter is a stateless ACL that a reply must pass. Stateful rules allow all replies.
type replyFilter struct {
	local     *endpoint
	direction model.Direction
	remote    netip.Addr
}

func (p callPath) allowsRequest() bool { return len(p.by) == 0 }

// callEvaluator follows single packets through a policy. It matches rules one by one, which is much
// cheaper than building their tables.
type callEvaluator struct {
	*Policy
	ev       *evaluator
	assigned map[netip.Addr]bool // the addresses of enabled attachments, and their virtual IPs
}

func newCallEvaluator(ctx context.Context, p *Policy) *callEvaluator {
	e := &callEvaluator{Policy: p, ev: newEvaluator(true, worklimit.MeterOf(ctx)), assigned: map[netip.Addr]bool{}}
	for _, g := range p.guests {
		if g.IsEnabled() {
			for _, address := range slices.Concat(g.Addresses, g.virtual) {
				e.assigned[address] = true
			}
		}
	}
	return e
}

func (e *callEvaluator) isEnabled(attachment string) bool {
	return e.guests[attachment] != nil && e.guests[attachment].IsEnabled()
}

// isAssigned reports whether an enabled attachment has an address, or may hold it.
func (e *callEvaluator) isAssigned(address netip.Addr) bool {
	return e.assigned[address] || len(e.table.Holders(address)) > 0
}

func (e *callEvaluator) lookUpType(address netip.Addr) model.RouteType {
	entry, _ := e.table.Lookup(address)
	return entry.Type
}

// findRules returns an endpoint with the rules of a guest, or of its tier if the guest is gone. It returns nil for others.
func (e *callEvaluator) findRules(local api.ConnectionEndpoint) *endpoint {
	if g := e.guests[local.Attachment]; g != nil {
		return g.class
	}
	return findEndpoint(e.tiers, local.Tier)
}

// listCalls returns the calls that can have caused a connection. Connections are recorded at the guest's port,
// after the gateway's NAT. If a connection from the internet to 10.0.1.10:8080 is recorded, its client may have called that
// address, the guest's floating IP, or port 80 of a load balancer. Each possibility counts.
func (e *callEvaluator) listCalls(recorded api.Connection) []call {
	direct := e.newCall(recorded)
	callFrontend := func(address netip.Addr, port uint16) call {
		c := direct
		c.server.Address = address
		c.packet.Port = port
		return c
	}

	// If the record has the address and port that the client has called, there is nothing to guess.
	if recorded.Via.IsValid() {
		return []call{callFrontend(recorded.Via.Addr(), recorded.Via.Port())}
	}

	calls := append([]call{direct}, e.listOneWayCalls(direct)...)

	// Otherwise, an outside client may also have called any frontend that leads to the server's address and port.
	server := e.findRules(recorded.Server)
	isOutsideClient := e.findGateway(direct.client.Address) != nil && e.frontends[direct.client.Address] == nil
	if server == nil || !isOutsideClient {
		return calls
	}

	for _, t := range e.findTargets(server) {
		if t.private == recorded.Server.Address && t.headers.Contains(direct.packet) {
			publicPort := uint16(int(recorded.Port) - t.offset)
			calls = append(calls, callFrontend(t.address, publicPort))
		}
	}
	return calls
}

// listOneWayCalls returns the call again as that of a peer, if the peer can have made it without getting replies.
//
// Suppose that the peer "shop" offers 10.2.0.0/16, and that a route leads 10.2.1.0/25 to a firewall. Syslog from
// 10.2.1.11 can come from behind the firewall, but also from shop: a peering accepts every address that it offers.
func (e *callEvaluator) listOneWayCalls(c call) (calls []call) {
	if HasHandshake(c.packet.Protocol) {
		return nil
	}

	for _, link := range e.peerings {
		if link.received.Contains(c.client.Address) && !link.outbound.Contains(c.client.Address) {
			c.oneWayPeer = link.name
			calls = append(calls, c)
		}
	}
	return calls
}

// newCall returns the call to the server's own address.
func (e *callEvaluator) newCall(recorded api.Connection) call {
	return call{
		client:     api.ConnectionEndpoint{Address: e.chooseAddress(recorded.Client), Merged: recorded.Client.Merged},
		server:     api.ConnectionEndpoint{Address: e.chooseAddress(recorded.Server), Merged: recorded.Server.Merged},
		packet:     recorded.Packet(recorded.Server.Address),
		serverPort: recorded.Port,
	}
}

// chooseAddress returns the address of an endpoint. A merged endpoint stands for many remote addresses, but
// has only one as a sample. If the sample has been blocked since, another address takes its place.
func (e *callEvaluator) chooseAddress(recorded api.ConnectionEndpoint) netip.Addr {
	routeType := e.lookUpType(recorded.Address)
	isCutOff := routeType == model.RouteBlocked || routeType == model.RouteBlackhole
	if recorded.Merged && isCutOff {
		for _, g := range e.gateways {
			if ranges := iputil.Intersect(g.remote, recorded.ListMergeable()).Ranges(); len(ranges) > 0 {
				return ranges[0].From()
			}
		}
	}
	return recorded.Address
}

// evaluate returns all paths of a call.
func (e *callEvaluator) evaluate(c call) (result callResult) {
	from := e.resolveClient(c)
	to := e.resolveDestination(c.server.Address)
	if len(from.endpoints) == 0 || len(to.endpoints) == 0 {
		result.addLoss(cmp.Or(from.loss, to.loss))
		return result
	}

	for _, src := range from.endpoints {
		for _, dst := range to.endpoints {
			for _, legs := range e.listPaths(&result, c, src, dst) {
				result.paths = append(result.paths, e.judgePath(c, src, dst, legs))

				// If a service now has another target port, nothing shows that the server listens there.
				lastLeg := legs[len(legs)-1]
				if lastLeg.packet().Port != c.serverPort {
					result.addLoss(fmt.Sprintf("%s no longer forwards it to port %d", c.server.Address, c.serverPort))
				}
			}
		}
	}

	e.addDeadNextHops(&result, c.server.Address)
	if !c.isOneWay() {
		e.addDeadNextHops(&result, c.client.Address) // for the replies
	}
	return result
}

// addDeadNextHops adds a loss for each next hop of an address that leads to no guest.
func (e *callEvaluator) addDeadNextHops(result *callResult, address netip.Addr) {
	entry, _ := e.table.Lookup(address)
	if entry.Type != model.RouteNextHop {
		return
	}

	for _, hop := range routeSpec(entry.Owner).NextHops {
		if len(e.listForwarders(hop)) == 0 {
			result.addLoss(fmt.Sprintf("next hop %s of route %s keeps its share of the traffic, but has no enabled attachment",
				hop, entry.Owner.Metadata.Name))
		}
	}
}

// resolveClient returns those who can have opened a connection. They must also get its replies, unless the call is one-way.
func (e *callEvaluator) resolveClient(c call) resolution {
	address := c.client.Address
	if c.isOneWay() {
		link := e.findPeeringWith(c.oneWayPeer)
		if link == nil || !link.received.Contains(address) {
			return resolution{loss: fmt.Sprintf("no peering with VPC %s carries traffic from %s", c.oneWayPeer, address)}
		}
		return link.load().peer.resolveAddress(address, Source)
	}

	if e.frontends[address] != nil {
		// No connection runs between two frontends, so one of these addresses had another user when it was recorded.
		if e.frontends[c.server.Address] != nil {
			return resolution{}
		}
		// A guest has called a floating IP, and the server has seen the guest's public address. The call is
		// recorded separately at the caller's port, so this endpoint needs no egress rules.
		return resolution{endpoints: []*endpoint{{kind: kindFloating, srcAddrs: newHostSpace(address)}}}
	}

	found := e.resolveSource(address)
	// A peer can send from an address that a longer route leads elsewhere, but the replies follow that route.
	// listOneWayCalls covers such a client.
	if e.lookUpType(address) != model.RoutePeer {
		found.endpoints = slices.DeleteFunc(found.endpoints, func(from *endpoint) bool { return from.kind == kindPeer })
	}
	return found
}

// evaluateForwarding applies only the egress rules of a guest that forwards a call.
func (e *callEvaluator) evaluateForwarding(c call, nextHop string) callResult {
	from := e.newForwarder(c, nextHop)
	to := newUnassignedEndpoint(c.server.Address)
	leg := connection{from: from, to: to, headers: c.packet.Set()}
	return callResult{paths: []callPath{e.judgePath(c, from, to, []connection{leg})}}
}

// evaluateDelivery applies only the ingress rules of the guest that receives a call.
func (e *callEvaluator) evaluateDelivery(c call, server string) callResult {
	from := newUnassignedEndpoint(c.client.Address)
	to := newUnassignedEndpoint(c.server.Address)
	to.assignTo(e.guests[server])
	leg := connection{from: from, to: to, headers: c.packet.Set()}
	return callResult{paths: []callPath{e.judgePath(c, from, to, []connection{leg})}}
}

// newForwarder returns a guest that sends on the packets of a call, without translation.
func (e *callEvaluator) newForwarder(c call, attachment string) *endpoint {
	forwarder := newUnassignedEndpoint(c.client.Address)
	forwarder.assignTo(e.guests[attachment])
	return forwarder
}

// listPaths returns the legs of each path between two endpoints, and adds the losses to a result.
func (e *callEvaluator) listPaths(result *callResult, c call, from, to *endpoint) (paths [][]connection) {
	legs, loss := e.listLegs(from, to, c.packet.Set())
	result.addLoss(loss)
	legs = slices.DeleteFunc(legs, func(leg connection) bool { return !leg.carriesPacketsFrom(c.client.Address) })

	// A proxy answers the call itself, so the paths end at the next hop.
	if c.isProxied {
		startsAtNextHop := func(leg connection) bool { return leg.sender != "" }
		return joinLegs(slices.DeleteFunc(legs, startsAtNextHop))
	}

	// The legs lead all the way to the server, unless a tier route diverts an outbound call to its next hop.
	// It cannot divert a call to a load balancer or port forward: the guest's switch has already chosen a backend.
	front := e.frontends[to.address]
	isBalanced := front != nil && front.balanced.Contains(c.packet)
	isDiverted := e.findWay(from, to) == wayConnections && e.findOutboundRoute(from, to.address) != nil
	if !isDiverted || isBalanced {
		return joinLegs(legs)
	}

	// The legs end at the next hop of a tier route, where other queries stop. A call works only if it also
	// gets from there to the server.
	for _, first := range legs {
		onward, loss := e.findConnections(e.newForwarder(c, first.receiver), to, first.headers)
		result.addLoss(loss)
		if len(onward) == 0 { // the next hop may answer the call itself, as a proxy does
			paths = append(paths, []connection{first})
		}
		for _, rest := range joinLegs(onward) {
			paths = append(paths, slices.Concat([]connection{first}, rest))
		}
	}
	return paths
}

// carriesPacketsFrom reports whether any packet from an address takes the leg.
func (c connection) carriesPacketsFrom(source netip.Addr) bool {
	return !c.headers.Empty() && c.from.srcAddrs.addrs.Contains(source) && !iputil.IsEmpty(c.to.dstAddrs.addrs)
}

// joinLegs turns legs into paths. A leg from the next hop of a tier route continues a leg to that next hop.
// For example, "to app-1", "to fw" and "from fw to job-1" become the two paths in the comment on callPath.
func joinLegs(legs []connection) (paths [][]connection) {
	// A call names an address, so isPrerequisite marks exactly the legs that start at a next hop.
	isNextHop := map[string]bool{}
	for _, leg := range legs {
		if leg.isPrerequisite {
			isNextHop[leg.sender] = true
		}
	}

	for _, leg := range legs {
		if leg.isPrerequisite {
			first := slices.IndexFunc(legs, func(other connection) bool { return other.receiver == leg.sender })
			paths = append(paths, []connection{legs[first], leg})
		} else if !isNextHop[leg.receiver] {
			paths = append(paths, []connection{leg})
		}
	}
	return paths
}

// listLegs returns the legs that a packet between two addresses can take, and the reason if it can be lost.
func (e *callEvaluator) listLegs(from, to *endpoint, header traffic.Set) (legs []connection, loss string) {
	switch e.findWay(from, to) {
	case wayBeyondPeering, wayOutside:
		return nil, fmt.Sprintf("no path leads from %s to %s", from.address, to.address)
	case wayConnections:
		return e.findConnections(from, to, header)
	case wayPeering:
		loss = "the peering does not carry these addresses" // returned only if there is no leg
	case wayDirect:
	}

	// There is no NAT, and thus at most one leg. connect removes the addresses that the router or the peering drops.
	src, dst := e.ev.connect(from, to)
	if iputil.IsEmpty(src.srcAddrs.addrs) || iputil.IsEmpty(dst.dstAddrs.addrs) {
		return nil, loss
	}
	return []connection{{from: src, to: dst, headers: header}}, ""
}

// packet returns the header on one leg of a call.
func (c connection) packet() traffic.Packet {
	headers, _ := c.headers.Headers(1)
	return headers[0]
}

// judgePath applies the rules at both ends of each leg.
func (e *callEvaluator) judgePath(c call, from, to *endpoint, legs []connection) callPath {
	e.ev.meter.Spend(pathSteps)
	path := callPath{legs: legs}

	client := c.client.Address
	var receivers []string
	for _, leg := range legs {
		receivers = append(receivers, leg.receiver)
		request := leg.packet()
		server := leg.to.dstAddrs.addrs.Ranges()[0].From()
		path.by = appendNew(path.by, e.listDenials(leg.from, model.Egress, server, request))
		path.by = appendNew(path.by, e.listDenials(leg.to, model.Ingress, client, request))

		for _, f := range []replyFilter{{leg.to, model.Egress, client}, {leg.from, model.Ingress, server}} {
			if f.local.acl != nil && f.local.acl.stateless && !c.isOneWay() {
				path.replyFilters = append(path.replyFilters, f)
			}
		}
	}

	path.replies = listReplies(c.packet)
	for _, f := range path.replyFilters {
		e.ev.meter.Spend(len(f.local.acl.rules))
		path.replies = f.local.acl.selectAllowed(f.direction, f.remote, path.replies)
	}

	// Guests with different rules can hold the same address, such as a virtual IP. Their paths must have different
	// IDs, so the ID has the tier and the security groups (class) of both ends.
	path.id = fmt.Sprint(from.guest.tier, "/", from.class, receivers, to.guest.tier, "/", to.class)

	findName := func(e *endpoint) string { return cmp.Or(e.guest.attachment, e.guest.nextHop) }
	guests := slices.Concat([]string{findName(from)}, receivers, []string{findName(to)})
	path.guests = slices.DeleteFunc(guests, func(name string) bool { return name == "" })
	return path
}

func appendNew(list, more []api.Decision) []api.Decision {
	for _, d := range more {
		if !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list
}

// listReplies returns the headers that the reply to a request can have. The client's port is not recorded.
func listReplies(request traffic.Packet) traffic.Set {
	if traffic.HasPorts(request.Protocol) {
		return traffic.Ports(request.Protocol, firstClientPort, lastClientPort).Only(request.Family)
	}

	reply := request
	if icmp, replyTypes := icmpReplyTypes(request.Family); request.Protocol == icmp {
		reply.Type = replyTypes[request.Type]
	}
	return reply.Set()
}

// listReplyDenials returns the rules on a path that deny the first of some replies. The set may be empty.
func (e *callEvaluator) listReplyDenials(path callPath, replies traffic.Set) (by []api.Decision) {
	headers, _ := replies.Headers(1)
	for _, reply := range headers {
		for _, f := range path.replyFilters {
			by = appendNew(by, e.listDenials(f.local, f.direction, f.remote, reply))
		}
	}
	return by
}

// listDenials returns the rules of an endpoint that deny a packet, or nil if it passes.
func (e *callEvaluator) listDenials(local *endpoint, d model.Direction, remote netip.Addr, packet traffic.Packet) []api.Decision {
	if local.acl == nil {
		return nil
	}
	e.ev.meter.Spend(len(local.acl.rules))
	rule := local.acl.matchPacket(d, remote, packet)
	if local.acl.allows(rule, d) {
		return nil
	}

	if len(local.acl.ruleAt(rule, d).origins) == 0 { // the ACL allows the packet, but no group does
		rule = DefaultRule
	}
	return local.describeDecision(newDecision(rule, false), d)
}

// findFilter returns the end of a leg whose rules apply in a direction.
func (c connection) findFilter(d model.Direction) *endpoint {
	if d == model.Egress {
		return c.from
	}
	return c.to
}

// selectAllowedRemotes returns those of some remote addresses that all rules of a direction allow on the path.
func (p callPath) selectAllowedRemotes(d model.Direction, remotes *netipx.IPSet) *netipx.IPSet {
	for _, leg := range p.legs {
		if acl := leg.findFilter(d).acl; acl != nil {
			remotes = iputil.Intersect(remotes, acl.listAllowedRemotes(d, leg.packet()))
		}
	}
	return remotes
}

// listAllowedRemotes returns the remote addresses for which the rules allow a header.
func (acl *compiledACL) listAllowedRemotes(d model.Direction, packet traffic.Packet) *netipx.IPSet {
	var allowed netipx.IPSetBuilder
	everywhere := iputil.SetOf(defaultPrefixes())
	if acl.allows(DefaultRule, d) {
		allowed.AddSet(everywhere)
	}

	// The first match wins, so go backward and let each rule overwrite the later ones.
	for _, rule := range slices.Backward(acl.rules) {
		if rule.direction != d || !rule.traffic.Contains(packet) {
			continue
		}
		remotes := everywhere
		if !rule.anyRemote {
			remotes = iputil.SetOfRanges(rule.remotes)
		}
		if rule.action == model.Allow {
			allowed.AddSet(remotes)
		} else {
			allowed.RemoveSet(remotes)
		}
	}
	return iputil.BuildSet(&allowed)
}
