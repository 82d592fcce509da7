package translate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A Gateway connects a router to the switch of an external network, here 203.0.113.0/24:
//
//	kind: Gateway
//	metadata: {name: internet, vpc: shop}
//	spec: {network: public, addresses: [203.0.113.10]}
//
//	Logical_Router_Port          shop/gateway.internet/gw   203.0.113.10/24, on the router "shop"
//	Logical_Switch_Port          shop/gateway.internet/rtr  on the switch "external.public"
//	HA_Chassis_Group             shop/gateway.internet      the chassis that can host the port, by priority
//	Logical_Router_Static_Route  0.0.0.0/0 via 203.0.113.1
//	NAT                          snat, logical_ip=10.0.0.0/16, external_ip=203.0.113.10; see snat.go
//	ACL                          the guard; see guard.go
//
// A private gateway has a router of its own in between:
//
//	public:   VPC's router ---------------------- external switch
//	private:  VPC's router -- gateway's router -- external switch

// The two ends of the link between a VPC's router and a private gateway's router. All links can use
// the same addresses, because their routes name the output port.
const (
	vpcLinkAddress     = "169.254.1.1/30"
	gatewayLinkAddress = "169.254.1.2/30"
)

// GatewayName returns the name of a gateway's HA_Chassis_Group, and of a private gateway's router.
// The dot keeps it distinct from the names of tiers.
func GatewayName(vpc, gateway string) string { return vpc + "/gateway." + gateway }

// GatewayPortName returns the name of a gateway's Logical_Router_Port on the external network.
func GatewayPortName(vpc, gateway string) string { return GatewayName(vpc, gateway) + "/gw" }

// GatewaySwitchPortName returns the name of a gateway's port on the external switch.
func GatewaySwitchPortName(vpc, gateway string) string { return GatewayName(vpc, gateway) + "/rtr" }

// GatewayRouterUUID returns the UUID of the router that has a gateway's external port. A private
// gateway has its own, because OVN 23.03 supports load balancers on only one such port per router.
func GatewayRouterUUID(owner string, gateway *model.Resource) string {
	if gateway.Spec.(*model.GatewaySpec).Type == model.GatewayPublic {
		return RouterUUID(owner, gateway.Scope())
	}
	return RowUUID(owner, nbdb.LogicalRouterTable, resourceKey(gateway, "router"))
}

// ExternalMAC returns the MAC for an address outside the tiers. It is not in the range of RouterMAC.
func ExternalMAC(addr netip.Addr) model.MAC { return model.MAC(ipam.ExternalMAC(addr)) }

// addGateway adds a distributed gateway port (ovn-architecture(7)) with its routes, SNAT and guard.
func (b *builder) addGateway(spec *model.GatewaySpec) {
	for _, other := range model.List(b.view, b.resource.Scope(), model.KindGateway) {
		if !b.requireRefs(other) { // the guard depends on the networks of all gateways
			return
		}
	}

	uplink := model.UplinkOf(b.view, b.resource)
	router := GatewayRouterUUID(b.owner, b.resource)
	if spec.Type == model.GatewayPrivate {
		b.addPrivateRouter(uplink, router)
	}
	b.addGatewayPort(uplink, router)
	b.addUplinkRoutes(uplink, router)

	for _, p := range uplink.SNATPrefixes() {
		b.addSNAT(uplink, router, p)
	}

	b.addGuard(uplink)
	b.addStandbyGuard(b.resource)
	b.addPacketTooBigRows(uplink)
}

// addUplinkRoutes adds the static routes that lead to the external network.
func (b *builder) addUplinkRoutes(uplink *model.Uplink, router string) {
	if !uplink.Network.IsRouted() {
		for _, route := range uplink.Routes() {
			b.addStaticRoute(router, b.rowKey("route/"+route.Destination.String()), route.Destination, route.NextHop.String())
		}
		for _, subnet := range uplink.ShadowedSubnets() {
			b.addStaticRoute(router, b.rowKey("route/"+subnet.String()), subnet, uplink.UpstreamFor(subnet).String())
		}
		return
	}

	// On a routed network, the port has a /32 or /128 address. So the network's own subnets need routes too,
	// and each route must name the port, which OVN cannot derive from the next hop.
	for _, destination := range slices.Concat(uplink.Destinations(), uplink.ShadowedSubnets()) {
		nextHop := model.RoutedNextHop(destination.Addr())
		route := b.addStaticRoute(router, b.rowKey("route/"+destination.String()), destination, nextHop.String())
		route.OutputPort = new(GatewayPortName(b.resource.Scope(), b.resource.Metadata.Name))
	}
}

