package reach

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file covers the connections that FindDenied (recorded.go) cannot check, because no agent records them.
// A VPC records a connection only if one of its own stateful tiers tracks it:
//
//	one end          other end                                    recorded
//	stateful tier    another tier, a peer or outside              yes
//	stateful tier    the same tier                                unless the tier has the gap "in-tier"
//	stateless tier   a stateless tier, a peer or outside          no
//
// Any unrecorded traffic that the old policy allows may be in use. So a change must not close any of it.

// Unrecorded is traffic that a change breaks, and of which the recording cannot tell whether it is in use.
type Unrecorded struct {
	Problem string         // such as "it restricts outside -> log udp 514; stateless tier log does not track connections"
	By      []api.Decision // the rules that deny some of the traffic after the change, if any
}

// HasUntrackedTiers reports whether FindUnrecorded can find anything.
func HasUntrackedTiers(coverage api.Coverage) bool { return len(indexTierGaps(coverage)) > 0 }

// indexTierGaps returns api.GapStateless or api.GapInTier for each tier that has such a gap.
func indexTierGaps(coverage api.Coverage) map[string]api.GapReason {
	gaps := map[string]api.GapReason{}
	for _, gap := range coverage.Gaps {
		if gap.Reason == api.GapStateless || gap.Reason == api.GapInTier {
			for _, tier := range gap.Names {
				gaps[tier] = gap.Reason
			}
		}
	}
	return gaps
}

// FindUnrecorded returns the traffic that works only before a change, and that is in a gap of the recording.
// Both policies must know all attachments.
func FindUnrecorded(ctx context.Context, before, after *Policy, recorded *api.ConnectionList) ([]Unrecorded, error) {
	g := newGapChecker(ctx, before, after, recorded)
	if err := g.compareEndpoints(ctx); err != nil {
		return nil, err
	}
	if err := g.compareExposure(ctx); err != nil {
		return nil, err
	}

	found := g.listLostAddresses()
	for _, r := range g.restrictions {
		problem := fmt.Sprintf("it restricts %s %s; %s", r.way, r.headers.Describe(r.possible), g.describeGap(r.tier))
		found = append(found, Unrecorded{Problem: problem, By: r.by})
	}
	slices.SortFunc(found, func(a, b Unrecorded) int { return cmp.Compare(a.Problem, b.Problem) })
	return found, ctx.Err()
}

// gapChecker holds the state of one call to FindUnrecorded.
type gapChecker struct {
	recordedChecker
	differ *differ

	gaps map[string]api.GapReason // by tier
	used map[string]*netipx.IPSet // by tier: the addresses that its enabled guests can use before the change
	// hairpins has, by tier, the recorded headers with which guests of the VPC have called the tier's floating IPs.
	hairpins map[string]traffic.Set

	restrictions map[string]*restriction // by way
}

// restriction is the unrecorded traffic that a change closes between two endpoints. It has no addresses,
// because those would show how a peer is divided.
type restriction struct {
	way               string // such as "outside -> log"
	tier              string // the tier with the gap
	headers, possible traffic.Set
	by                []api.Decision
}

func newGapChecker(ctx context.Context, before, after *Policy, recorded *api.ConnectionList) *gapChecker {
	g := &gapChecker{
		recordedChecker: recordedChecker{before: newCallEvaluator(ctx, before), after: newCallEvaluator(ctx, after)},
		differ:          newDiffer(worklimit.MeterOf(ctx)),
		gaps:            indexTierGaps(recorded.Coverage),
		used:            before.indexUsedAddresses(),
		hairpins:        map[string]traffic.Set{},
		restrictions:    map[string]*restriction{},
	}

	for tier := range g.gaps {
		if g.used[tier] == nil { // a tier without guests has no connections to miss
			delete(g.gaps, tier)
		}
	}

	for _, c := range recorded.Items {
		if before.frontends[c.Client.Address] != nil && c.State != api.ConnectionFailed {
			g.hairpins[c.Server.Tier] = g.hairpins[c.Server.Tier].Union(c.Packet(c.Server.Address).Set())
		}
	}
	return g
}

