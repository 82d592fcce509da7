package oracle

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Packet is the first packet of a connection.
type Packet struct {
	Src, Dst netip.Addr
	Header   traffic.Packet
	SrcPort  uint16
	TTL      uint8
}

// NewPacket returns a packet with the source port and TTL that trace uses.
func NewPacket(src, dst netip.Addr, header traffic.Packet) Packet {
	return Packet{Src: src, Dst: dst, Header: header, SrcPort: 40000, TTL: 64}
}

// String describes the addresses and the header.
func (p Packet) String() string { return fmt.Sprintf("%s -> %s %s", p.Src, p.Dst, p.Traffic()) }

// Traffic returns the smallest set that contains the packet's header and can be written as text.
func (p Packet) Traffic() traffic.Set {
	h := p.Header
	if h.Fragment || traffic.HasPorts(h.Protocol) || p.isICMP() {
		return traffic.FromSpans(h.Family, []traffic.Span{{First: h.Point(), Last: h.Point()}})
	}
	return traffic.Protocol(h.Protocol).Minus(traffic.Fragments(h.Protocol)).Only(h.Family)
}

func (p Packet) isICMP() bool {
	return matchesProtocol("icmp", p.Header) || matchesProtocol("icmpv6", p.Header)
}

// hasICMPv6Type reports whether the packet is ICMPv6 with a type in a range.
func (p Packet) hasICMPv6Type(first, last uint8) bool {
	h := p.Header
	return matchesProtocol("icmpv6", h) && !h.Fragment && first <= h.Type && h.Type <= last
}

func (p Packet) isPing() bool {
	isIPv4Ping := matchesProtocol("icmp", p.Header) && !p.Header.Fragment && p.Header.Type == 8
	return isIPv4Ping || p.hasICMPv6Type(128, 128)
}

// isICMPError reports whether the packet is an error message of RFC 792 or RFC 4443, other than a redirect or a source quench.
func (p Packet) isICMPError() bool {
	isIPv4Error := matchesProtocol("icmp", p.Header) && !p.Header.Fragment && slices.Contains([]uint8{3, 11, 12}, p.Header.Type)
	return isIPv4Error || p.hasICMPv6Type(1, 4)
}

// isDiscovery reports whether the packet is neighbor or router discovery (RFC 4861).
func (p Packet) isDiscovery() bool {
	return p.hasICMPv6Type(133, 136) && p.Header.Code == 0 && p.TTL == 255
}

// IsMLD reports whether the packet is multicast listener discovery (RFC 2710).
func (p Packet) IsMLD() bool { return p.hasICMPv6Type(130, 132) && isLinkLocal(p.Src) }

// bypassesRules reports whether OVN exempts the packet from ACLs and security groups.
func (p Packet) bypassesRules() bool { return p.isDiscovery() || p.IsMLD() }

// Reply returns the answer to a TCP, UDP or SCTP packet or a ping. It returns false for other packets.
func (p Packet) Reply() (Packet, bool) {
	reply := p
	reply.Src = p.Dst
	reply.Dst = p.Src
	switch {
	case p.isPing() && p.Src.Is4():
		reply.Header = traffic.Packet{Family: traffic.IPv4, Protocol: traffic.ICMP, Type: 0}
	case p.isPing():
		reply.Header = traffic.Packet{Family: traffic.IPv6, Protocol: traffic.ICMPv6, Type: 129}
	case traffic.HasPorts(p.Header.Protocol) && !p.Header.Fragment:
		reply.SrcPort = p.Header.Port
		reply.Header.Port = p.SrcPort
	default:
		return Packet{}, false
	}
	return reply, true
}

// Lost is the outcome of a packet that reaches no other guest, if the documentation does not say how it ends.
const Lost api.Outcome = "lost"

