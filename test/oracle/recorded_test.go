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
func TestPredictionAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachEdit(t, 4, 40, func(e *edit) {
		recorded := &api.ConnectionList{}
		packets := map[api.Connection]oracle.Packet{}
		for _, p := range e.packets {
			if c, isTracked := e.before.recordConnection(p); isTracked {
				recorded.Items = append(recorded.Items, c)
				packets[c] = p
			}
		}
		predicted := analysis.PredictDenials(e.t.Context(), e.change, recorded)
		require.Empty(e.t, predicted.Skipped)
		denials := map[api.Connection]api.DeniedConnection{}
		for _, denied := range predicted.Denied {
			denials[denied.Connection] = denied
		}
		for c, p := range packets {
			e.checkPrediction(c, p, denials, seen)
		}
	})
	seen.require(t, "kept", "denied by a rule", "loses its path")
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
	if f.isFromPeerWithoutReturnRoute(path, p) {
		return api.Connection{}, false
	}
	describe := func(a netip.Addr, g *oracle.Guest) api.ConnectionEndpoint {
		if g == nil || g.Tier.VPC != f.actual {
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
// leads the packet's source elsewhere. That peer gets no replies, so it cannot establish a connection.
func (f *fixture) isFromPeerWithoutReturnRoute(path oracle.Path, p oracle.Packet) bool {
	isFromPeer := path.Sender != nil && path.Sender.Tier.VPC != f.actual
	return isFromPeer && !f.actual.RoutesToPeer(p.Src)
}

func (e *edit) checkPrediction(c api.Connection, p oracle.Packet, denials map[api.Connection]api.DeniedConnection, seen coverage) {
	denial, isPredicted := denials[c]
	before := e.before.actual.Ask(p)
	was := before.Regular[0]
	after := e.after.actual.Ask(p)
	if c.Client.Attachment != "" {
		client := e.after.actual.Guest(c.Client.Attachment)
		if client == nil || !client.Enabled || !client.MayUse(p.Src) {
			return
		}
	}
	// A new private network can make a client's address its broadcast address. No real host has that address then.
	if gateway := e.after.actual.FindGateway(p.Src); gateway != nil && gateway.IsBroadcast(p.Src) {
		return
	}
	// The specs do not say that a guest answers for an address that it may merely send from. So a plan
	// does not notice if that address now leads nowhere, or to another attachment that is disabled.
	usesForeignAddress := was.Receiver != nil && !was.NextHop.IsValid() && !slices.Contains(was.Receiver.Addresses, was.Packet.Dst)
	isOtherReceiver := func(g *oracle.Guest) bool { return g == nil || !g.Enabled && g.Name != was.Receiver.Name }
	if usesForeignAddress && len(after.Regular) == 1 && isOtherReceiver(after.Regular[0].Receiver) {
		return
	}
	// An outside client with several ways to its server counts as using all of them.
	mayUseNAT := was.Translated || len(before.Translated) > 0 || e.before.isDivertedAfterNAT(p)
	hasOneWay := c.Client.Attachment != "" || !mayUseNAT
	takesSameWay := hasOneWay && len(after.Regular) == 1 && after.Regular[0].String() == was.String()
	blamesRule := len(denial.By) > 0 && !strings.Contains(denial.Reason, "(the replies)")
	isDeniedSomewhere := slices.ContainsFunc(after.Regular, func(path oracle.Path) bool {
		return !needsDisabledHolder(path) && !e.after.isFromPeerWithoutReturnRoute(path, p) && isDenied(path)
	})
	// A call that lacked NAT behind its next hop can have worked only if the next hop translated or answered it.
	// So a plan lists nothing if the router now drops the untranslated packets.
	bypassesNAT := func(path oracle.Path) bool { return path.BypassesNAT }
	lackedNAT := was.Diversion == oracle.DivertedOutbound && slices.ContainsFunc(was.Forward(), bypassesNAT)
	stillLacksNAT := lackedNAT && slices.ContainsFunc(after.Regular, isDroppedForMissingNAT)
	switch {
	case isDeniedSomewhere && !isDenied(was) && !stillLacksNAT && !isPredicted:
		e.failf(p, "%s is denied on a path, but that is not predicted: %s, then %s", c, was, after.Regular)
	case len(after.Regular) > 0 && !slices.ContainsFunc(after.Regular, oracle.Path.Arrives) && !isPredicted:
		// Only the VPC of a server knows its attachment, so a plan reports the loss of that attachment there.
		losesServerInPeer := was.Peer != nil && was.Peer != e.before.actual && after.Regular[0].Outcome == api.OutcomeNoHost
		// If the server's VPC routes the client's address elsewhere, the client has never received a reply.
		// The plan of the server's VPC takes the client for a host behind that route, and may miss the connection.
		if losesServerInPeer && !was.Peer.RoutesToPeer(p.Src) {
			return
		}
		if !losesServerInPeer || !e.isPredictedIn(was.Peer.Name, p) {
			e.failf(p, "%s breaks, but that is not predicted: %s, then %s", c, was, after.Regular)
		}
	case takesSameWay && after.SatisfiesAllow().Certainly && !isDeniedSomewhere && blamesRule:
		e.failf(p, "%s still works, but is predicted to be denied by %s", c, denial.Reason)
	case !isPredicted:
		seen["kept"]++
	case blamesRule:
		seen["denied by a rule"]++
	default:
		seen["loses its path"]++
	}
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

// isDroppedForMissingNAT reports whether a next hop would pass a packet on to a floating IP with its private source,
// which the router drops on the way to the next hop of a second tier route.
func isDroppedForMissingNAT(path oracle.Path) bool {
	if path.Diversion != oracle.DivertedOutbound || !path.Arrives() {
		return false
	}
	return slices.ContainsFunc(path.Forward(), func(next oracle.Path) bool {
		return next.BypassesNAT && next.Diversion == oracle.DivertedInbound && next.Receiver == nil
	})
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
	return path.Outcome == api.OutcomeDropped || path.Outcome == api.OutcomeRejected
}

// isPredictedIn reports whether the prediction for a peer has the connection, as that VPC records it.
func (e *edit) isPredictedIn(peer string, p oracle.Packet) bool {
	c, isTracked := newFixture(e.t, e.before.scenario, e.before.graph, peer).recordConnection(p)
	change := e.change
	change.VPC = peer
	return isTracked && len(analysis.PredictDenials(e.t.Context(), change, &api.ConnectionList{Items: []api.Connection{c}}).Denied) > 0
}
