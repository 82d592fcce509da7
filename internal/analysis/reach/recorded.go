package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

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

// FindDenied returns the recorded connections that work under one policy, but not under the other.
// Both policies must know all attachments. It ignores the connections of a client that the change removes.
//
// It errs on the side of listing a connection. If an outside client can have used several public
// addresses or ports, or if an endpoint is merged, the loss of one possibility is enough.
func FindDenied(ctx context.Context, before, after *Policy, connections []api.Connection) ([]api.DeniedConnection, error) {
	c := recordedChecker{before: newCallEvaluator(ctx, before), after: newCallEvaluator(ctx, after)}
	denied := []api.DeniedConnection{}
	for _, recorded := range connections {
		found, isDenied := c.findDenial(recorded)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if isDenied {
			found.Connection = recorded
			denied = append(denied, found)
		}
	}
	return denied, nil
}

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

// compareResults returns the denial if a call works only before a change.
func compareResults(before, after callResult) (api.DeniedConnection, bool) {
	if !before.hasPath || len(before.by) > 0 {
		return api.DeniedConnection{}, false
	}
	switch {
	case len(after.by) > 0:
		return api.DeniedConnection{By: after.by, Reason: joinNames(after.by)}, true
	case !after.hasPath, after.loss != "" && before.loss == "":
		return api.DeniedConnection{Reason: cmp.Or(after.loss, "the router drops its packets")}, true
	case len(after.replyBy) > 0 && len(before.replyBy) == 0:
		return api.DeniedConnection{By: after.replyBy, Reason: joinNames(after.replyBy) + " (the replies)"}, true
	}
	return api.DeniedConnection{}, false
}

// joinNames omits the positions in files, which only the client of a server knows.
func joinNames(decisions []api.Decision) string {
	names := make([]string, len(decisions))
	for i, d := range decisions {
		names[i] = d.Name()
	}
	return strings.Join(names, ", ")
}

// recordedChecker compares two policies for single connections.
type recordedChecker struct{ before, after *callEvaluator }

func (c recordedChecker) findDenial(recorded api.Connection) (api.DeniedConnection, bool) {
	if c.removesClient(recorded.Client) {
		return api.DeniedConnection{}, false
	}
	for _, call := range c.before.listCalls(recorded) {
		after := callResult{loss: cmp.Or(c.findLostDestination(call.address), c.findLostClient(call.Client.Address))}
		if after.loss == "" {
			after = c.after.evaluate(call)
		}
		if denial, isDenied := compareResults(c.before.evaluate(call), after); isDenied {
			return denial, true
		}
	}
	if c.before.isEnabled(recorded.NextHop.Attachment) && c.after.isEnabled(recorded.NextHop.Attachment) {
		if denial, isDenied := compareResults(c.before.evaluateForwarding(recorded), c.after.evaluateForwarding(recorded)); isDenied {
			return denial, true
		}
	}
	return c.findMergedDenial(recorded)
}

func (c recordedChecker) removesClient(client api.ConnectionEndpoint) bool {
	// A renamed attachment, or another holder of a virtual IP, continues the connections.
	removesGuest := c.before.isEnabled(client.Attachment) && !c.after.isEnabled(client.Attachment) && !c.after.isAssigned(client.Address)
	removesTier := findEndpoint(c.before.tiers, client.Tier) != nil && findEndpoint(c.after.tiers, client.Tier) == nil
	// The clients behind a next hop outlive it.
	return c.before.lookUpType(client.Address) == model.RouteTier && (removesGuest || removesTier)
}

// findLostDestination returns "" unless an address stops leading to what the client has called. The
// rules may well allow the packets after that, but a default route takes them, or nobody answers.
func (c recordedChecker) findLostDestination(address netip.Addr) string {
	if front := c.before.frontends[address]; front != nil {
		if c.after.frontends[address] == nil {
			return fmt.Sprintf("%s %s no longer has the address %s", front.Owner.Kind, front.Owner.Metadata.Name, address)
		}
		return ""
	}
	return c.findLostAddress(address)
}

