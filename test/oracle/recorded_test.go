package oracle_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// A connection that works before an edit must be predicted to break if its first packet no longer arrives,
// or if it is denied on one of several paths. No rule may be blamed if that packet takes the same way as before.
// If the agents cannot record such a connection, the edit must be refused.
func TestPredictionAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachEdit(t, 4, 40, func(e *edit) { e.checkPredictions(seen) })
	seen.require(t, "kept", "denied by a rule", "loses its path", demandRefused)
}

// The demands of checkPredictions.
const (
	demandListed    = "a broken connection is listed"
	demandNotBlamed = "no rule is blamed for an unchanged connection"
	demandRefused   = "a change that breaks an unrecorded connection is refused"
)

func (e *edit) checkPredictions(seen coverage) {
	// all also has the connections that no agent would record. The prediction must be right for those too.
	all := &api.ConnectionList{}
	recorded := &api.ConnectionList{Coverage: api.Coverage{Gaps: e.before.listGaps()}}
	var predictions []prediction
	for _, p := range e.packets {
		c, works := e.before.recordConnection(p)
		if !works {
			continue
		}
		all.Items = append(all.Items, c)
		predictions = append(predictions, prediction{edit: e, packet: p, connection: c})
		if e.before.isTracked(e.before.actual.Ask(p).Regular[0]) {
			recorded.Items = append(recorded.Items, c)
		}
	}

	predicted := analysis.PredictDenials(e.t.Context(), e.change, all)
	require.Empty(e.t, predicted.Skipped)
	denials := map[api.Connection]api.DeniedConnection{}
	for _, denied := range predicted.Denied {
		denials[denied.Connection] = denied
	}
	isRefused := analysis.CheckGaps(e.t.Context(), e.change, recorded).HasErrors()

	for _, p := range predictions {
		p.denial, p.isListed = denials[p.connection]
		p.isRefused = isRefused
		p.check(seen)
	}
}

// listGaps returns the tiers that track no connections, and those that track only routed ones.
func (f *fixture) listGaps() []api.Gap {
	stateless := api.Gap{Reason: api.GapStateless}
	inTier := api.Gap{Reason: api.GapInTier}
	for _, tier := range f.actual.Tiers {
		if tier.ACL.Stateless {
			stateless.Names = append(stateless.Names, tier.Name)
		} else if !f.tracksInTiers() {
			inTier.Names = append(inTier.Names, tier.Name)
		}
	}
	return []api.Gap{stateless, inTier}
}

func (f *fixture) tracksInTiers() bool {
	return model.HasServices(f.graph, f.actual.Name) || model.HasSecurityGroups(f.graph, f.actual.Name)
}

// isTracked reports whether a port of the VPC tracks the packets on a path, so that an agent can record them.
func (f *fixture) isTracked(path oracle.Path) bool {
	tracks := func(g *oracle.Guest) bool { return g != nil && g.Tier.VPC == f.actual && !g.Tier.ACL.Stateless }
	switch {
	case !path.Routed && !f.tracksInTiers():
		return false
	case tracks(path.Sender) || tracks(path.Receiver):
		return true
	}
	return isDiverted(path) && path.Arrives() && slices.ContainsFunc(path.Forward(), f.isTracked)
}

// recordConnection returns the connection that the agents report for a packet with exactly one way, if that is open.
func (f *fixture) recordConnection(p oracle.Packet) (api.Connection, bool) {
	answer := f.actual.Ask(p)
	_, hasReply := p.Reply()
	if len(answer.Regular) != 1 || !answer.SatisfiesAllow().Certainly || p.Header.Fragment || !hasReply {
		return api.Connection{}, false
	}
	path := answer.Regular[0]
	if path.ToResolver || !path.LeavesSender() || !p.Src.IsGlobalUnicast() || !p.Dst.IsGlobalUnicast() {
		return api.Connection{}, false
	}
	if needsHandshake(p) && f.isFromPeerWithoutReturnRoute(path, p) {
		return api.Connection{}, false
	}
	return describeConnection(f.actual.Name, p, path)
}

