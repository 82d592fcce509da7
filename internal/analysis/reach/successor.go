package reach

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file finds the addresses that get a user in another tier or class. Suppose that a Route leads 10.8.0.0/24 to
// vpn-1, and gains the next hop vpn-2 in another tier. Diff reports only the traffic that opens for vpn-2. But the
// connections of 10.8.0.0/24 can now take either next hop, so the rules of vpn-2 must allow what those of vpn-1 did.
// The same holds for a load balancer that gains a backend.
//
// Addresses are "foreign" if they are in no tier.

// pairSuccessors returns a pair for each endpoint that gains addresses, and each endpoint that had them before.
func pairSuccessors(before, after []*endpoint) (pairs []*endpointVersions) {
	for _, successor := range after {
		gained := successor
		if i := slices.IndexFunc(before, func(e *endpoint) bool { return compareEndpoints(e, successor) == 0 }); i >= 0 {
			gained = successor.subtract(before[i])
		}

		for _, former := range before {
			if gained != nil && former.overlaps(gained) {
				pairs = append(pairs, pairMovedAddresses(former, gained))
			}
		}
	}
	return pairs
}

// listOwnSenders returns an endpoint for each class, with only the addresses of its enabled guests. A class that can forge
// an address never loses it, so matchClasses has no pair for a guest that leaves such a class.
func (p *Policy) listOwnSenders() (senders []*endpoint) {
	own := map[*endpoint][]netip.Addr{} // by class
	for _, g := range p.guests {
		if g.IsEnabled() {
			own[g.class] = append(own[g.class], g.listAddresses()...)
		}
	}

	for _, class := range expandTiers(p.tiers) {
		sender := *class
		sender.srcAddrs = newHostSpace(own[class]...)
		sender.dstAddrs = sender.srcAddrs
		senders = append(senders, &sender)
	}
	return senders
}

// listForeignSenders returns an endpoint for each class that sends from foreign addresses without forging them.
// As in model.RoutingTable.Senders, these are routed to its guests, or are in their allowedAddresses and have no route.
func (p *Policy) listForeignSenders() (senders []*endpoint) {
	listed := map[*endpoint][]netip.Prefix{} // by class
	for _, g := range p.guests {
		for _, prefix := range g.ExtraSources() {
			if prefix.Bits() > 0 {
				listed[g.class] = append(listed[g.class], prefix)
			}
		}
	}

	routed := p.table.RoutedAddresses()
	for _, class := range expandTiers(p.tiers) {
		addrs := iputil.Subtract(iputil.SetOf(listed[class]), routed)
		if class.guest.routed != nil {
			addrs = iputil.Union(addrs, class.guest.routed.dstAddrs.addrs)
		}
		if !iputil.IsEmpty(addrs) {
			senders = append(senders, class.newRouted(newExactSpace(addrs)))
		}
	}
	return senders
}

// listForeignReceivers returns an endpoint for each class that has a next hop of a static route.
func (p *Policy) listForeignReceivers() (receivers []*endpoint) {
	for _, tier := range p.tiers {
		receivers = append(receivers, tier.listRouted()...)
	}
	return receivers
}

// pool identifies entrances that share their clients: the backends of a load balancer, or the next hops of a route.
type pool struct {
	network   string
	address   netip.Prefix
	resource  model.ID
	offset    int
	nextHopOf string
}

// poolMember stands for the entrances of a pool that have the same tier and the same rules.
type poolMember struct {
	entrance
	pool pool
	tier string
}

// pairNewMembers returns a pair for each member that a pool keeps, and each one that it gains.
func pairNewMembers(before, after *Policy) (pairs [][2]poolMember) {
	old := before.listEntrances(nil, 0)
	current := after.listEntrances(nil, 1)

	kept := map[pool][]poolMember{}
	var added []poolMember
	for _, key := range slices.SortedFunc(maps.Keys(current), compareEntrances) {
		former, existed := old[key]
		if !existed {
			added = append(added, newPoolMember(key, current[key]))
		} else if m := newPoolMember(key, former); !slices.ContainsFunc(kept[m.pool], m.isLike) {
			kept[m.pool] = append(kept[m.pool], m)
		}
	}

	paired := map[pool][]poolMember{}
	for _, m := range added {
		if slices.ContainsFunc(paired[m.pool], m.isLike) {
			continue
		}
		paired[m.pool] = append(paired[m.pool], m)
		for _, former := range kept[m.pool] {
			pairs = append(pairs, [2]poolMember{former, m})
		}
	}
	return pairs
}

func newPoolMember(key entranceKey, e entrance) poolMember {
	return poolMember{entrance: e, pool: pool{key.network, key.address, key.resource, key.offset, e.nextHopOf}, tier: key.tier}
}

func (m poolMember) isLike(other poolMember) bool { return m.tier == other.tier && m.acl == other.acl }
