package translate

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A gateway must give the replies of a backend the service's address again. For a Load_Balancer row, OVN selects
// those replies by their source address and port. But Open vSwitch sees no port in a fragment, so a large UDP reply
// would stay untranslated, and never reach its client.
//
// For a dnat row, OVN selects the replies by their source address alone. It sends them through the same connection
// tracker, which reassembles and translates them. So each backend of a UDP service gets such a row:
//
//	Address_Set  ovnvpc.shop._nobody.loadbalancer.dns.internet  empty
//	NAT          dnat, external_ip=203.0.113.10, logical_ip=10.0.1.11, allowed_ext_ips=that set
//
// The row itself translates no packet, because no source is in its address set. A match would do the same, but
// needs OVN 24.09.

// reassemblyPurpose starts the purpose in the keys of these rows.
const reassemblyPurpose = "reassembly/"

// addReassembly lets the fragmented replies of a UDP service pass a gateway.
func (b *builder) addReassembly(gateway *model.Resource, s *model.Service) {
	family := model.IPv4
	if s.Address.Is6() {
		family = model.IPv6
	}

	// The router answers ARP for the external address of a NAT row, and announces it. It does so for the gateway's
	// address anyway, but must not for that of an internal load balancer.
	external := gateway.Spec.(*model.GatewaySpec).Address(family)
	hasUDP := slices.ContainsFunc(s.Listeners, func(l model.Listener) bool { return l.Protocol == model.ProtoUDP })
	if !hasUDP || !external.IsValid() {
		return
	}

	key := b.rowKey(reassemblyPurpose + gateway.Metadata.Name)
	name := strings.Join([]string{"_nobody", strings.ToLower(string(b.resource.Kind)), b.resource.Metadata.Name, gateway.Metadata.Name}, ".")
	nobody := &nbdb.AddressSet{
		UUID:        b.rowUUID(nbdb.AddressSetTable, key),
		Name:        PortGroupName(b.resource.Scope(), name),
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(nobody)

	// Disabled and drained backends keep their rows, so that a failover changes no NAT row.
	for _, backend := range s.Backends {
		b.addNAT(GatewayRouterUUID(b.owner, gateway), key+"/"+backend.Name, &nbdb.NAT{
			Type:          nbdb.NATTypeDNAT,
			ExternalIP:    external.String(),
			LogicalIP:     backend.Address.String(),
			AllowedExtIPs: &nobody.UUID,
		})
	}
}

// IsReassemblyRow reports whether a key is that of a row that only lets the fragmented replies of a service pass.
func IsReassemblyRow(key string) bool {
	parts := strings.SplitN(key, "/", 4) // see resourceKey
	return len(parts) == 4 && strings.HasPrefix(parts[3], reassemblyPurpose)
}
