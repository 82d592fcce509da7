package translate

import (
	"math"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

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
	b.addGuardExceptions(uplink.Gateway, own...)
	for _, direction := range []string{toLport, fromLport} {
		b.addGuardRow(uplink.Gateway, direction, prioGuardDefault, match.Is(match.IP), actionDrop)
	}
}

// addGuardExceptions lets traffic to and from some of the VPC's addresses pass a gateway. Each
// resource has its own exceptions, so that a new public address changes no existing row.
func (b *builder) addGuardExceptions(gateway *model.Resource, addresses ...netip.Prefix) {
	b.addGuardRow(gateway, toLport, prioGuardException, matchDestination(addresses...), actionUntracked)
	b.addGuardRow(gateway, fromLport, prioGuardException, matchSource(addresses...), actionUntracked)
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
// The external switch tracks no connections, so the rows also end established ones.
func (b *builder) addBlockedPrefixes(blocked []netip.Prefix) {
	if len(blocked) == 0 {
		return
	}
	network := b.resource.Metadata.Name
	addRow := func(direction string, priority int, m match.Expr, action string) {
		key := externalNetworkKey(network) + "/" + guardPurpose(direction, priority)
		b.addSwitchACL(b.newACLRow(key, direction, priority, m, action), ExternalSwitchUUID(b.owner, network))
	}
	// The list may cover the VPCs' own public addresses, so the drops must apply only at the gateways' ports.
	// It may also cover the upstream router, and OVN 23.03.0 does not exempt neighbor discovery by itself.
	localnet := LocalnetPortName(network)
	addRow(fromLport, prioGuardNotBlocked, match.Or(match.Port(match.Inport, localnet), match.Is(match.ND)), actionUntracked)
	addRow(toLport, prioGuardNotBlocked, match.Or(match.Port(match.Outport, localnet), match.Is(match.ND)), actionUntracked)

	addRow(fromLport, prioGuardBlocked, matchDestination(blocked...), actionDrop)
	addRow(toLport, prioGuardBlocked, matchSourceExceptICMPErrors(blocked), actionDrop)
}

// matchSourceExceptICMPErrors matches the packets from any of the prefixes, unless they are ICMP errors.
// Hypervisors and routers send those from their management addresses, and path MTU discovery needs them.
//
// A row that allowed the errors would take them past the gateways' own guard rows. OVN cannot negate a
// protocol or an ICMP type, so the match lists all other values.
func matchSourceExceptICMPErrors(prefixes []netip.Prefix) match.Expr {
	v4 := match.Addrs(match.IP4Src, prefixes...)
	v6 := match.Addrs(match.IP6Src, prefixes...)
	return match.Or(
		match.And(v4, matchOtherBytes(match.IPProto, traffic.ICMP)),
		match.And(v4, matchOtherBytes(match.ICMP4Type, 3, 11, 12)), // RFC 792
		match.And(v6, matchOtherBytes(match.IPProto, traffic.ICMPv6)),
		match.And(v6, matchOtherBytes(match.ICMP6Type, 1, 2, 3, 4)), // RFC 4443, 3
	)
}

// matchOtherBytes matches all values of an 8-bit field, except for the given ones.
func matchOtherBytes(field match.Field, except ...uint32) match.Expr {
	var others []match.Range
	for value := range uint32(math.MaxUint8 + 1) {
		if !slices.Contains(except, value) {
			others = append(others, match.Range{Lo: value, Hi: value})
		}
	}
	return match.Num(field, others...)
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
