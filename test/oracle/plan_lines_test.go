package oracle_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// checkLines expands the merged lines of a plan to the guests of the oracle, and compares them with the exact changes.
func (e *edit) checkLines(diff *api.Difference, seen coverage) {
	changes := map[api.Effect][]api.ReachChange{api.EffectOpens: diff.Opens, api.EffectCloses: diff.Closes, api.EffectReplies: diff.Replies}
	for effect, exact := range changes {
		lines := slices.DeleteFunc(slices.Clone(diff.Lines), func(line api.ChangeLine) bool { return line.Effect != effect || line.Forged })
		var ends []api.Opening // parallel to lines
		for _, line := range lines {
			o, err := api.ParseOpening(fmt.Sprintf("%s -> %s all", strings.Join(line.From, ", "), strings.Join(line.To, ", ")))
			require.NoError(e.t, err)
			ends = append(ends, o)
			e.checkLineInventsNothing(line, o, exact)
			e.checkLineInventsNoPeerAddress(line, exact)
			if strings.Contains(o.String(), "group/") {
				seen["line with a group"]++
			}
		}

		for _, c := range exact {
			isShown := c.NewGuestsOnly || c.ForgedBy != "" // these have a note, or a line that names the guests
			for i, line := range lines {
				hasEnds := containsEndpoint(ends[i].From, c.FromEndpoint) && containsEndpoint(ends[i].To, c.ToEndpoint)
				isShown = isShown || hasEnds && showsTraffic(line, c)
			}
			require.True(e.t, isShown, "no line has %s %s:\n%s", effect, c, diff)
		}
	}
}

// showsTraffic reports whether a line has the traffic of a change. Only for a peer, it may have more addresses.
func showsTraffic(line api.ChangeLine, c api.ReachChange) bool {
	shown := splitLine(line)
	exact := splitLine(api.ChangeLine{Traffic: c.DescribeTraffic()})
	if shown.traffic != exact.traffic || shown.via != exact.via {
		return false
	}

	peerAddresses, isPeerChange := selectPeerAddresses(c)
	if !isPeerChange {
		return line.Traffic == c.DescribeTraffic()
	}
	hasOwnAddresses := shown.sources == exact.sources
	if c.FromEndpoint.Kind == api.EndpointPeer {
		hasOwnAddresses = shown.destinations == exact.destinations
	}
	isMissing := func(a netip.Addr) bool { return !showsPeerAddress(line, c, a) }
	return hasOwnAddresses && !slices.ContainsFunc(listBorders(peerAddresses), isMissing)
}

// selectPeerAddresses returns the addresses of the end of a change that is a peer, if there is one.
func selectPeerAddresses(c api.ReachChange) (*netipx.IPSet, bool) {
	if c.FromEndpoint.Kind == api.EndpointPeer {
		return c.Packets.From, true
	}
	return c.Packets.To, c.ToEndpoint.Kind == api.EndpointPeer
}

// showsPeerAddress reports whether a line includes an address at the end where a change has its peer.
func showsPeerAddress(line api.ChangeLine, c api.ReachChange, a netip.Addr) bool {
	if c.FromEndpoint.Kind == api.EndpointPeer {
		return describesAddress(splitLine(line).sources, a)
	}
	return describesAddress(splitLine(line).destinations, a)
}

func listBorders(set *netipx.IPSet) (borders []netip.Addr) {
	for _, r := range set.Ranges() {
		borders = append(borders, r.From(), r.To())
	}
	return borders
}

// checkLineInventsNoPeerAddress tries the addresses that any change has for the peer of a line. If the line
// includes such an address, a change with the line's traffic must have it.
func (e *edit) checkLineInventsNoPeerAddress(line api.ChangeLine, exact []api.ReachChange) {
	first := line.Changes[0]
	if _, isPeerChange := selectPeerAddresses(first); !isPeerChange {
		return
	}

	var candidates []netip.Addr
	var changed []*netipx.IPSet
	for _, c := range exact {
		if c.FromEndpoint != first.FromEndpoint || c.ToEndpoint != first.ToEndpoint {
			continue
		}
		addresses, _ := selectPeerAddresses(c)
		candidates = append(candidates, listBorders(addresses)...)
		if showsTraffic(line, c) {
			changed = append(changed, addresses)
		}
	}

	for _, a := range candidates {
		require.True(e.t, !showsPeerAddress(line, first, a) || iputil.Union(changed...).Contains(a), "%s does not hold for %s", line, a)
	}
}

