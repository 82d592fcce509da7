package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file checks whether a change would break connections that guests have really made. Suppose that a client
// was seen calling a load balancer, and the change adds a backend whose rules deny that client. call.go finds
// the paths of the call under each policy, one for each backend. This file compares them, and reports the new one.
//
// A call is the first packet that a client sends, before any NAT. On each of its paths, "by" has the rules that
// deny the request. A loss says why packets are lost whatever the rules.

// FindDenied returns the recorded connections that work under one policy, but not under the other.
// Both policies must know all attachments. It ignores the connections of a client that the change removes.
//
// A connection stands for the calls that its client will make, so every path that those can take must work.
// FindDenied errs on the side of listing a connection. If an outside client can have used several public
// addresses or ports, or if an endpoint is merged from many addresses, the loss of one possibility is enough.
func FindDenied(ctx context.Context, before, after *Policy, connections []api.Connection) ([]api.DeniedConnection, error) {
	c := recordedChecker{before: newCallEvaluator(ctx, before), after: newCallEvaluator(ctx, after), denials: map[call][]denial{}}
	denied := []api.DeniedConnection{}
	for _, recorded := range connections {
		found := c.listDenials(recorded)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if len(found) > 0 {
			denied = append(denied, describeDenial(recorded, found))
		}
	}
	return denied, nil
}

// denial says why a call works only before a change.
type denial struct {
	by     []api.Decision // the rules that deny the call; empty if its packets are lost for another reason
	reason string
	guests []string // on the path that the rules deny
}

// describeDenial chooses the denial to report. It prefers one that involves only the guests in the record. If
// the denied path has other guests, such as another backend of a load balancer, the reason names them.
func describeDenial(recorded api.Connection, denials []denial) api.DeniedConnection {
	shown := []string{recorded.Client.Attachment, recorded.Server.Attachment, recorded.NextHop.Attachment}
	listOtherGuests := func(d denial) []string {
		return slices.DeleteFunc(slices.Clone(d.guests), func(name string) bool { return slices.Contains(shown, name) })
	}

	for _, d := range denials {
		if len(listOtherGuests(d)) == 0 {
			return api.DeniedConnection{Connection: recorded, By: d.by, Reason: d.reason}
		}
	}

	d := denials[0]
	reason := d.reason + " on the path through " + strings.Join(listOtherGuests(d), ", ")
	return api.DeniedConnection{Connection: recorded, By: d.by, Reason: reason}
}

// joinNames lists the names of some rules. It omits their files and lines, which the API server does not know.
func joinNames(decisions []api.Decision) string {
	names := make([]string, len(decisions))
	for i, d := range decisions {
		names[i] = d.Name()
	}
	return strings.Join(names, ", ")
}

// recordedChecker compares two policies for single connections.
type recordedChecker struct {
	before, after *callEvaluator
	// denials caches the results of checkCall. A call to a load balancer is recorded once for each backend.
	denials map[call][]denial
}

// listDenials returns the reasons why a connection works only before the change, if there are any.
func (c recordedChecker) listDenials(recorded api.Connection) []denial {
	if c.removesClient(recorded.Client) {
		return nil
	}

	for _, call := range c.before.listCalls(recorded) {
		if _, isChecked := c.denials[call]; !isChecked {
			c.denials[call] = c.checkCall(call)
		}
		if found := c.denials[call]; len(found) > 0 {
			return found
		}
	}

	if reason, isLost := c.findLostPeerAddresses(recorded); isLost {
		return []denial{{reason: reason}}
	}

	// A guest can also choose a next hop itself. No spec shows that, so the recorded next hop always counts.
	hop := recorded.NextHop.Attachment
	if !c.before.isEnabled(hop) || !c.after.isEnabled(hop) {
		return nil
	}
	call := c.before.newCall(recorded)
	if found := c.compareResults(call, c.before.evaluateForwarding(call, hop), c.after.evaluateForwarding(call, hop)); len(found) > 0 {
		return found
	}

	// If the next hop has translated the destination, no spec leads to the server either, but its rules still apply.
	server := recorded.Server.Attachment
	if !c.before.isEnabled(server) || !c.after.isEnabled(server) {
		return nil
	}
	return c.compareResults(call, c.before.evaluateDelivery(call, server), c.after.evaluateDelivery(call, server))
}

