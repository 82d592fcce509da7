package model

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Neighbor is another VPC that receives a packet after it has left a gateway, because the destination is one of
// its public addresses or in one of its routed tiers. The zero value means that no other VPC has the destination.
type Neighbor struct {
	VPC     string
	Network string // the external network on which the packet arrives
}

// FindNeighbor returns the VPC that has the destination of a packet which leaves through the gateway exit.
//
// A private gateway leads only to the VPCs on its own network. A public gateway also leads to the public gateways
// on other networks, through the upstream routers.
func FindNeighbor(v View, exit *Resource, destination netip.Addr) Neighbor {
	for _, network := range ListNeighborNetworks(v, exit, destination) {
		name := network.Metadata.Name
		vpc := findVPCWithAddress(v, network, destination)
		if vpc == "" || vpc == exit.Scope() {
			continue
		}

		if name == exit.Spec.(*GatewaySpec).Network {
			return Neighbor{VPC: vpc, Network: name}
		}
		if entry := PublicGateway(v, vpc); entry != nil && entry.Spec.(*GatewaySpec).Network == name {
			return Neighbor{VPC: vpc, Network: name}
		}
	}
	return Neighbor{}
}

// ListNeighborNetworks returns the external networks that FindNeighbor searches, in that order. It reads no VPC.
// The result is empty for an ordinary address on the internet.
func ListNeighborNetworks(v View, exit *Resource, destination netip.Addr) []*Resource {
	spec := exit.Spec.(*GatewaySpec)
	own := getNetwork(v, spec.Network)
	if own == nil {
		return nil
	}

	// Two networks can use the same subnet. A packet to the gateway's own subnets stays on its network.
	networks := []*Resource{own}
	isLocal := iputil.ContainsAddr(own.Spec.(*ExternalNetworkSpec).CIDRs, destination)
	if spec.Type == GatewayPublic && !isLocal {
		for _, other := range List(v, SharedScope, KindExternalNetwork) {
			if other.ID() != own.ID() {
				networks = append(networks, other)
			}
		}
	}

	return slices.DeleteFunc(networks, func(r *Resource) bool {
		network := r.Spec.(*ExternalNetworkSpec)
		return !iputil.ContainsAddr(network.CIDRs, destination) && !iputil.ContainsAddr(network.RoutablePrefixes, destination)
	})
}

// PublicAddressClaim returns the claim that the holders of an address of an external network have.
func PublicAddressClaim(network *Resource, addr netip.Addr) Claim {
	return externalAddressClaim(network, network.Metadata.Name, addr, "")
}

// findVPCWithAddress returns the VPC that holds or routes an address on an external network, or "".
func findVPCWithAddress(v View, network *Resource, addr netip.Addr) string {
	if iputil.ContainsAddr(network.Spec.(*ExternalNetworkSpec).CIDRs, addr) {
		if holders := v.Holders(PublicAddressClaim(network, addr)); len(holders) > 0 {
			return holders[0].Scope() // all holders are in one VPC
		}
		return ""
	}

	for _, gateway := range v.Referrers(network.ID(), indexRoutedGateways) {
		if uplink := UplinkOf(v, gateway); uplink != nil && iputil.ContainsAddr(uplink.RoutedPrefixes(), addr) {
			return gateway.Scope()
		}
	}
	return ""
}