// describeConnection returns the connection that a VPC has for a packet on one path. It returns false if that is ambiguous.
func describeConnection(vpc string, p oracle.Packet, path oracle.Path) (api.Connection, bool) {
	describe := func(a netip.Addr, g *oracle.Guest) api.ConnectionEndpoint {
		if g == nil || g.Tier.VPC.Name != vpc {
			return api.ConnectionEndpoint{Address: a}
		}
		return api.ConnectionEndpoint{Address: a, Attachment: g.Name, Tier: g.Tier.Name}
	}
	c := api.Connection{
		Client: describe(p.Src, path.Sender),
		Server: describe(path.Packet.Dst, path.Receiver),
		Service: api.Service{
			Protocol: model.ProtocolOf(p.Header.Protocol), Port: path.Packet.Header.Port, ICMPType: p.Header.Type, ICMPCode: p.Header.Code,
		},
		State: api.ConnectionEstablished,
	}
	switch {
	case path.Diversion == oracle.DivertedInbound:
		if len(path.Forward()) != 1 {
			return c, false
		}
		c.NextHop = describe(netip.Addr{}, path.Receiver)
		c.Server = describe(path.Packet.Dst, path.Forward()[0].Receiver)
	case path.Diversion != oracle.NotDiverted:
		c.Server = api.ConnectionEndpoint{Address: p.Dst}
	}
	if path.Translated && c.Client.Attachment != "" {
		if path.Exit == nil && traffic.HasPorts(p.Header.Protocol) {
			c.Via = netip.AddrPortFrom(p.Dst, p.Header.Port)
		} else { // the client's port sees only the floating IP
			c.Server = api.ConnectionEndpoint{Address: p.Dst}
			c.NextHop = api.ConnectionEndpoint{}
		}
	}
	return c, true
}

// isFromPeerWithoutReturnRoute reports whether a path starts in a peer, although a more specific route
// leads the packet's source elsewhere. That peer gets no replies.
func (f *fixture) isFromPeerWithoutReturnRoute(path oracle.Path, p oracle.Packet) bool {
	return f.isFromPeer(path) && !f.actual.RoutesToPeer(p.Src)
}

// deniesRoutedReplies reports whether a next hop forwards a call into its own tier, whose stateless ACL denies the
// replies. Unlike the requests, those pass the router.
func (f *fixture) deniesRoutedReplies(path oracle.Path, p oracle.Packet) bool {
	tier := path.Sender.Tier
	reply, _ := p.Reply()
	return !path.Routed && f.actual.FindTier(p.Src) != tier && !oracle.AllowsReply(tier, tier, reply)
}

func (f *fixture) isFromPeer(path oracle.Path) bool {
	return path.Sender != nil && path.Sender.Tier.VPC != f.actual
}

func needsHandshake(p oracle.Packet) bool {
	return p.Header.Protocol == traffic.TCP || p.Header.Protocol == traffic.SCTP
}

// prediction is what the analysis says about a connection that works before an edit.
type prediction struct {
	*edit
	packet     oracle.Packet
	connection api.Connection

	denial    api.DeniedConnection
	isListed  bool
	isRefused bool // the edit is refused because of a gap in the recording
}

