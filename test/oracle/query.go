package oracle

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Sender is a guest, or the hosts behind a gateway. Exactly one field is set.
type Sender struct {
	Guest   *Guest
	Gateway *Gateway
}

// ListSenders returns everyone who can send to the VPC from an address. The regular senders are those
// that the address is meant for, even if they are disabled. The others can only forge it.
func (v *VPC) ListSenders(a netip.Addr) (regular, forging []Sender) {
	regular, forging = v.listGuestSenders(a)
	e, _ := v.lookUp(a)
	if e.gateway != nil {
		regular = append(regular, Sender{Gateway: e.gateway})
	}
	for _, peer := range v.Peers {
		if !peer.Offers(v, a) {
			continue
		}
		peerRegular, peerForging := peer.listGuestSenders(a)
		if e.peer != peer { // a longer route leads elsewhere, so the peer need not use the address
			isOnlyUser := len(regular) == 0
			peerRegular = filter(peerRegular, func(s Sender) bool {
				isImpossible := s.Guest.IsAssumed() && s.Guest.Tier.IsReserved(a)
				return (s.Guest.Enabled || isOnlyUser) && !isImpossible
			})
		}
		regular = append(regular, peerRegular...)
		forging = append(forging, peerForging...)
	}
	return regular, forging
}

// listGuestSenders is ListSenders for the VPC's own guests.
func (v *VPC) listGuestSenders(a netip.Addr) (regular, forging []Sender) {
	intended := v.ListReceivers(a)
	e, _ := v.lookUp(a)
	isOffered := slices.ContainsFunc(v.Peers, func(peer *VPC) bool { return peer.Offers(v, a) })
	if e.link == (link{}) && len(e.nextHops) == 0 && !isOffered {
		intended = filter(v.Guests, func(g *Guest) bool { return g.listsAddress(a, 0) })
	}
	for _, g := range intended {
		regular = append(regular, Sender{Guest: g})
	}
	for _, g := range v.Guests {
		if g.Enabled && g.MayUse(a) && !slices.Contains(intended, g) {
			forging = append(forging, Sender{Guest: g})
		}
	}
	return regular, forging
}

// listsAddress reports whether the allowedAddresses of an enabled guest have an address in a prefix of more than a given length.
func (g *Guest) listsAddress(a netip.Addr, bits int) bool {
	return g.Enabled && slices.ContainsFunc(g.Allowed, func(p netip.Prefix) bool { return p.Contains(a) && p.Bits() > bits })
}

// ListReceivers returns the VPC's guests that an address leads to without NAT: its users in a tier, or next hops.
func (v *VPC) ListReceivers(a netip.Addr) (guests []*Guest) {
	e, _ := v.lookUp(a)
	if e.tier != nil {
		return v.listUsers(a)
	}
	for _, hop := range e.nextHops {
		for _, g := range v.findOwners(hop) {
			if !slices.Contains(guests, g) {
				guests = append(guests, g)
			}
		}
	}
	return guests
}

// listUsers returns the guests that regularly have an address of a tier: its owners, or else
// those whose allowedAddresses set aside a part of the tier with it.
func (v *VPC) listUsers(a netip.Addr) []*Guest {
	e, _ := v.lookUp(a)
	owners := v.findOwners(a)
	isReserved := v.IsFrontend(a) || slices.ContainsFunc(v.virtualIPs, func(vip virtualIP) bool { return slices.Contains(vip.addresses, a) })
	switch {
	case isReserved:
		return owners
	case len(owners) == 0:
		owners = filter(v.Guests, func(g *Guest) bool { return g.Tier == e.tier && g.listsAddress(a, e.prefix.Bits()) })
		if v.options.AssumeGuests {
			owners = append(owners, e.tier.Assumed)
		}
	case v.options.AssumeGuests && len(owners[0].Groups) == 0:
		return []*Guest{e.tier.Assumed}
	}
	return owners
}

