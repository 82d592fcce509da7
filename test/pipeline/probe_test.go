package pipeline_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// frameKind determines where a probe enters the network, and its destination MAC.
type frameKind string

const (
	toRouter    frameKind = "router"
	toNeighbor  frameKind = "neighbor" // an attachment of the same tier
	toMulticast frameKind = "multicast"
	toBroadcast frameKind = "broadcast"
	toGateway   frameKind = "gateway" // from an external network
	fromOutside frameKind = "outside" // injected at the router port of a tier
)

// probe is a test packet. It is always the first packet of its connection.
type probe struct {
	VPC      string
	From     string // the sending attachment; for toGateway the gateway, and for fromOutside the tier
	Frame    frameKind
	Neighbor string
	Src, Dst netip.Addr
	TTL      uint8
	Proto    uint8
	SrcPort  uint16
	DstPort  uint16
	Type     uint8 // ICMP type
	Code     uint8
	Frag     bool // a later fragment
}

func (p *probe) setPacket(packet oracle.Packet) {
	p.Src = packet.Src
	p.Dst = packet.Dst
	p.TTL = packet.TTL
	p.Proto = packet.Header.Protocol
	p.SrcPort = packet.SrcPort
	p.DstPort = packet.Header.Port
	p.Type = packet.Header.Type
	p.Code = packet.Header.Code
	p.Frag = packet.Header.Fragment
}

func (p probe) getPacket() oracle.Packet {
	header := traffic.Packet{Family: traffic.IPv4, Protocol: p.Proto, Fragment: p.Frag, Port: p.DstPort, Type: p.Type, Code: p.Code}
	if p.Src.Is6() {
		header.Family = traffic.IPv6
	}
	return oracle.Packet{Src: p.Src, Dst: p.Dst, Header: header, SrcPort: p.SrcPort, TTL: p.TTL}
}

// portIndex holds the ports of a VPC.
type portIndex struct {
	vpc     *oracle.VPC
	network *simulate.Network
	macs    map[string][6]byte // by attachment, or by tier for the router's ports
}

// newPortIndex also tells the oracle the link-local addresses of the router, and the addresses of the SNAT rows.
func newPortIndex(vpc *oracle.VPC, network *simulate.Network, state *nbdb.State) (*portIndex, error) {
	idx := &portIndex{vpc: vpc, network: network, macs: map[string][6]byte{}}
	for _, g := range vpc.Guests {
		idx.macs[g.Name] = g.MAC
	}
	for _, row := range nbdb.All[*nbdb.LogicalRouterPort](state) {
		tier := vpc.Tier(strings.TrimSuffix(strings.TrimPrefix(row.Name, vpc.Name+"/"), "/gw"))
		if tier == nil {
			continue
		}
		mac, err := net.ParseMAC(row.MAC)
		if err != nil {
			return nil, fmt.Errorf("invalid MAC of %s: %w", row.Name, err)
		}
		idx.macs[tier.Name] = [6]byte(mac)
		tier.LinkLocal = oracle.LinkLocal([6]byte(mac))
	}

	for _, g := range vpc.Gateways {
		g.SNATAddresses = listSNATAddresses(state, translate.GatewayPortName(vpc.Name, g.Name))
	}
	return idx, nil
}

// listSNATAddresses returns the external addresses of the SNAT rows of the router that has a port.
func listSNATAddresses(state *nbdb.State, port string) (addresses []netip.Addr) {
	isPort := func(uuid string) bool { return nbdb.Lookup[*nbdb.LogicalRouterPort](state, uuid).Name == port }
	for _, router := range nbdb.All[*nbdb.LogicalRouter](state) {
		if !slices.ContainsFunc(router.Ports, isPort) {
			continue
		}
		for _, uuid := range router.Nat {
			if nat := nbdb.Lookup[*nbdb.NAT](state, uuid); nat.Type == nbdb.NATTypeSNAT {
				addresses = append(addresses, netip.MustParseAddr(nat.ExternalIP))
			}
		}
	}
	return addresses
}

