package oracle_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/live"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// This file checks the promises of docs/reference/connections.md about --keep-connections. Each demand is one of them.
const (
	demandListed     = "a broken connection is listed"
	demandNotBlamed  = "no rule is blamed for an unchanged connection"
	demandRefused    = "a change that breaks an unrecorded connection is refused"
	demandNotGuessed = "a change of the way through a next hop is refused"
	demandAccepted   = "a harmless change is accepted"
)

func TestPredictionAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachEdit(t, 4, 40, func(e *edit) { e.checkPredictions(seen) })
	seen.require(t, "denied by a rule", "loses its path", demandNotBlamed, demandRefused, demandNotGuessed)
}

func TestHarmlessEditsKeepConnections(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 8, 40, func(f *fixture) { require.Empty(f.t, f.listRefusedHarmlessEdits(runGate, seen)) })
	seen.require(t, demandAccepted)
}

func TestOracleFailsAGateThatDoesNotLook(t *testing.T) {
	s := oracle.Generate(1)
	f := newFixture(t, s, loadGraph(t, s), s.VPCs[0])

	refuseAll := func(*edit, *api.ConnectionList) verdict { return verdict{refusals: "no"} }
	require.NotEmpty(t, f.listRefusedHarmlessEdits(refuseAll, coverage{}))

	acceptAll := func(*edit, *api.ConnectionList) verdict { return verdict{} }
	closed := f.editResources(func(r *model.Resource) model.Spec {
		if tier, ok := r.Spec.(*model.TierSpec); ok {
			changed := *tier
			changed.ACL = "default-deny"
			return &changed
		}
		return r.Spec
	})
	closed.packets = f.drawPackets(100)
	_, failure := closed.findBrokenPromise(acceptAll, coverage{})
	require.Contains(t, failure, "breaks")
}

// gate judges an edit, given the recorded connections.
type gate func(*edit, *api.ConnectionList) verdict

type verdict struct {
	denied   map[api.Connection]api.DeniedConnection
	refusals string // the reasons that hold whether or not a connection is listed
}

func runGate(e *edit, recorded *api.ConnectionList) verdict {
	predicted := analysis.PredictDenials(e.t.Context(), e.change, recorded)
	require.Empty(e.t, predicted.Skipped)

	v := verdict{denied: map[api.Connection]api.DeniedConnection{}}
	for _, denied := range predicted.Denied {
		v.denied[denied.Connection] = denied
	}
	for _, d := range analysis.CheckGaps(e.t.Context(), e.change, recorded).Errors() {
		v.refusals += fmt.Sprintf("%s: %s\n", d.Resource, d.Problem)
	}
	return v
}

// call is a packet that opens a connection, with its only path.
type call struct {
	packet     oracle.Packet
	path       oracle.Path
	connection api.Connection
}

// record returns the calls that work among some packets, and the agents' report about them.
func (f *fixture) record(packets []oracle.Packet) (calls []call, recorded *api.ConnectionList) {
	stateless, onlyRouted := live.ListUntrackedTiers(f.graph, f.actual.Name)
	recorded = &api.ConnectionList{}
	recorded.Coverage.Gaps = []api.Gap{{Reason: api.GapStateless, Names: stateless}, {Reason: api.GapInTier, Names: onlyRouted}}

	for _, p := range packets {
		path, works := f.findWorkingPath(p)
		if !works {
			continue
		}
		connection, isClear := describeConnection(f.actual.Name, p, path)
		if !isClear {
			continue
		}

		calls = append(calls, call{packet: p, path: path, connection: connection})
		if f.actual.Records(path) {
			recorded.Items = append(recorded.Items, connection)
		}
	}
	return calls, recorded
}

