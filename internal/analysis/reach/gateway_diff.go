package reach

import (
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// changedPath is outbound traffic of one family that gains or loses its way through a gateway.
//
// Suppose that the tier "web" allows all egress, and a change adds a gateway with SNAT. No rule changes, and
// the endpoint outside ignores routes, so comparing the rules finds nothing. Yet web can now reach the internet.
// Diff therefore also calls listChangedPaths, and then diffPath for each source.
type changedPath struct {
	opens   bool          // the traffic gains its way; otherwise it loses it
	sources *netipx.IPSet // the source addresses that are concerned, and all of the other family
	to      *endpoint     // the part of outside that is concerned
}

// listChangedPaths compares the gateways that two policies have to each network, even if they are renamed.
// The result has the paths for each tier. Either policy may be nil.
func listChangedPaths(before, after *Policy) map[string][]changedPath {
	if before == nil || after == nil {
		return nil
	}
	compare := func(old, current *gateway) []changedPath {
		gained := after.listExtraPaths(current, old, true)
		lost := before.listExtraPaths(old, current, false)
		return slices.Concat(gained, lost)
	}

	paths := map[string][]changedPath{}
	for _, versions := range matchGateways(before.gateways, after.gateways) {
		// A tier route hides the gateway from some tiers (viewGateway). All other tiers share one comparison.
		common := compare(versions.before, versions.after)
		for _, tier := range after.tiers {
			name := tier.label.Name
			oldView := before.viewGateway(versions.before, name)
			currentView := after.viewGateway(versions.after, name)
			if oldView == versions.before && currentView == versions.after {
				paths[name] = append(paths[name], common...)
			} else {
				paths[name] = append(paths[name], compare(oldView, currentView)...)
			}
		}
	}
	return paths
}

// gatewayVersions holds the gateway to one network before and after a change.
type gatewayVersions struct{ before, after *gateway }

// matchGateways pairs the gateways by their networks. A gateway that only one list has is paired
// with a copy that leads nowhere, so that all of its traffic changes.
func matchGateways(before, after []*gateway) (pairs []gatewayVersions) {
	indexOf := func(gateways []*gateway, g *gateway) int {
		return slices.IndexFunc(gateways, func(other *gateway) bool { return other.Spec.Network == g.Spec.Network })
	}
	disconnect := func(g *gateway) *gateway {
		unused := *g
		unused.remote = &netipx.IPSet{} // the external addresses that the gateway leads to
		return &unused
	}

	for _, current := range after {
		if i := indexOf(before, current); i >= 0 {
			pairs = append(pairs, gatewayVersions{before: before[i], after: current})
		} else {
			pairs = append(pairs, gatewayVersions{before: disconnect(current), after: current})
		}
	}
	for _, old := range before {
		if indexOf(after, old) < 0 {
			pairs = append(pairs, gatewayVersions{before: old, after: disconnect(old)})
		}
	}
	return pairs
}

// viewGateway returns a gateway with only the addresses that a tier reaches through it. That is g
// itself unless a tier route sends the tier's packets to a next hop, such as a firewall, instead.
func (p *Policy) viewGateway(g *gateway, tier string) *gateway {
	view := g
	for _, f := range traffic.Families() {
		if g.Spec.Type == model.GatewayPublic && p.findTierRoute(tier, f) != nil {
			narrowed := *view
			narrowed.remote = iputil.Subtract(view.remote, newFamilySet(f))
			view = &narrowed
		}
	}
	return view
}

// newFamilySet returns all addresses of a family.
func newFamilySet(f traffic.Family) *netipx.IPSet { return iputil.SetOf(defaultPrefixes()[f : f+1]) }

// listExtraPaths returns the traffic that a gateway of p carries, and its other version does not.
// opens says whether p is the policy after the change.
func (p *Policy) listExtraPaths(g, other *gateway, opens bool) []changedPath {
	var paths []changedPath
	add := func(sources, destinations *netipx.IPSet) {
		for _, f := range traffic.Families() {
			family := newFamilySet(f)
			addrs := iputil.Intersect(destinations, family)
			if iputil.IsEmpty(addrs) || !sources.Overlaps(family) {
				continue
			}

			to := *p.outside
			to.dstAddrs = to.dstAddrs.without(iputil.SetOf(model.UnroutablePrefixes())).narrow(addrs)
			to.via = DescribeGateway(g.Gateway.Metadata.Name)

			// Narrowed to its IPv4 addresses, a dual-stack tier would count as partial, and reports would list them.
			// So keep the sources of the other family. They add no traffic, because they have no destinations here.
			withOtherFamily := iputil.Union(sources, iputil.Complement(family))
			paths = append(paths, changedPath{opens: opens, sources: withOtherFamily, to: &to})
		}
	}

	// A route leads more destinations to the gateway.
	add(g.listAccepted(), iputil.Subtract(g.remote, other.remote))
	// More sources have SNAT, a floating IP or a routed tier.
	add(iputil.Subtract(g.outbound, other.outbound), iputil.Intersect(g.remote, other.remote))
	return paths
}

// HasGateways reports whether the VPC is connected to an external network.
func (p *Policy) HasGateways() bool { return len(p.gateways) > 0 }

// DescribeGateway returns the Via of a change that gains or loses its way through a gateway.
func DescribeGateway(name string) string { return "gateway " + name }

// diffPath adds the traffic that the rules allow from an endpoint along a changed path.
func (d *differ) diffPath(from *endpointVersions, path changedPath) {
	// The comparison of the rules already reports all traffic of a new or deleted endpoint.
	if from.before == nil || from.after == nil {
		return
	}

	src := *from.before
	if path.opens {
		src = *from.after
	}
	src.srcAddrs = src.srcAddrs.narrow(path.sources)

	// For a pair that exists in only one version, diffPair reports all allowed traffic as opened or closed.
	if path.opens {
		d.diffPair(&endpointVersions{after: &src}, &endpointVersions{after: path.to})
	} else {
		d.diffPair(&endpointVersions{before: &src}, &endpointVersions{before: path.to})
	}
}
