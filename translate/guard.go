package translate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The guard of a gateway is a set of ACL rows on the external switch. Their directions are those of the switch:
// to-lport packets enter the VPC, and from-lport packets leave it. For a gateway with the address 203.0.113.10:
//
//	to-lport    1002  from an address that cannot be outside, such as the VPC's own  drop
//	to-lport    1001  to 203.0.113.10, or to a floating IP                           allow
//	to-lport    1000  all other IP packets                                           drop
//	from-lport  1001  from 203.0.113.10, or from a floating IP                       allow
//	from-lport  1000  all other IP packets                                           drop
//
// The rows at 1001 are the "exceptions". They name an address set, to which each floating IP adds its address.
// Each public service has two such rows of its own instead, because several services can share an address.

// addGuard adds the ACL rows that protect a gateway's port on the external switch. Without them, a
// neighbor could route to private addresses or spoof them, and untranslated packets could leave.
// Router policies cannot do this, because they see packets only after destination NAT.
func (b *builder) addGuard(uplink *model.Uplink) {
	linkLocal := netip.MustParsePrefix("fe80::/10")
	linkMulticast := netip.MustParsePrefix("ff02::/16")
	spoofed := complementOf(append(uplink.RemoteAddresses().Prefixes(), linkLocal))
	b.addGuardRow(uplink.Gateway, toLport, prioGuardSpoofed, matchSource(spoofed...), actionDrop)

	v4, v6 := hostPrefixesByFamily(uplink.Spec.Addresses)
	own := slices.Concat(v4, v6, uplink.RoutedPrefixes())
	if len(v6) > 0 {
		own = append(own, linkLocal, linkMulticast) // for neighbor discovery
	}
	var sets []string
	if uplink.Spec.Type == model.GatewayPublic {
		sets = append(sets, b.addFloatingSet(uplink.Gateway))
	}
	b.addGuardExceptions(uplink.Gateway, own, sets...)

	for _, direction := range []string{toLport, fromLport} {
		b.addGuardRow(uplink.Gateway, direction, prioGuardDefault, match.Is(match.IP), actionDrop)
	}
}

// addStandbyGuard keeps all chassis but the active one from sending ARP with the gateway's MAC.
//
// Suppose that the gateway is active on hv1, and a guest on hv2 uses it. On OVN 25.03.0, hv2
// refreshes the aging MAC binding of the upstream router, with an ARP request on its own uplink. The
// physical switch then sends the VPC's incoming traffic to hv2, which drops it.
func (b *builder) addStandbyGuard(gateway *model.Resource) {
	if !canGuardStandby(gateway) {
		return
	}

	// A distributed floating IP uses the same port on any chassis, but has a MAC of its own.
	hasGatewayMAC := match.EthMasked(match.EthSrc, string(model.ExternalMACOf(gateway)), "ff:ff:ff:ff:ff:ff", true)
	isActive := match.ChassisResident(BindingName(gateway))
	b.addGuardRow(gateway, fromLport, prioGuardStandby, match.And(match.Is(match.ARP), hasGatewayMAC, match.Not(isActive)), actionDrop)
}

// canGuardStandby reports whether addStandbyGuard works for a gateway. If the gateway has an IPv4
// address, OVN 25.03.0 uses ARP for the bindings of both families. Otherwise it sends neighbor
// solicitations, which bypass all ACL rows.
func canGuardStandby(gateway *model.Resource) bool {
	return gateway.Spec.(*model.GatewaySpec).Address(model.IPv4).IsValid()
}

// addGuardExceptions lets traffic to and from some of the VPC's addresses, and those of some IPv4 address sets,
// pass a gateway. Each resource has its own exceptions, so that a new public address changes no existing ACL row.
func (b *builder) addGuardExceptions(gateway *model.Resource, addresses []netip.Prefix, sets ...string) {
	inbound := match.Or(match.AddrsOrSets(match.IP4Dst, addresses, sets...), match.Addrs(match.IP6Dst, addresses...))
	outbound := match.Or(match.AddrsOrSets(match.IP4Src, addresses, sets...), match.Addrs(match.IP6Src, addresses...))
	b.addGuardRow(gateway, toLport, prioGuardException, inbound, actionUntracked)
	b.addGuardRow(gateway, fromLport, prioGuardException, outbound, actionUntracked)
}