// indexUsedAddresses returns, for each tier that has enabled guests, the addresses that those can use.
func (p *Policy) indexUsedAddresses() map[string]*netipx.IPSet {
	prefixes := map[string][]netip.Prefix{}
	for _, guest := range p.guests {
		if guest.IsEnabled() {
			prefixes[guest.Tier] = append(prefixes[guest.Tier], iputil.HostPrefixes(guest.listAddresses())...)
			prefixes[guest.Tier] = append(prefixes[guest.Tier], guest.ExtraSources()...)
		}
	}

	used := map[string]*netipx.IPSet{}
	for tier := range prefixes {
		used[tier] = iputil.SetOf(prefixes[tier])
	}
	return used
}

func (g *gapChecker) describeGap(tier string) string {
	if g.gaps[tier] == api.GapStateless {
		return fmt.Sprintf("stateless tier %s does not track connections", tier)
	}
	return fmt.Sprintf("connections inside tier %s are not tracked", tier)
}

func (g *gapChecker) isStateless(e *endpoint) bool {
	return e.kind == kindGuest && g.gaps[e.guest.tier] == api.GapStateless
}

// findGap returns the headers between two endpoints that the recording cannot check, and the tier that is the reason.
func (g *gapChecker) findGap(from, to *endpoint) (tier string, headers traffic.Set) {
	isRemote := func(e *endpoint) bool { return e.kind == kindPeer || e.kind == kindOutside }
	switch {
	case g.isStateless(from) && to.kind == kindFloating && !g.isStateless(to.owner):
		// The server records such a call, but with a public address as its client, which any guest may have used.
		return from.guest.tier, g.hairpins[to.owner.guest.tier]
	case g.isStateless(from) && (to.kind == kindFloating || g.isStateless(to) || isRemote(to)):
		return from.guest.tier, traffic.All()
	case isRemote(from) && g.isStateless(to):
		return to.guest.tier, traffic.All()
	case staysInTier(from, to) && g.gaps[from.guest.tier] == api.GapInTier:
		return from.guest.tier, traffic.All()
	}
	return "", traffic.Set{}
}

// compareEndpoints finds the traffic that the rules or the routes close. It visits the same pairs as Diff, and the successors.
func (g *gapChecker) compareEndpoints(ctx context.Context) error {
	_, sources, destinations := matchPolicies(g.before.Policy, g.after.Policy, api.EndpointTier)
	gatewayPaths := listChangedPaths(g.before.Policy, g.after.Policy) // by tier
	sources = append(sources, pairSuccessors(g.before.listOwnSenders(), g.after.listOwnSenders())...)
	sources = append(sources, pairSuccessors(g.before.listForeignSenders(), g.after.listForeignSenders())...)
	destinations = append(destinations, pairSuccessors(g.before.listForeignReceivers(), g.after.listForeignReceivers())...)

	for _, from := range sources {
		g.differ.dropCachesBefore(from)
		cutOff := g.selectCutOff(from)
		for _, to := range destinations {
			if err := ctx.Err(); err != nil {
				return err
			}
			g.comparePair(from, to)
			g.comparePair(cutOff, &endpointVersions{before: to.before})
		}

		for _, path := range gatewayPaths[from.latest().guest.tier] {
			if !path.opens && from.before != nil {
				src := *from.before
				src.srcAddrs = src.srcAddrs.narrow(path.sources)
				g.comparePair(&endpointVersions{before: &src}, &endpointVersions{before: path.to})
			}
		}
	}
	return nil
}

