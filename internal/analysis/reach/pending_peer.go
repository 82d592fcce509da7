package reach

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// PendingPeer is a VPC that a Peering names, and that has not answered yet.
type PendingPeer struct {
	Name string
	// OfferedBefore and OfferedAfter are the prefixes that the peer is offered before and after a change.
	// OfferedBefore is empty for a new Peering.
	OfferedBefore, OfferedAfter []netip.Prefix
}

// AssumePeers returns two policies for Diff in which the pending peers have answered. Such a peer allows
// all traffic, and has every address that neither this VPC nor an active peer has. The policies may be nil.
func AssumePeers(before, after *Policy, pending []PendingPeer) (*Policy, *Policy) {
	if len(pending) == 0 {
		return before, after
	}

	// Both policies use the same addresses, so that a new prefix of the VPC does not seem to close traffic.
	var taken []*netipx.IPSet
	for _, p := range []*Policy{before, after} {
		if p != nil {
			taken = append(taken, p.table.OwnAddresses())
		}
	}
	for _, link := range after.peerings {
		taken = append(taken, link.received)
	}
	free := iputil.Complement(iputil.Union(taken...))

	for _, peer := range pending {
		before = before.withAssumedPeer(peer.Name, peer.OfferedBefore, free)
		after = after.withAssumedPeer(peer.Name, peer.OfferedAfter, free)
	}
	return before, after
}

// withAssumedPeer returns a copy of the policy with a peer that has the addresses, and no rules.
// It returns p if nothing is offered to that peer.
func (p *Policy) withAssumedPeer(name string, offered []netip.Prefix, addresses *netipx.IPSet) *Policy {
	if p == nil || len(offered) == 0 {
		return p
	}

	assumed := *p
	link := &peering{name: name, offered: iputil.SetOf(offered), received: addresses, outbound: addresses}
	withoutPolicy := Peers{Load: func(string) (*Policy, error) { return nil, nil }}
	link.load = sync.OnceValue(func() *endpoint { return p.loadPeer(link, withoutPolicy) })

	assumed.peerings = append(slices.Clone(p.peerings), link)
	slices.SortFunc(assumed.peerings, func(a, b *peering) int { return strings.Compare(a.name, b.name) })
	return &assumed
}