func (b *builder) addGatewayPort(uplink *model.Uplink, router string) {
	m := b.resource.Metadata
	port := &nbdb.LogicalRouterPort{
		Name:           GatewayPortName(m.VPC, m.Name),
		MAC:            string(model.ExternalMACOf(uplink.Gateway)),
		Networks:       listPortNetworks(uplink),
		HaChassisGroup: new(b.addChassisGroup(uplink.Chassis())),
		Options:        mtuOptions(externalPortLimit(uplink)),
	}
	b.addPortToRouter(router, b.rowKey("port"), port)

	switchPort := &nbdb.LogicalSwitchPort{
		Name:      GatewaySwitchPortName(m.VPC, m.Name),
		Type:      RouterPortType,
		Addresses: []string{"router"},
		// nat-addresses makes the active chassis announce all public addresses with gratuitous ARP.
		Options: map[string]string{"router-port": port.Name, "nat-addresses": "router"},
	}

	if uplink.Spec.Type == model.GatewayPrivate {
		// Its load balancers are the internal ones. A tenant chooses their addresses, which may belong to a neighbor on the VLAN.
		switchPort.Options["exclude-lb-vips-from-garp"] = "true"
	}
	b.addPortToSwitch(ExternalSwitchUUID(b.owner, uplink.Spec.Network), b.rowKey("switch-port"), switchPort)

	// Tell the agent which prefixes to route to this gateway.
	if uplink.Network.IsRouted() {
		v4, v6 := hostPrefixesByFamily(uplink.Spec.Addresses)
		switchPort.ExternalIDs[KeyPrefixes] = joinWithCommas(slices.Concat(v4, v6, uplink.RoutedPrefixes()))
	}
}

// listPortNetworks returns the addresses of a gateway's port, with their prefix lengths.
func listPortNetworks(uplink *model.Uplink) (networks []string) {
	if uplink.Network.IsRouted() { // Other VPCs are not on the link, so the chassis needs no proxy ARP.
		for _, addr := range uplink.InterfaceAddresses() {
			networks = append(networks, iputil.HostPrefix(addr.Addr()).String())
		}
		return networks
	}

	// OVN answers ARP and neighbor solicitations for a service only if a network of the port contains its address.
	var services []string
	for _, addr := range uplink.ServiceAddressesInOtherSubnets() {
		services = append(services, iputil.HostPrefix(addr).String())
	}

	// OVN sends its own ICMP errors and ARP requests from the first address of the column, which OVSDB sorts as
	// text. A leading space, which OVN skips, keeps 203.0.113.10/24 ahead of a service's 198.51.100.50/32.
	for _, addr := range uplink.InterfaceAddresses() {
		text := addr.String()
		if len(services) > 0 && slices.Min(services) < text {
			text = " " + text
		}
		networks = append(networks, text)
	}
	return append(networks, services...)
}

// ChassisGroup returns the part of a gateway's fragment that follows from its chassis: the HA_Chassis_Group,
// which is the first row, and its members. It depends on no other resource.
func ChassisGroup(owner string, gateway *model.Resource, chassis []string) nbdb.Fragment {
	b := &builder{Translator: &Translator{owner: owner}, resource: gateway}
	b.addChassisGroup(chassis)
	return b.fragment
}

// addChassisGroup adds the gateway's HA_Chassis_Group and returns its UUID.
func (b *builder) addChassisGroup(chassis []string) string {
	m := b.resource.Metadata
	key := b.rowKey("chassis")
	group := &nbdb.HAChassisGroup{
		UUID: b.rowUUID(nbdb.HAChassisGroupTable, key), Name: GatewayName(m.VPC, m.Name), ExternalIDs: b.ownerLabels(key),
	}
	b.addRow(group)

	for rank, name := range chassis {
		member := &nbdb.HAChassis{
			UUID:        b.rowUUID(nbdb.HAChassisTable, key+"/"+name),
			ChassisName: name,
			Priority:    model.MaxGatewayChassis - rank,
			ExternalIDs: b.ownerLabels(key + "/" + name),
		}
		b.addRow(member)
		b.addEdge(nbdb.HAChassisGroupTable, group.UUID, "ha_chassis", member.UUID)
	}
	return group.UUID
}

