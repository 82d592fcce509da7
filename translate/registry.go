package translate

import (
	"maps"
	"slices"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file has the lists that a new kind must join: the function that translates it, the port that shows
// its status, and the columns that it writes.

// addResource adds the rows of the builder's resource.
func (b *builder) addResource() {
	switch spec := b.resource.Spec.(type) {
	case *model.VPCSpec:
		b.addVPC(spec)
	case *model.TierSpec:
		b.addTier(spec)
	case *model.ACLSpec:
		b.addACL(b.resource.Metadata.Name, spec)
	case *model.AttachmentSpec:
		b.addAttachment(spec)
	case *model.RouteSpec:
		b.addRoute(spec)
	case *model.AddressGroupSpec:
		b.addAddressGroup(spec)
	case *model.SecurityGroupSpec:
		b.addSecurityGroup(spec)
	case *model.VirtualIPSpec:
		b.addVirtualIP(spec)
	case *model.PeeringSpec:
		b.addPeering()
	case *model.ExternalNetworkSpec:
		b.addExternalNetwork(spec)
	case *model.GatewaySpec:
		b.addGateway(spec)
	case *model.FloatingIPSpec:
		b.addFloatingIP(spec)
	case *model.PortForwardSpec, *model.LoadBalancerSpec:
		b.addService()
	case *model.VPCOfferingSpec, *model.ExpectationSpec: // no rows
	default:
		b.fail("kind %s has no translator", b.resource.Kind)
	}
}

// SwitchPortUUID returns the UUID of the Logical_Switch_Port on which a resource's status depends, or "".
// The port has the resource's BindingName.
func SwitchPortUUID(owner string, r *model.Resource) string {
	if spec, ok := r.Spec.(*model.AttachmentSpec); ok {
		return PortUUID(owner, r.Metadata.VPC, spec.Addresses[0])
	}
	return ""
}

// BindingName returns the name of the Port_Binding that shows where a resource runs, or "".
func BindingName(r *model.Resource) string {
	switch spec := r.Spec.(type) {
	case *model.AttachmentSpec:
		return spec.InterfaceID
	case *model.GatewaySpec:
		return GatewayBindingName(r.Metadata.VPC, r.Metadata.Name)
	case *model.VirtualIPSpec:
		return VirtualPortName(r.ID(), spec.Addresses[0])
	}
	return ""
}

// GatewayBindingName returns the chassisredirect port that ovn-northd derives for a gateway. The active chassis binds that port.
func GatewayBindingName(vpc, gateway string) string { return "cr-" + GatewayPortName(vpc, gateway) }

// RequestedChassis returns the names or hostnames of the chassis on which a resource asks to run.
func RequestedChassis(v model.View, r *model.Resource) (chassis []string) {
	switch spec := r.Spec.(type) {
	case *model.VPCSpec:
		chassis = []string{spec.Chassis}
	case *model.AttachmentSpec:
		chassis = []string{spec.Chassis, spec.MigratingTo}
	case *model.GatewaySpec:
		if uplink := model.UplinkOf(v, r); uplink != nil {
			return uplink.Chassis()
		}
	}
	return slices.DeleteFunc(chassis, func(name string) bool { return name == "" })
}

// Managed returns the columns and map keys that ovn-vpc keeps in sync with the translation. Some
// are never written, but are included because any value would change forwarding or isolation. All
// others are left to the administrator; see docs/reference/ovn-rows.md. The result must not be
// modified.
//
// The result maps a table and a column to the managed keys of that column. nil stands for the whole column.
func Managed() nbdb.Managed { return managed() }

// Tables returns the sorted names of the tables in which resources own rows. It omits Copp, which
// consists mostly of the store's entries. The store finds the rows of resources when it reads those.
func Tables() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(managed())), func(table string) bool { return table == nbdb.CoppTable })
}

var managed = sync.OnceValue(func() nbdb.Managed {
	return nbdb.Managed{
		nbdb.LogicalRouterTable: {"name": nil, "enabled": nil, "copp": nil,
			"options": {"chassis", optionMACBindingAge, "dynamic_neigh_routers", "always_learn_from_arp_request"}},
		nbdb.LogicalRouterPortTable: {"name": nil, "mac": nil, "networks": nil, "enabled": nil, "peer": nil,
			"ipv6_ra_configs": nil, "ha_chassis_group": nil, "options": {"route_table"}},
		nbdb.LogicalRouterStaticRouteTable: {"ip_prefix": nil, "nexthop": nil, "policy": nil,
			"output_port": nil, "route_table": nil},
		nbdb.LogicalRouterPolicyTable: {"priority": nil, "match": nil, "action": nil, "nexthops": nil},
		nbdb.LogicalSwitchTable:       {"name": nil, "copp": nil, "other_config": {"fdb_age_threshold", "vlan-passthru"}},
		nbdb.LogicalSwitchPortTable: {"name": nil, "type": nil, "addresses": nil, "port_security": nil, "enabled": nil,
			"parent_name": nil, "tag": nil, "tag_request": nil, "dhcpv4_options": nil, "dhcpv6_options": nil,
			"options": {"requested-chassis", "activation-strategy", "hostname", "router-port", "enable_router_port_acl",
				"network_name", "nat-addresses", "exclude-lb-vips-from-garp",
				"virtual-ip", "virtual-parents"}},
		nbdb.PortGroupTable:  {"name": nil},
		nbdb.AddressSetTable: {"name": nil, "addresses": nil},
		nbdb.ACLTable: {"name": nil, "priority": nil, "direction": nil, "match": nil, "action": nil, "log": nil,
			"severity": nil, "meter": nil, "label": nil, "tier": nil, "options": {"apply-after-lb", "persist-established"}},
		nbdb.DHCPOptionsTable: {"cidr": nil, "options": dhcpOptionNames()},
		nbdb.QoSTable:         {"priority": nil, "direction": nil, "match": nil, "bandwidth": nil, "action": nil},
		nbdb.CoppTable:        {"name": nil, "meters": nil},
		nbdb.MeterTable:       {"name": nil, "unit": nil, "fair": nil},
		nbdb.MeterBandTable:   {"action": nil, "rate": nil, "burst_size": nil},
		nbdb.NATTable: {"type": nil, "external_ip": nil, "logical_ip": nil, "external_port_range": nil, "logical_port": nil,
			"external_mac": nil, "allowed_ext_ips": nil, "exempted_ext_ips": nil, "match": nil, "priority": nil, "options": {"stateless"}},
		nbdb.HAChassisGroupTable: {"name": nil},
		nbdb.HAChassisTable:      {"chassis_name": nil, "priority": nil},
		nbdb.LoadBalancerTable: {"name": nil, "protocol": nil, "vips": nil, "ip_port_mappings": nil, "selection_fields": nil,
			"options": {"reject", "hairpin_snat_ip", optionCTFlush, "affinity_timeout"}},
		nbdb.LoadBalancerHealthCheckTable: {"vip": nil, "options": nil},
	}
})