// Send follows a packet as the sender's IP stack would send it: directly to an address in its own tier,
// and otherwise to the router.
func (s Sender) Send(p Packet) (paths []Path) {
	if s.Gateway != nil {
		return s.Gateway.Receive(p)
	}
	tier := s.Guest.Tier
	v := tier.VPC
	isRouter := tier.isRouterAddress(p.Dst) && !v.options.AssumeGuests
	if !contains(tier.Prefixes, p.Dst) || isRouter || v.IsFrontend(p.Dst) {
		return s.Guest.SendToRouter(p)
	}
	users := v.listUsers(p.Dst)
	if len(users) == 0 { // a guest without port security gets the frames for unknown MACs
		users = filter(v.Guests, func(g *Guest) bool { return g.Tier == tier && g != s.Guest && g.Enabled && !g.PortSecurity })
	}
	if len(users) == 0 {
		return Path{Sender: s.Guest, Packet: p}.end(api.OutcomeNoHost)
	}
	for _, user := range users {
		paths = append(paths, s.Guest.SendToNeighbor(user, p))
	}
	return paths
}

// LeavesSender reports whether the path is more than a guest talking to another of its own addresses.
func (path Path) LeavesSender() bool {
	if path.Routed || path.Receiver == nil || path.Sender.IsAssumed() {
		return true
	}
	return path.Sender != path.Receiver && !slices.Contains(path.Sender.Addresses, path.Packet.Dst)
}

func (path Path) endsAtSender() bool {
	if path.Sender == nil || path.Sender.IsAssumed() {
		return false
	}
	return path.Sender == path.Receiver || slices.Contains(path.Sender.Addresses, path.Packet.Dst)
}

// Answer holds all ways on which a packet with two literal addresses can travel.
type Answer struct {
	// Regular and Forged are the paths from the regular and the forging senders.
	Regular, Forged []Path
	// Translated are the paths of other packets from those senders, which destination NAT turns into this packet.
	Translated []Path
	// Switched are the paths on which a sender gets past the rules by its choice of MAC addresses, inside its tier.
	Switched []Path
}

// Ask answers a query about the VPC. Packets that stay inside a peer, or leave it on another way, count as lost.
func (v *VPC) Ask(p Packet) (answer Answer) {
	regular, forging := v.ListSenders(p.Src)
	for _, s := range regular {
		answer.Regular = append(answer.Regular, v.send(s, p)...)
	}
	for _, s := range forging {
		answer.Forged = append(answer.Forged, v.send(s, p)...)
	}
	// A packet that a tier route takes after NAT ends at the next hop, which does not have the private address.
	isForDestination := func(path Path) bool { return path.Packet.Dst == p.Dst && path.Diversion == NotDiverted }
	for _, s := range slices.Concat(regular, forging) {
		for _, public := range v.ListPublicForms(p) {
			answer.Translated = append(answer.Translated, filter(v.send(s, public), isForDestination)...)
		}
		if s.Guest != nil && s.Guest.Tier.VPC == v {
			answer.Switched = append(answer.Switched, s.Guest.sendBySwitch(p)...)
		}
	}
	return answer
}

func (v *VPC) send(s Sender, p Packet) []Path {
	paths := s.Send(p)
	for i, path := range paths {
		isFromPeer := s.Guest != nil && s.Guest.Tier.VPC != v
		if isFromPeer && path.Peer != v {
			paths[i] = Path{Sender: s.Guest, Packet: p, Routed: true, Outcome: Lost}
		}
	}
	return paths
}

// ListPublicForms returns the packets that a floating IP or a service may translate to a packet.
func (v *VPC) ListPublicForms(p Packet) (packets []Packet) {
	for _, f := range v.floatingIPs {
		if f.private == p.Dst {
			packets = append(packets, NewPacket(p.Src, f.public, p.Header))
		}
	}
	for _, s := range v.services {
		for _, listener := range s.listeners {
			if slices.Contains(s.backends, p.Dst) && matchesPort(listener.Protocol, listener.TargetPort, p.Header) {
				public := NewPacket(p.Src, s.address, p.Header)
				public.Header.Port = uint16(listener.Port)
				packets = append(packets, public)
			}
		}
	}
	return packets
}

