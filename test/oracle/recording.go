package oracle

import "slices"

// This file follows "Coverage and gaps" in docs/reference/connections.md.

// Records reports whether the VPC's agents record the connection that a packet opens on a path.
func (v *VPC) Records(path Path) bool {
	isStateful := func(g *Guest) bool { return g != nil && g.Tier.VPC == v && !g.Tier.ACL.Stateless }
	tracksInTiers := len(v.securityGroups) > 0 || len(v.services) > 0

	// The server behind a next hop has a port of its own, which records even if the next hop's tier is stateless.
	if path.Diversion == DivertedInbound && slices.ContainsFunc(path.Forward(), v.Records) {
		return true
	}
	return (path.Routed || tracksInTiers) && (isStateful(path.Sender) || isStateful(path.Receiver))
}

// HasRoutedGaps reports whether a tier is stateless, or has a Route that lists it and is no blackhole.
func (v *VPC) HasRoutedGaps() bool {
	hasNextHop := func(r *route) bool { return len(r.nextHops) > 0 }
	return slices.ContainsFunc(v.Tiers, func(t *Tier) bool { return t.ACL.Stateless || slices.ContainsFunc(t.routes, hasNextHop) })
}
