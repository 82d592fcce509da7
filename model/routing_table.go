package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// RoutingTable decides where an address leads in a VPC, and who can send from it. Validation, the
// analysis and the gateways' source filters all use it.
//
// Each kind contributes its own entries (see routeProvider). The longest prefix wins, and between
// equal prefixes the lowest RouteType. For example:
//
//	10.1.1.0/24      RouteTier              Tier web
//	203.0.113.0/24   RouteExternalNetwork   Gateway internet
//	10.2.7.0/24      RouteBlackhole         Route blocked       (hides a part of the peer)
//	10.2.0.0/16      RoutePeer              Peering ops
//	10.1.0.0/16      RouteUnused            VPC shop            (keeps the default route out of the VPC)
//	169.254.0.0/16   RouteLinkLocal         VPC shop
//	0.0.0.0/0        RouteGateway           Gateway internet
//
// The blockedPrefixes of an external network are not entries, so they hide no other route. They apply
// after the lookup, to the addresses that lead to the network's gateway: see RouteBlocked.
// Tier routes apply after the lookup too: see LookupFrom.
//
// Package translate derives OVN's static routes without this table, so that tests can check each against the other.
//
// A table is immutable. It is safe for concurrent use if its View is.
type RoutingTable struct {
	view    View
	vpc     string
	entries []RouteEntry // in order of precedence
	routes  []*Resource  // all Routes, including the tier routes
}

// RouteType says what the router does with the packets for a prefix.
type RouteType int

// The route types, in order of precedence.
const (
	RouteTier            RouteType = iota + 1 // delivered to a guest in the tier
	RouteResolver                             // delivered to the VPC's resolver if it is a DNS query from a tier, and otherwise dropped
	RouteExternalNetwork                      // sent through a gateway to a host on its network
	RouteGateway                              // sent through a gateway to an upstream router
	RoutePeer                                 // sent across an active peering
	RouteNextHop                              // sent to the next hops of a Route
	RouteBlackhole                            // dropped by a Route
	RouteUnused                               // dropped, because the address is in the VPC but has no other route
	RouteLinkLocal                            // dropped, so that guests cannot reach link-local services through a gateway
	RouteBlocked                              // dropped at a gateway, because Prefix is in the blockedPrefixes of its network
)

// RouteEntry is one line of a RoutingTable.
type RouteEntry struct {
	Prefix netip.Prefix
	Type   RouteType
	Owner  *Resource

	// field is the owner's field that causes the entry.
	field string
	// reserved is set if the router has no such route now. The entry only causes conflicts.
	reserved bool
	// blocked holds the blockedPrefixes of the owner's network, if the owner is a gateway.
	blocked []netip.Prefix
}

// DescribeBlocked explains why a gateway exchanges no traffic with a prefix of its network's blockedPrefixes.
func DescribeBlocked(gateway *Resource, prefix netip.Prefix) string {
	return fmt.Sprintf("blocked by %s: %s is in its blockedPrefixes", NetworkID(gateway.Spec.(*GatewaySpec).Network), prefix)
}

// routeProvider is a Spec of a Versioned kind that adds entries to its VPC's routing table.
type routeProvider interface {
	routeEntries(v View, r *Resource) []RouteEntry
}

// AddsRouteEntries reports whether the resources of a kind contribute to their VPC's RoutingTable.
func (k Kind) AddsRouteEntries() bool {
	info, known := k.Info()
	if !known {
		return false
	}
	_, ok := info.NewSpec().(routeProvider)
	return ok
}

// frontendProvider is a Spec that holds addresses for destination NAT.
type frontendProvider interface {
	frontends(r *Resource) []Frontend
}

var (
	_ routeProvider = (*VPCSpec)(nil)
	_ routeProvider = (*TierSpec)(nil)
	_ routeProvider = (*RouteSpec)(nil)
	_ routeProvider = (*PeeringSpec)(nil)
	_ routeProvider = (*GatewaySpec)(nil)

	_ frontendProvider = (*GatewaySpec)(nil)
	_ frontendProvider = (*FloatingIPSpec)(nil)
	_ frontendProvider = (*PortForwardSpec)(nil)
	_ frontendProvider = (*LoadBalancerSpec)(nil)
)

