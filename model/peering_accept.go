package model

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// A peer that offers 198.51.100.0/24 gets the traffic for those addresses, and passes the rules that name them.
// So a VPC accepts only these addresses from a peer:
//
//   - Private addresses, and those of the tiers that an external network routes to the peer, unless
//     they overlap a route of the VPC. A default route does not count, nor does a blackhole for a part of the prefix.
//   - The addresses in spec.acceptCIDRs of its Peering.
//
// This is a rule for changes, not for stored resources. A link keeps the prefixes that it already carries. They can come
// from a writer who may edit both VPCs, or be older than a route that overlaps them.

// LinkTransition is the state of two peered VPCs before and after a change.
type LinkTransition struct {
	Before, After View
	// KeepsCarried lets a link keep a prefix even if the change removes the reason for which it was accepted.
	KeepsCarried bool
}

// CheckAcceptance returns an error for each side of a link that gets a prefix which it does not accept.
// link is from After, and its local VPC makes the change. The errors do not reveal the resources of the peer.
func (t LinkTransition) CheckAcceptance(link PeerLink) (found diag.Diagnostics) {
	peering := link.Local.Peering
	peer := link.Remote.VPC

	if p, cause := t.findUnaccepted(link); p.IsValid() {
		problem := fmt.Sprintf("%s, which VPC %s offers, is not accepted: it is neither private nor routed to that VPC", p, peer)
		if cause != nil {
			problem = fmt.Sprintf("%s, which VPC %s offers, is not accepted: it overlaps a route of %s", p, peer, cause.ID())
		}
		found = append(found, peering.FieldError("spec.acceptCIDRs", problem,
			"list the prefix in spec.acceptCIDRs, ask the peer to withdraw it, or delete the Peering"))
	}

	if p, _ := t.findUnaccepted(link.Reverse()); p.IsValid() {
		found = append(found, peering.FieldError("spec.cidrs", fmt.Sprintf("the peer VPC %s does not accept %s", peer, p),
			"offer only other prefixes in spec.cidrs, or ask the peer to list this one in spec.acceptCIDRs of its Peering"))
	}
	return found
}

// findUnaccepted returns a remote prefix of a link that the local VPC does not accept, or an invalid prefix.
// It also returns the local resource whose route is the reason, if any.
func (t LinkTransition) findUnaccepted(link PeerLink) (netip.Prefix, *Resource) {
	listed := iputil.SetOf(link.Local.listAccepted())
	carried, lapsed := t.findCarried(link)
	kept := iputil.Subtract(iputil.SetOf(carried), lapsed)

	for _, p := range link.Remote.Prefixes {
		unlisted := iputil.Subtract(iputil.SetOf([]netip.Prefix{p}), listed)
		added := iputil.Subtract(unlisted, kept)
		isUnchanged := iputil.IsEmpty(added) && slices.Contains(carried, p)
		if isUnchanged || iputil.IsEmpty(unlisted) {
			continue
		}

		public := iputil.Subtract(added, iputil.SetOf(iputil.PrivatePrefixes()))
		if !iputil.IsEmpty(public) && !iputil.IsEmpty(iputil.Subtract(public, findRoutedAddresses(t.After, link.Remote.VPC))) {
			return p, nil
		}

		// For a new prefix, validateLink has added the preconditions on this table.
		for _, route := range RoutingTableOf(WithoutPreconditions(t.After), link.Local.VPC).entries {
			// A blackhole inside the offered prefix keeps its traffic, and has no hosts that the peer could pose as.
			hidesPartOfPeer := route.Type == RouteBlackhole && route.Prefix.Bits() > p.Bits()
			if !route.isStatic() || route.Prefix.Bits() == 0 || hidesPartOfPeer {
				continue
			}
			if added.OverlapsPrefix(route.Prefix) || overtakesRoute(p, carried, route.Prefix) {
				return p, route.Owner
			}
		}
	}
	return netip.Prefix{}, nil
}

// findCarried returns the remote prefixes of a link before the change. lapsed has the addresses that lose their
// reason to be accepted, because the local Peering no longer lists them, or they are no longer routed to the peer.
func (t LinkTransition) findCarried(link PeerLink) (carried []netip.Prefix, lapsed *netipx.IPSet) {
	old, wasActive := LinkOf(t.Before, FindPeering(t.Before, link.Local.VPC, link.Remote.VPC))
	if !wasActive {
		return nil, &netipx.IPSet{}
	}
	if t.KeepsCarried {
		return old.Remote.Prefixes, &netipx.IPSet{}
	}

	unlisted := iputil.Subtract(iputil.SetOf(old.Local.listAccepted()), iputil.SetOf(link.Local.listAccepted()))
	routedBefore := findRoutedAddresses(WithoutPreconditions(t.Before), link.Remote.VPC)
	routedAfter := findRoutedAddresses(WithoutPreconditions(t.After), link.Remote.VPC)
	unrouted := iputil.Subtract(routedBefore, iputil.Union(routedAfter, iputil.SetOf(iputil.PrivatePrefixes())))
	return old.Remote.Prefixes, iputil.Union(unlisted, unrouted)
}

// overtakesRoute reports whether an offered prefix wins against a route, while the carried prefixes did not.
// For example, a peer that has 10.2.0.0/16 must not offer 10.2.7.0/25 to get around a route to 10.2.7.0/24.
func overtakesRoute(offered netip.Prefix, carried []netip.Prefix, route netip.Prefix) bool {
	isInside := func(p netip.Prefix) bool { return route.Overlaps(p) && p.Bits() >= route.Bits() }
	won := slices.DeleteFunc(slices.Clone(carried), func(p netip.Prefix) bool { return !isInside(p) })
	return isInside(offered) && !iputil.SetOf(won).ContainsPrefix(offered)
}

// findRoutedAddresses returns the addresses of a VPC that its external networks route to it without NAT.
func findRoutedAddresses(v View, vpc string) *netipx.IPSet {
	var prefixes []netip.Prefix
	for _, uplink := range Uplinks(v, vpc) {
		prefixes = append(prefixes, uplink.RoutedPrefixes()...)
	}
	return iputil.SetOf(prefixes)
}

func (s PeeringSide) listAccepted() []netip.Prefix { return s.Peering.Spec.(*PeeringSpec).AcceptCIDRs }