// selectCutOff returns the sources of an endpoint whose replies the change routes elsewhere. They may still be able to
// send, so comparing their requests finds nothing. The result has no new version, so all of its traffic counts as closed.
func (g *gapChecker) selectCutOff(from *endpointVersions) *endpointVersions {
	if from.before == nil || from.after == nil {
		return &endpointVersions{}
	}

	// The replies to outside need no check, because a gateway accepts only the sources that are routed back to it.
	listRoutedBack := func(e *endpoint) *netipx.IPSet {
		switch {
		case e.kind == kindPeer:
			return e.peer.outbound
		case g.isStateless(e) && e.guest.routed != nil:
			return e.guest.routed.dstAddrs.addrs
		}
		return &netipx.IPSet{}
	}
	lost := iputil.Subtract(listRoutedBack(from.before), listRoutedBack(from.after))
	if !lost.Overlaps(from.before.srcAddrs.addrs) {
		return &endpointVersions{}
	}

	src := *from.before
	src.srcAddrs = src.srcAddrs.narrow(lost)
	return &endpointVersions{before: &src}
}

// comparePair adds the unrecorded traffic between two endpoints that closes, or that loses some of its replies.
func (g *gapChecker) comparePair(from, to *endpointVersions) {
	if from.before == nil || to.before == nil {
		return
	}
	tier, untracked := g.findGap(from.before, to.before)
	if untracked.Empty() {
		return
	}
	src, dst, isChanged := g.differ.connectPair(withoutForgedMACs(from), to)
	if !isChanged {
		return
	}

	way := fmt.Sprintf("%s -> %s", from.latest().label, to.latest().label)
	canOccur := func(packets api.PacketSet) bool { return g.canOccur(from.before, to.before, packets) }
	for _, r := range g.listRestrictions(src, dst, restriction{way: way, tier: tier, headers: untracked}, canOccur) {
		g.add(r)
	}
}

// listRestrictions returns the parts of the candidate that close between two connected endpoints, or that lose replies.
func (g *gapChecker) listRestrictions(src, dst *endpointVersions, candidate restriction, canOccur func(api.PacketSet) bool) []restriction {
	prod := g.differ.buildProduct(src, dst)
	closedReplies := sync.OnceValue(func() []api.PacketSet { return g.listClosedReplies(src, dst) })

	var found []restriction
	for _, f := range prod.listFlows(func(c change) bool { return c.closes || c.repliesChanged }) {
		r := candidate
		packets := listPackets(prod, f)
		packets.Traffic = packets.Traffic.Intersect(candidate.headers)
		if f.value.repliesChanged {
			packets.Traffic = selectUnanswered(packets, closedReplies())
			r.way = "the replies to " + r.way
		}
		if packets.Traffic.Empty() || !canOccur(packets) {
			continue
		}

		r.headers = packets.Traffic
		r.possible = prod.possibleTraffic()
		r.by = append(src.after.describeDecision(f.value.egress, model.Egress), dst.after.describeDecision(f.value.ingress, model.Ingress)...)
		found = append(found, r)
	}
	return found
}

// withoutForgedMACs returns a source whose packets meet the groups of their receiver after the change. A guest
// without port security could get around those groups, but the connections that it makes today would still break.
func withoutForgedMACs(from *endpointVersions) *endpointVersions {
	if from.after == nil || !from.after.forger.forgesMAC {
		return from
	}

	honest := *from
	honest.after = new(*from.after)
	honest.after.forger.forgesMAC = false
	return &honest
}

func (g *gapChecker) add(r restriction) {
	if known := g.restrictions[r.way]; known != nil {
		known.headers = known.headers.Union(r.headers)
		known.possible = known.possible.Union(r.possible)
		return
	}
	g.restrictions[r.way] = &r
}

// listPackets returns the packets of a flow. Unlike the flow, the result always spells out the addresses.
func listPackets(prod *product[[2]cell, change], f flow[change]) api.PacketSet {
	packets := f.packetSet()
	packets.From = cmp.Or(packets.From, prod.src.space.addrs)
	packets.To = cmp.Or(packets.To, prod.dst.space.addrs)
	return packets
}