// RoutingTableOf returns the routing table of a VPC. It reads only Versioned resources and external networks.
func RoutingTableOf(v View, vpc string) *RoutingTable {
	t := &RoutingTable{view: v, vpc: vpc, routes: List(v, vpc, KindRoute)}
	for _, r := range listImplementing[routeProvider](v, vpc) {
		t.entries = append(t.entries, r.Spec.(routeProvider).routeEntries(v, r)...)
	}

	slices.SortStableFunc(t.entries, func(a, b RouteEntry) int {
		return cmp.Or(cmp.Compare(b.Prefix.Bits(), a.Prefix.Bits()), cmp.Compare(a.Type, b.Type))
	})
	return t
}

// listImplementing returns a VPC and its resources, as far as their specs implement an interface. It
// does not read the other kinds.
func listImplementing[I any](v View, vpc string) []*Resource {
	var found []*Resource
	for _, info := range registry() {
		if _, ok := info.NewSpec().(I); !ok {
			continue
		}
		if info.Kind != KindVPC {
			found = append(found, List(v, vpc, info.Kind)...)
		} else if r := v.Get(VPCID(vpc)); r != nil {
			found = append(found, r)
		}
	}
	return found
}

// Lookup returns the entry that the router applies to a destination, or false if there is no route.
// Destination NAT comes first: see Frontends.
func (t *RoutingTable) Lookup(destination netip.Addr) (RouteEntry, bool) {
	for _, e := range t.entries {
		if e.reserved || !e.Prefix.Contains(destination) {
			continue
		}
		if i := iputil.FindPrefix(e.blocked, destination); i >= 0 {
			return RouteEntry{Prefix: e.blocked[i], Type: RouteBlocked, Owner: e.Owner}, true
		}
		return e, true
	}
	return RouteEntry{}, false
}

// ExplainDeadEnd returns "" unless a private address takes a gateway's default route to the internet, where no host has
// that address. The packets do leave the VPC, so only a promise that they arrive may depend on the result.
func (t *RoutingTable) ExplainDeadEnd(addr netip.Addr) string {
	entry, _ := t.Lookup(addr)
	if entry.Type != RouteGateway || entry.Prefix.Bits() != 0 {
		return ""
	}

	name := entry.Owner.Spec.(*GatewaySpec).Network
	network := getNetwork(t.view, name)
	if network == nil || network.Spec.(*ExternalNetworkSpec).MayLeadTo(addr) {
		return ""
	}
	return fmt.Sprintf("%s is a private address, but takes the default route to the public addresses of %s", addr, NetworkID(name))
}

// DescribePendingPeerings names the Peerings that are not active, if one of them might otherwise take the packets for an
// address. It returns "" if there is none. It does not read the addresses of those peers, which the caller may not know.
func (t *RoutingTable) DescribePendingPeerings(addr netip.Addr) string {
	entry, routed := t.Lookup(addr)
	if routed && entry.Type != RouteGateway && entry.Type != RouteBlocked && entry.Type != RouteNextHop {
		return ""
	}

	var names []string
	for _, peering := range List(t.view, t.vpc, KindPeering) {
		if _, active := LinkOf(t.view, peering); !active {
			names = append(names, peering.Metadata.Name)
		}
	}

	switch len(names) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("Peering %s is not active, so the packets for %s do not go to that peer", names[0], addr)
	}
	return fmt.Sprintf("Peerings %s are not active, so the packets for %s do not go to those peers", diag.Abbreviate(names), addr)
}

// Destinations returns all addresses for which Lookup returns an entry of the owner, other than RouteBlocked.
func (t *RoutingTable) Destinations(owner ID) *netipx.IPSet {
	routed := t.findRoutedTo(owner)
	// All entries of a gateway have the same list.
	i := slices.IndexFunc(t.entries, func(e RouteEntry) bool { return len(e.blocked) > 0 && e.Owner.ID() == owner })
	if i < 0 {
		return routed
	}
	return iputil.Subtract(routed, iputil.SetOf(t.entries[i].blocked))
}