// buildPacket returns the frame for a probe.
func (idx *portIndex) buildPacket(p probe) match.Packet {
	frame := match.Packet{EthType: 0x800, Src: p.Src, Dst: p.Dst, Proto: p.Proto, TTL: p.TTL, SrcPort: p.SrcPort, DstPort: p.DstPort,
		ICMPType: p.Type, ICMPCode: p.Code, Frag: p.Frag, EthSrc: simulate.UpstreamMAC()}
	if p.Src.Is6() {
		frame.EthType = 0x86dd
	}
	switch p.Frame {
	case toGateway:
		frame.Inport = translate.LocalnetPortName(idx.vpc.Gateway(p.From).Network)
		frame.EthDst = idx.network.ResolveMAC(translate.GatewayPortName(idx.vpc.Name, p.From), p.Dst)
		return frame
	case fromOutside:
		frame.Inport = translate.RouterPortName(idx.vpc.Name, p.From)
		frame.EthDst = idx.macs[p.From]
		return frame
	}
	sender := idx.vpc.Guest(p.From)
	frame.Inport = sender.Port
	frame.EthSrc = sender.MAC
	switch p.Frame {
	case toRouter:
		frame.EthDst = idx.macs[sender.Tier.Name]
	case toNeighbor:
		frame.EthDst = idx.macs[p.Neighbor]
	case toMulticast:
		frame.EthDst = multicastMAC(p.Dst)
	case toBroadcast:
		frame.EthDst = [6]byte{255, 255, 255, 255, 255, 255}
	}
	return frame
}

// multicastMAC returns the MAC for a multicast address (RFC 1112, 6.4; RFC 2464, 7). For other
// addresses it returns the MAC of the all-hosts group.
func multicastMAC(a netip.Addr) [6]byte {
	b := a.AsSlice()
	switch {
	case a.Is4() && a.IsMulticast():
		return [6]byte{1, 0, 0x5e, b[1] & 0x7f, b[2], b[3]}
	case a.IsMulticast():
		return [6]byte{0x33, 0x33, b[12], b[13], b[14], b[15]}
	}
	return [6]byte{1, 0, 0x5e, 0, 0, 1}
}

// drawProbe returns a random probe of any frame kind except fromOutside.
func drawProbe(r *rand.Rand, v *oracle.VPC, boundaries []netip.Addr) probe {
	for {
		p := probe{VPC: v.Name}
		p.Frame = oracle.Pick(r, toRouter, toRouter, toRouter, toRouter, toRouter, toRouter, toRouter, toRouter,
			toNeighbor, toNeighbor, toMulticast, toBroadcast, toGateway, toGateway, toGateway)
		var src, dst netip.Addr
		switch {
		case p.Frame != toGateway:
			src, dst = drawGuestAddresses(r, &p, v, boundaries)
		case len(v.Gateways) > 0:
			src, dst = drawExternalAddresses(r, &p, v, boundaries)
		}
		if src.IsValid() && dst.IsValid() && src.Is4() == dst.Is4() && src != dst {
			p.setPacket(v.DrawPacket(r, src, dst))
			varyHeader(r, &p, v)
			return p
		}
	}
}

// drawExternalAddresses selects the gateway of a probe, and returns its addresses. They may be invalid.
func drawExternalAddresses(r *rand.Rand, p *probe, v *oracle.VPC, boundaries []netip.Addr) (src, dst netip.Addr) {
	gateway := oracle.Pick(r, v.Gateways...)
	p.From = gateway.Name
	dst = oracle.Pick(r, oracle.Pick(r, v.ListHosts(), v.ListFrontends())...)
	if oracle.Chance(r, 5) {
		dst = oracle.Pick(r, oracle.Resolvers...)
	}
	behind := slices.DeleteFunc(slices.Clone(boundaries), func(a netip.Addr) bool { return v.FindGateway(a) != gateway })
	return oracle.PickInFamily(r, oracle.Pick(r, behind, behind, boundaries), dst), dst
}