// addLoopGuard drops a guest's packets for a service's address that no listener has taken. On a routed
// network, they would leave through the gateway, and the host would route them back until their TTL ends.
func (b *builder) addLoopGuard(gateway *model.Resource, address netip.Addr) {
	uplink := model.UplinkOf(b.view, gateway)
	// The router drops such packets for its own addresses. The replies of a distributed floating IP to SNAT must pass.
	if uplink != nil && uplink.Network.IsRouted() && !slices.Contains(uplink.Spec.Addresses, address) {
		b.addGuardRow(gateway, fromLport, prioGuardLoop, matchDestination(iputil.HostPrefix(address)), actionDrop)
	}
}

func (b *builder) addGuardRow(gateway *model.Resource, direction string, priority int, m match.Expr, action string) {
	field := match.Outport
	if direction == fromLport {
		field = match.Inport
	}
	port := match.Port(field, GatewaySwitchPortName(gateway.Scope(), gateway.Metadata.Name))
	row := b.newACLRow(b.rowKey(guardPurpose(direction, priority)), direction, priority, match.And(port, m), action)
	b.addSwitchACL(row, ExternalSwitchUUID(b.owner, gateway.Spec.(*model.GatewaySpec).Network))
}

// addBlockedPrefixes adds the ACL rows that keep all gateways of a network from exchanging packets with
// its blockedPrefixes. The rows name no gateway. So their OpenFlow flows do not grow with the number of
// gateways, and one transaction changes the list for all of them.
//
// All rows are from-lport, so a packet that they let in must still pass the to-lport rows of its gateway.
// The external switch tracks no connections, so the rows also end established ones.
func (b *builder) addBlockedPrefixes(blocked []netip.Prefix) {
	if len(blocked) == 0 {
		return
	}

	network := b.resource.Metadata.Name
	addRow := func(priority int, m match.Expr, action string) {
		b.addSwitchACL(b.newACLRow(blockedRowKey(network, priority), fromLport, priority, m, action), ExternalSwitchUUID(b.owner, network))
	}
	isInbound := match.Port(match.Inport, LocalnetPortName(network))
	isICMPError := match.Or(
		match.Num(match.ICMP4Type, match.Range{Lo: 3, Hi: 3}, match.Range{Lo: 11, Hi: 12}), // RFC 792
		match.Num(match.ICMP6Type, match.Range{Lo: 1, Hi: 4}),                              // RFC 4443, 3
	)

	// Hypervisors and routers send ICMP errors from their management addresses, and path MTU discovery needs them.
	// The list may also cover the upstream router, and OVN 23.03.0 does not exempt neighbor discovery by itself.
	addRow(prioBlockedException, match.Or(match.And(isInbound, isICMPError), match.Is(match.ND)), actionUntracked)
	addRow(prioBlockedSource, match.And(isInbound, matchSource(blocked...)), actionDrop)

	// The list may cover the VPCs' own public addresses, so the last row must not apply to inbound packets.
	addRow(prioBlockedInbound, isInbound, actionUntracked)
	addRow(prioBlockedDestination, matchDestination(blocked...), actionDrop)
}

func blockedRowKey(network string, priority int) string {
	return externalNetworkKey(network) + "/" + guardPurpose(fromLport, priority)
}

// BlockedRowUUIDs returns the UUIDs of the ACL rows that an external network has if it has blockedPrefixes.
func BlockedRowUUIDs(owner, network string) (uuids []string) {
	for _, priority := range []int{prioBlockedException, prioBlockedSource, prioBlockedInbound, prioBlockedDestination} {
		uuids = append(uuids, RowUUID(owner, nbdb.ACLTable, blockedRowKey(network, priority)))
	}
	return uuids
}

// addSwitchACL adds an ACL row to switches. Without any it does nothing, because OVSDB would
// garbage-collect the row.
func (b *builder) addSwitchACL(row *nbdb.ACL, switches ...string) {
	if len(switches) > 0 {
		b.addRow(row)
	}
	for _, uuid := range switches {
		b.addEdge(nbdb.LogicalSwitchTable, uuid, "acls", row.UUID)
	}
}
