package oracle

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
)

// tierRoutePlan is a Route with tiers.
type tierRoutePlan struct {
	destination netip.Prefix
	tiers       []string
	isBlackhole bool
}

// addTierRoutes may add one or two Routes with tiers for each family. They are valid without a
// public gateway too, but have no effect.
func (g *generator) addTierRoutes() {
	percent := 10
	if g.hasPublic {
		percent = 50
	}
	for _, destination := range g.expand("0.0.0.0/0") {
		if !Chance(g.choose("tier route", destination), percent) {
			continue
		}
		// One tier stays unlisted if possible, because no next hop may be in a listed tier.
		r := g.choose("tier route tiers", destination)
		listed := pickSome(r, max(1, len(g.tiers)-1), g.vocabulary.Tiers)
		split := 1 + r.IntN(len(listed))
		for _, tiers := range [][]string{listed[:split], listed[split:]} {
			if len(tiers) > 0 {
				g.addTierRoute(destination, tiers, listed)
			}
		}
	}
}

// addTierRoute adds a route for some of the tiers that are listed in a family.
func (g *generator) addTierRoute(destination netip.Prefix, tiers, listed []string) {
	inFamily := filter(g.tierRoutes, func(plan tierRoutePlan) bool { return plan.destination == destination })
	name := fmt.Sprintf("tiers-%d-%d", destination.Addr().BitLen(), len(inFamily))
	spec := Document{"destination": destination}
	setList(spec, "tiers", tiers)
	if r := g.choose("tier route next hop", name); Chance(r, 80) {
		setList(spec, "nextHops", g.drawTierRouteHops(r, destination, listed))
	}
	isBlackhole := spec["nextHops"] == nil
	if isBlackhole {
		spec["blackhole"] = true
	}
	g.tierRoutes = append(g.tierRoutes, tierRoutePlan{destination: destination, tiers: tiers, isBlackhole: isBlackhole})
	g.add("Route", name, spec)
}

// drawTierRouteHops returns one next hop outside the listed tiers, or none if there is none.
// It adds the destination to the next hop's allowedAddresses.
func (g *generator) drawTierRouteHops(r *rand.Rand, destination netip.Prefix, listed []string) []Document {
	vip := g.virtualIP
	canUseVirtualIP := vip != nil && !slices.Contains(listed, vip.tier) && findInFamily(vip.addresses, destination.Addr()).IsValid()
	if Chance(r, 40) && canUseVirtualIP {
		for _, guest := range vip.holders {
			guest.allowed = append(guest.allowed, destination.String())
		}
		return []Document{{"virtualIP": "shared"}}
	}
	candidates := filter(g.listGuestsInFamily(destination.Addr()), func(guest *guestPlan) bool { return !slices.Contains(listed, guest.tier.name) })
	if len(candidates) == 0 {
		return nil
	}
	guest := Pick(r, candidates...)
	guest.allowed = append(guest.allowed, destination.String())
	return []Document{{"attachment": guest.name}}
}

// findTierRoute returns the route that lists a tier for the family of an address. It returns the zero value if there is none.
func (g *generator) findTierRoute(tier string, a netip.Addr) tierRoutePlan {
	return find(g.tierRoutes, func(plan tierRoutePlan) bool {
		return plan.destination.Contains(a) && slices.Contains(plan.tiers, tier)
	})
}

// canHaveFloatingIPs reports whether a floating IP may lead into a tier.
func (g *generator) canHaveFloatingIPs(tier string) bool {
	return !slices.Contains(g.routedTiers, tier) && !g.findTierRoute(tier, netip.IPv4Unspecified()).isBlackhole
}

// canDistribute reports whether the floating IPs of a tier may be distributed.
func (g *generator) canDistribute(tier string) bool {
	return len(g.findTierRoute(tier, netip.IPv4Unspecified()).tiers) == 0
}