func (p prediction) check(seen coverage) {
	before := p.before.actual.Ask(p.packet)
	was := before.Regular[0]
	after := p.askAfter(was)
	blamesRule := len(p.denial.By) > 0 && !strings.Contains(p.denial.Reason, "(the replies)")

	isNewlyDenied := slices.ContainsFunc(after.Regular, isDenied) && !isDenied(was)
	if endsAtNextHop(was) {
		isNewlyDenied = slices.ContainsFunc(after.Regular, isFiltered)
	}
	isLost := len(after.Regular) > 0 && !slices.ContainsFunc(after.Regular, oracle.Path.Arrives)
	takesSameWay := len(after.Regular) == 1 && after.Regular[0].String() == was.String()
	isUnchanged := takesSameWay && after.SatisfiesAllow().Certainly && !isDenied(after.Regular[0])

	switch {
	case isNewlyDenied || isLost:
		exemptions := p.exemptChangedEnds(was, after)
		if !isLost {
			exemptions = append(exemptions, p.exemptDeniedPaths(was, after.Regular)...)
		}
		p.checkBroken(was, after, exemptions, seen)
	case isUnchanged && p.deniesPossibleClient(was):
		if seen.violates(demandListed, p.isListed, p.exemptChangedEnds(was, after)...) {
			p.failf(p.packet, "%s may come from another client and then breaks, but that is not predicted", p.connection)
		}
	case isUnchanged:
		mayUseNAT := was.Translated || len(before.Translated) > 0
		isOutsideClient := p.connection.Client.Attachment == ""
		exemptions := append(p.exemptChangedEnds(was, after),
			exempt("an outside client may use another way through NAT", isOutsideClient && mayUseNAT),
			exempt("an outside client may use NAT before a tier route", isOutsideClient && p.before.isDivertedAfterNAT(p.packet)))
		if seen.violates(demandNotBlamed, !blamesRule, exemptions...) {
			p.failf(p.packet, "%s still works, but is predicted to be denied by %s", p.connection, p.denial.Reason)
		}
	}

	switch {
	case !p.isListed:
		seen["kept"]++
	case blamesRule:
		seen["denied by a rule"]++
	default:
		seen["loses its path"]++
	}
}

// askAfter returns the answer after the edit. If the edit gives the source to another host, the client loses only
// its replies. So a client that never got any is judged by its own paths, as long as its former one is among them.
func (p prediction) askAfter(was oracle.Path) oracle.Answer {
	after := p.after.actual.Ask(p.packet)
	client := was.Sender
	if client == nil {
		return after
	}
	hadNoReplies := len(client.Tier.VPC.ListReceivers(p.packet.Src)) == 0 || p.before.isFromPeerWithoutReturnRoute(was, p.packet) ||
		p.before.deniesRoutedReplies(was, p.packet)

	own := slices.DeleteFunc(slices.Concat(after.Regular, after.Forged), func(path oracle.Path) bool {
		return path.Sender == nil || path.Sender.Name != client.Name || path.Sender.Tier.VPC.Name != client.Tier.VPC.Name
	})
	if hadNoReplies && slices.ContainsFunc(own, func(path oracle.Path) bool { return path.String() == was.String() }) {
		after.Regular = own
	}
	return after
}

// deniesPossibleClient reports whether the edit denies the same call from another client. The record shows only an
// address, which may stand for its new owner, or for a guest of a peer that gets no replies.
func (p prediction) deniesPossibleClient(was oracle.Path) bool {
	// A disabled owner of the address counts only if no running one takes its place.
	paths := p.after.actual.Ask(p.packet).Regular
	if slices.ContainsFunc(paths, oracle.Path.Arrives) {
		paths = slices.DeleteFunc(paths, needsDisabledHolder)
	}

	// A peer that had the address is still the client.
	if !p.before.isFromPeer(was) && slices.ContainsFunc(paths, isDenied) {
		return true
	}

	// A VPC does not know which of a peer's addresses are in use.
	listPeerPaths := func(f *fixture) []oracle.Path {
		return slices.DeleteFunc(f.assumed.Ask(p.packet).Regular, func(path oracle.Path) bool {
			return path.Sender == nil || path.Sender.Tier.VPC == f.assumed
		})
	}
	isOneWay := !needsHandshake(p.packet) && !p.before.actual.RoutesToPeer(p.packet.Src)
	// A packet that the peer's own rules stop counts as lost.
	isStopped := func(path oracle.Path) bool { return isDenied(path) || path.Outcome == oracle.Lost }
	return isOneWay && slices.ContainsFunc(listPeerPaths(p.before), oracle.Path.Arrives) &&
		slices.ContainsFunc(listPeerPaths(p.after), isStopped)
}

