package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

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

// findDenial reports whether a connection works only before the change. That can have three causes, in this order:
//
//  1. The way from the client to the server is lost, or a rule on it denies the connection.
//  2. The connection's next hop may no longer send it on.
//  3. One end stands for many addresses, and the rules close some of those.
func (c recordedChecker) findDenial(recorded api.Connection) (api.DeniedConnection, bool) {
	if c.removesClient(recorded.Client) {
		return api.DeniedConnection{}, false
	}
	for _, call := range c.before.listCalls(recorded) {
		var after callResult
		if reason, isLost := c.findLostEnd(call); isLost {
			after.loss = reason
		} else {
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

// findLostEnd reports whether the change separates one end of a call from its address, and how. The rules
// may well allow the packets after that, but a default route takes them, or nobody answers.
func (c recordedChecker) findLostEnd(call call) (reason string, isLost bool) {
	// The client has called either a frontend or a host.
	if front := c.before.frontends[call.address]; front == nil {
		if reason, isLost := c.findLostHost(call.address); isLost {
			return reason, true
		}
	} else if c.after.frontends[call.address] == nil {
		return fmt.Sprintf("%s %s no longer has the address %s", front.Owner.Kind, front.Owner.Metadata.Name, call.address), true
	}

	// The replies must still get to the client.
	client := call.Client.Address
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
