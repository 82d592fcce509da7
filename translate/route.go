package translate

import (
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A Route becomes static routes on the VPC's router. If the attachments have the addresses 10.0.9.11 and 10.0.9.12:
//
//	kind: Route
//	metadata: {name: office, vpc: shop}
//	spec: {destination: 172.16.0.0/16, nextHops: [{attachment: a}, {attachment: b}]}
//
//	Logical_Router_Static_Route  172.16.0.0/16 via 10.0.9.11
//	Logical_Router_Static_Route  172.16.0.0/16 via 10.0.9.12
//
// A Route that lists tiers becomes router policies instead; see tier_route.go.

// addRoute adds one row per next hop. OVN combines rows with the same prefix into an ECMP group.
func (b *builder) addRoute(spec *model.RouteSpec) {
	if spec.IsTierRoute() {
		b.addTierRoute(spec)
		return
	}

	router := RouterUUID(b.owner, b.resource.Scope())
	key := "route/" + b.resource.Metadata.VPC + "/" + b.resource.Metadata.Name
	if spec.Blackhole {
		b.addStaticRoute(router, key, spec.Destination, "discard")
	}
	for _, hop := range spec.NextHops {
		id := hop.ID(b.resource.Scope())
		addr := b.findNextHopAddress(spec, hop)
		b.addStaticRoute(router, key+"/"+strings.ToLower(string(id.Kind))+"/"+id.Name, spec.Destination, addr.String())
	}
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
