package oracle_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

func TestVerifyAndReachAgreeWithOracleOnAddresses(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		for _, p := range f.drawPackets(100) {
			answer := f.assumed.Ask(p)
			f.checkVerdicts(p, answer, seen)
			f.checkReach(p, answer, seen)
			countPaths(seen, answer)
		}
	})
	seen.require(t, "from a gateway", "to a gateway", "across a peering", "to a next hop", "to the resolver",
		"translated", "only forged", "only translated", "only switched")
	seen.require(t, tierRouteKinds...)
}

func (f *fixture) checkVerdicts(p oracle.Packet, answer oracle.Answer, seen coverage) {
	allow := f.verify(p.Src.String(), p.Dst.String(), p, model.Allow)
	works := answer.SatisfiesAllow()
	lacksReceiver := f.actual.LacksHolder(p) || f.isFreePoolAddress(p.Dst) || answer.MeetsDeadEnd(p)
	if lacksReceiver || answer.LosesHandshake(p) || answer.LacksReturnRoute(p) {
		works = oracle.Bound{}
	}
	if seen.contradicts("an allow holds if the connection works", works, allow.Holds) {
		f.failf(f.assumed, p, "allow holds: %t %q", allow.Holds, allow.Reasons())
	}
	deny := f.verify(p.Src.String(), p.Dst.String(), p, model.Deny)
	arrives := answer.BreaksDeny()
	if slices.Contains(model.DNSForwarders(f.graph, f.assumed.Name), p.Dst) {
		arrives = arrives.Or(f.assumed.MaySendQuery(p))
	}
	if seen.contradicts("a deny fails if the packet arrives", arrives, !deny.Holds) {
		f.failf(f.assumed, p, "deny holds: %t %q", deny.Holds, deny.Reasons())
	}
	// The assumed guests must only add traffic.
	if deny.Holds && f.actual.Ask(p).BreaksDeny().Certainly {
		f.failf(f.actual, p, "deny holds")
	}
}

// isFreePoolAddress reports whether the VPC sends the packets for an address to a gateway, and any VPC could still get
// that address. The generated networks have the default pools.
func (f *fixture) isFreePoolAddress(a netip.Addr) bool {
	for _, r := range f.graph.All() {
		if r.Scope() != model.SharedScope && r.HasAddress(a.String()) {
			return false
		}
	}

	for _, uplink := range model.Uplinks(f.graph, f.actual.Name) {
		for _, subnet := range uplink.Network.CIDRs {
			isHost := iputil.CheckHostAddr(subnet, a) == nil && !slices.Contains(uplink.Network.GatewayAddresses, a)
			isInPool := subnet.Contains(a) && (isHost || uplink.Network.Mode != model.NetworkBridged)
			if isInPool && f.actual.FindGateway(a) != nil {
				return true
			}
		}
	}
	return false
}

func (f *fixture) checkReach(p oracle.Packet, answer oracle.Answer, seen coverage) {
	endpoint := func(a netip.Addr) []api.Endpoint { return []api.Endpoint{newAddressEndpoint(a)} }
	result, err := f.policy.Reach(f.t.Context(), reach.Options{From: endpoint(p.Src), To: endpoint(p.Dst), Traffic: new(p.Traffic())})
	require.NoError(f.t, err)
	// reach follows the routing table, so it omits the frames that a guest sends straight to a next hop.
	switched := answer.Switched
	if f.assumed.FindTier(p.Dst) == nil {
		switched = nil
	}
	arrives := oracle.AnyArrives(answer.Regular, answer.Forged, answer.Translated, switched)
	if seen.contradicts("reach lists a packet that arrives", arrives, len(result.Paths) > 0) {
		f.failf(f.assumed, p, "reach lists %s", formatPaths(result.Paths))
	}
}

func formatPaths(paths []api.ReachPath) string {
	var texts []string
	for _, p := range paths {
		texts = append(texts, fmt.Sprintf("%s -> %s %s", p.From, p.To, p.Traffic))
	}
	return fmt.Sprintf("%q", texts)
}

// tierRouteKinds are the kinds under which countPaths counts the packets that a tier route takes.
var tierRouteKinds = []string{
	"tier route: outbound delivered", "tier route: inbound delivered",
	"tier route: outbound stopped", "tier route: inbound stopped",
}

func countPaths(seen coverage, a oracle.Answer) {
	for _, path := range a.Regular {
		switch {
		case path.Diversion == oracle.NotDiverted:
		case path.Arrives():
			seen[fmt.Sprintf("tier route: %s delivered", path.Diversion)]++
		case !path.NextHop.IsValid(): // by the route itself, and not by the rules of its next hop
			seen[fmt.Sprintf("tier route: %s stopped", path.Diversion)]++
		}
	}
	has := func(matches func(oracle.Path) bool) bool {
		return slices.ContainsFunc(a.Regular, func(p oracle.Path) bool { return p.Arrives() && matches(p) })
	}
	for kind, occurs := range map[string]bool{
		"from a gateway":   has(func(p oracle.Path) bool { return p.Entry != nil }),
		"to a gateway":     has(func(p oracle.Path) bool { return p.Exit != nil }),
		"across a peering": has(func(p oracle.Path) bool { return p.Peer != nil }),
		"to a next hop":    has(func(p oracle.Path) bool { return p.NextHop.IsValid() }),
		"to the resolver":  has(func(p oracle.Path) bool { return p.ToResolver }),
		"translated":       has(func(p oracle.Path) bool { return p.Translated }),
		"only forged":      oracle.AnyArrives(a.Forged).Certainly && !oracle.AnyArrives(a.Regular).Possibly,
		"only translated":  oracle.AnyArrives(a.Translated).Certainly && !oracle.AnyArrives(a.Regular, a.Forged).Possibly,
		"only switched":    oracle.AnyArrives(a.Switched).Certainly && !oracle.AnyArrives(a.Regular, a.Forged).Possibly,
	} {
		if occurs {
			seen[kind]++
		}
	}
}
