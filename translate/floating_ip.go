package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A FloatingIP becomes a NAT row on the VPC's router, and an element of the address set that passes the
// gateway's guard (guard.go). If the attachment "a" has the address 10.0.1.11:
//
//	kind: FloatingIP
//	metadata: {name: a, vpc: shop}
//	spec: {gateway: internet, address: 203.0.113.21, attachment: a}
//
//	NAT          dnat_and_snat, external_ip=203.0.113.21, logical_ip=10.0.1.11
//	Address_Set  ovnvpc.shop._fip.internet gains 203.0.113.21
//
// It has no ACL row, because ovn-northd 25.03 builds the flows of all VPCs again when an ACL row changes.

func floatingSetKey(gateway *model.Resource) string { return resourceKey(gateway, "floating-ips") }

// addFloatingSet adds the empty set of a gateway's floating IPs, and returns its name. Each floating IP adds an
// edge, so that the gateway's rows do not depend on its floating IPs, and concurrent writers do not conflict.
func (b *builder) addFloatingSet(gateway *model.Resource) string {
	key := floatingSetKey(gateway)
	set := &nbdb.AddressSet{
		UUID:        b.rowUUID(nbdb.AddressSetTable, key),
		Name:        PortGroupName(gateway.Scope(), "_fip."+gateway.Metadata.Name),
		ExternalIDs: b.ownerLabels(key),
	}
	set.ExternalIDs[nbdb.KeyEdgeColumn] = "addresses"
	b.addRow(set)
	return set.Name
}

// addFloatingIP adds a static NAT. A floating IP without a target passes the guard too, so that assigning or
// moving it changes only the NAT row.
func (b *builder) addFloatingIP(spec *model.FloatingIPSpec) {
	gateway := b.getResource(model.KindGateway, spec.Gateway)
	if gateway == nil {
		b.fail("gateway is not resolved")
		return
	}
	b.addEdge(nbdb.AddressSetTable, b.rowUUID(nbdb.AddressSetTable, floatingSetKey(gateway)), "addresses", spec.Address.String())

	target := model.FloatingTargetOf(b.view, b.resource)
	if target == nil {
		return
	}

	nat := &nbdb.NAT{Type: nbdb.NATTypeDNATAndSNAT, ExternalIP: spec.Address.String(), LogicalIP: target.Address.String()}
	if target.Distributed {
		// With both columns set, OVN translates on the guest's chassis instead of the gateway's.
		nat.LogicalPort = new(FloatingPortName(target))
		nat.ExternalMAC = new(string(model.ExternalMACOf(b.resource)))
	}

	// OVN prefers every row with a match, such as that of addSNAT, to one without. It also ignores a priority without a match.
	if model.CanMatchNAT(b.SchemaVersion) {
		nat.Match = match.Render(match.Is(match.IP4))
		nat.Priority = prioFloatingNAT
	}
	b.addNAT(RouterUUID(b.owner, b.resource.Scope()), b.rowKey("nat"), nat)
}

// FloatingPortName returns the name of the switch port that has a floating IP's private address.
func FloatingPortName(target *model.FloatingTarget) string {
	if attachment, ok := target.Resource.Spec.(*model.AttachmentSpec); ok {
		return attachment.InterfaceID
	}
	return VirtualPortName(target.Resource.ID(), target.Address)
}