// checkBroken makes the demands for a connection that no longer works on all of its paths.
func (p prediction) checkBroken(was oracle.Path, after oracle.Answer, exemptions []exemption, seen coverage) {
	// Only the VPC of a server knows its attachment, so a plan reports the loss of that attachment there.
	losesServerInPeer := was.Peer != nil && was.Peer != p.before.actual && after.Regular[0].Outcome == api.OutcomeNoHost
	if losesServerInPeer {
		cannotConnect := needsHandshake(p.packet) && !was.Peer.RoutesToPeer(p.packet.Src)
		exemptions = append(exemptions, exempt("no handshake is possible, because the peer routes the replies elsewhere", cannotConnect))
		p.isListed = p.isListed || p.isPredictedInPeer(p.packet, was)
	}

	if seen.violates(demandListed, p.isListed, exemptions...) {
		p.failf(p.packet, "%s breaks, but that is not predicted: %s, then %s", p.connection, was, after.Regular)
	}

	// What a peer changes is checked against the recording of that peer.
	if p.before.isTracked(was) || losesServerInPeer {
		return
	}

	// A VPC gets only public addresses that no other host has, so nobody has been using them.
	becomesFrontend := func(a netip.Addr) bool { return !p.before.actual.IsFrontend(a) && p.after.actual.IsFrontend(a) }
	// The request stays in the tier, but the replies pass the router, which a stateful tier does not accept.
	// Such a call has no replies to lose, so it matters only if the request no longer arrives.
	stillArrives := slices.ContainsFunc(after.Forged, func(path oracle.Path) bool { return path.String() == was.String() })
	isAsymmetric := !was.Routed && !was.Sender.Tier.ACL.Stateless && p.before.actual.FindTier(p.packet.Src) != was.Sender.Tier
	exemptions = append(exemptions,
		exempt("a free address becomes a frontend", becomesFrontend(p.packet.Src) || becomesFrontend(p.packet.Dst)),
		exempt("a next hop forwards a call into its own stateful tier", isAsymmetric && stillArrives))
	if seen.violates(demandRefused, p.isRefused, exemptions...) {
		p.failf(p.packet, "%s is not recorded and breaks, but the edit is accepted: %s, then %s", p.connection, was, after.Regular)
	}
}

// exemptChangedEnds returns the exemptions for a connection whose client or server is no longer the same.
func (p prediction) exemptChangedEnds(was oracle.Path, after oracle.Answer) []exemption {
	src := p.packet.Src
	name := p.connection.Client.Attachment
	client := p.after.actual.Guest(name)
	losesClient := name != "" && (client == nil || !client.Enabled || !client.MayUse(src))

	// A new private network can make a client's address its broadcast address. No real host has that address then.
	gateway := p.after.actual.FindGateway(src)
	becomesBroadcast := gateway != nil && gateway.IsBroadcast(src)

	// The specs do not say that a guest answers for an address that it may merely send from. So a plan
	// does not notice if that address now leads nowhere, or to another attachment that is disabled.
	usesForeignAddress := was.Receiver != nil && !was.NextHop.IsValid() && !slices.Contains(was.Receiver.Addresses, was.Packet.Dst)
	isOtherReceiver := func(g *oracle.Guest) bool { return g == nil || !g.Enabled && g.Name != was.Receiver.Name }
	losesForeignAddress := usesForeignAddress && len(after.Regular) == 1 && isOtherReceiver(after.Regular[0].Receiver)

	return []exemption{
		exempt("the client is removed or loses its address", losesClient),
		exempt("the client's address becomes a broadcast address", becomesBroadcast),
		exempt("the server loses an address that is not its own", losesForeignAddress),
	}
}

// exemptDeniedPaths returns the exemptions for a connection that still arrives on some path. Each excuses single paths.
// It applies only if no denied path is left without an excuse.
func (p prediction) exemptDeniedPaths(was oracle.Path, paths []oracle.Path) (exemptions []exemption) {
	denied := slices.DeleteFunc(slices.Clone(paths), func(path oracle.Path) bool { return !isDenied(path) })
	excuse := func(reason string, isExcused func(oracle.Path) bool) {
		denied = slices.DeleteFunc(denied, isExcused)
		exemptions = append(exemptions, exempt(reason, len(denied) == 0))
	}

	excuse("the denied path needs a disabled holder of a virtual IP", needsDisabledHolder)

	// A guest of a peer does not continue the connection of a host behind a route, even if it has the same address.
	excuse("the denied path is that of another client, in a peer", func(path oracle.Path) bool {
		return !p.before.isFromPeer(was) && p.after.isFromPeerWithoutReturnRoute(path, p.packet)
	})

	excuse("the call lacks NAT behind its next hop before and after", func(path oracle.Path) bool { return stillLacksNAT(was, path) })
	return exemptions
}

