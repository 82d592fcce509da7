package oracle_test

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

var outside = api.Endpoint{Kind: api.EndpointOutside}

// pair is the source and destination of a path in the output of reach.
type pair struct{ from, to api.Endpoint }

func TestReachAgreesWithOracleOnNamedEndpoints(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		packets := f.drawPackets(200)
		for _, by := range []api.EndpointKind{api.EndpointTier, api.EndpointAttachment} {
			result, err := f.policy.Reach(f.t.Context(), reach.Options{By: by, Rules: true})
			require.NoError(f.t, err)
			f.requireDistinctParts(result)
			for _, p := range packets {
				f.checkPairs(result, p, seen)
				f.checkTranslatedPaths(result, p)
			}
		}
	})
	seen.require(t, "listed", "not listed", "fragment", "reply passes", "reply dropped")
}

// findEndpoint returns the endpoint that contains a guest with an address. It returns false if there is none.
func (f *fixture) findEndpoint(by api.EndpointKind, g *oracle.Guest, a netip.Addr) (api.Endpoint, bool) {
	switch {
	case !g.Enabled:
		return api.Endpoint{}, false
	case g.Tier.VPC != f.assumed:
		return api.Endpoint{Kind: api.EndpointPeer, Name: g.Tier.VPC.Name}, true
	case by == api.EndpointTier:
		return api.Endpoint{Kind: by, Name: g.Tier.Name, Groups: strings.Join(g.Groups, api.GroupSeparator)}, true
	case !g.IsAssumed():
		return api.Endpoint{Kind: by, Name: g.Name}, true
	}
	for _, owner := range f.assumed.Guests {
		if slices.Contains(owner.Addresses, a) {
			return f.findEndpoint(by, owner, a)
		}
	}
	return api.Endpoint{}, false
}

// predictPairs returns all pairs of endpoints that have the addresses of a packet, and whether it passes between them.
func (f *fixture) predictPairs(by api.EndpointKind, p oracle.Packet) map[pair]oracle.Bound {
	v := f.assumed
	senders := f.listSendingGuests(p.Src)
	receivers := slices.Concat(v.ListReceivers(p.Dst), v.ListTierRouteHops(p.Dst))
	for _, peer := range v.Peers {
		if peer.Offers(v, p.Dst) {
			receivers = slices.Concat(receivers, peer.ListReceivers(p.Dst))
		}
	}
	if v.IsFrontend(p.Dst) {
		return nil
	}
	answer := v.Ask(p)
	paths := slices.Concat(answer.Regular, answer.Forged)
	if v.FindTier(p.Dst) != nil {
		paths = append(paths, answer.Switched...)
	}

	pairs := map[pair]oracle.Bound{}
	add := func(from, to api.Endpoint, b oracle.Bound) { pairs[pair{from, to}] = pairs[pair{from, to}].Or(b) }
	for _, sender := range senders {
		from, ok := f.findEndpoint(by, sender, p.Src)
		if !ok {
			continue
		}
		for _, receiver := range receivers {
			to, ok := f.findEndpoint(by, receiver, p.Dst)
			if !ok || from.Kind == api.EndpointPeer && to.Kind == api.EndpointPeer {
				continue
			}
			add(from, to, predictPair(paths, sender, receiver, by))
		}
		if v.IsOutside(p.Dst) && from.Kind != api.EndpointPeer {
			add(from, outside, predictRules(sender, model.Egress, p, p.Src))
		}
	}
	for _, receiver := range v.ListReceivers(p.Dst) {
		if to, ok := f.findEndpoint(by, receiver, p.Dst); ok && v.IsOutside(p.Src) {
			add(outside, to, predictRules(receiver, model.Ingress, p, p.Dst))
		}
	}
	return pairs
}

func (f *fixture) listSendingGuests(a netip.Addr) (guests []*oracle.Guest) {
	regular, forging := f.assumed.ListSenders(a)
	for _, s := range slices.Concat(regular, forging) {
		if s.Guest != nil {
			guests = append(guests, s.Guest)
		}
	}
	return guests
}

func predictPair(paths []oracle.Path, sender, receiver *oracle.Guest, by api.EndpointKind) (b oracle.Bound) {
	for _, path := range paths {
		if path.Sender != sender || path.Receiver != receiver {
			continue
		}
		b = b.Or(oracle.AnyArrives([]oracle.Path{path}))
	}
	if sender.IsAssumed() && by == api.EndpointAttachment {
		b.Certainly = false
	}
	return b
}

// predictRules returns what the rules of a guest with a local address allow. outside means no more than that.
func predictRules(g *oracle.Guest, direction model.Direction, p oracle.Packet, local netip.Addr) oracle.Bound {
	allowed := g.Filter(direction, p) == model.Allow
	return oracle.Bound{Certainly: allowed && !g.Tier.IsReserved(local), Possibly: allowed}
}