// OwnAddresses returns the CIDRs of the VPC, which must exist.
func (t *RoutingTable) OwnAddresses() *netipx.IPSet {
	return iputil.SetOf(t.view.Get(VPCID(t.vpc)).Spec.(*VPCSpec).CIDRs)
}

// UnusedAddresses returns the addresses in the VPC's CIDRs that no host can have, because the router leads
// them neither to a tier nor to a next hop. The result is empty if the view lacks the VPC.
func (t *RoutingTable) UnusedAddresses() *netipx.IPSet {
	own := iputil.SetOf(prefixesOf(t.view.Get(VPCID(t.vpc))))
	return iputil.Subtract(own, t.RoutedAddresses())
}

// RoutedAddresses returns the addresses that lead to a tier, a gateway, a next hop, a peer or the resolver.
func (t *RoutingTable) RoutedAddresses() *netipx.IPSet {
	var routed netipx.IPSetBuilder

	// Start with the shortest prefix, so that the entry which Lookup returns has the last word.
	for _, e := range slices.Backward(t.entries) {
		switch {
		case e.reserved:
		case e.drops():
			routed.RemovePrefix(e.Prefix)
		default:
			routed.AddPrefix(e.Prefix)
		}
	}
	return iputil.BuildSet(&routed)
}

// findRoutedTo returns all addresses for which Lookup returns an entry of the owner.
func (t *RoutingTable) findRoutedTo(owner ID) *netipx.IPSet {
	var won []*netipx.IPSet
	for i, e := range t.entries {
		if e.reserved || e.Owner.ID() != owner {
			continue
		}

		var b netipx.IPSetBuilder
		b.AddPrefix(e.Prefix)
		for _, preferred := range t.entries[:i] {
			if !preferred.reserved && preferred.Prefix.Overlaps(e.Prefix) {
				b.RemovePrefix(preferred.Prefix)
			}
		}
		won = append(won, iputil.BuildSet(&b))
	}
	return iputil.Union(won...)
}

// Senders lists everyone whose packets can have a certain source address.
type Senders struct {
	// Entries lead to the regular users of the address: a tier, a gateway, next hops or a peer.
	// RouteBlocked stands for hosts that have the address, but whose packets the gateway drops.
	Entries []RouteEntry
	// Guests are the attachments that use the address regularly, because their allowedAddresses
	// list it and it is in their tier or has no route.
	Guests []*Resource
	// Forgers are the other attachments that port security lets use the address.
	Forgers []*Resource
}

// Senders returns who can send from an address. Only enabled attachments count. The router may still
// drop a forged packet that has the address of another tier.
//
// Senders reads the attachments in IndexExtraSources.
func (t *RoutingTable) Senders(source netip.Addr) Senders {
	var s Senders
	best, routed := t.Lookup(source)

	// A gateway accepts only the sources that are routed back to it (RFC 3704, 2.2).
	if routed && !best.drops() {
		s.Entries = append(s.Entries, best)
	}

	// A peering has no such check, so a peer can use an address that a longer prefix leads elsewhere.
	for _, e := range t.entries {
		if e.Type == RoutePeer && e.Owner != best.Owner && e.Prefix.Contains(source) {
			s.Entries = append(s.Entries, e)
			break // the prefixes of different peers are disjoint
		}
	}

	for _, r := range t.view.Referrers(VPCID(t.vpc), IndexExtraSources) {
		spec := r.Spec.(*AttachmentSpec)
		if !iputil.ContainsAddr(spec.ExtraSources(), source) {
			continue
		}

		// Without a route, a guest that lists the address is its only user. 0.0.0.0/0 lists no address.
		isOnlyUser := len(s.Entries) == 0 && spec.listsAddress(source, 0)
		if isOnlyUser || best.isHeldBy(spec, source) {
			s.Guests = append(s.Guests, r)
		} else {
			s.Forgers = append(s.Forgers, r)
		}
	}
	return s
}