// findWorkingPath returns the path of a packet that can open a connection, if it has exactly one, and that is open.
func (f *fixture) findWorkingPath(p oracle.Packet) (path oracle.Path, works bool) {
	answer := f.actual.Ask(p)
	_, hasReply := p.Reply()
	if len(answer.Regular) != 1 || !answer.SatisfiesAllow().Certainly || !hasReply {
		return oracle.Path{}, false
	}

	path = answer.Regular[0]
	isListable := !path.ToResolver && path.LeavesSender() && p.Src.IsGlobalUnicast() && p.Dst.IsGlobalUnicast()

	// A more specific route can take the replies away from a peer, on either side of the peering.
	needsHandshake := p.Header.Protocol == traffic.TCP || p.Header.Protocol == traffic.SCTP
	losesReplies := path.Peer != nil && !path.Peer.RoutesToPeer(p.Src)
	return path, isListable && (!needsHandshake || !losesReplies)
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
		if !path.Receiver.Tier.ACL.Stateless { // only its own port shows that a guest has forwarded the connection
			c.NextHop = describe(netip.Addr{}, path.Receiver)
		}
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

func (e *edit) checkPredictions(seen coverage) {
	if p, failure := e.findBrokenPromise(runGate, seen); failure != "" {
		e.failf(p, "%s", failure)
	}
}

// findBrokenPromise returns the first packet for which a gate fails a demand, and how. The text is empty if there is none.
func (e *edit) findBrokenPromise(judge gate, seen coverage) (oracle.Packet, string) {
	calls, recorded := e.before.record(e.packets)
	v := judge(e, recorded)
	for _, c := range calls {
		if failure := e.checkCall(c, v, seen); failure != "" {
			return c.packet, fmt.Sprintf("%s (%s) %s", c.connection, c.path, failure)
		}
	}
	return oracle.Packet{}, ""
}

func (e *edit) checkCall(c call, v verdict, seen coverage) (failure string) {
	denial, isListed := v.denied[c.connection]
	isRefused := v.refusals != ""
	isRecorded := e.before.actual.Records(c.path)

	paths, hasClient := e.repeatCall(c)
	isBroken := slices.ContainsFunc(paths, isFiltered) || !slices.ContainsFunc(paths, oracle.Path.Arrives)
	losesForeignAddress := exempt("the server loses an address that no spec assigns to it", e.losesForeignAddress(c, paths))

	switch {
	case !hasClient: // nobody misses the connection
	case isDiverted(c.path) || slices.ContainsFunc(paths, isDiverted):
		if (isBroken || changesWayThroughNextHop(c.path, paths)) && seen.violates(demandNotGuessed, isListed || isRefused) {
			return fmt.Sprintf("breaks or depends on a next hop, but the edit is accepted: %s", paths)
		}
	case isBroken && e.losesServerInPeer(c, paths):
		if seen.violates(demandListed, isListed || e.isPredictedInPeer(c.packet, c.path), losesForeignAddress) {
			return fmt.Sprintf("breaks, but is listed in neither VPC: %s", paths)
		}
	case isBroken && !isRecorded:
		if seen.violates(demandRefused, isRefused, losesForeignAddress) {
			return fmt.Sprintf("is not recorded and breaks, but the edit is accepted: %s", paths)
		}
	case isBroken:
		if seen.violates(demandListed, isListed, losesForeignAddress) {
			return fmt.Sprintf("breaks, but is not listed: %s", paths)
		}
		seen["denied by a rule"] += min(len(denial.By), 1)
		seen["loses its path"] += 1 - min(len(denial.By), 1)
	case isRecorded && e.isUnchanged(c):
		blamesRule := len(denial.By) > 0 && !strings.Contains(denial.Reason, "(the replies)")
		if seen.violates(demandNotBlamed, !blamesRule, exempt("the record can stand for another call", e.isAmbiguous(c))) {
			return "still works, but is predicted to be denied by " + denial.Reason
		}
	}
	return ""
}

// repeatCall returns the paths on which the client's next packet can travel after the edit.
// hasClient is false if the edit removes or disables the client, or takes its address.
func (e *edit) repeatCall(c call) (paths []oracle.Path, hasClient bool) {
	if gateway := e.after.actual.FindGateway(c.packet.Src); gateway != nil && gateway.IsBroadcast(c.packet.Src) {
		return nil, false // no host can have the address any longer
	}

	answer := e.after.actual.Ask(c.packet)
	client := c.path.Sender
	if client == nil {
		return slices.DeleteFunc(answer.Regular, func(path oracle.Path) bool { return path.Entry == nil }), true
	}

	vpc := e.after.network[client.Tier.VPC.Name]
	guest := vpc.Guest(client.Name)
	if guest == nil || !guest.Enabled || !guest.MayUse(c.packet.Src) {
		return nil, false
	}

	// The guest itself sends again, unless the address leads to other guests now, such as the new next hops of its route.
	senders := []*oracle.Guest{guest}
	if c.path.Routed && len(client.Tier.VPC.ListReceivers(c.packet.Src)) > 0 {
		senders = slices.DeleteFunc(slices.Clone(vpc.ListReceivers(c.packet.Src)), func(g *oracle.Guest) bool { return !g.Enabled })
	}
	paths = slices.DeleteFunc(slices.Concat(answer.Regular, answer.Forged), func(path oracle.Path) bool {
		return !slices.Contains(senders, path.Sender)
	})
	return paths, len(senders) > 0
}

// isFiltered reports whether a packet is dropped or rejected on a path that it can take.
// It takes none to a disabled holder of a virtual IP.
func isFiltered(path oracle.Path) bool {
	isStopped := path.Outcome == api.OutcomeDropped || path.Outcome == api.OutcomeRejected
	isForIdleHolder := path.Receiver != nil && !path.Receiver.Enabled
	return isStopped && !isForIdleHolder
}

// changesWayThroughNextHop reports whether a call gains, loses or changes the next hop of a tier route,
// or whether the packets that the next hop may send on no longer arrive.
func changesWayThroughNextHop(was oracle.Path, paths []oracle.Path) bool {
	arrivesOnward := func(path oracle.Path) bool {
		return isDiverted(path) && path.Arrives() && oracle.Answer{Regular: path.Forward()}.SatisfiesAllow().Certainly
	}
	return slices.ContainsFunc(paths, func(path oracle.Path) bool {
		hasOtherNextHop := path.Diversion != was.Diversion || path.NextHop != was.NextHop
		return hasOtherNextHop || arrivesOnward(was) && path.Arrives() && slices.ContainsFunc(path.Forward(), isFiltered)
	})
}

// losesServerInPeer reports whether the address of a server in a peer is left without a guest. Only that peer can know.
func (e *edit) losesServerInPeer(c call, paths []oracle.Path) bool {
	isToPeer := c.path.Peer != nil && c.path.Peer != e.before.actual
	return isToPeer && slices.ContainsFunc(paths, func(path oracle.Path) bool { return path.Outcome == api.OutcomeNoHost })
}

// losesForeignAddress reports whether the server has answered for an address that it may merely use, and no longer gets its packets.
func (e *edit) losesForeignAddress(c call, paths []oracle.Path) bool {
	server := c.path.Receiver
	if server == nil || c.path.NextHop.IsValid() || slices.Contains(server.ListAddresses(), c.path.Packet.Dst) {
		return false
	}
	return !slices.ContainsFunc(paths, func(path oracle.Path) bool { return path.Receiver != nil && path.Receiver.Name == server.Name })
}

func (e *edit) isUnchanged(c call) bool {
	path, works := e.after.findWorkingPath(c.packet)
	return works && path.String() == c.path.String()
}

// isAmbiguous reports whether the record of a call can also stand for another one, which a plan then checks too.
func (e *edit) isAmbiguous(c call) bool {
	// The record does not show which public address or port an outside client has called.
	mayUseNAT := c.path.Translated || len(e.before.actual.ListPublicForms(c.packet)) > 0
	if c.connection.Client.Attachment == "" && mayUseNAT {
		return true
	}

	// Nor does it show whether a packet came from a peer, or from behind a route that covers the peer's address.
	return slices.ContainsFunc([]*oracle.VPC{e.before.actual, e.after.actual}, func(v *oracle.VPC) bool {
		isOffered := slices.ContainsFunc(v.Peers, func(peer *oracle.VPC) bool { return peer.Offers(v, c.packet.Src) })
		return isOffered && !v.RoutesToPeer(c.packet.Src)
	})
}

// isPredictedInPeer reports whether the prediction for the peer on a path has the connection, as that VPC records it.
func (e *edit) isPredictedInPeer(p oracle.Packet, path oracle.Path) bool {
	c, isTracked := describeConnection(path.Peer.Name, p, path)
	change := e.change
	change.VPC = path.Peer.Name
	return isTracked && len(analysis.PredictDenials(e.t.Context(), change, &api.ConnectionList{Items: []api.Connection{c}}).Denied) > 0
}