// listClosedReplies returns the packets from a server to a client that their stateless rules allow only before the change.
func (g *gapChecker) listClosedReplies(client, server *endpointVersions) (closed []api.PacketSet) {
	reverse := func(e *endpoint) *endpoint {
		reversed := &endpoint{srcAddrs: e.dstAddrs, dstAddrs: e.srcAddrs}
		if e.acl != nil && e.acl.stateless { // stateful rules allow all replies
			reversed.acl = e.acl
		}
		return reversed
	}
	from := &endpointVersions{before: reverse(server.before), after: reverse(server.after)}
	to := &endpointVersions{before: reverse(client.before), after: reverse(client.after)}

	prod := g.differ.buildProduct(from, to)
	for _, f := range prod.listFlows(func(c change) bool { return c.closes }) {
		closed = append(closed, listPackets(prod, f))
	}
	return closed
}

// selectUnanswered returns the headers of those requests that have the addresses and the protocol of a closed reply.
func selectUnanswered(requests api.PacketSet, closedReplies []api.PacketSet) (unanswered traffic.Set) {
	var closed traffic.Set
	for _, replies := range closedReplies {
		if replies.From.Overlaps(requests.To) && replies.To.Overlaps(requests.From) {
			closed = closed.Union(replies.Traffic)
		}
	}

	for _, f := range traffic.Families() {
		for number := range 256 {
			protocol := traffic.Protocol(uint8(number)).Only(f)
			if !closed.Intersect(protocol).Empty() {
				unanswered = unanswered.Union(requests.Traffic.Intersect(protocol))
			}
		}
	}
	return unanswered
}

// canOccur reports whether anybody could send and receive some of the packets before the change. The endpoints
// alone do not tell: a tier includes its free addresses, and outside exists even without a gateway.
func (g *gapChecker) canOccur(from, to *endpoint, packets api.PacketSet) bool {
	hasNoSender := from.kind == kindGuest && !g.used[from.guest.tier].Overlaps(packets.From)
	hasNoReceiver := to.kind == kindGuest && !to.dstAddrs.routed && !g.used[to.guest.tier].Overlaps(packets.To)
	if hasNoSender || hasNoReceiver || g.after.staysInGuest(api.ReachChange{Packets: packets}) {
		return false
	}

	switch {
	case to.kind == kindOutside:
		return slices.ContainsFunc(g.before.gateways, func(gw *gateway) bool {
			return gw.outbound.Overlaps(packets.From) && gw.remote.Overlaps(packets.To)
		})
	case from.kind == kindOutside:
		isTarget := slices.ContainsFunc(g.before.findTargets(to), func(t *target) bool {
			return packets.To.Contains(t.private) && !t.headers.Intersect(packets.Traffic).Empty()
		})
		return slices.ContainsFunc(g.before.gateways, func(gw *gateway) bool {
			return gw.remote.Overlaps(packets.From) && (isTarget || gw.routed.Overlaps(packets.To))
		})
	}
	return true
}

// compareExposure finds the traffic from external networks that loses its way to a stateless tier, such as a floating IP.
// It also finds the traffic that a new backend or next hop would not serve.
func (g *gapChecker) compareExposure(ctx context.Context) error {
	if !slices.ContainsFunc(g.before.tiers, g.isStateless) {
		return nil
	}
	exposure, err := DiffExposure(ctx, g.before.Policy, g.after.Policy)
	if err != nil {
		return err
	}
	diverted, err := g.listNewlyDiverted(ctx)
	if err != nil {
		return err
	}

	for _, e := range slices.Concat(exposure.Closes, diverted) {
		if g.gaps[e.Tier] == api.GapStateless {
			way := fmt.Sprintf("%s -> %s", api.EndpointOutside, e.Address)
			possible := traffic.All().Only(familyOfExposure(e))
			g.add(restriction{way: way, tier: e.Tier, headers: e.Packets.Traffic, possible: possible})
		}
	}

	for _, pair := range pairNewMembers(g.before.Policy, g.after.Policy) {
		if g.gaps[pair[0].tier] == api.GapStateless && ctx.Err() == nil {
			g.compareMembers(pair[0], pair[1])
		}
	}
	return ctx.Err()
}

