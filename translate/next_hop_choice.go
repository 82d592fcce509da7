package translate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Router policies spread the connections of a Route over its next hops. Several static routes for one prefix would
// do that too, but ovn-northd numbers them in the order of a hash table that all routers share. From OVN 25.03 on,
// a change in any VPC would thus move connections to another next hop. The next hops of a policy are always sorted.
//
// So a Route has one static route, to one of its next hops, and the policies replace that next hop. They match the
// output port that the static route has selected. So they need not know the longer prefixes of peers and gateways.
//
// A router has only one table of policies, and the first match decides. A reroute at the top would skip source
// validation, and one at the bottom would miss the packets that source validation allows. So there are rows at both
// ends. For the Route in route.go, whose next hops are in the tier "edge", each row also matches
// "outport is edge, and the destination is in 172.16.0.0/16":
//
//	31654  from edge                                 reroute to 10.0.9.11 or 10.0.9.12
//	31653  from a gateway's address                  drop
//	31652  from a validated tier, with its address   reroute to 10.0.9.11 or 10.0.9.12
//	       (the policies of tiers and peerings, which drop forged sources)
//	  116  all other packets                         reroute to 10.0.9.11 or 10.0.9.12
//
// The priorities grow with the length of the prefix, so that the longest prefix wins here too. A longer prefix
// that can have the same output port needs the same four rows, with "allow" instead of "reroute". Those are the
// Routes with one next hop, and the next hop's own tier. Excluding such prefixes from the matches instead would
// cost up to 128 flows for each of them and for each tier.

// choice describes the policies for the packets that routing has sent into a tier.
type choice struct {
	key          string // the start of the purposes in the keys of the rows
	tier         string
	destinations []netip.Prefix // all in one IP family
	// rank is the length of the prefix, or connectedRank. The choice with the highest rank applies.
	rank int
	// hops share the packets. If there are fewer than two, the packets keep the next hop that routing has selected.
	hops []nextHop
}

// connectedRank is above the length of any prefix, because no Route is inside a tier.
const connectedRank = 129

// addChoices adds the policies of a Route whose static route leads into a tier.
func (b *builder) addChoices(spec *model.RouteSpec, hops []nextHop, tier string) {
	if !spec.NeedsChoice(model.ListSpreadDestinations(b.view, b.resource.Scope())) {
		return
	}
	b.addChoice(choice{key: "choice", tier: tier, destinations: []netip.Prefix{spec.Destination}, rank: spec.Destination.Bits(), hops: hops})

	if !spec.IsSpread() {
		return
	}

	// A wide route, such as a default route, must leave the packets for the tier's own guests alone. That includes
	// the router's replies to their link-local addresses.
	connected := append(slices.Clone(b.tierSpec(tier).CIDRs), netip.MustParsePrefix("fe80::/64"))
	connected = slices.DeleteFunc(connected, func(p netip.Prefix) bool { return !spec.Destination.Overlaps(p) })
	if len(connected) > 0 {
		b.addChoice(choice{key: "connected", tier: tier, destinations: connected, rank: connectedRank})
	}
}

// addChoice adds the policies that the comment at the top of this file shows.
//
// If the next hops are in several tiers, a policy cannot tell whether a packet will return to its own tier.
// Such a packet must then pass the checks of a packet that enters another tier. Only the router's own replies
// are kept in their tier instead, because they have the address of its gateway.
func (b *builder) addChoice(c choice) {
	vpc := b.resource.Scope()
	routed := match.And(match.Port(match.Outport, RouterPortName(vpc, c.tier)), matchDestination(c.destinations...))
	fromTier := func(tier string) match.Expr { return match.Port(match.Inport, RouterPortName(vpc, tier)) }

	sourceField := match.IP4Src
	if c.destinations[0].Addr().Is6() {
		sourceField = match.IP6Src
	}

	// addRow adds a policy that passes the packets from some senders on to some of the next hops.
	addRow := func(purpose string, priority int, senders match.Expr, hops []nextHop) {
		policy := b.addPolicy(vpc, b.rowKey(c.key+"."+purpose), priority, nbdb.LogicalRouterPolicyActionAllow, match.And(routed, senders))
		if len(c.hops) > 1 {
			policy.Action = nbdb.LogicalRouterPolicyActionReroute
			policy.Nexthops = formatNextHops(hops)
		}
	}

	// Collect the sources that the policies of the tiers check: see addGatewayPolicies and addSourcePolicies.
	var (
		gateways  []netip.Prefix // of all tiers
		validated []netip.Prefix // of the other tiers that have source validation
		allowed   []match.Expr   // the packets from those tiers with their own addresses
	)
	for _, tier := range model.List(b.view, vpc, model.KindTier) {
		spec := tier.Spec.(*model.TierSpec)
		gateways = append(gateways, iputil.HostPrefixes(spec.GatewayAddresses)...)

		inFamily := slices.ContainsFunc(spec.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is6() == (sourceField == match.IP6Src) })
		if tier.Metadata.Name != c.tier && inFamily && b.validatesSources(tier) {
			validated = append(validated, spec.CIDRs...)
			allowed = append(allowed, match.And(fromTier(tier.Metadata.Name), match.Addrs(sourceField, spec.CIDRs...)))
		}
	}
	forged := match.Addrs(sourceField, gateways...)

	offset := c.rank * numChoicePriorities
	hopsByTier := map[string][]nextHop{}
	for _, hop := range c.hops {
		hopsByTier[hop.tier] = append(hopsByTier[hop.tier], hop)
	}
	if len(hopsByTier) <= 1 {
		addRow("same-tier", prioSameTierChoicePolicy+offset, fromTier(c.tier), c.hops)
	} else {
		for _, tier := range slices.Sorted(maps.Keys(hopsByTier)) {
			replies := match.And(fromTier(tier), match.Addrs(sourceField, iputil.HostPrefixes(b.tierSpec(tier).GatewayAddresses)...))
			addRow("replies."+tier, prioSameTierChoicePolicy+offset, replies, hopsByTier[tier])
		}

		// Without these terms, the policy of addGatewayPolicies would allow all packets from the static route's tier.
		forged = match.Or(forged, match.And(fromTier(c.tier), match.Addrs(sourceField, validated...)))
		allowed = append(allowed, fromTier(c.tier))
	}

	b.addPolicy(vpc, b.rowKey(c.key+".forged"), prioForgedChoicePolicy+offset, nbdb.LogicalRouterPolicyActionDrop, match.And(routed, forged))
	if len(allowed) > 0 {
		addRow("tiers", prioTierChoicePolicy+offset, match.Or(allowed...), c.hops)
	}
	addRow("others", prioOtherChoicePolicy+c.rank, match.And(), c.hops)
}

// formatNextHops returns the value of Logical_Router_Policy.nexthops.
func formatNextHops(hops []nextHop) (addresses []string) {
	for _, hop := range hops {
		addresses = append(addresses, hop.address.String())
	}
	slices.Sort(addresses)
	return addresses
}