// needsDisabledHolder reports whether a disabled attachment sends on a path, or receives for an address that is not its own.
// No packet takes such a path, because a disabled attachment never holds a virtual IP.
func needsDisabledHolder(path oracle.Path) bool {
	if path.Sender != nil && !path.Sender.Enabled {
		return true
	}

	receiver := path.Receiver
	if receiver == nil || receiver.Enabled || path.NextHop.IsValid() {
		return false
	}
	return !slices.Contains(receiver.Addresses, path.Packet.Dst)
}

// stillLacksNAT reports whether the only fault of a path is one that the call had before: the same next hop would
// pass it on to a floating IP with its private source. The call can have worked only if that next hop translated or
// answered it. So a plan lists nothing if the router now drops such packets on the way to a second next hop.
func stillLacksNAT(was, path oracle.Path) bool {
	if was.Diversion != oracle.DivertedOutbound || path.String() != was.String() {
		return false
	}

	hadNAT := func(next oracle.Path) bool { return !next.BypassesNAT }
	hasOtherFault := func(next oracle.Path) bool { return isDenied(next) && !isDroppedForMissingNAT(next) }
	return !slices.ContainsFunc(was.Forward(), hadNAT) && !slices.ContainsFunc(path.Forward(), hasOtherFault)
}

// isDroppedForMissingNAT reports whether a tier route would take a packet to its next hop, if it had a public source.
func isDroppedForMissingNAT(path oracle.Path) bool {
	if !path.BypassesNAT || path.Diversion != oracle.DivertedInbound || path.Receiver != nil {
		return false
	}
	return path.Sender.Tier.VPC.FindTier(path.Packet.Dst).HasNextHop(path.Packet.Dst)
}

// isDivertedAfterNAT reports whether destination NAT turns another packet into p, and a tier route then takes it.
// Answer.Translated omits such a path, because it ends at the next hop.
func (f *fixture) isDivertedAfterNAT(p oracle.Packet) bool {
	isDivertedForDestination := func(path oracle.Path) bool { return path.Packet.Dst == p.Dst && isDiverted(path) }
	return slices.ContainsFunc(f.actual.ListPublicForms(p), func(public oracle.Packet) bool {
		return slices.ContainsFunc(f.actual.Ask(public).Regular, isDivertedForDestination)
	})
}

// isDenied reports whether a packet is dropped or rejected on a path, or after the next hop of a tier route has sent it on.
func isDenied(path oracle.Path) bool {
	if path.Diversion != oracle.NotDiverted && path.Arrives() {
		return slices.ContainsFunc(path.Forward(), isDenied)
	}
	return isFiltered(path)
}

func isFiltered(path oracle.Path) bool {
	return path.Outcome == api.OutcomeDropped || path.Outcome == api.OutcomeRejected
}

// endsAtNextHop reports whether a tier route takes a packet for which no host exists. Only the next hop can have answered it.
func endsAtNextHop(path oracle.Path) bool {
	if !isDiverted(path) || !path.Arrives() || len(path.Forward()) == 0 {
		return false
	}
	mayHaveHost := func(next oracle.Path) bool { return next.Outcome != api.OutcomeNoHost && !endsAtNextHop(next) }
	return !slices.ContainsFunc(path.Forward(), mayHaveHost)
}

// isPredictedInPeer reports whether the prediction for the peer on a path has the connection, as that VPC records it.
func (e *edit) isPredictedInPeer(p oracle.Packet, path oracle.Path) bool {
	c, isTracked := describeConnection(path.Peer.Name, p, path)
	change := e.change
	change.VPC = path.Peer.Name
	return isTracked && len(analysis.PredictDenials(e.t.Context(), change, &api.ConnectionList{Items: []api.Connection{c}}).Denied) > 0
}
