package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A gateway must give the replies of a backend the service's address again. For a Load_Balancer row, OVN selects
// those replies by the addresses and ports of the present backends. That misses two kinds of replies:
//
//   - A large UDP reply, because Open vSwitch sees no port in a fragment.
//   - The segments of a former backend, which is still finishing its TCP connections.
//
// For a dnat row, OVN selects the replies by their source address alone. It sends them through the same connection
// tracker, which reassembles and translates them. So each backend of a UDP service, and each former backend, gets such a row:
//
//	Address_Set  ovnvpc.shop._nobody.loadbalancer.dns.internet  empty
//	NAT          dnat, external_ip=203.0.113.10, logical_ip=10.0.1.11, allowed_ext_ips=that set
//
// The row itself translates no packet, because no source is in its address set. A match would do the same, but
// needs OVN 24.09. So only the connections that exist get the service's address.

// These start the purpose in the keys of the rows.
const (
	reassemblyPurpose    = "reassembly/"
	formerBackendPurpose = "former-backend/"
)

// addReplyRows lets the fragmented replies of a UDP service, and the replies of former backends, pass a gateway.
func (b *builder) addReplyRows(gateway *model.Resource, s *model.Service) {
	family := model.IPv4
	if s.Address.Is6() {
		family = model.IPv6
	}

	// Disabled and drained backends keep their rows, so that a failover changes no NAT row.
	sources := map[string]netip.Addr{} // by the purpose of the row
	if slices.ContainsFunc(s.Listeners, func(l model.Listener) bool { return l.Protocol == model.ProtoUDP }) {
		for _, backend := range s.Backends {
			sources[reassemblyPurpose+gateway.Metadata.Name+"/"+backend.Name] = backend.Address
		}
	}
	for _, addr := range b.resource.State.FormerBackends {
		sources[formerBackendPurpose+gateway.Metadata.Name+"/"+addr.String()] = addr
	}

	// The router answers ARP for the external address of a NAT row, and announces it. It does so for the gateway's
	// address anyway, but must not for that of an internal load balancer.
	external := gateway.Spec.(*model.GatewaySpec).Address(family)
	if len(sources) == 0 || !external.IsValid() {
		return
	}

	// Both kinds of row share this set.
	key := b.rowKey(reassemblyPurpose + gateway.Metadata.Name)
	name := strings.Join([]string{"_nobody", strings.ToLower(string(b.resource.Kind)), b.resource.Metadata.Name, gateway.Metadata.Name}, ".")
	nobody := &nbdb.AddressSet{
		UUID:        b.rowUUID(nbdb.AddressSetTable, key),
		Name:        PortGroupName(b.resource.Scope(), name),
		ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(nobody)

	for _, purpose := range slices.Sorted(maps.Keys(sources)) {
		b.addNAT(GatewayRouterUUID(b.owner, gateway), b.rowKey(purpose), &nbdb.NAT{
			Type:          nbdb.NATTypeDNAT,
			ExternalIP:    external.String(),
			LogicalIP:     sources[purpose].String(),
			AllowedExtIPs: &nobody.UUID,
		})
	}
}