// checkCall is listDenials for one call.
func (c recordedChecker) checkCall(call call) []denial {
	denials := c.compareResults(call, c.before.evaluate(call), c.evaluateAfter(call))
	if len(denials) > 0 || len(c.before.tierRoutes) == 0 {
		return denials
	}

	// The next hop of a tier route may answer or masquerade a call that could never get to the server unchanged.
	// No spec says what a next hop does, so the path to the next hop must also stay open by itself.
	call.isProxied = true
	return c.compareResults(call, c.before.evaluate(call), c.evaluateAfter(call))
}

// evaluateAfter follows a call through the new policy. The call has no path if one of its ends has lost its address.
func (c recordedChecker) evaluateAfter(call call) callResult {
	if reason, isLost := c.findLostEnd(call); isLost {
		return callResult{losses: []string{reason}}
	}
	result := c.after.evaluate(call)

	// Once no gateway leads to an outside client, a guest with allowedAddresses may use its address. That is another client.
	client := call.client.Address
	if len(result.paths) > 0 && c.before.findGateway(client) != nil && c.after.findGateway(client) == nil {
		return callResult{losses: []string{fmt.Sprintf("no gateway has a route to %s", client)}}
	}
	return result
}

// compareResults returns the reasons why some packets of a call get through only before the change.
// That can have three causes, and only the first one that applies is returned:
//
//  1. The rules on a path deny the packets that have passed so far.
//  2. No path is left.
//  3. Some packets are lost for a new reason.
func (c recordedChecker) compareResults(call call, before, after callResult) (denials []denial) {
	oldPaths := indexPaths(before.paths)
	newPaths := indexPaths(after.paths)
	removed := slices.DeleteFunc(slices.Clone(before.paths), func(p callPath) bool { return newPaths[p.id] != nil })

	for _, path := range after.paths {
		// A new path can get the packets of any former path. A path that stays gets its own, and those of the removed paths.
		// So a backend that is already denied does not count again, unless it replaces one that works.
		former := before.paths
		if old := oldPaths[path.id]; old != nil {
			former = append([]callPath{*old}, removed...)
		}
		if by, reason := c.comparePaths(call, former, path); len(by) > 0 {
			denials = append(denials, denial{by: by, reason: reason, guests: path.guests})
		}
	}
	if len(denials) > 0 {
		return denials
	}

	if !slices.ContainsFunc(before.paths, callPath.allowsRequest) {
		return nil // the call did not work before the change either
	}

	if len(after.paths) == 0 {
		firstLoss := cmp.Or(after.losses...)
		return []denial{{reason: cmp.Or(firstLoss, "the router drops its packets")}}
	}
	for _, loss := range after.losses {
		if !slices.Contains(before.losses, loss) {
			return []denial{{reason: loss}}
		}
	}
	return nil
}

func indexPaths(paths []callPath) map[string]*callPath {
	byID := map[string]*callPath{}
	for i, p := range paths {
		byID[p.id] = &paths[i]
	}
	return byID
}

// comparePaths returns the rules on a path that deny packets which one of the former paths allows.
// The reason is meaningful only if there are such rules.
func (c recordedChecker) comparePaths(call call, former []callPath, path callPath) (by []api.Decision, reason string) {
	if len(path.by) > 0 && slices.ContainsFunc(former, callPath.allowsRequest) {
		return path.by, joinNames(path.by)
	}
	for _, old := range former {
		if !old.allowsRequest() {
			continue
		}
		if by := c.after.listReplyDenials(path, old.replies.Minus(path.replies)); len(by) > 0 {
			return by, joinNames(by) + " (the replies)"
		}
	}

	by = slices.Concat(
		c.listMergedDenials(call.client, model.Ingress, former, path),
		c.listMergedDenials(call.server, model.Egress, former, path))
	return by, joinNames(by) + " (for some addresses)"
}

// removesClient reports whether the change removes a client, so that nobody will miss its connections.
func (c recordedChecker) removesClient(client api.ConnectionEndpoint) bool {
	// A renamed attachment, or another holder of a virtual IP, continues the connections.
	removesGuest := c.before.isEnabled(client.Attachment) && !c.after.isEnabled(client.Attachment) && !c.after.isAssigned(client.Address)
	removesTier := findEndpoint(c.before.tiers, client.Tier) != nil && findEndpoint(c.after.tiers, client.Tier) == nil
	isRemoved := removesGuest || removesTier

	// The address must be in a tier: the clients behind a next hop remain if that next hop is removed.
	return c.before.lookUpType(client.Address) == model.RouteTier && isRemoved
}