// drawGuestAddresses selects the sender and the neighbor of a probe, and returns its addresses. They may be invalid.
func drawGuestAddresses(r *rand.Rand, p *probe, v *oracle.VPC, boundaries []netip.Addr) (src, dst netip.Addr) {
	sender := oracle.Pick(r, v.Guests...)
	p.From = sender.Name
	own := sender.ListAddresses()
	permitted := slices.DeleteFunc(slices.Clone(boundaries), func(a netip.Addr) bool { return !sender.MayUse(a) })
	linkLocal := []netip.Addr{oracle.LinkLocal(sender.MAC)}
	src = oracle.Pick(r, oracle.Pick(r, own, own, own, own, own, permitted, permitted, permitted, v.ListHosts(), linkLocal)...)
	if !sender.PortSecurity && oracle.Chance(r, 15) {
		src = oracle.Pick(r, oracle.Resolvers...)
	}

	// The router's replies are always allowed, so its addresses are the most useful ones to forge.
	if router := oracle.Pick(r, oracle.Pick(r, v.Tiers...).Routers...); sender.MayUse(router) && oracle.Chance(r, 20) {
		src = router
	}

	other := oracle.Pick(r, v.Guests...)
	var destinations []netip.Addr
	switch p.Frame {
	case toNeighbor:
		if other != sender && other.Tier == sender.Tier {
			p.Neighbor = other.Name
			destinations = oracle.Pick(r, other.Addresses, other.Addresses, v.ListHosts(), boundaries, []netip.Addr{oracle.LinkLocal(other.MAC)})
			// The switch balances a packet to a VIP whatever its MAC. The oracle knows VIPs only behind the router's MAC.
			destinations = slices.DeleteFunc(slices.Clone(destinations), v.IsFrontend)
		}
	case toMulticast, toBroadcast:
		groups := parseAddrs("224.0.0.251", "239.1.2.3", "ff02::1", "ff05::2", "255.255.255.255")
		if !src.IsLinkLocalUnicast() && oracle.Chance(r, 50) {
			groups = v.ListHosts()
		}
		destinations = groups
	default:
		routers := slices.Concat(sender.Tier.Routers, other.Tier.Routers, []netip.Addr{sender.Tier.LinkLocal, other.Tier.LinkLocal})
		destinations = oracle.Pick(r, v.ListHosts(), v.ListHosts(), boundaries, boundaries, boundaries, v.ListFrontends(), routers)
		if len(v.Peers) > 0 && oracle.Chance(r, 15) {
			destinations = v.Peers[0].ListHosts()
		}
		if oracle.Chance(r, 10) {
			destinations = oracle.Resolvers
		}
	}
	return src, oracle.PickInFamily(r, destinations, src)
}

// varyHeader adds the headers that only single packets can have, because reach does not model them.
func varyHeader(r *rand.Rand, p *probe, v *oracle.VPC) {
	// If the TTL expires, ovn-trace does not show which backend it chose.
	if p.Frame == toRouter && !v.IsFrontend(p.Dst) {
		p.TTL = oracle.Pick[uint8](r, 64, 64, 64, 64, 64, 64, 64, 64, 64, 1, 255)
	}
	if p.Proto == traffic.ICMPv6 && p.Src.Is6() && oracle.Chance(r, 40) {
		p.Type = oracle.Pick[uint8](r, 130, 133, 135, 143) // MLD and discovery
	}
	isRouter := slices.ContainsFunc(v.Tiers, func(t *oracle.Tier) bool { return slices.Contains(t.Routers, p.Dst) || t.LinkLocal == p.Dst })
	if isRouter && (p.Proto == traffic.TCP || p.Proto == traffic.SCTP) {
		// ovn-trace does not swap the ports of a TCP reset, and treats an SCTP abort as a reset.
		p.Proto = traffic.TCP
		p.SrcPort = p.DstPort
	}
}

func parseAddrs(texts ...string) (addresses []netip.Addr) {
	for _, text := range texts {
		addresses = append(addresses, netip.MustParseAddr(text))
	}
	return addresses
}