// Path is one way that a packet can take. A packet has several if it can reach more than one
// backend, next hop or holder of a virtual IP.
type Path struct {
	Outcome api.Outcome
	Packet  Packet     // after NAT
	source  netip.Addr // of a guest's packet, before NAT

	Sender   *Guest   // nil for a packet from an external network
	Receiver *Guest   // the guest that the packet is finally addressed to, if it gets that far
	Entry    *Gateway // the gateway at which the packet arrives, if any
	Exit     *Gateway // the gateway to which the packet is routed, if any
	Peer     *VPC     // the VPC into which the packet crosses, if any
	Neighbor *VPC     // the VPC that the packet enters through an external network; see Network.FollowToNeighbors

	Backend    int        // index of the backend, if the packet is balanced
	NextHop    netip.Addr // valid if the packet follows a Route
	Diversion  Diversion  // whether a Route with tiers takes the packet
	Routed     bool       // the packet is sent to the router
	Translated bool       // destination NAT applies
	ToResolver bool       // the VPC's resolver receives the packet

	// BypassesNAT is set if a guest calls a floating IP from an address that is not translated, so that no reply gets back.
	BypassesNAT bool
	// MayDropEarly is set if a tier route takes a packet for a listener of a service, or a fragment for its address.
	// A switch may drop such a packet on behalf of the service, by conditions that the oracle does not model.
	MayDropEarly bool
	// isBlockedError is set for an ICMP error that a gateway accepts from a blocked address. It starts no connection,
	// so reach and verify omit it, and the gateway drops it with Options.AssumeGuests.
	isBlockedError bool
	// ignoresDrop is set only with Options.AssumeGuests, if the path goes on although the router stops the packet.
	ignoresDrop bool
	// posesAsReply is set if the packet passes only because it looks like a reply of the router. The analysis omits such traffic.
	posesAsReply bool
}

// Arrives reports whether the packet reaches a guest, the resolver or an external network.
func (path Path) Arrives() bool {
	return path.Outcome == api.OutcomeDelivered || path.Outcome == api.OutcomeForwarded
}

// String summarizes the path for the message of a failed test.
func (path Path) String() string {
	describe := func(guest *Guest, gateway *Gateway) string {
		switch {
		case guest != nil:
			return guest.String()
		case gateway != nil:
			return "gateway " + gateway.Name
		}
		return "nobody"
	}
	text := fmt.Sprintf("%s to %s (%s): %s", describe(path.Sender, path.Entry), describe(path.Receiver, path.Exit), path.Packet, path.Outcome)
	if path.Diversion != NotDiverted {
		text += fmt.Sprintf(" by a tier route, %s", path.Diversion)
	}
	return text
}

func (path Path) end(outcome api.Outcome) []Path {
	path.Outcome = outcome
	return []Path{path}
}

// block ends a path at a rule that denies or rejects the packet.
func (path Path) block(action model.Action) []Path {
	if action == model.Reject {
		return path.end(api.OutcomeRejected)
	}
	return path.end(api.OutcomeDropped)
}

// SendToNeighbor follows a packet in a frame to the MAC of another guest in the tier. No ACL applies.
func (g *Guest) SendToNeighbor(neighbor *Guest, p Packet) Path {
	path := Path{Sender: g, Receiver: neighbor, Packet: p, source: p.Src, Outcome: api.OutcomeDropped}
	if g.reachesNeighbor(neighbor, p) && neighbor.MayUse(p.Dst) {
		path.Outcome = api.OutcomeDelivered
	}
	return path
}

// Broadcast returns the guests that receive a packet in a broadcast frame.
func (g *Guest) Broadcast(p Packet) (receivers []*Guest) {
	for _, neighbor := range g.Tier.VPC.Guests {
		if neighbor != g && neighbor.Tier == g.Tier && g.reachesNeighbor(neighbor, p) {
			receivers = append(receivers, neighbor)
		}
	}
	return receivers
}

// Multicast returns the guests that receive a packet in a multicast frame. A unicast packet is
// dropped, because it could otherwise be routed without passing the egress rules.
func (g *Guest) Multicast(p Packet) []*Guest {
	if !p.Dst.IsMulticast() {
		return nil
	}
	return g.Broadcast(p)
}

