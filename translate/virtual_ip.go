package translate

import (
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A VirtualIP is an address that guests pass between them, for example with VRRP:
//
//	kind: VirtualIP
//	metadata: {name: vpn, vpc: shop}
//	spec: {tier: web, addresses: [10.0.1.200], attachments: [a]}
//
//	Logical_Switch_Port  shop/vip.vpn/10.0.1.200  type=virtual, virtual-ip=10.0.1.200, virtual-parents=shop/a
//
// addAttachment adds the address to the port security of each parent.

// VirtualPortName returns the name of the Logical_Switch_Port for one address of a VirtualIP.
func VirtualPortName(vip model.ID, addr netip.Addr) string {
	return vip.VPC + "/vip." + vip.Name + "/" + addr.String()
}

// addVirtualIP adds a virtual port for each address (ovn-nb(5), Logical_Switch_Port). The router
// resolves the address to the parent that last announced it, so the port's own MAC is never used.
func (b *builder) addVirtualIP(spec *model.VirtualIPSpec) {
	var parents []string
	for _, name := range spec.Attachments {
		attachment := b.getResource(model.KindAttachment, name).Spec.(*model.AttachmentSpec)
		parents = append(parents, attachment.InterfaceID)
	}

	for _, addr := range spec.Addresses {
		port := &nbdb.LogicalSwitchPort{
			Name:      VirtualPortName(b.resource.ID(), addr),
			Type:      "virtual",
			Addresses: []string{formatPortAddresses(model.VirtualPortMAC(addr), []netip.Addr{addr})},
			Options:   map[string]string{"virtual-ip": addr.String()},
		}
		if len(parents) > 0 {
			port.Options["virtual-parents"] = strings.Join(parents, ",")
		}
		b.addPortToSwitch(SwitchUUID(b.owner, b.resource.Scope(), spec.Tier), b.rowKey(addr.String()), port)
	}
}
