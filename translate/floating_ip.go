package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// addFloatingIP adds a static NAT. A held address keeps its guard exceptions, so that assigning or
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
		nat.LogicalPort = new(FloatingPortName(target))
		nat.ExternalMAC = new(string(model.ExternalMACOf(b.resource)))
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
