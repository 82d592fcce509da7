package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The rows of opening.go assume that an address of a tier belongs to one port. This file exempts the
// addresses that a guest shares with its neighbors, because those rows would drop allowed packets.

// addSharedAddressRows exempts the addresses of its own tier that an attachment may use beside its own.
func (b *builder) addSharedAddressRows(spec *model.AttachmentSpec, tier *model.TierSpec) {
	if !b.canMark() {
		return
	}

	allowed := tier.CIDRs
	var virtual []netip.Prefix
	if spec.HasPortSecurity() {
		allowed = spec.AllowedPrefixes()
		virtual = iputil.HostPrefixes(model.VirtualAddressesOf(b.view, b.resource.ID()))
	}
	if len(allowed)+len(virtual) == 0 {
		return
	}

	others := iputil.Subtract(iputil.SetOf(tier.CIDRs), iputil.SetOf(iputil.HostPrefixes(spec.Addresses)))
	shared := iputil.Intersect(iputil.SetOf(allowed), others)
	sw := SwitchUUID(b.owner, b.resource.Scope(), spec.Tier)

	// With direct server return, a load balancer VM hands a request to a neighbor, which replies from the
	// service's address. OVN may not track packets inside a tier, so every such reply would be new, and marked.
	if sources := iputil.Union(shared, iputil.SetOf(virtual)).Prefixes(); len(sources) > 0 {
		m := match.And(match.Port(match.Inport, spec.InterfaceID), matchSource(sources...))
		b.addMarkRow("mark/skip", fromLport, prioSkipMark, m, 0, sw)
	}

	// A firewall VM can receive the packets for a member of its tier. The member's groups do not apply to those.
	if destinations := shared.Prefixes(); len(destinations) > 0 {
		m := matchFramesTo(b.resource)
		if len(spec.SecurityGroups) > 0 { // its own groups still apply to its own addresses
			m = match.And(m, matchDestination(destinations...))
		}
		row := b.newOpeningRow(b.rowKey("shared"), prioMemberNotOpening, m, actionPass)
		b.applyAfterACL(row)
		b.addSwitchACL(row, sw)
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
