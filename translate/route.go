package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// addRoute adds one row per next hop. OVN combines rows with the same prefix into an ECMP group.
func (b *builder) addRoute(spec *model.RouteSpec) {
	key := "route/" + b.resource.Metadata.VPC + "/" + b.resource.Metadata.Name
	if spec.Blackhole {
		b.addStaticRoute(key, spec, "discard")
	}
	for _, hop := range spec.NextHops {
		addr := spec.NextHopAddress(b.getResource(model.KindAttachment, hop.Attachment).Spec.(*model.AttachmentSpec))
		if !addr.IsValid() {
			b.fail("next hop %s has no address in the family of %s", hop, spec.Destination)
			return
		}
		b.addStaticRoute(key+"/attachment/"+hop.Attachment, spec, addr.String())
	}
}

func (b *builder) addStaticRoute(key string, spec *model.RouteSpec, nextHop string) {
	row := &nbdb.LogicalRouterStaticRoute{
		UUID:        b.rowUUID(nbdb.LogicalRouterStaticRouteTable, key),
		IPPrefix:    spec.Destination.String(),
		Nexthop:     nextHop,
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(row)
	b.addEdge(nbdb.LogicalRouterTable, RouterUUID(b.owner, b.resource.Scope()), "static_routes", row.UUID)
}
