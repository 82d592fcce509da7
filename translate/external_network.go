package translate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An ExternalNetwork becomes a switch that is bridged to a physical network:
//
//	kind: ExternalNetwork
//	metadata: {name: office}
//	spec: {physicalNetwork: physnet1, vlan: 100, cidrs: [172.20.0.0/24], chassis: [hv1]}
//
//	Logical_Switch       external.office
//	Logical_Switch_Port  external.office/localnet  type=localnet, network_name=physnet1, tag=100
//
// All VPCs share this switch. Each of their gateways adds a port to it; see gateway.go.

// ExternalSwitchName returns the name of an external network's Logical_Switch. The dot keeps it
// distinct from the names in any VPC.
func ExternalSwitchName(network string) string { return "external." + network }

// LocalnetPortName returns the name of the port that connects an external switch to the physical network.
func LocalnetPortName(network string) string { return ExternalSwitchName(network) + "/localnet" }

// ExternalSwitchUUID returns the UUID of an external network's Logical_Switch.
func ExternalSwitchUUID(owner, network string) string {
	return RowUUID(owner, nbdb.LogicalSwitchTable, externalNetworkKey(network))
}

// LocalnetPortUUID returns the UUID of the port that LocalnetPortName names.
func LocalnetPortUUID(owner, network string) string {
	return RowUUID(owner, nbdb.LogicalSwitchPortTable, localnetKey(network))
}

func externalNetworkKey(network string) string { return "external-network/" + network }

func localnetKey(network string) string { return externalNetworkKey(network) + "/localnet" }

// addExternalNetwork adds a switch with a localnet port (ovn-architecture(7)).
func (b *builder) addExternalNetwork(spec *model.ExternalNetworkSpec) {
	name := b.resource.Metadata.Name
	key := externalNetworkKey(name)
	sw := &nbdb.LogicalSwitch{UUID: ExternalSwitchUUID(b.owner, name), Name: ExternalSwitchName(name), ExternalIDs: b.ownerLabels(key)}
	port := &nbdb.LogicalSwitchPort{
		Name:      LocalnetPortName(name),
		Type:      "localnet",
		Addresses: []string{"unknown"},
		Options:   map[string]string{"network_name": spec.PhysicalNetwork},
	}
	if spec.VLAN != 0 {
		// ovn-northd copies tag_request to tag, which would otherwise look like drift.
		port.TagRequest = new(spec.VLAN)
		port.Tag = new(spec.VLAN)
	}

	b.addRow(sw)
	b.addPortToSwitch(sw.UUID, localnetKey(name), port)
	b.addBlockedPrefixes(spec.BlockedPrefixes)

	// The rest is for the agents, which read the port's external_ids from the southbound database.
	port.ExternalIDs[KeyChassis] = joinWithCommas(slices.Sorted(slices.Values(spec.Chassis)))
	if spec.DistributedFloatingIPs {
		port.ExternalIDs[KeyDistributed] = "true"
	}
	if spec.IsRouted() {
		port.ExternalIDs[KeyMode] = string(spec.Mode)
		port.ExternalIDs[KeyMTU] = strconv.Itoa(spec.MTU)
		port.ExternalIDs[KeyPrefixes] = joinWithCommas(spec.CIDRs)
		port.ExternalIDs[KeyBlocked] = joinWithCommas(spec.BlockedPrefixes)
	} else {
		port.ExternalIDs[KeyRouters] = joinWithCommas(spec.GatewayAddresses)
	}
}

func joinWithCommas[T any](values []T) string {
	var texts []string
	for _, value := range values {
		texts = append(texts, fmt.Sprint(value))
	}
	return strings.Join(texts, ",")
}