// addPrivateRouter adds a private gateway's router and links it to the VPC's router.
func (b *builder) addPrivateRouter(uplink *model.Uplink, router string) {
	m := b.resource.Metadata
	name := GatewayName(m.VPC, m.Name)
	options := gatewayRouterOptions()
	b.setGatewayAging(options, uplink)
	b.addRow(&nbdb.LogicalRouter{
		UUID:        router,
		Name:        name,
		Copp:        b.controlPlaneProtection(),
		Options:     options,
		ExternalIDs: b.ownerLabels(b.rowKey("router")),
	})

	vpc := routerLink{RouterUUID(b.owner, m.VPC), "vpc-link", netip.MustParsePrefix(vpcLinkAddress)}
	gateway := routerLink{router, "gateway-link", netip.MustParsePrefix(gatewayLinkAddress)}
	vpcPort := b.addLinkPort(name, vpc, gateway, uplink.Destinations())
	// The ICMP errors for guests must come from the VPC's router. Those of the gateway's router would
	// have a link-local source, which the VPC's router or the ACLs drop.
	vpcPort.Options = mtuOptions(uplink.MTU())
	b.addLinkPort(name, gateway, vpc, b.vpcSpec().CIDRs)
}

// routerLink is one end of a link between two routers.
type routerLink struct {
	router  string // UUID
	side    string // distinguishes the ends in names and keys
	address netip.Prefix
}

// addLinkPort adds the local end of a link, and routes the destinations to the remote end. It returns the port.
func (b *builder) addLinkPort(name string, local, remote routerLink, destinations []netip.Prefix) *nbdb.LogicalRouterPort {
	port := &nbdb.LogicalRouterPort{
		Name:     name + "." + local.side + "/gw",
		Peer:     new(name + "." + remote.side + "/gw"),
		MAC:      string(ExternalMAC(local.address.Addr())),
		Networks: []string{local.address.String()},
	}
	b.addPortToRouter(local.router, b.rowKey(local.side), port)

	for _, p := range destinations {
		nextHop := remote.address.Addr()
		if p.Addr().Is6() {
			nextHop = LinkLocal(ExternalMAC(nextHop))
		}
		route := b.addStaticRoute(local.router, b.rowKey(local.side+"/route/"+p.String()), p, nextHop.String())
		route.OutputPort = &port.Name
	}
	return port
}

// gatewayRouterOptions returns the options of a router on an external switch. Without them, flows
// and MAC bindings grow with the square of the number of routers there.
func gatewayRouterOptions() map[string]string {
	return map[string]string{
		optionMACBindingAge: learnedMACSeconds, "dynamic_neigh_routers": "true", "always_learn_from_arp_request": "false",
	}
}

// AgesMACBindings reports whether any MAC binding expires on the router that has a gateway's external port.
// Aging MAC bindings make standby chassis send with the gateway's MAC, so they are safe only with addStandbyGuard.
func AgesMACBindings(gateway *model.Resource, schemaVersion string) bool {
	return canGuardStandby(gateway) && model.CanExemptFromAging(schemaVersion)
}

// setGatewayAging decides which MAC bindings expire on the router that has a gateway's external port.
//
// OVN learns a MAC only through the southbound database. If the upstream router's entry expired, the VPC would be
// offline while that database is down. So the IPv4 routers are exempt, as in "203.0.113.1/32:0;300". If a router gets
// another MAC, the agent deletes its entry. Without an agent, an ARP request of the router updates the entry.
// Nothing like that holds for an IPv6 router, so its entry must expire.
func (b *builder) setGatewayAging(options map[string]string, uplink *model.Uplink) {
	if !AgesMACBindings(uplink.Gateway, b.SchemaVersion) {
		delete(options, optionMACBindingAge)
		return
	}

	var thresholds []string
	for _, router := range uplink.IPv4Routers() {
		thresholds = append(thresholds, iputil.HostPrefix(router).String()+":0")
	}
	options[optionMACBindingAge] = strings.Join(append(thresholds, learnedMACSeconds), ";")
}

// addPortToRouter labels a port and adds it to a router.
func (b *builder) addPortToRouter(router, key string, port *nbdb.LogicalRouterPort) {
	port.UUID = b.rowUUID(nbdb.LogicalRouterPortTable, key)
	port.ExternalIDs = b.ownerLabels(key)
	b.addRow(port)
	b.addEdge(nbdb.LogicalRouterTable, router, "ports", port.UUID)
}

// addNAT labels a NAT row and adds it to a router.
func (b *builder) addNAT(router, key string, nat *nbdb.NAT) {
	nat.UUID = b.rowUUID(nbdb.NATTable, key)
	nat.ExternalIDs = b.ownerLabels(key)
	b.addRow(nat)
	b.addEdge(nbdb.LogicalRouterTable, router, "nat", nat.UUID)
}
