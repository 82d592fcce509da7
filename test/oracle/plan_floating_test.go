package oracle_test

import (
	"cmp"
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// The demands of checkFloatingIPChanges.
const (
	demandFloatingOpens  = "new access through a floating IP is listed"
	demandFloatingCloses = "lost access through a floating IP is listed"
	demandFloatingKept   = "unchanged access through a floating IP is not listed"
)

// A random edit rarely changes what guests can do through a floating IP, and a random packet is rarely such a call.
// So this test deletes and creates each floating IP, and lets each guest call it.
func TestPlanListsAccessThroughFloatingIPs(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 16, 100, func(with *fixture) {
		for _, r := range model.List(with.graph, with.actual.Name, model.KindFloatingIP) {
			spec := r.Spec.(*model.FloatingIPSpec)
			if spec.Attachment == "" && spec.VirtualIP == "" {
				continue // the address is only held, or services use it
			}

			without := with.deleteResource(r.ID())
			calls := with.drawCalls(spec.Address)
			for _, e := range []*edit{newEdit("floating IP", without, with), newEdit("floating IP", with, without)} {
				diff := e.diffReach()
				for _, p := range calls {
					e.checkFloatingIPChanges(diff, p, seen)
				}
			}
		}
	})
	seen.require(t, demandFloatingOpens, demandFloatingCloses)
}

// deleteResource returns the same VPC without a resource, to which no other resource may refer.
func (f *fixture) deleteResource(id model.ID) *fixture {
	s := *f.scenario
	s.Manifest = slices.DeleteFunc(slices.Clone(s.Manifest), func(d oracle.Document) bool {
		metadata := d["metadata"].(oracle.Document)
		return d["kind"] == string(id.Kind) && metadata["vpc"] == id.VPC && metadata["name"] == id.Name
	})

	graph := model.NewGraph()
	for _, r := range f.graph.All() {
		if r.ID() != id {
			graph.Put(r)
		}
	}
	return newFixture(f.t, &s, graph, f.actual.Name)
}

// drawCalls returns some packets from each guest to an address.
func (f *fixture) drawCalls(dst netip.Addr) (calls []oracle.Packet) {
	const callsPerGuest = 8
	for _, src := range f.actual.ListHosts() {
		if src.Is4() != dst.Is4() {
			continue
		}
		for range callsPerGuest {
			calls = append(calls, f.actual.DrawPacket(f.rand, src, dst))
		}
	}
	return calls
}

// checkFloatingIPChanges requires the plan to list each call to a floating IP that gives a guest new access to
// another guest, and each call whose loss ends such access.
func (e *edit) checkFloatingIPChanges(diff *api.Difference, p oracle.Packet, seen coverage) {
	if !e.before.actual.IsFrontend(p.Dst) && !e.after.actual.IsFrontend(p.Dst) {
		return
	}
	e.checkFloatingIPAccess(demandFloatingOpens, diff.Opens, e.after, e.before, p, seen)
	e.checkFloatingIPAccess(demandFloatingCloses, diff.Closes, e.before, e.after, p, seen)
}

// checkFloatingIPAccess requires changes to have the access that a call gives in the state with, unless it also gives
// that access in the state without. Then changes must not have it.
func (e *edit) checkFloatingIPAccess(demand string, changes []api.ReachChange, with, without *fixture, p oracle.Packet, seen coverage) {
	for _, path := range with.listArrivals(p) {
		if !path.Translated || path.Sender == nil || path.Sender == path.Receiver || !isCertain(path) {
			continue
		}

		// If a tier route takes the call, the access in question is that to its next hop.
		private := oracle.NewPacket(p.Src, cmp.Or(path.NextHop, path.Packet.Dst), path.Packet.Header)
		fromSameTier := func(other oracle.Path) bool {
			return other.Sender != nil && other.Sender.Tier.Name == path.Sender.Tier.Name && other.Arrives()
		}
		direct := with.assumed.Ask(private)
		if slices.ContainsFunc(slices.Concat(direct.Regular, direct.Forged, direct.Switched), fromSameTier) {
			continue // the floating IP adds nothing, and checkRuleChanges covers the private addresses
		}
		other := without.assumed.Ask(private)
		if slices.ContainsFunc(slices.Concat(other.Regular, other.Forged, other.Translated, other.Switched), fromSameTier) {
			continue // the access exists in both states
		}

		from := e.listClasses(with, path.Sender, p.Src)
		to := e.listClasses(with, path.Receiver, private.Dst)
		namesGuests := func(listed pair) bool { return slices.Contains(from, listed.from) && slices.Contains(to, listed.to) }
		isListed := len(findChanges(changes, namesGuests, p)) > 0

		expected, isMet := demand, isListed
		givesSameAccess := func(other oracle.Path) bool { return isCertain(other) && with.isSameAccess(p, path, without, other) }
		if slices.ContainsFunc(without.listArrivals(p), givesSameAccess) {
			expected, isMet = demandFloatingKept, !isListed
		}
		exemptions := append(e.exemptInexactPacket(p), exempt("no guest has the source", e.hasNoSender(p)))
		if seen.violates(expected, isMet, exemptions...) {
			e.failf(p, "%s -> %s: expected that %s, but the plan has\n%s", from, to, expected, changes)
		}
	}
}

// isSameAccess reports whether a plan must take a path of a call and its path in another state for the same access.
func (f *fixture) isSameAccess(call oracle.Packet, path oracle.Path, other *fixture, otherPath oracle.Path) bool {
	here := f.describeAccess(path)
	there := other.describeAccess(otherPath)
	if here.way != there.way || here.class == there.class {
		return here == there
	}

	// A guest that changes its class takes its access along, unless its other class has that access in both states.
	hasBoth := slices.ContainsFunc(f.listArrivals(call), func(p oracle.Path) bool { return f.describeAccess(p) == there })
	return path.Receiver.Name == otherPath.Receiver.Name && !hasBoth
}

// shownAccess is a path as far as a plan shows it: without the source after NAT, and with the receiver's class
// instead of its name.
type shownAccess struct {
	class api.Endpoint
	way   string
}

func (f *fixture) describeAccess(path oracle.Path) shownAccess {
	var class api.Endpoint
	if path.Receiver != nil {
		class, _ = f.findEndpoint(api.EndpointTier, path.Receiver, cmp.Or(path.NextHop, path.Packet.Dst))
	}
	path.Receiver = nil
	path.Packet.Src = netip.Addr{}
	return shownAccess{class: class, way: path.String()}
}

// listClasses returns the class of a guest in one state, and its class after the edit. A plan uses the latter
// also for the access that a guest loses when it changes its security groups. If the guest gives the address to a
// neighbor, that class is the neighbor's.
func (e *edit) listClasses(f *fixture, g *oracle.Guest, a netip.Addr) []api.Endpoint {
	class, _ := f.findEndpoint(api.EndpointTier, g, a)
	classes := []api.Endpoint{class}
	if g.Tier.VPC != f.assumed {
		return classes
	}

	kept := e.after.assumed.Guest(g.Name)
	losesAddress := kept == nil || !kept.MayUse(a)
	for _, later := range e.after.assumed.Guests {
		// An assumed guest also stands for an attachment without groups.
		isOwner := g.IsAssumed() && slices.Contains(later.Addresses, a)
		inherits := g.MayUse(a) && losesAddress && later.Tier.Name == g.Tier.Name && later.MayUse(a)
		if later.Name == g.Name || isOwner || inherits {
			class, _ := e.after.findEndpoint(api.EndpointTier, later, a)
			classes = append(classes, class)
		}
	}
	return classes
}
