package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The rows of opening.go assume that an address of the VPC belongs to one port. This file exempts the
// addresses that a guest shares with other ports, because those rows would drop allowed packets.

// addSharedAddressRows exempts the addresses of the VPC that an attachment may use beside its own.
func (b *builder) addSharedAddressRows(spec *model.AttachmentSpec, tier *model.TierSpec) {
	if !b.canMark() {
		return
	}

	allowed := b.vpcSpec().CIDRs
	var virtual []netip.Prefix
	if spec.HasPortSecurity() {
		allowed = spec.AllowedPrefixes()
		virtual = iputil.HostPrefixes(model.VirtualAddressesOf(b.view, b.resource.ID()))
	}
	if len(allowed)+len(virtual) == 0 {
		return
	}

	others := iputil.Subtract(iputil.SetOf(b.vpcSpec().CIDRs), iputil.SetOf(iputil.HostPrefixes(spec.Addresses)))
	shared := iputil.Intersect(iputil.SetOf(allowed), others)
	inTier := iputil.SetOf(tier.CIDRs)
	sw := SwitchUUID(b.owner, b.resource.Scope(), spec.Tier)
	skipGroups := func(purpose string, m match.Expr) {
		row := b.newOpeningRow(b.rowKey(purpose), prioMemberNotOpening, m, actionPass)
		b.applyAfterACL(row)
		b.addSwitchACL(row, sw)
	}

	// The port may send replies whose requests it has not tracked. A guest with two interfaces replies through the
	// one with the default route. With direct server return, a load balancer VM hands the request to a neighbor.
	// Every such reply would be new, and be taken for an opening packet.
	sources := iputil.Union(shared, iputil.SetOf(virtual))
	fromGuest := match.Port(match.Inport, spec.InterfaceID)
	if prefixes := sources.Prefixes(); len(prefixes) > 0 {
		b.addMarkRow("mark/skip", fromLport, prioSkipMark, match.And(fromGuest, matchSource(prefixes...)), 0, sw)
	}
	if prefixes := iputil.Intersect(sources, inTier).Prefixes(); len(prefixes) > 0 { // a packet for a neighbor has no mark
		skipGroups("shared-source", match.And(fromGuest, matchSource(prefixes...)))
	}

	// A firewall VM can receive the packets for a member of its tier. The member's groups do not apply to those.
	if destinations := iputil.Intersect(shared, inTier).Prefixes(); len(destinations) > 0 {
		m := matchFramesTo(b.resource)
		if len(spec.SecurityGroups) > 0 { // its own groups still apply to its own addresses
			m = match.And(m, matchDestination(destinations...))
		}
		skipGroups("shared", m)
	}
}

// matchFramesTo matches the frames for an attachment's own MAC, and for those in its allowedAddresses.
func matchFramesTo(attachment *model.Resource) match.Expr {
	var macs []match.Expr
	for _, use := range model.ListMACUses(attachment) {
		macs = append(macs, match.EthMasked(match.EthDst, string(use.MAC), "ff:ff:ff:ff:ff:ff", true))
	}
	return match.Or(macs...)
}
