package translate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A Route becomes a static route on the VPC's router. If the attachments have the addresses 10.0.9.11 and 10.0.9.12:
//
//	kind: Route
//	metadata: {name: office, vpc: shop}
//	spec: {destination: 172.16.0.0/16, nextHops: [{attachment: a}, {attachment: b}]}
//
//	Logical_Router_Static_Route  172.16.0.0/16 via 10.0.9.11
//	Logical_Router_Policy        rows that choose between 10.0.9.11 and 10.0.9.12; see next_hop_choice.go
//
// A Route that lists tiers becomes router policies instead; see tier_route.go.

// nextHop is a next hop of a Route, with its address in the family of the destination.
type nextHop struct {
	id      model.ID
	tier    string
	address netip.Addr
}

// addRoute adds the static route of a Route, and the policies that choose among its next hops.
func (b *builder) addRoute(spec *model.RouteSpec) {
	if spec.IsTierRoute() {
		b.addTierRoute(spec)
		return
	}

	router := RouterUUID(b.owner, b.resource.Scope())
	key := "route/" + b.resource.Metadata.VPC + "/" + b.resource.Metadata.Name
	if spec.Blackhole {
		b.addStaticRoute(router, key, spec.Destination, "discard")
		return
	}

	hops := b.listNextHops(spec)
	if b.err != nil {
		return
	}

	routed := b.selectRoutedHop(spec, hops)
	b.addStaticRoute(router, key+"/"+routed.key(), spec.Destination, routed.address.String())
	b.addChoices(spec, hops, routed.tier)

	// The router knows the MAC of an attachment, but must ask for that of a virtual IP.
	for _, hop := range hops {
		if hop != routed && hop.id.Kind == model.KindVirtualIP && hop.address.Is6() {
			b.addSolicitationRoute(key+"/"+hop.key()+"/solicitation", hop.address)
		}
	}
}

func (h nextHop) key() string { return strings.ToLower(string(h.id.Kind)) + "/" + h.id.Name }

// listNextHops returns the next hops of a Route, sorted by address.
func (b *builder) listNextHops(spec *model.RouteSpec) (hops []nextHop) {
	for _, ref := range spec.NextHops {
		hop := nextHop{id: ref.ID(b.resource.Scope()), address: b.findNextHopAddress(spec, ref)}
		switch target := b.view.Get(hop.id).Spec.(type) {
		case *model.AttachmentSpec:
			hop.tier = target.Tier
		case *model.VirtualIPSpec:
			hop.tier = target.Tier
		}
		if spec.IsSpread() {
			b.requireRefs(b.view.Get(hop.id)) // the policies need the record of its tier
		}
		hops = append(hops, hop)
	}

	slices.SortFunc(hops, func(a, b nextHop) int { return a.address.Compare(b.address) })
	return hops
}

// selectRoutedHop returns the next hop that the static route names.
//
// A tier route sees only the output port of the static route. So a next hop in a tier that has a tier route is
// preferred. Otherwise a packet from the public gateway could be rerouted into that tier, and bypass its firewall.
func (b *builder) selectRoutedHop(spec *model.RouteSpec, hops []nextHop) nextHop {
	if !spec.IsSpread() {
		return hops[0]
	}

	var listed []string
	for _, r := range model.ListTierRoutes(b.view, b.resource.Scope()) {
		if other := r.Spec.(*model.RouteSpec); other.Destination.Overlaps(spec.Destination) {
			listed = append(listed, other.Tiers...)
		}
	}

	for _, hop := range hops {
		if slices.Contains(listed, hop.tier) {
			return hop
		}
	}
	return hops[0]
}

// findNextHopAddress fails the builder if the next hop has no address in the route's family.
func (b *builder) findNextHopAddress(spec *model.RouteSpec, hop model.NextHop) netip.Addr {
	addr := spec.NextHopAddress(b.view.Get(hop.ID(b.resource.Scope())).Spec)
	if !addr.IsValid() {
		b.fail("next hop %s has no address in the family of %s", hop, spec.Destination)
	}
	return addr
}

func (b *builder) addStaticRoute(router, key string, destination netip.Prefix, nextHop string) *nbdb.LogicalRouterStaticRoute {
	row := &nbdb.LogicalRouterStaticRoute{
		UUID:        b.rowUUID(nbdb.LogicalRouterStaticRouteTable, key),
		IPPrefix:    destination.String(),
		Nexthop:     nextHop,
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(row)
	b.addEdge(nbdb.LogicalRouterTable, router, "static_routes", row.UUID)
	return row
}
