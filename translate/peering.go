package translate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Two VPCs are linked once each has a Peering that names the other. Until then, a Peering has no rows.
//
//	router "ops" -- transit switch "ops/peer.shop" -- router "shop"
//
// If "ops" offers 10.1.0.0/16, this is the side of "shop":
//
//	kind: Peering
//	metadata: {name: ops, vpc: shop}
//	spec: {peer: ops, cidrs: [10.0.1.0/24]}
//
//	Logical_Router_Port          shop/peer.ops/gw  169.254.0.2/30
//	Logical_Router_Static_Route  10.1.0.0/16 via 169.254.0.1
//	Logical_Router_Policy        31001  from that port, from 10.1.0.0/16 to 10.0.1.0/24  allow
//	Logical_Router_Policy        31000  everything else from that port                   drop
//
// The transit switch and its ports belong to the VPC whose name sorts first.

// PeeringPortName returns the name of the Logical_Router_Port of a VPC that leads to a peer.
func PeeringPortName(vpc, peer string) string { return peeringName(vpc, peer) + "/gw" }

// PeeringSwitchPortName returns the name of the Logical_Switch_Port that connects that port to the transit switch.
func PeeringSwitchPortName(vpc, peer string) string { return peeringName(vpc, peer) + "/rtr" }

// peeringName has a dot to keep it distinct from the names of tiers.
func peeringName(vpc, peer string) string { return vpc + "/peer." + peer }

// ParseTransitSwitchName returns the two VPCs that a transit switch connects. It returns false for the names of other switches.
func ParseTransitSwitchName(name string) (vpc, peer string, isTransit bool) {
	return strings.Cut(name, "/peer.")
}

// transitAddresses returns the addresses of the local router port of a link. All links can use the
// same ones, because their routes name the output port.
func transitAddresses(link model.PeerLink) (netip.Prefix, model.MAC) {
	if ownsTransitSwitch(link) {
		return netip.MustParsePrefix("169.254.0.1/30"), "0e:58:a9:fe:00:01"
	}
	return netip.MustParsePrefix("169.254.0.2/30"), "0e:58:a9:fe:00:02"
}

func ownsTransitSwitch(link model.PeerLink) bool { return link.Local.VPC < link.Remote.VPC }

// addPeering adds one side of an active peering. The two sides refer to each other only by name.
func (b *builder) addPeering() {
	link, active := model.LinkOf(b.view, b.resource)
	if !active {
		return
	}

	vpc := link.Local.VPC
	router := RouterUUID(b.owner, link.Local.VPC)
	address, mac := transitAddresses(link)
	port := &nbdb.LogicalRouterPort{Name: PeeringPortName(vpc, link.Remote.VPC), MAC: string(mac), Networks: []string{address.String()}}
	port.Options = mtuOptions(link.MTULimit())
	b.addPortToRouter(router, b.rowKey("port"), port)

	remoteAddress, remoteMAC := transitAddresses(link.Reverse())
	for _, p := range link.Remote.Prefixes {
		nextHop := remoteAddress.Addr()
		if p.Addr().Is6() {
			nextHop = LinkLocal(remoteMAC)
		}
		route := b.addStaticRoute(router, b.rowKey("route/"+p.String()), p, nextHop.String())
		route.OutputPort = &port.Name
	}

	b.addPeerPolicies(link)
	b.addPeerMarker(link)
	if ownsTransitSwitch(link) {
		b.addTransitSwitch(link)
	}
}

// addPeerPolicies drops the packets from a peer that are not between the offered prefixes. Otherwise the peer
// could spoof sources and use the VPC's gateways, routes and other peers.
func (b *builder) addPeerPolicies(link model.PeerLink) {
	vpc := link.Local.VPC
	fromPeer := match.Port(match.Inport, PeeringPortName(vpc, link.Remote.VPC))

	// An allow would hide the policy that chooses among the next hops of a Route: see next_hop_choice.go.
	// If the peer can use such a Route, the drop lists all other addresses instead, which takes more flows.
	isOffered := func(destination netip.Prefix) bool {
		return slices.ContainsFunc(link.Local.Prefixes, destination.Overlaps)
	}
	if slices.ContainsFunc(model.ListSpreadDestinations(b.view, vpc), isOffered) {
		notOffered := match.Or(matchSource(complementOf(link.Remote.Prefixes)...), matchDestination(complementOf(link.Local.Prefixes)...))
		b.addPolicy(vpc, b.rowKey("not-offered"), prioNotOfferedPolicy, "drop", match.And(fromPeer, notOffered))
		return
	}

	offered := match.Or(
		match.And(match.Addrs(match.IP4Src, link.Remote.Prefixes...), match.Addrs(match.IP4Dst, link.Local.Prefixes...)),
		match.And(match.Addrs(match.IP6Src, link.Remote.Prefixes...), match.Addrs(match.IP6Dst, link.Local.Prefixes...)))
	b.addPolicy(vpc, b.rowKey("offered"), prioOfferedPolicy, "allow", match.And(fromPeer, offered))
	b.addPolicy(vpc, b.rowKey("not-offered"), prioNotOfferedPolicy, "drop", fromPeer)
}

// addTransitSwitch connects the two routers. A direct link would fail if either is not distributed.
func (b *builder) addTransitSwitch(link model.PeerLink) {
	key := b.rowKey("switch")
	sw := &nbdb.LogicalSwitch{
		UUID:        b.rowUUID(nbdb.LogicalSwitchTable, key),
		Name:        peeringName(link.Local.VPC, link.Remote.VPC),
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(sw)

	for _, side := range []model.PeerLink{link, link.Reverse()} {
		b.addPortToSwitch(sw.UUID, key+"/"+side.Local.VPC, &nbdb.LogicalSwitchPort{
			Name:      PeeringSwitchPortName(side.Local.VPC, side.Remote.VPC),
			Type:      RouterPortType,
			Addresses: []string{"router"},
			Options:   map[string]string{"router-port": PeeringPortName(side.Local.VPC, side.Remote.VPC)},
		})
		b.addNeighborPort(sw.UUID, key+"/"+side.Local.VPC+"/neighbor", side)
	}
}

// addNeighborPort gives the peer's router the MAC of the local router port.
//
// A router with a gateway has the option dynamic_neigh_routers, so ovn-northd gives it no flows with the MACs of
// other routers. It would have to learn its peer's MAC, which needs the southbound database, and again each time
// the entry expires. Such a router still gets flows for the addresses of all other switch ports, so this port repeats
// those of the router port. Its type is "external", because the switch then neither delivers frames to the port
// nor answers ARP for it. Without an HA chassis group, no chassis binds the port.
func (b *builder) addNeighborPort(switchUUID, key string, side model.PeerLink) {
	address, mac := transitAddresses(side)
	b.addPortToSwitch(switchUUID, key, &nbdb.LogicalSwitchPort{
		// No attachment can take this name, because interface IDs of the form VPC/NAME/rtr are reserved.
		Name:      side.Local.VPC + "/neighbor." + side.Remote.VPC + "/rtr",
		Type:      "external",
		Addresses: []string{formatPortAddresses(mac, []netip.Addr{address.Addr(), LinkLocal(mac)})},
	})
}