func (f *fixture) checkPairs(result *api.ReachResult, p oracle.Packet, seen coverage) {
	for endpoints, want := range f.predictPairs(result.By, p) {
		path := result.Find(endpoints.from, endpoints.to)
		part, listed := findPart(path, p.Src, p.Dst, p.Header)
		isOverstated := listed && (f.mayOverstate(p.Src) || f.mayOverstate(p.Dst))
		if seen.contradicts("a pair is listed if its packet passes", want, listed, exempt("a result may overstate an address", isOverstated)) {
			f.failf(f.assumed, p, "listed: %t, in %s", listed, formatPaths([]api.ReachPath{path}))
		}
		if !listed {
			seen["not listed"]++
			continue
		}
		seen["listed"]++
		if p.Header.Fragment {
			seen["fragment"]++
		}
		if want.Certainly {
			f.checkPart(endpoints, part, p, seen)
		}
	}
}

// checkPart checks the ACL rules and the replies of a routed packet that passes.
func (f *fixture) checkPart(endpoints pair, part api.ReachPart, p oracle.Packet, seen coverage) {
	client := f.findTier(endpoints.from)
	server := f.findTier(endpoints.to)
	isSwitched := client == server && !part.Routed
	if isSwitched || seen.isExempt("a routed packet names its rules", exempt("one end is a peer", endpoints.hasPeer())) {
		return
	}
	if client != nil && (part.Egress == nil || part.Egress.Name() != client.Decide(model.Egress, p).Name()) {
		f.failf(f.assumed, p, "%v: wrong egress rule %v", endpoints, part.Egress)
	}
	if server != nil && (part.Ingress == nil || part.Ingress.Name() != server.Decide(model.Ingress, p).Name()) {
		f.failf(f.assumed, p, "%v: wrong ingress rule %v", endpoints, part.Ingress)
	}

	p.SrcPort = oracle.Pick[uint16](f.rand, 22, 443, 8000, 40000, 65535)
	reply, hasReply := p.Reply()
	if !hasReply {
		return
	}
	passes := oracle.AllowsReply(client, server, reply)
	if passes != allowsReply(part.Replies, p.SrcPort) {
		f.failf(f.assumed, p, "%v: replies to port %d: %q", endpoints, p.SrcPort, part.Replies)
	}
	seen[map[bool]string{true: "reply passes", false: "reply dropped"}[passes]]++
}

// findTier returns the tier of an endpoint, or nil for outside and peers.
func (f *fixture) findTier(e api.Endpoint) *oracle.Tier {
	switch e.Kind {
	case api.EndpointTier:
		return f.assumed.Tier(e.Name)
	case api.EndpointAttachment:
		return f.assumed.Guest(e.Name).Tier
	}
	return nil
}

// allowsReply reports whether the Replies field of a reach result allows replies to a source port.
func allowsReply(replies string, port uint16) bool {
	ports, restricted := strings.CutPrefix(replies, "to ports ")
	if !restricted {
		return replies == ""
	}
	open, err := traffic.Parse("tcp " + ports)
	return err == nil && open.Contains(traffic.Packet{Protocol: traffic.TCP, Port: port})
}

// checkTranslatedPaths requires reach to list each packet that arrives through NAT, by its public or its private address.
// The private address of a next hop stands for those of the guests behind it, because ingress rules do not match destinations.
func (f *fixture) checkTranslatedPaths(result *api.ReachResult, p oracle.Packet) {
	answer := f.assumed.Ask(p)
	for _, path := range slices.Concat(answer.Regular, answer.Forged) {
		if !path.Translated || path.Sender == path.Receiver || !oracle.AnyArrives([]oracle.Path{path}).Certainly {
			continue
		}
		from, ok := outside, true
		if path.Sender != nil {
			from, ok = f.findEndpoint(result.By, path.Sender, p.Src)
		}
		to, _ := f.findEndpoint(result.By, path.Receiver, path.Packet.Dst)
		if !ok || from == to && from.Kind == api.EndpointAttachment {
			continue
		}
		found := result.Find(from, to)
		_, byPublic := findPart(found, p.Src, p.Dst, p.Header)
		_, byPrivate := findPart(found, p.Src, cmp.Or(path.NextHop, path.Packet.Dst), path.Packet.Header)
		if !byPublic && !byPrivate {
			f.failf(f.assumed, p, "not listed in %s", formatPaths([]api.ReachPath{found}))
		}
	}
}

func (f *fixture) requireDistinctParts(result *api.ReachResult) {
	for _, path := range result.Paths {
		texts := map[string]bool{}
		for _, part := range path.Parts {
			text, err := json.Marshal(part)
			require.NoError(f.t, err)
			require.False(f.t, texts[string(text)], "%s -> %s has a part twice: %s", path.From, path.To, text)
			texts[string(text)] = true
		}
	}
}