// findLostClient returns "" unless the replies to an address stop getting to the client.
func (c recordedChecker) findLostClient(address netip.Addr) string {
	if front := c.after.frontends[address]; front != nil && c.before.frontends[address] == nil {
		return describeTakeover(front.Owner, address)
	}
	return c.findLostAddress(address)
}

func describeTakeover(owner *model.Resource, address netip.Addr) string {
	return fmt.Sprintf("%s %s takes over the address %s", owner.Kind, owner.Metadata.Name, address)
}

// findLostAddress returns "" unless the address of a client or server stops leading to it.
func (c recordedChecker) findLostAddress(address netip.Addr) string {
	if c.before.isAssigned(address) && !c.after.isAssigned(address) && c.after.frontends[address] == nil {
		return fmt.Sprintf("no enabled attachment has the address %s", address)
	}
	return c.findRerouting(address)
}

// findRerouting returns "" unless the router sends the packets for an address to other hosts after the change.
func (c recordedChecker) findRerouting(address netip.Addr) string {
	before, _ := c.before.table.Lookup(address)
	after, _ := c.after.table.Lookup(address)
	leadsInside := func(e model.RouteEntry) bool {
		return e.Type == model.RouteTier || e.Type == model.RoutePeer || e.Type == model.RouteNextHop
	}
	staysPeer := before.Type == model.RoutePeer && after.Type == model.RoutePeer
	changesPeer := staysPeer && model.PeerOf(before.Owner) != model.PeerOf(after.Owner)
	switch {
	case before.Type == after.Type && !changesPeer:
		return ""
	case leadsInside(before):
		return fmt.Sprintf("%s %s no longer leads to %s", before.Owner.Kind, before.Owner.Metadata.Name, address)
	case leadsInside(after):
		return describeTakeover(after.Owner, address)
	}
	return "" // the path through a gateway decides
}

// findMergedDenial checks whether the guest's rules close any address that a merged endpoint can stand for.
func (c recordedChecker) findMergedDenial(recorded api.Connection) (api.DeniedConnection, bool) {
	check := func(merged api.ConnectionEndpoint, d model.Direction, local api.ConnectionEndpoint) []api.Decision {
		before := c.before.findRules(local)
		after := c.after.findRules(local)
		if !merged.Merged || before == nil || after == nil {
			return nil
		}
		packet := recorded.Packet(merged.Address)
		candidates := iputil.Subtract(merged.ListMergeable(), c.before.table.OwnAddresses())
		closed := iputil.Subtract(before.acl.listAllowedRemotes(d, packet), after.acl.listAllowedRemotes(d, packet))
		if ranges := iputil.Intersect(closed, candidates).Ranges(); len(ranges) > 0 {
			return c.after.listDenials(after, d, ranges[0].From(), packet)
		}
		return nil
	}
	by := slices.Concat(
		check(recorded.Client, model.Ingress, recorded.Server), check(recorded.Client, model.Ingress, recorded.NextHop),
		check(recorded.Server, model.Egress, recorded.Client), check(recorded.Server, model.Egress, recorded.NextHop))
	return api.DeniedConnection{By: by, Reason: joinNames(by) + " (for some addresses)"}, len(by) > 0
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

// listLegs is findConnections for any two addresses. It has the cases of verifyPair.
func (e *callEvaluator) listLegs(from, to *endpoint, header traffic.Set) (legs []connection, loss string) {
	hasPeer := from.kind == kindPeer || to.kind == kindPeer
	bypassesPeering := hasPeer && !crossesPeering(from, to)
	staysOutside := from.kind == kindOutside && to.kind == kindOutside && e.frontends[to.address] == nil
	switch {
	case bypassesPeering || staysOutside:
		return nil, fmt.Sprintf("no path leads from %s to %s", from.address, to.address)
	case hasPeer:
		loss = "the peering does not carry these addresses"
	case e.needsConnections(from, to):
		return e.findConnections(from, to, header)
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
