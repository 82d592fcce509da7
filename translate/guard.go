package translate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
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
	if blocked := uplink.Network.BlockedPrefixes; len(blocked) > 0 {
		b.addGuardRow(uplink.Gateway, fromLport, prioGuardBlocked, matchDestination(blocked...), actionDrop)
	}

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