func (g *Guest) reachesNeighbor(neighbor *Guest, p Packet) bool {
	passesGroups := g.passesGroups(model.Egress, p) && neighbor.passesGroups(model.Ingress, p)
	return g.Enabled && g.MayUse(p.Src) && neighbor.Enabled && (passesGroups || p.bypassesRules())
}

// SendToRouter follows a packet in a frame to the router's MAC.
func (g *Guest) SendToRouter(p Packet) []Path {
	return g.sendToRouter(Path{Sender: g, Packet: p, source: p.Src, Routed: true})
}

func (g *Guest) sendToRouter(path Path) []Path {
	p := path.Packet
	if !g.Enabled || !g.MayUse(p.Src) {
		return path.end(api.OutcomeDropped)
	}
	alternatives, isBalanced := g.Tier.VPC.balance(path)
	isFragmentToFrontend := p.Header.Fragment && g.Tier.VPC.IsFrontend(p.Dst)
	switch {
	case isFragmentToFrontend && g.Filter(model.Egress, p) == model.Reject: // an early drop may come first
		return path.end(Lost)
	case !isBalanced:
		return g.leaveTier(path)
	case g.Tier.ACL.Stateless:
		return path.end(api.OutcomeDropped)
	case len(alternatives) == 0:
		return path.end(api.OutcomeRejected)
	}
	var paths []Path
	for _, balanced := range alternatives {
		paths = append(paths, g.sendToBackend(balanced)...)
	}
	return paths
}

// balance returns one translated path for each backend. It returns false if no service listens for the packet.
func (v *VPC) balance(path Path) (alternatives []Path, isBalanced bool) {
	for _, s := range v.services {
		for _, listener := range s.listeners {
			if s.address != path.Packet.Dst || !matchesPort(listener.Protocol, listener.Port, path.Packet.Header) {
				continue
			}
			for i, backend := range s.backends {
				path.Translated = true
				path.Backend = i
				path.Packet.Dst = backend
				path.Packet.Header.Port = uint16(listener.TargetPort)
				alternatives = append(alternatives, path)
			}
			return alternatives, true
		}
	}
	return nil, false
}

func matchesPort(protocol model.Protocol, port int, h traffic.Packet) bool {
	return matchesProtocol(protocol, h) && !h.Fragment && int(h.Port) == port
}

// sendToBackend continues a path after load balancing. The rules see the backend's address and port.
func (g *Guest) sendToBackend(path Path) []Path {
	p := path.Packet
	backend := g.Tier.VPC.findOwners(p.Dst)[0]
	isBackend := g == backend || g.IsAssumed()
	switch {
	case p.Src == p.Dst && isBackend: // a backend can always reach itself
		path.Receiver = g
		return path.end(api.OutcomeDelivered)
	case p.Src == p.Dst && g.Tier.VPC.options.AssumeGuests:
		path.ignoresDrop = true
	case p.Src == p.Dst: // the guest poses as the backend, and at most gets its own packet back
		return path.end(Lost)
	case g.Filter(model.Egress, p) == model.Reject: // through a load balancer, this may act as deny
		return path.end(Lost)
	}
	return g.leaveTier(path)
}

// leaveTier applies the egress rules and passes the packet to the router.
func (g *Guest) leaveTier(path Path) []Path {
	p := path.Packet
	isStatelessDiscovery := g.Tier.ACL.Stateless && p.hasICMPv6Type(135, 136)
	isAlwaysAllowed := g.Tier.isRouterAddress(p.Dst) && (p.isPing() || isStatelessDiscovery) || g.Tier.VPC.isQuery(p)
	if action := g.Filter(model.Egress, p); action != model.Allow && !isAlwaysAllowed && !p.bypassesRules() {
		return path.block(action)
	}
	return g.Tier.VPC.route(path, link{tier: g.Tier})
}