// findLostEnd reports whether the change separates one end of a call from its address, and how. The rules
// may well allow the packets after that, but a default route takes them, or nobody answers.
func (c recordedChecker) findLostEnd(call call) (reason string, isLost bool) {
	// The client has called either a frontend or a host.
	if front := c.before.frontends[call.server.Address]; front == nil {
		if reason, isLost := c.findLostHost(call.server.Address); isLost {
			return reason, true
		}
	} else if c.after.frontends[call.server.Address] == nil {
		return fmt.Sprintf("%s %s no longer has the address %s", front.Owner.Kind, front.Owner.Metadata.Name, call.server.Address), true
	}

	if call.isOneWay() {
		return "", false
	}

	// The replies must still get to the client.
	client := call.client.Address
	if front := c.after.frontends[client]; front != nil && c.before.frontends[client] == nil {
		return describeTakeover(front.Owner, client), true
	}
	return c.findLostHost(client)
}

// findLostHost reports whether the address of a client or a server stops leading to that host, and why.
func (c recordedChecker) findLostHost(address netip.Addr) (reason string, isLost bool) {
	if c.before.isAssigned(address) && !c.after.isAssigned(address) && c.after.frontends[address] == nil {
		return fmt.Sprintf("no enabled attachment has the address %s", address), true
	}

	before, _ := c.before.table.Lookup(address)
	after, _ := c.after.table.Lookup(address)
	leadsInside := func(e model.RouteEntry) bool {
		return e.Type == model.RouteTier || e.Type == model.RoutePeer || e.Type == model.RouteNextHop
	}
	staysPeer := before.Type == model.RoutePeer && after.Type == model.RoutePeer
	changesPeer := staysPeer && model.PeerOf(before.Owner) != model.PeerOf(after.Owner)
	switch {
	case before.Type == after.Type && !changesPeer:
		return "", false
	case leadsInside(before):
		return fmt.Sprintf("%s %s no longer leads to %s", before.Owner.Kind, before.Owner.Metadata.Name, address), true
	case leadsInside(after):
		return describeTakeover(after.Owner, address), true
	}
	return "", false // the path through a gateway decides
}

func describeTakeover(owner *model.Resource, address netip.Addr) string {
	return fmt.Sprintf("%s %s takes over the address %s", owner.Kind, owner.Metadata.Name, address)
}

// findLostPeerAddresses reports whether a peering stops carrying some addresses of a merged endpoint, and which peering.
// The calls do not show that, because the endpoint's sample can be behind another peering, or behind a gateway.
func (c recordedChecker) findLostPeerAddresses(recorded api.Connection) (reason string, isLost bool) {
	remote := recorded.Client
	local := recorded.Server
	if recorded.Server.Merged {
		remote = recorded.Server
		local = recorded.Client
	}
	if !remote.Merged {
		return "", false
	}

	mergeable := remote.ListMergeable()
	loses := func(before, after *netipx.IPSet) bool { return iputil.Subtract(before, after).Overlaps(mergeable) }
	for _, old := range c.before.peerings {
		c.after.ev.meter.Spend(pathSteps)
		if !old.offered.Contains(local.Address) || !old.received.Overlaps(mergeable) {
			continue
		}

		link := c.after.findPeeringWith(old.name)
		carriesLocal := link != nil && link.offered.Contains(local.Address)
		if !carriesLocal || loses(old.received, link.received) || loses(old.outbound, link.outbound) {
			return fmt.Sprintf("the peering with VPC %s no longer carries it (for some addresses)", old.name), true
		}
	}
	return "", false
}

// listMergedDenials handles a merged endpoint: one record for many remote addresses, with only one as a sample.
// If a former path allows any of the possible addresses and path does not, it returns the rules that deny one.
func (c recordedChecker) listMergedDenials(
	remote api.ConnectionEndpoint, d model.Direction, former []callPath, path callPath,
) []api.Decision {
	if !remote.Merged {
		return nil
	}

	candidates := iputil.Subtract(remote.ListMergeable(), c.before.table.OwnAddresses())
	allowed := path.selectAllowedRemotes(d, candidates)
	for _, old := range former {
		c.after.ev.meter.Spend(pathSteps)
		closed := iputil.Subtract(old.selectAllowedRemotes(d, candidates), allowed).Ranges()
		if len(closed) == 0 {
			continue
		}

		var by []api.Decision
		for _, leg := range path.legs {
			by = appendNew(by, c.after.listDenials(leg.findFilter(d), d, closed[0].From(), leg.packet()))
		}
		return by
	}
	return nil
}