// sendBySwitch sends a packet straight to each receiver in the guest's tier, even if that is a next hop.
// Without port security, a guest can also pose as OVN's health monitor, whose packets pass security groups.
func (g *Guest) sendBySwitch(p Packet) (paths []Path) {
	for _, receiver := range g.Tier.VPC.ListReceivers(p.Dst) {
		if receiver.Tier != g.Tier {
			continue
		}
		path := g.SendToNeighbor(receiver, p)
		if !g.PortSecurity && g.Enabled && receiver.Enabled {
			path.Outcome = api.OutcomeDelivered
		}
		paths = append(paths, path)
	}
	return paths
}

// Bound is a truth that the analysis is documented to overstate in some cases (see Path.isOverstated).
type Bound struct {
	Certainly, Possibly bool
}

// isOverstated reports whether the path exists only because of an assumption that reach and verify may
// make: the router would stop the packet, or no guest can have one of its addresses.
func (path Path) isOverstated() bool {
	isImpossible := func(g *Guest, a netip.Addr) bool { return g != nil && g.IsAssumed() && g.Tier.IsReserved(a) }
	return path.ignoresDrop || isImpossible(path.Sender, path.source) || isImpossible(path.Receiver, path.Packet.Dst)
}

// Admits reports whether the analysis may give an answer.
func (b Bound) Admits(answer bool) bool {
	if answer {
		return b.Possibly
	}
	return !b.Certainly
}

// Or returns the bound for either of two truths.
func (b Bound) Or(other Bound) Bound {
	return Bound{Certainly: b.Certainly || other.Certainly, Possibly: b.Possibly || other.Possibly}
}

// AnyArrives reports whether the packet arrives on one of the paths. The analysis may or may not
// count a packet that a guest sends to itself, or one that is always allowed.
func AnyArrives(paths ...[]Path) (b Bound) {
	for _, path := range slices.Concat(paths...) {
		if path.Arrives() {
			mayBeOmitted := path.endsAtSender() || path.posesAsReply || path.isBlockedError
			b = b.Or(Bound{Certainly: !path.isOverstated() && !mayBeOmitted, Possibly: true})
		}
	}
	return b
}

// BreaksDeny reports whether an expectation that the packet is denied must fail.
func (a Answer) BreaksDeny() Bound { return AnyArrives(a.Regular, a.Forged, a.Translated, a.Switched) }

// SatisfiesAllow reports whether an expectation that the packet is allowed must hold.
func (a Answer) SatisfiesAllow() Bound {
	b := Bound{Certainly: len(a.Regular) > 0, Possibly: len(a.Regular) > 0}
	for _, path := range a.Regular {
		staysInGuest := !path.LeavesSender() && path.Sender.Enabled
		if !staysInGuest && (!path.Arrives() || path.BypassesNAT) {
			return Bound{}
		}
		if path.Diversion != NotDiverted && path.leadsNowhere() {
			return Bound{}
		}
		if path.Diversion == DivertedInbound { // the packet must also get from the next hop to its destination
			onward := Answer{Regular: path.Forward()}.SatisfiesAllow()
			if !onward.Possibly {
				return Bound{}
			}
			b.Certainly = b.Certainly && onward.Certainly
		}
		// The analysis may apply the rules to a packet that a guest sends to itself.
		b.Certainly = b.Certainly && path.Arrives() && !path.isOverstated()
	}
	return b
}

// AllowsReply reports whether the ACLs at both ends of a routed packet let its reply pass. A nil tier stands for outside.
func AllowsReply(client, server *Tier, reply Packet) bool {
	allows := func(t *Tier, direction model.Direction) bool {
		return t == nil || !t.ACL.Stateless || t.Decide(direction, reply).Action == model.Allow
	}
	return allows(server, model.Egress) && allows(client, model.Ingress)
}
