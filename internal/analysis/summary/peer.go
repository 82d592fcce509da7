package summary

import (
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// JoinPeerAddresses returns the changes with wider descriptions of their peers' addresses, so that they share lines.
// It changes no Packets, so the gates still see each change as it is.
//
// Suppose that a new tier admits tcp 443 from a peer whose guests are in ten security groups. The exact result has
// ten changes, because each group's own egress default lets its members send. The line does not name those defaults,
// so it can say "peer/hub -> web tcp 443" instead of listing the address of every guest.
func JoinPeerAddresses(changes []api.ReachChange, peers map[api.Endpoint]api.PeerAddresses) []api.ReachChange {
	if len(peers) == 0 {
		return changes
	}

	// Collect the changes that would share a line, if it were not for the addresses of the peer.
	type key struct {
		line          lineKey
		from, to      api.Endpoint
		newGuestsOnly bool
	}
	similar := map[key][]int{}
	for i, c := range changes {
		switch api.EndpointPeer {
		case c.FromEndpoint.Kind:
			c.From = nil
		case c.ToEndpoint.Kind:
			c.To = nil
		default:
			continue
		}
		k := key{newChangeEntry(c).key(), c.FromEndpoint, c.ToEndpoint, c.NewGuestsOnly}
		similar[k] = append(similar[k], i)
	}

	joined := slices.Clone(changes)
	for k, indexes := range similar {
		var sources, destinations []*netipx.IPSet
		for _, i := range indexes {
			sources = append(sources, changes[i].Packets.From)
			destinations = append(destinations, changes[i].Packets.To)
		}

		if k.from.Kind == api.EndpointPeer {
			all := peers[k.from].Sources.Describe(iputil.Union(sources...))
			for _, i := range indexes {
				joined[i].From = all
			}
		} else {
			all := peers[k.to].Destinations.Describe(iputil.Union(destinations...))
			for _, i := range indexes {
				joined[i].To = all
			}
		}
	}
	return joined
}