// Receive follows a packet from the gateway's external network.
func (g *Gateway) Receive(p Packet) []Path {
	v := g.VPC
	path := Path{Entry: g, Packet: p, Routed: true}
	if v.FindGateway(p.Src) != g || !g.exposes(p.Dst) {
		return path.end(api.OutcomeDropped)
	}
	path.isBlockedError = g.Blocks(p.Src) && p.isICMPError() && !v.options.AssumeGuests
	if g.Blocks(p.Src) && !path.isBlockedError {
		return path.end(api.OutcomeDropped)
	}
	isOwnSource := p.Src.Is4() && g.HasAddress(p.Src) && !slices.Contains(g.SNATAddresses, p.Src)
	if g.IsBroadcast(p.Src) || isOwnSource {
		if !v.options.AssumeGuests {
			return path.end(api.OutcomeDropped)
		}
		path.ignoresDrop = true
	}
	// The public gateway serves the public addresses, and a private gateway the internal load balancers.
	isInternal := v.FindTier(p.Dst) != nil
	alternatives, isBalanced := v.balance(path)
	if !isBalanced || isInternal == g.Public {
		return g.translateInbound(path)
	}
	if len(alternatives) == 0 {
		return path.end(api.OutcomeRejected)
	}
	var paths []Path
	for _, balanced := range alternatives {
		paths = append(paths, v.route(balanced, link{gateway: g})...)
	}
	return paths
}

// exposes reports whether an address of the VPC may appear on the gateway's network.
func (g *Gateway) exposes(a netip.Addr) bool {
	isPublic := g.Public && contains(g.allSubnets, a) && g.VPC.IsFrontend(a)
	return isPublic || slices.Contains(g.Addresses, a) || contains(g.routed, a)
}

// translateInbound applies a floating IP, and passes the packet to the router.
func (g *Gateway) translateInbound(path Path) []Path {
	if private := g.findPrivateAddress(path.Packet.Dst); private.IsValid() {
		path.Translated = true
		path.Packet.Dst = private
	}
	return g.VPC.route(path, link{gateway: g})
}

// findPrivateAddress returns the target of a floating IP. The result is invalid if there is none.
func (g *Gateway) findPrivateAddress(public netip.Addr) netip.Addr {
	return find(g.VPC.floatingIPs, func(f floatingIP) bool { return g.Public && f.public == public }).private
}

// route follows a packet that arrives at the VPC's router.
func (v *VPC) route(path Path, in link) []Path {
	p := path.Packet
	isSNATSource := in.gateway != nil && slices.Contains(in.gateway.SNATAddresses, p.Src)
	if v.RefusesSource(p.Src) && !isSNATSource {
		if !v.options.AssumeGuests {
			return path.end(api.OutcomeDropped)
		}
		path.ignoresDrop = true
	}
	e, found := v.lookUp(p.Dst)
	isDiverted := findTierRoute(in, e.link, p.Dst) != nil && p.TTL > 1
	switch {
	case p.isDiscovery():
		return path.end(api.OutcomeDropped)
	case p.IsMLD(): // the stage that drops it depends on the OVN version
		return path.end(Lost)
	case v.options.AssumeGuests && v.isRouterAddress(p.Dst) && v.FindTier(p.Dst) != nil:
		path.ignoresDrop = true
	case isDiverted && !v.keepsForItself(p):
		// A tier route also takes the packets for public addresses that lead nowhere.
	case isDiverted && v.options.AssumeGuests:
		path.ignoresDrop = true
	case v.isRouterAddress(p.Dst) || p.TTL <= 1:
		return v.answer(path)
	case v.IsFrontend(p.Dst) && !slices.ContainsFunc(v.Gateways, func(g *Gateway) bool { return g.findPrivateAddress(p.Dst).IsValid() }):
		return path.end(Lost) // a held floating IP, a port without a listener, or a private gateway
	case isLinkLocal(p.Dst):
		return path.end(api.OutcomeNoHost)
	}
	path.Packet.TTL--
	switch {
	case !found:
		return path.end(api.OutcomeNoRoute)
	case e.link != link{}:
		return v.forward(path, in, e.link, p.Dst)
	case len(e.nextHops) == 0:
		return path.end(api.OutcomeDropped)
	}
	var paths []Path
	for _, hop := range e.nextHops {
		path.NextHop = hop
		paths = append(paths, v.forwardToNextHop(path, in, e.nextHops)...)
	}
	return paths
}

