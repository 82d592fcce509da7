package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A FloatingIP becomes a NAT row on the VPC's router, and two ACL rows that let its address pass the
// gateway's guard (guard.go). If the attachment "a" has the address 10.0.1.11:
//
//	kind: FloatingIP
//	metadata: {name: a, vpc: shop}
//	spec: {gateway: internet, address: 203.0.113.21, attachment: a}
//
//	NAT  dnat_and_snat, external_ip=203.0.113.21, logical_ip=10.0.1.11
//	ACL  to-lport    1001  outport == "shop/gateway.internet/rtr" && ip4.dst == 203.0.113.21  allow-stateless
//	ACL  from-lport  1001  inport == "shop/gateway.internet/rtr" && ip4.src == 203.0.113.21   allow-stateless

// addFloatingIP adds a static NAT. A floating IP without a target has its ACL rows too, so that assigning or
// moving it changes only the NAT row.
func (b *builder) addFloatingIP(spec *model.FloatingIPSpec) {
	gateway := b.getResource(model.KindGateway, spec.Gateway)
	if gateway == nil {
		b.fail("gateway is not resolved")
		return
	}
	b.addGuardExceptions(gateway, iputil.HostPrefix(spec.Address))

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