// An expectation about named endpoints covers all their addresses, so one packet can refute it.
func TestVerifyAgreesWithOracleOnNamedEndpoints(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		for range 100 {
			sender := oracle.Pick(f.rand, f.actual.Guests...)
			receiver := oracle.Pick(f.rand, f.actual.Guests...)
			dst := oracle.Pick(f.rand, receiver.Addresses...)
			if src := oracle.PickInFamily(f.rand, sender.Addresses, dst); src.IsValid() && sender != receiver {
				f.checkNamedExpectations(sender, receiver, f.actual.DrawPacket(f.rand, src, dst), seen)
			}
		}
	})
	seen.require(t, "allow holds", "allow fails", "deny holds", "deny fails", "deny fails only for another source")
}

// checkNamedExpectations takes a packet between the own addresses of two guests.
func (f *fixture) checkNamedExpectations(sender, receiver *oracle.Guest, p oracle.Packet, seen coverage) {
	arrives := f.arrivesAt(receiver, sender, p)
	anyArrives := f.arrivesFromAnySource(receiver, sender, p)
	works := arrives && !(oracle.Answer{Regular: oracle.Sender{Guest: sender}.Send(p)}).LosesHandshake(p)
	for _, from := range []string{"attachment/" + sender.Name, "tier/" + sender.Tier.Name} {
		for _, to := range []string{"attachment/" + receiver.Name, "tier/" + receiver.Tier.Name} {
			// A tier stands for its enabled guests only.
			if !works && sender.Enabled && receiver.Enabled && f.verify(from, to, p, model.Allow).Holds {
				f.failf(f.actual, p, "allow from %s to %s holds", from, to)
			}
			if anyArrives && f.verify(from, to, p, model.Deny).Holds {
				f.failf(f.actual, p, "deny from %s to %s holds", from, to)
			}
		}
	}
	if anyArrives && !arrives {
		seen["deny fails only for another source"]++
	}

	// Between guests that have just this address, the packet also proves the expectation.
	hasOneAddress := func(g *oracle.Guest) bool {
		return g.PortSecurity && len(g.Allowed) == 0 && len(g.ListAddresses()) == 1
	}
	if !hasOneAddress(sender) || !hasOneAddress(receiver) {
		return
	}
	allow := f.verify("attachment/"+sender.Name, "attachment/"+receiver.Name, p, model.Allow)
	deny := f.verify("attachment/"+sender.Name, "attachment/"+receiver.Name, p, model.Deny)
	mayCallFloatingIP := slices.ContainsFunc(f.assumed.Ask(p).Translated, func(path oracle.Path) bool { return path.BypassesNAT && path.Arrives() })
	if allow.Holds != works || !deny.Holds && !anyArrives && !mayCallFloatingIP {
		f.failf(f.actual, p, "from %s to %s: allow: %q, deny: %q", sender, receiver, allow.Reasons(), deny.Reasons())
	}
	seen[map[bool]string{true: "allow holds", false: "allow fails"}[allow.Holds]]++
	seen[map[bool]string{true: "deny holds", false: "deny fails"}[deny.Holds]]++
}

func (f *fixture) arrivesAt(receiver, sender *oracle.Guest, p oracle.Packet) bool {
	return slices.ContainsFunc(oracle.Sender{Guest: sender}.Send(p), func(path oracle.Path) bool { return path.Arrives() && path.Receiver == receiver })
}

// arrivesFromAnySource reports whether the sender can get a packet with the same header to the receiver, by any means.
func (f *fixture) arrivesFromAnySource(receiver, sender *oracle.Guest, p oracle.Packet) bool {
	if p.Src.Is6() && sender.Tier == receiver.Tier {
		linkLocal := oracle.NewPacket(oracle.LinkLocal(sender.MAC), oracle.LinkLocal(receiver.MAC), p.Header)
		if sender.SendToNeighbor(receiver, linkLocal).Arrives() {
			return true
		}
	}
	for _, src := range f.boundaries {
		if src.Is4() != p.Dst.Is4() || src == p.Dst || !sender.MayUse(src) {
			continue
		}
		answer := f.actual.Ask(oracle.NewPacket(src, p.Dst, p.Header))
		for _, path := range slices.Concat(answer.Regular, answer.Forged, answer.Translated, answer.Switched) {
			if path.Arrives() && path.Sender == sender && path.Receiver == receiver {
				return true
			}
		}
	}
	return false
}

// findPart returns the part of a path that has a packet.
func findPart(path api.ReachPath, src, dst netip.Addr, packet traffic.Packet) (api.ReachPart, bool) {
	for _, part := range path.Parts {
		if containsPacket(part.Packets, src, dst, packet) {
			return part, true
		}
	}
	return api.ReachPart{}, false
}

// containsPacket reports whether a packet between the two endpoints of a set is in that set.
func containsPacket(s api.PacketSet, src, dst netip.Addr, packet traffic.Packet) bool {
	hasSource := s.From == nil || s.From.Contains(src)
	hasDestination := s.To == nil || s.To.Contains(dst)
	return hasSource && hasDestination && s.Traffic.Contains(packet)
}