// forwardToNextHop sends a packet to path.NextHop, which is one of the next hops of a Route.
func (v *VPC) forwardToNextHop(path Path, in link, hops []netip.Addr) []Path {
	out := link{tier: v.FindTier(path.NextHop)}
	isInOtherTier := func(hop netip.Addr) bool { return v.FindTier(hop) != out.tier }
	isInSendersTier := func(hop netip.Addr) bool { return v.FindTier(hop) == in.tier }
	src := path.Packet.Src
	home := v.FindTier(src)
	if home == nil || !slices.ContainsFunc(hops, isInOtherTier) || !slices.ContainsFunc(hops, isInSendersTier) {
		return v.forward(path, in, out, path.NextHop)
	}

	// The next hops are in several tiers, including the sender's. A packet from that tier's gateway stays in the tier.
	// All other sources are validated even if the packet would return to its tier, which reach does not know.
	isForged := home != in.tier && (home.isRouterAddress(src) || home.validatesSources())
	switch {
	case in.tier.isRouterAddress(src) && in != out && !v.options.AssumeGuests:
		return nil
	case isForged && !v.options.AssumeGuests:
		return path.end(api.OutcomeDropped)
	case isForged:
		path.ignoresDrop = true
	}
	return v.forward(path, in, out, path.NextHop)
}

// keepsForItself reports whether the router answers or drops a packet to one of its addresses without routing it.
// It routes packets other than pings to an address that it uses for SNAT or for a service.
func (v *VPC) keepsForItself(p Packet) bool {
	usesForSNAT := slices.ContainsFunc(v.Gateways, func(g *Gateway) bool {
		return g.snat && p.Dst.Is4() && slices.Contains(g.Addresses, p.Dst)
	})
	usesForService := slices.ContainsFunc(v.services, func(s service) bool { return s.address == p.Dst && len(s.listeners) > 0 })
	isPlainPing := p.isPing() && p.Header.Code == 0
	isRouted := (usesForSNAT || usesForService) && !isPlainPing
	return v.isRouterAddress(p.Dst) && !isRouted
}

// answer ends the path of a packet that is addressed to the router, or whose TTL expires there.
func (v *VPC) answer(path Path) []Path {
	p, sender := path.Packet, path.Sender
	isOwnAddress := sender != nil && sender.Tier.VPC == v && slices.Contains(sender.Addresses, p.Src)
	if !isOwnAddress {
		return path.end(Lost)
	}
	isLocal := v.isRouterAddress(p.Dst)
	isPlainPing := p.isPing() && p.Header.Code == 0
	reply, hasReply := p.Reply()
	getsReset := isLocal && hasReply && p.Header.Protocol != traffic.UDP && !p.isICMP()
	switch {
	case p.Header.Fragment:
		return path.end(api.OutcomeDropped)
	case isLocal && isLinkLocal(p.Dst): // a reply from a link-local address is not routed
		return path.end(api.OutcomeDropped)
	case isLocal && v.FindTier(p.Dst) == nil, !isLocal && v.IsFrontend(p.Dst): // the answer depends on NAT
		return path.end(Lost)
	case isLocal && !isPlainPing && (v.centralized || len(v.Gateways) > 0): // such a router may answer only pings
		return path.end(Lost)
	case getsReset && sender.Tier.ACL.Stateless: // unlike an ICMP error, a reset needs a rule
		if action := sender.Filter(model.Ingress, reply); action != model.Allow {
			return path.block(action)
		}
	}
	return path.end(api.OutcomeAnswered)
}

