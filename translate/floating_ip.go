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
	if spec.Attachment == "" {
		return
	}
	attachment := b.getResource(model.KindAttachment, spec.Attachment).Spec.(*model.AttachmentSpec)
	nat := &nbdb.NAT{Type: nbdb.NATTypeDNATAndSNAT, ExternalIP: spec.Address.String(), LogicalIP: spec.Target(attachment).String()}
	if spec.Distributed {
		nat.LogicalPort, nat.ExternalMAC = new(attachment.InterfaceID), new(string(model.ExternalMACOf(b.resource)))
	}
	b.addNAT(RouterUUID(b.owner, b.resource.Scope()), b.rowKey("nat"), nat)
}
