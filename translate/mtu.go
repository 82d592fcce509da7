package translate

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A guest can send packets that are too large for an external network or a peer. This file makes the router
// answer them with an ICMP error, from which the guest learns the smaller MTU (path MTU discovery).

// OptionGatewayMTU makes a router answer the larger packets to and from a port with an ICMP error,
// which reports the option's value (ovn-nb(5), Logical_Router_Port).
const OptionGatewayMTU = "gateway_mtu"

// OptionGatewayMTUBypass is a match for the packets to which OptionGatewayMTU does not apply.
const OptionGatewayMTUBypass = "gateway_mtu_bypass"

// vlanTagSize is the number of bytes that OVN forwards beyond OptionGatewayMTU on a network with a VLAN.
// It allows for a tag, although the frames have none while they are in the router.
const vlanTagSize = 4

// mtuOptions returns the options of a router port with this limit, which may be model.NoMTULimit.
func mtuOptions(limit int) map[string]string {
	if limit == model.NoMTULimit {
		return map[string]string{OptionGatewayMTU: nbdb.AbsentKey}
	}
	return map[string]string{OptionGatewayMTU: strconv.Itoa(limit)}
}

// externalPortLimit returns the limit with which a gateway's external port passes packets of the gateway's MTU.
func externalPortLimit(uplink *model.Uplink) int {
	if uplink.Network.VLAN == 0 {
		return uplink.MTU()
	}

	limit := uplink.MTU() - vlanTagSize
	if uplink.Spec.Address(model.IPv6).IsValid() { // hosts ignore an error that reports less (RFC 8201, 4)
		return max(limit, model.MinMTUv6)
	}
	return limit
}

// limitReroutedPackets makes a tier's router port enforce the public gateway's MTU on the packets that a
// tier route forwards to its next hop. The gateway's port would answer them from the address of the next
// hop's tier, and addGatewayPolicies keeps such an error from reaching the guest.
func (b *builder) limitReroutedPackets(port *nbdb.LogicalRouterPort) {
	m := b.resource.Metadata
	var families []netip.Prefix // the destination of a tier route is 0.0.0.0/0 or ::/0
	for _, route := range model.ListTierRoutes(b.view, m.VPC) {
		if spec := route.Spec.(*model.RouteSpec); slices.Contains(spec.Tiers, m.Name) && !spec.Blackhole {
			families = append(families, spec.Destination)
		}
	}
	if len(families) == 0 {
		return
	}

	gateway := model.PublicGateway(b.view, m.VPC)
	if gateway == nil || !b.requireRefs(gateway) {
		return
	}
	uplink := model.UplinkOf(b.view, gateway)

	// OVN checks the size before it routes, so the limit must exclude the multicast inside the tier.
	routable := iputil.Subtract(iputil.SetOf(families), iputil.SetOf(model.UnroutablePrefixes()))
	rerouted := iputil.Intersect(uplink.RemoteAddresses(), routable).Prefixes()
	if uplink.MTU() == b.vpcSpec().MTU || len(rerouted) == 0 {
		return
	}

	port.Options = mtuOptions(uplink.MTU())
	port.Options[OptionGatewayMTUBypass] = match.Render(matchDestination(complementOf(rerouted)...))
	port.ExternalIDs[nbdb.KeyBorrowed] = OptionGatewayMTU + " " + OptionGatewayMTUBypass
}

// addPacketTooBigRows lets the router's ICMPv6 errors reach guests without connection tracking, if guests
// can exceed the gateway's MTU. The userspace datapath of Open vSwitch corrupts a tracked error about a reply.
// The rows allow nothing that matchRouterReplies does not.
func (b *builder) addPacketTooBigRows(uplink *model.Uplink) {
	if uplink.MTU() == b.vpcSpec().MTU || !uplink.Spec.Address(model.IPv6).IsValid() {
		return
	}

	vpc := b.resource.Scope()
	for _, tier := range model.List(b.view, vpc, model.KindTier) {
		_, v6 := hostPrefixesByFamily(tier.Spec.(*model.TierSpec).GatewayAddresses)
		if len(v6) == 0 {
			continue
		}

		m := match.And(matchRouted(toLport), match.Addrs(match.IP6Src, v6...), match.Is(match.ICMP6), matchNumber(match.ICMP6Type, 2))
		row := b.newACLRow(b.rowKey("packet-too-big/"+tier.Metadata.Name), toLport, prioPacketTooBig, m, actionUntracked)
		b.addSwitchACL(row, SwitchUUID(b.owner, vpc, tier.Metadata.Name))
	}
}