// forward checks the source of a packet that has been routed, and sends it to a neighbor of the router.
func (v *VPC) forward(path Path, in, out link, neighbor netip.Addr) []Path {
	p := path.Packet
	if isLinkLocal(p.Src) { // RFC 4291, 2.5.6
		return path.end(api.OutcomeDropped)
	}
	if out.resolver || v.IsOnResolverLink(p.Src) {
		return v.applyResolverGuard(path, in)
	}
	if r := findTierRoute(in, out, p.Dst); r != nil {
		return v.divert(path, in, r)
	}
	if in.peer != nil {
		isOffered := in.peer.Offers(v, p.Src) && v.Offers(in.peer, p.Dst)
		if !isOffered {
			return path.end(api.OutcomeDropped)
		}
	}
	// Sources are validated only on the way to another tier or to a peer.
	if home := v.FindTier(p.Src); home != nil && out.gateway == nil && in != out {
		posesAsRouter := home.isRouterAddress(p.Src)
		isSpoofed := home != in.tier && home.validatesSources()
		switch {
		case !posesAsRouter && !isSpoofed:
		case v.options.AssumeGuests && !isSpoofed:
			path.ignoresDrop = true
		default:
			return path.end(api.OutcomeDropped)
		}
	}
	switch {
	case out.gateway != nil:
		return out.gateway.send(path)
	case out.peer != nil:
		path.Peer = out.peer
		return out.peer.route(path, link{peer: v})
	}
	return v.deliver(path, neighbor)
}

// deliver sends a routed packet to each guest that may have an address.
func (v *VPC) deliver(path Path, a netip.Addr) (paths []Path) {
	owners := v.findOwners(a)
	if !path.Translated && !path.NextHop.IsValid() {
		owners = v.listUsers(a)
	}
	if len(owners) == 0 {
		return path.end(api.OutcomeNoHost)
	}
	for _, g := range owners {
		path.Receiver = g
		action := g.Filter(model.Ingress, path.Packet)
		path.posesAsReply = action != model.Allow && !v.options.AssumeGuests && g.Tier.admitsAsReply(path.Packet)
		switch {
		case !g.Enabled: // the router does not know its MAC
			paths = append(paths, path.end(api.OutcomeNoHost)...)
		case action != model.Allow && !path.posesAsReply:
			paths = append(paths, path.block(action)...)
		default:
			paths = append(paths, path.end(api.OutcomeDelivered)...)
		}
	}
	return paths
}

// admitsAsReply reports whether a routed packet passes the tier's rules as an ICMP message of the router.
// Only a guest of the same tier can forge such a packet.
func (t *Tier) admitsAsReply(p Packet) bool {
	home := t.VPC.FindTier(p.Src)
	isFromRouter := home != nil && home.isRouterAddress(p.Src)
	isTrusted := home == t || t.ACL.Stateless // a stateless tier trusts the gateways of all tiers
	isIPv4Reply := matchesProtocol("icmp", p.Header) && !p.Header.Fragment && slices.Contains([]uint8{0, 3, 11}, p.Header.Type)
	isIPv6Reply := p.hasICMPv6Type(1, 3) || p.hasICMPv6Type(129, 129) || p.hasICMPv6Type(134, 136)
	return isFromRouter && isTrusted && (isIPv4Reply || isIPv6Reply)
}

// send applies source NAT, and sends a packet to the external network or back to a floating IP.
func (g *Gateway) send(path Path) []Path {
	v, src := g.VPC, path.Packet.Src
	floating := find(v.floatingIPs, func(f floatingIP) bool { return g.Public && f.private == src })
	switch {
	case floating.public.IsValid():
		path.Packet.Src = floating.public
	case g.snat && src.Is4() && contains(v.prefixes, src) && !contains(g.routed, src):
		path.Packet.Src = findInFamily(g.Addresses, src)
	}
	if private := g.findPrivateAddress(path.Packet.Dst); private.IsValid() {
		path.BypassesNAT = path.Packet.Src == src
		path.Translated = true
		path.Packet.Dst = private
		return v.forward(path, link{gateway: g}, link{tier: v.FindTier(private)}, private)
	}
	path.Exit = g
	if src.Is4() && g.HasAddress(src) {
		if !v.options.AssumeGuests {
			return path.end(api.OutcomeDropped)
		}
		path.ignoresDrop = true
	}
	if !g.exposes(path.Packet.Src) || g.Blocks(path.Packet.Dst) {
		return path.end(api.OutcomeDropped)
	}
	return path.end(api.OutcomeForwarded)
}