// compareMembers adds the traffic that a member of a pool serves before a change, and that a new member would not serve.
func (g *gapChecker) compareMembers(former, added poolMember) {
	var from, to endpointVersions
	from.before, to.before = former.buildEndpoints()
	from.after, to.after = added.buildEndpoints()

	way := fmt.Sprintf("%s -> %s", api.EndpointOutside, api.Addresses{In: []netip.Prefix{former.pool.address}})
	candidate := restriction{way: way, tier: former.tier, headers: former.headers.Intersect(added.headers)}
	for _, r := range g.listRestrictions(&from, &to, candidate, func(api.PacketSet) bool { return true }) {
		r.headers = shiftPorts(r.headers, -former.pool.offset)
		g.add(r)
	}
}

// listNewlyDiverted returns the exposure that a tier route takes only after the change.
// DiffExposure keeps that traffic as an upper bound, but the next hop may block any of it.
func (g *gapChecker) listNewlyDiverted(ctx context.Context) (diverted []api.Exposure, err error) {
	if len(g.after.tierRoutes) == 0 {
		return nil, nil
	}
	exposure, err := g.before.Exposure(ctx)
	if err != nil {
		return nil, err
	}

	for _, e := range exposure {
		isDiverted := e.Network == g.after.public.Spec.Network && g.after.findTierRoute(e.Tier, familyOfExposure(e)) != nil
		if isDiverted && e.Through == "" {
			diverted = append(diverted, e)
		}
	}
	return diverted, nil
}

func familyOfExposure(e api.Exposure) traffic.Family {
	return iputil.FamilyOf(e.Packets.To.Ranges()[0].From())
}

// listLostAddresses finds the guests that can have unrecorded clients, and that lose an address. No rule changes then.
func (g *gapChecker) listLostAddresses() (found []Unrecorded) {
	// Inside a tier, the clients are the other guests. They do not count if the change removes them too.
	remaining := map[string][]string{} // by tier
	for name, guest := range g.before.guests {
		keepsNameOrAddress := g.after.isEnabled(name) || slices.ContainsFunc(guest.Addresses, g.after.isAssigned)
		if guest.IsEnabled() && keepsNameOrAddress {
			remaining[guest.Tier] = append(remaining[guest.Tier], name)
		}
	}

	abandoned := g.indexAbandonedAddresses()
	for name, guest := range g.before.guests {
		hasNeighbor := slices.ContainsFunc(remaining[guest.Tier], func(other string) bool { return other != name })
		mayHaveClients := g.gaps[guest.Tier] == api.GapStateless || g.gaps[guest.Tier] == api.GapInTier && hasNeighbor
		if !guest.IsEnabled() || !mayHaveClients {
			continue
		}

		var loss string
		if lost := slices.DeleteFunc(guest.listAddresses(), g.after.isAssigned); len(lost) > 0 {
			loss = fmt.Sprintf("the address %s", lost[0])
		} else if slices.ContainsFunc(guest.ExtraSources(), abandoned[guest.Tier].OverlapsPrefix) {
			loss = "allowed addresses in its tier"
		} else {
			continue
		}
		found = append(found, Unrecorded{Problem: fmt.Sprintf("attachment %s loses %s; %s", name, loss, g.describeGap(guest.Tier))})
	}
	return found
}

// indexAbandonedAddresses returns, for each tier with a gap, those of its addresses that a guest can use only before the change.
func (g *gapChecker) indexAbandonedAddresses() map[string]*netipx.IPSet {
	usedAfter := g.after.indexUsedAddresses()
	abandoned := map[string]*netipx.IPSet{}
	for tier := range g.gaps {
		id := model.ID{Kind: model.KindTier, VPC: g.before.vpc, Name: tier}
		abandoned[tier] = iputil.Intersect(g.used[tier], g.before.table.Destinations(id))
		if usedAfter[tier] != nil {
			abandoned[tier] = iputil.Subtract(abandoned[tier], iputil.Intersect(usedAfter[tier], g.after.table.Destinations(id)))
		}
	}
	return abandoned
}
