package live

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// firstClientPort is the lowest port from which Linux opens connections by default; see ip_local_port_range in ip(7).
const firstClientPort = 32768

// isTraceable reports whether a trace with the addresses and the port of a denied packet asks about that packet.
// A trace follows the whole first packet of a connection between two hosts. For a broadcast or a reply, it would
// follow another packet, and could contradict the list.
func (f *causeFinder) isTraceable(d api.Drop) bool {
	// Most built-in filters match what a trace chooses itself, such as MACs and the source port.
	if key, exists := f.keys[d.Row]; exists {
		_, isRule := translate.ParseRuleKey(key)
		if !isRule && !translate.IsMemberDefault(key) && !translate.IsEarlyDrop(key) {
			return false
		}
	}

	tier := f.graph.Get(model.ID{Kind: model.KindTier, VPC: f.vpc, Name: d.Tier})
	subnets := tier.Spec.(*model.TierSpec).CIDRs
	if d.Fragment || !isHostAddress(d.Source, subnets) || !isHostAddress(d.Destination, subnets) {
		return false
	}

	// Only a stateless ACL judges replies.
	return !model.ACLOf(f.graph, tier).Stateless || looksLikeRequest(d.PacketHeader)
}

// isHostAddress reports whether an address is unicast, not link-local, and not the broadcast address of a subnet.
func isHostAddress(addr netip.Addr, subnets []netip.Prefix) bool {
	isBroadcast := addr.Is4() && slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return netipx.PrefixLastIP(p) == addr })
	return addr.IsGlobalUnicast() && !isBroadcast
}

// looksLikeRequest reports whether a packet is a ping, or goes from a client's port to a lower port of a server.
func looksLikeRequest(h api.PacketHeader) bool {
	if h.SourcePort != nil && h.DestinationPort != nil {
		return *h.DestinationPort < min(*h.SourcePort, firstClientPort)
	}
	return reach.EchoRequests().Contains(toTrafficPacket(h))
}
