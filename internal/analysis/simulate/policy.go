package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file simulates Logical_Router_Policy rows. A router applies them after it has selected a route (see
// sendToNextHop), so a policy can match the output port, and can drop the packet or choose another next hop.

// applyPolicies takes the output port and the next hop that routing has selected, and returns those that
// the packet uses. The port is nil if a policy drops the packet. The first match applies, and the default is to allow.
func (w *walker) applyPolicies(in, out *routerPort, nextHop netip.Addr, p match.Packet) (*routerPort, netip.Addr) {
	for _, row := range in.router.policies {
		if !w.evalMatch(row, row.Match, p) {
			continue
		}

		step := &PolicyStep{
			Place:      in.place(),
			MatchedRow: MatchedRow{UUID: row.UUID, Key: keyOf(row), Match: row.Match, Action: row.Action},
		}
		switch row.Action {
		case nbdb.LogicalRouterPolicyActionAllow:
			w.addStep(step)
			return out, nextHop
		case nbdb.LogicalRouterPolicyActionDrop:
			w.addStep(step)
			return nil, netip.Addr{}
		}

		newHop, err := w.selectReroute(row)
		if err != nil {
			w.fail(err)
			return nil, netip.Addr{}
		}
		newOut, _ := in.router.findConnectedRoute(in, newHop)
		if newOut == nil {
			continue // ovn-northd omits a policy whose next hop is in no connected network
		}

		w.addStep(step)
		_, isTierRoute := translate.TierRouteOf(step.Key) // any other reroute chooses among the next hops of a static route
		w.verdict.Rerouted = w.verdict.Rerouted || isTierRoute
		w.verdict.NextHop = newHop
		return newOut, newHop
	}
	return out, nextHop
}

// reroutesLocalPacket reports whether a policy takes a packet for an address of the router. If NAT or a load balancer
// uses the address, OVN drops such a packet only after the policies (ovn-northd(8), ARP/ND Resolution).
func (w *walker) reroutesLocalPacket(in *routerPort, p match.Packet) bool {
	if !in.router.translates(p.Dst) || isEchoRequest(p) || p.TTL <= 1 {
		return false
	}

	// A separate walker keeps the steps of this trial out of the verdict.
	trial := &walker{network: w.network, opts: w.opts}
	trial.forwardPacket(in, p)
	return trial.verdict.Rerouted
}

// selectReroute returns the next hop of a policy that WalkOptions.NextHop selects, or else the first.
// It returns an error unless the row is a reroute as ovn-vpc writes it.
func (w *walker) selectReroute(row *nbdb.LogicalRouterPolicy) (netip.Addr, error) {
	if row.Action != nbdb.LogicalRouterPolicyActionReroute || !isManaged(row) {
		return netip.Addr{}, fmt.Errorf("unsupported action %q in %s %s", row.Action, row.Table(), row.UUID)
	}
	if slices.Contains(row.Nexthops, w.opts.NextHop.String()) {
		return w.opts.NextHop, nil
	}
	if len(row.Nexthops) > 0 {
		if nextHop, err := netip.ParseAddr(row.Nexthops[0]); err == nil {
			return nextHop, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("unsupported next hops %q in %s %s", row.Nexthops, row.Table(), row.UUID)
}
