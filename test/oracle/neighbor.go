package oracle

import (
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// FindEntry returns the gateway of another VPC that receives the packet of a path, or nil if the packet does not
// leave its VPC, or no other VPC has the destination.
//
// All gateways on one network reach each other. The upstream routers connect the public gateways of different networks.
func (n Network) FindEntry(path Path) *Gateway {
	if path.Outcome != api.OutcomeForwarded || path.Exit == nil {
		return nil
	}

	exit := path.Exit
	for _, name := range slices.Sorted(maps.Keys(n)) {
		for _, g := range n[name].Gateways {
			isConnected := g.Network == exit.Network || g.Public && exit.Public
			if g.VPC != exit.VPC && isConnected && g.exposes(path.Packet.Dst) {
				return g
			}
		}
	}
	return nil
}

// FollowToNeighbors continues each path that leaves its VPC for a public address or a routed tier of another VPC.
// trace does that, but reach and verify end at the gateway.
func (n Network) FollowToNeighbors(paths []Path) (followed []Path) {
	for _, path := range paths {
		entry := n.FindEntry(path)
		if entry == nil {
			followed = append(followed, path)
			continue
		}

		for _, rest := range entry.Receive(path.Packet) {
			rest.Sender = path.Sender
			rest.source = path.source
			rest.Neighbor = entry.VPC
			followed = append(followed, rest)
		}
	}
	return followed
}

// EndAtGateway changes the paths that leave through a gateway, for a destination that no host has.
func EndAtGateway(paths []Path) {
	for i, path := range paths {
		if path.Outcome == api.OutcomeForwarded && path.Exit != nil {
			paths[i].Outcome = api.OutcomeNoHost
		}
	}
}
