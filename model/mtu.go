package model

import (
	"fmt"
	"net/netip"
	"slices"
)

// A gateway and a peering each join two networks whose MTUs can differ. The smaller MTU then applies. This file
// computes it, and has the warnings that the validation of gateways and peerings gives about it.

// DefaultExternalMTU is the default MTU of an external network, in bytes: that of Ethernet.
const DefaultExternalMTU = 1500

// MTU returns the size of the largest IP packet that passes the gateway, in bytes.
func (u *Uplink) MTU() int { return min(u.vpcSpec().MTU, u.Network.MTU) }

// MTU returns the size of the largest IP packet that passes the link, in bytes.
func (l PeerLink) MTU() int { return min(l.Local.MTU, l.Remote.MTU) }

// NoMTULimit is the result of PeerLink.MTULimit for VPCs with the same MTU.
const NoMTULimit = 0

// MTULimit returns the MTU that the routers must enforce on the link, or NoMTULimit.
func (l PeerLink) MTULimit() int {
	if l.Local.MTU == l.Remote.MTU {
		return NoMTULimit
	}
	return l.MTU()
}

// checkMTU checks spec.mtu. noun names the kind, with its article.
func (c *checker) checkMTU(mtu int, noun string, cidrs []netip.Prefix) {
	lowest := minMTU
	condition := ""
	if slices.ContainsFunc(cidrs, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		lowest = MinMTUv6
		condition = " in " + noun + " with IPv6"
	}

	if mtu < lowest || mtu > maxMTU {
		c.reject("spec.mtu", fmt.Sprintf("%d is out of range", mtu), fmt.Sprintf("must be between %d and %d bytes%s", lowest, maxMTU, condition))
	}
}

// describeLargerPackets explains what a limit below a VPC's MTU means. OVN ignores the flag "don't fragment".
func describeLargerPackets(mtu int) string {
	return fmt.Sprintf("OVN does not fragment, so packets above %d bytes are dropped with an ICMP error", mtu)
}

// warnAboutMTU warns if a change makes guests depend on path MTU discovery to use the gateway.
// The opposite case is normal: the default MTU of a VPC is below that of Ethernet.
func (g gatewayValidator) warnAboutMTU() {
	vpcMTU := g.vpcSpec().MTU
	if !isValid(g.vpc, "spec.mtu") || vpcMTU <= g.Network.MTU {
		return
	}

	problem := fmt.Sprintf("%s has MTU %d, but %s only %d: %s", g.vpc.ID(), vpcMTU, g.network.ID(), g.Network.MTU,
		describeLargerPackets(g.Network.MTU))
	const fix = "set spec.mtu of the network to its real MTU; if guests ignore ICMP errors, lower spec.mtu of the VPC"

	// Warn on the resource whose change causes the difference. An old difference gets no new warning.
	previousNetwork := g.v.Previous(g.network.ID())
	switch {
	case g.v.Previous(g.Gateway.ID()) == nil:
		g.v.warn(fieldRef{g.Gateway, "spec.network"}, problem, fix)
	case g.v.changesMTU(g.vpc):
		g.v.warn(fieldRef{g.vpc, "spec.mtu"}, problem, fix)
	case previousNetwork != nil && previousNetwork.Spec.(*ExternalNetworkSpec).MTU != g.Network.MTU:
		g.v.warn(fieldRef{g.network, "spec.mtu"}, problem, fix)
	}
}

// warnAboutLinkMTU warns if a change makes the guests of one side depend on path MTU discovery.
func warnAboutLinkMTU(v *Validator, link PeerLink, vpc *Resource) {
	if !isValid(vpc, "spec.mtu") || link.MTULimit() == NoMTULimit {
		return
	}

	problem := fmt.Sprintf("%s has MTU %d, but its peer %s has %d: %s", vpc.ID(), link.Local.MTU, link.Remote.VPC, link.Remote.MTU,
		describeLargerPackets(link.MTU()))
	const fix = "if guests ignore ICMP errors, give both VPCs the same spec.mtu"
	switch {
	case v.Previous(link.Local.Peering.ID()) == nil:
		v.warn(fieldRef{link.Local.Peering, "spec.peer"}, problem, fix)
	case v.changesMTU(vpc):
		v.warn(fieldRef{vpc, "spec.mtu"}, problem, fix)
	}
}

// changesMTU reports whether a VPC's stored version has another MTU.
func (v *Validator) changesMTU(vpc *Resource) bool {
	previous := v.Previous(vpc.ID())
	return previous != nil && previous.Spec.(*VPCSpec).MTU != vpc.Spec.(*VPCSpec).MTU
}
