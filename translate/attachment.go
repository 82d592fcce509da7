package translate

import (
	"errors"
	"maps"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An Attachment becomes a port on the switch of its tier:
//
//	kind: Attachment
//	metadata: {name: web-1, vpc: shop}
//	spec: {tier: web, addresses: [10.0.1.5], mac: "0a:58:0a:00:01:05"}
//
//	Logical_Switch_Port  shop/web-1
//	  addresses          "0a:58:0a:00:01:05 10.0.1.5"
//	  port_security      "0a:58:0a:00:01:05 10.0.1.5"
//	  dhcpv4_options     the tier's DHCP_Options row for 10.0.1.0/24

// addAttachment adds an attachment's Logical_Switch_Port to the switch of its tier.
func (b *builder) addAttachment(spec *model.AttachmentSpec) {
	if len(spec.Addresses) == 0 || spec.MAC == "" {
		b.fail("address or MAC is not allocated")
		return
	}

	m := b.resource.Metadata
	tier := b.tierSpec(spec.Tier)
	port := &nbdb.LogicalSwitchPort{
		UUID:        PortUUID(b.owner, m.VPC, spec.Addresses[0]),
		Name:        spec.InterfaceID,
		Addresses:   portAddresses(spec),
		Options:     portOptions(spec),
		ExternalIDs: b.ownerLabels(AddressKey(m.VPC, spec.Addresses[0])),
	}

	if spec.HasPortSecurity() {
		virtual := model.VirtualAddressesOf(b.view, b.resource.ID())
		port.PortSecurity, b.err = portSecurity(spec, virtual, RouterMAC(m.VPC, tier.GatewayAddresses))
	}
	if spec.Plug != nil {
		b.addAgentData(port, spec, tier)
	}
	if b.vpcSpec().DNS.Enabled {
		port.ExternalIDs[KeyNeedsResolver] = "true"
	}
	if !spec.IsEnabled() {
		port.Enabled = new(false)
	}
	if tier.DHCP.IsEnabled() {
		port.Dhcpv4Options = b.findDHCPOptions(spec, tier, netip.Addr.Is4)
		port.Dhcpv6Options = b.findDHCPOptions(spec, tier, netip.Addr.Is6)
	}

	b.addRow(port)
	b.addEdge(nbdb.LogicalSwitchTable, SwitchUUID(b.owner, m.VPC, spec.Tier), "ports", port.UUID)
	b.addMemberships(spec, port.UUID)
	b.addBandwidthLimits(spec)
	b.addSharedAddressRows(spec, tier)
}

// addAgentData adds the data that the agent needs to plug the port. It omits
// labels and annotations, so that they do not reach the southbound database.
func (b *builder) addAgentData(port *nbdb.LogicalSwitchPort, spec *model.AttachmentSpec, tier *model.TierSpec) {
	bare := model.Placeholder(b.resource.ID()).WithSpec(spec)
	stored, specErr := model.MarshalStored(bare)
	network, netErr := b.encodeGuestNet(spec, tier)
	b.err = errors.Join(b.err, specErr, netErr)
	maps.Copy(port.ExternalIDs, map[string]string{KeySpec: string(stored), KeyDigest: model.Version(bare), KeyNet: network})
}

// portOptions returns the options column of an attachment's port (ovn-nb(5), Logical_Switch_Port).
func portOptions(spec *model.AttachmentSpec) map[string]string {
	options := map[string]string{}
	if spec.Chassis != "" {
		options["requested-chassis"] = spec.Chassis
	}
	if spec.MigratingTo != "" {
		// Both chassis bind the port. The new one blocks it until the migrated guest announces itself with RARP.
		options["requested-chassis"] = spec.Chassis + "," + spec.MigratingTo
		options["activation-strategy"] = "rarp"
	}
	if spec.Hostname != "" {
		options["hostname"] = quoteString(spec.Hostname)
	}
	return options
}

// formatPortAddresses returns "MAC IP...", an element of the addresses or port_security column.
func formatPortAddresses(mac model.MAC, addrs []netip.Addr) string {
	return strings.TrimSpace(string(mac) + " " + joinAddresses(addrs))
}

// findDHCPOptions returns the UUID of the DHCP_Options row for the attachment's first address in a
// family, or nil if it has no such address.
func (b *builder) findDHCPOptions(spec *model.AttachmentSpec, tier *model.TierSpec, inFamily func(netip.Addr) bool) *string {
	for _, a := range spec.Addresses {
		if !inFamily(a) {
			continue
		}
		for _, p := range tier.CIDRs {
			if p.Contains(a) {
				uuid := b.rowUUID(nbdb.DHCPOptionsTable, tierDHCPKey(b.resource.Metadata.VPC, spec.Tier, p))
				return &uuid
			}
		}
	}
	return nil
}

func joinAddresses(addrs []netip.Addr) string {
	parts := make([]string, len(addrs))
	for i, addr := range addrs {
		parts[i] = addr.String()
	}
	return strings.Join(parts, " ")
}
