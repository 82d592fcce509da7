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

// assumedClientPort stands for the source port of a recorded connection, which is not kept. It is in
// the ephemeral ranges of Linux and of RFC 6335.
const assumedClientPort = 50000

// call is a recorded connection as its client has opened it, before destination NAT.
type call struct {
	api.Connection
	address netip.Addr
	packet  traffic.Packet
}

// callResult says what becomes of a call under one policy.
type callResult struct {
	hasPath bool
	// loss says why there is no path, or why the path can drop packets.
	loss string
	// The rules that deny the request, and the stateless ones that deny its reply.
	by, replyBy []api.Decision
}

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

// listCalls returns the calls that can have caused a connection. An outside client's own address and
// port for the server are translated before any guest's port sees them, so each possibility counts.
func (e *callEvaluator) listCalls(recorded api.Connection) []call {
	packet := recorded.Packet(recorded.Server.Address)
	newCall := func(address netip.Addr, port uint16) call {
		c := call{Connection: recorded, address: address, packet: packet}
		c.packet.Port = port
		return c
	}
	if recorded.Via.IsValid() {
		return []call{newCall(recorded.Via.Addr(), recorded.Via.Port())}
	}
	calls := []call{newCall(recorded.Server.Address, recorded.Port)}
	server := e.findRules(recorded.Server)
	isOutsideClient := e.findGateway(recorded.Client.Address) != nil && e.frontends[recorded.Client.Address] == nil
	if server == nil || !isOutsideClient {
		return calls
	}
	for _, t := range e.findTargets(server) {
		if t.private == recorded.Server.Address && t.headers.Contains(packet) {
			calls = append(calls, newCall(t.address, uint16(int(recorded.Port)-t.offset)))
		}
	}
	return calls
}

func (e *callEvaluator) evaluate(c call) (result callResult) {
	from := e.resolveClient(c)
	to := e.resolveDestination(c.address)
	if len(from.endpoints) == 0 || len(to.endpoints) == 0 {
		return callResult{loss: cmp.Or(from.loss, to.loss)}
	}
	for _, src := range preferAttachment(from.endpoints, c.Client.Attachment) {
		for _, dst := range preferAttachment(to.endpoints, c.Server.Attachment) {
			dst.backend = c.Server.Address
			legs, loss := e.listLegs(src, dst, c.packet.Set())
			result.loss = cmp.Or(result.loss, loss)
			for _, leg := range legs {
				e.addLeg(&result, leg, c.Client.Address)
				// Nothing shows that the server listens on another port.
				if !leg.headers.Contains(c.Packet(c.Server.Address)) {
					result.loss = cmp.Or(result.loss, fmt.Sprintf("%s no longer forwards it to port %d", c.address, c.Port))
				}
			}
		}
	}
	return result
}

// resolveClient returns those who can have opened a connection. They must also get its replies.
func (e *callEvaluator) resolveClient(c call) resolution {
	address := c.Client.Address
	if e.frontends[address] != nil {
		// No connection runs between two frontends, so one of these addresses had another user when it was recorded.
		if e.frontends[c.address] != nil {
			return resolution{}
		}
		// A guest has called a floating IP; its own half is another connection.
		return resolution{endpoints: []*endpoint{{kind: kindFloating, srcAddrs: newHostSpace(address)}}}
	}
	found := e.resolveSource(address)
	// A peer can send from an address that a longer route leads elsewhere, but the replies follow that route.
	if e.lookUpType(address) != model.RoutePeer {
		found.endpoints = slices.DeleteFunc(found.endpoints, func(from *endpoint) bool { return from.kind == kindPeer })
	}
	return found
}

// evaluateForwarding applies the egress rules of a connection's next hop. For the rest of the analysis,
// an outbound packet counts as delivered when the next hop has it.
func (e *callEvaluator) evaluateForwarding(recorded api.Connection) (result callResult) {
	from := &endpoint{acl: e.findRules(recorded.NextHop).acl, srcAddrs: newHostSpace(recorded.Client.Address)}
	to := newUnassignedEndpoint(recorded.Server.Address)
	e.addLeg(&result, connection{from: from, to: to, headers: recorded.Packet(to.address).Set()}, recorded.Client.Address)
	return result
}

// preferAttachment narrows the candidates for an address to the one that was seen, if that is still among them.
func preferAttachment(candidates []*endpoint, attachment string) []*endpoint {
	for _, e := range candidates {
		if attachment != "" && e.guest.attachment == attachment {
			return []*endpoint{e}
		}
	}
	return candidates
}

// listLegs is findConnections for any two addresses.
func (e *callEvaluator) listLegs(from, to *endpoint, header traffic.Set) (legs []connection, loss string) {
	switch e.findWay(from, to) {
	case wayBeyondPeering, wayOutside:
		return nil, fmt.Sprintf("no path leads from %s to %s", from.address, to.address)
	case wayConnections:
		return e.findConnections(from, to, header)
	case wayPeering:
		loss = "the peering does not carry these addresses"
	case wayDirect:
	}
	src, dst := e.ev.connect(from, to)
	if iputil.IsEmpty(src.srcAddrs.addrs) || iputil.IsEmpty(dst.dstAddrs.addrs) {
		return nil, loss
	}
	return []connection{{from: src, to: dst, headers: header}}, ""
}

// addLeg applies the rules of both ends of a leg with one header and at most one destination.
func (e *callEvaluator) addLeg(result *callResult, leg connection, client netip.Addr) {
	headers, _ := leg.headers.Headers(1)
	destinations := leg.to.dstAddrs.addrs.Ranges()
	if len(headers) == 0 || len(destinations) == 0 || !leg.from.srcAddrs.addrs.Contains(client) {
		return
	}
	request := headers[0]
	server := destinations[0].From()
	result.hasPath = true
	result.by = appendNew(result.by, e.listDenials(leg.from, model.Egress, server, request))
	result.by = appendNew(result.by, e.listDenials(leg.to, model.Ingress, client, request))

	reply := buildReply(request)
	if leg.to.acl != nil && leg.to.acl.stateless {
		result.replyBy = appendNew(result.replyBy, e.listDenials(leg.to, model.Egress, client, reply))
	}
	if leg.from.acl != nil && leg.from.acl.stateless {
		result.replyBy = appendNew(result.replyBy, e.listDenials(leg.from, model.Ingress, server, reply))
	}
}

func appendNew(list, more []api.Decision) []api.Decision {
	for _, d := range more {
		if !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list
}

func buildReply(request traffic.Packet) traffic.Packet {
	reply := request
	icmp, replyTypes := icmpReplyTypes(request.Family)
	if traffic.HasPorts(request.Protocol) {
		reply.Port = assumedClientPort
	} else if request.Protocol == icmp {
		reply.Type = replyTypes[request.Type]
	}
	return reply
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

// listAllowedRemotes returns the remote addresses for which the rules allow a header.
func (acl *compiledACL) listAllowedRemotes(d model.Direction, packet traffic.Packet) *netipx.IPSet {
	var allowed netipx.IPSetBuilder
	everywhere := iputil.SetOf(defaultPrefixes())
	if acl.allows(DefaultRule, d) {
		allowed.AddSet(everywhere)
	}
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