func containsEndpoint(names []api.Endpoint, e api.Endpoint) bool {
	return slices.ContainsFunc(names, func(name api.Endpoint) bool { return name.Contains(e) })
}

// checkLineInventsNothing requires an exact change for each two guests that a line names.
func (e *edit) checkLineInventsNothing(line api.ChangeLine, ends api.Opening, exact []api.ReachChange) {
	if strings.HasSuffix(line.Traffic, api.ViaResolver) {
		return // the exact change names the whole tier too
	}
	listed := map[pair]bool{}
	for _, c := range exact {
		if showsTraffic(line, c) {
			listed[pair{c.FromEndpoint, c.ToEndpoint}] = true
		}
	}

	for sender, from := range e.selectGuests(ends.From, line.Effect) {
		for receiver, to := range e.selectGuests(ends.To, line.Effect) {
			require.True(e.t, sender == receiver || listed[pair{from, to}], "%s does not hold from %s to %s", line, sender, receiver)
		}
	}
}

// selectGuests returns the class of each guest that some names stand for. Outside and each peer count as one guest.
func (e *edit) selectGuests(names []api.Endpoint, effect api.Effect) map[string]api.Endpoint {
	selected := map[string]api.Endpoint{}
	for _, name := range names {
		if name.Kind == api.EndpointOutside || name.Kind == api.EndpointPeer {
			selected[name.Reference()] = name
		}
	}

	for _, g := range e.after.actual.Guests {
		// Traffic can close only for a guest that has had its addresses before.
		old := e.before.actual.Guest(g.Name)
		existed := old != nil && old.Enabled && slices.Equal(old.Addresses, g.Addresses)
		if g.Enabled && (existed || effect != api.EffectCloses) && containsEndpoint(names, classOf(g)) {
			selected[g.Name] = classOf(g)
		}
	}
	return selected
}

func classOf(g *oracle.Guest) api.Endpoint {
	return api.Endpoint{Kind: api.EndpointTier, Name: g.Tier.Name, Groups: strings.Join(g.Groups, api.GroupSeparator)}
}

// The plan that creates the first guest of a class must list all traffic of that guest.
func TestPlanShowsAllTrafficOfAFirstGuest(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		if !model.HasSecurityGroups(f.graph, f.actual.Name) {
			return
		}
		packets := f.drawPackets(300)
		for _, g := range f.actual.Guests {
			id := model.ID{Kind: model.KindAttachment, VPC: f.actual.Name, Name: g.Name}
			isSibling := func(other *oracle.Guest) bool { return other != g && classOf(other) == classOf(g) }
			if !g.Enabled || slices.ContainsFunc(f.actual.Guests, isSibling) || len(f.graph.Referrers(id, model.IndexAll)) > 0 {
				continue
			}

			before := f.graph.Clone()
			before.Delete(id)
			diff, skipped := analysis.DiffReach(f.t.Context(), analysis.Change{VPC: id.VPC, Before: before, After: f.graph, Changed: []model.ID{id}})
			require.Empty(f.t, skipped)
			for _, p := range packets {
				f.checkTrafficIsListed(g, diff, p, seen)
			}
		}
	})
	seen.require(t, "to a member: true", "to a member: false")
}

// checkTrafficIsListed requires a plan to open a packet if it passes from or to a guest's own address.
func (f *fixture) checkTrafficIsListed(g *oracle.Guest, diff *api.Difference, p oracle.Packet, seen coverage) {
	if seen.isExempt("a packet is compared with the plan",
		exempt("a result may overstate an address", f.mayOverstate(p.Src) || f.mayOverstate(p.Dst)),
		exempt("one guest has both addresses", f.staysInGuest(p))) {
		return
	}
	for endpoints, passes := range f.predictPairs(api.EndpointTier, p) {
		sends := endpoints.from == classOf(g) && slices.Contains(g.Addresses, p.Src)
		receives := endpoints.to == classOf(g) && slices.Contains(g.Addresses, p.Dst)
		if !passes.Certainly || sends == receives || endpoints.from == endpoints.to {
			continue
		}
		if len(findChanges(diff.Opens, endpoints.equals, p)) == 0 {
			f.failf(f.assumed, p, "%v opens with the guest %s, but the plan is\n%s", endpoints, g.Name, diff)
		}
		if receives {
			seen[fmt.Sprintf("to a member: %t", len(g.Groups) > 0)]++
		}
	}
}
