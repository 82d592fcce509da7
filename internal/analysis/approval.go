package analysis

import (
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file compares the traffic that a plan opens with the openings that a user has approved, for CheckOpenings.

// withoutApproved returns a change of a ChangeLine without the traffic that the openings cover, or false if they
// cover all of it. If the change is "app -> db tcp 22, 3306" and "app -> db tcp 3306" is approved, it
// returns "app -> db tcp 22".
//
// Openings add up by their ends and their traffic, but a single opening must have all addresses of a change.
func withoutApproved(c api.ReachChange, openings []api.Opening) (api.ReachChange, bool) {
	rest := c.Packets.Traffic
	for _, o := range openings {
		if approved := findApproved(o, c); !approved.Empty() {
			rest = rest.Minus(approved)
		}
		if rest.Empty() {
			return api.ReachChange{}, false
		}
	}

	if !rest.Equal(c.Packets.Traffic) {
		c.Packets.Traffic = rest
		c.Traffic = rest.Describe(c.Possible)
		c.Protocols.Set = rest
	}
	return c, true
}

// findApproved returns the part of a change's traffic that an opening approves for all addresses of the change.
func findApproved(o api.Opening, c api.ReachChange) (approved traffic.Set) {
	hasWay := o.Via == api.AnyWay || o.Via == c.Via
	hasDestination := slices.ContainsFunc(o.To, func(e api.Endpoint) bool { return e.Contains(c.ToEndpoint) })
	if !hasWay || !hasDestination || !containsSource(o, c) {
		return traffic.Set{}
	}

	// The tier of a change can have both families, although its traffic has only one.
	for _, f := range traffic.Families() {
		if containsAddresses(o.Sources, c.Packets.From, f) && containsAddresses(o.Destinations, c.Packets.To, f) {
			approved = approved.Union(o.Traffic.Only(f))
		}
	}
	return approved
}

func containsSource(o api.Opening, c api.ReachChange) bool {
	// In a result, "app" usually means only the guests without groups. But the resolver forwards for the
	// whole tier, so an opening for "app[no groups]" is not enough.
	if c.Via == api.ViaResolver {
		return slices.Contains(o.From, c.FromEndpoint)
	}

	// A line about forged traffic stands for all source addresses, and names the guests instead of their tier.
	if len(c.Forgers) > 0 {
		if o.Sources != nil {
			return false
		}
		if namesAttachments(o, c.Forgers) {
			return true
		}
	}
	return slices.ContainsFunc(o.From, func(e api.Endpoint) bool { return e.Contains(c.FromEndpoint) })
}

// namesAttachments reports whether an opening's sources include all of the attachments. Their names are as in
// a plan: "web-1", or "attachment/web" if there is a tier "web".
func namesAttachments(o api.Opening, names []string) bool {
	if len(names) > len(o.From) {
		return false
	}

	isSource := map[string]bool{}
	for _, e := range o.From {
		isSource[e.String()] = true
		isSource[e.Reference()] = true
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !isSource[name] })
}

// containsAddresses reports whether a set has all addresses of a subset in one family. For both, nil means all addresses.
func containsAddresses(set, subset *netipx.IPSet, f traffic.Family) bool {
	if set == nil {
		return true
	}
	if subset == nil {
		return false
	}
	isMissing := func(r netipx.IPRange) bool { return iputil.FamilyOf(r.From()) == f && !set.ContainsRange(r) }
	return !slices.ContainsFunc(subset.Ranges(), isMissing)
}