// Holders returns the enabled attachments whose allowedAddresses set aside an address of their own
// tier, as for VRRP. It reads the attachments in IndexExtraSources.
func (t *RoutingTable) Holders(addr netip.Addr) []*Resource {
	best, _ := t.Lookup(addr)
	return slices.DeleteFunc(t.view.Referrers(VPCID(t.vpc), IndexExtraSources), func(r *Resource) bool {
		return !best.isHeldBy(r.Spec.(*AttachmentSpec), addr)
	})
}

// isHeldBy reports whether the entry is the attachment's tier, and the attachment lists a part of
// that tier with the address. A wider prefix is meant for forwarding.
func (e RouteEntry) isHeldBy(attachment *AttachmentSpec, addr netip.Addr) bool {
	isOwnTier := e.Type == RouteTier && e.Owner.Metadata.Name == attachment.Tier
	return isOwnTier && attachment.listsAddress(addr, e.Prefix.Bits())
}

// Frontend is an address of a VPC that no guest has: a gateway's address, a floating IP or a VIP.
type Frontend struct {
	Address netip.Addr
	// Owner is the first resource that holds the address. Port forwards and public load balancers can share one.
	Owner *Resource
	// Gateway names the gateway whose network has the address. It is empty for an internal load balancer.
	Gateway string
	// Tier names the tier of an internal load balancer.
	Tier string
}

// Frontends returns the allocated addresses to which destination NAT applies before routing. It
// lists the VPC's floating IPs.
func (t *RoutingTable) Frontends() map[netip.Addr]Frontend {
	frontends := map[netip.Addr]Frontend{}
	for _, r := range listImplementing[frontendProvider](t.view, t.vpc) {
		for _, f := range r.Spec.(frontendProvider).frontends(r) {
			if _, taken := frontends[f.Address]; !taken && f.Address.IsValid() {
				frontends[f.Address] = f
			}
		}
	}
	return frontends
}

// findConflicts returns the entries that cannot be in one table with e. Claims detect equal
// destinations of Routes and gateways.
func (t *RoutingTable) findConflicts(e RouteEntry) []RouteEntry {
	var conflicts []RouteEntry
	for _, other := range t.entries {
		if e.hides(other) || other.hides(e) {
			conflicts = append(conflicts, other)
		}
	}
	return conflicts
}

// hides reports whether e would take traffic that must stay with the other entry.
func (e RouteEntry) hides(other RouteEntry) bool {
	if !e.Prefix.Overlaps(other.Prefix) {
		return false
	}
	if e.isAddressSpace() && other.isAddressSpace() {
		return e.Owner.ID() != other.Owner.ID()
	}
	if !e.isStatic() {
		return false
	}

	inside := e.Prefix.Bits() >= other.Prefix.Bits()
	switch other.Type {
	case RouteTier, RouteResolver, RouteExternalNetwork:
		return inside
	case RouteUnused:
		return inside && e.Type == RouteGateway
	case RoutePeer:
		return e.Prefix == other.Prefix // OVN would balance between both
	}
	return false
}

// drops reports whether the router discards the packets for the prefix, so that no host behind it has such an address.
func (e RouteEntry) drops() bool {
	return e.Type == RouteBlackhole || e.Type == RouteUnused || e.Type == RouteLinkLocal
}

// isAddressSpace reports whether the prefix belongs to the VPC, its resolver, a peer or an external network.
func (e RouteEntry) isAddressSpace() bool {
	return e.Type == RouteUnused || e.Type == RouteResolver || e.Type == RoutePeer || e.Type == RouteExternalNetwork
}

// isStatic reports whether the prefix is the destination of a static route.
func (e RouteEntry) isStatic() bool {
	return e.Type == RouteGateway || e.Type == RouteNextHop || e.Type == RouteBlackhole
}

// cause returns the field that a diagnostic about the entry points to.
func (e RouteEntry) cause() fieldRef { return fieldRef{e.Owner, e.field} }
