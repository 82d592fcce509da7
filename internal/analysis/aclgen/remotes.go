package aclgen

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file chooses the remote side of a generated rule, for buildServiceRules. A few addresses are listed as
// they are. Many private ones, such as 20 clients in 192.168.7.0/24, become their networks, and many public ones
// become "anywhere". A remote is Merged if an agent has recorded many addresses as one entry.

// maxListed is the number of addresses or networks that a rule lists, before it uses wider prefixes.
const maxListed = 8

// scope says how a rule names the remote side.
type scope int

// The scopes, in the order of their rules.
const (
	someTiers        scope = iota
	privateAddresses       // the private addresses that were seen
	privateNetworks        // prefixes around many private addresses
	publicAddresses        // the public addresses that were seen
	anywhere               // any public address; the rule follows the one from buildNonPublicDeny
)

// remoteSet is the remote side of a rule.
type remoteSet struct {
	scope scope
	tiers []string
	cidrs []netip.Prefix
}

// classifyRemote returns someTiers, privateAddresses or publicAddresses. An address behind a route counts as
// private if it is in the VPC's CIDRs.
func (g *generator) classifyRemote(n need) scope {
	switch {
	case n.remoteTier != "":
		return someTiers
	case n.remote.Address.IsPrivate() || iputil.ContainsAddr(g.vpc.CIDRs, n.remote.Address):
		return privateAddresses
	}
	return publicAddresses
}

// covers reports whether a set allows a need of the class from which the set was built.
func (g *generator) covers(s remoteSet, n need) bool {
	if n.remote.Merged {
		allowedOrOwn := iputil.SetOf(slices.Concat(s.cidrs, g.vpc.CIDRs))
		return iputil.IsEmpty(iputil.Subtract(n.remote.ListMergeable(), allowedOrOwn))
	}
	return slices.Contains(s.tiers, n.remoteTier) || iputil.ContainsAddr(s.cidrs, n.remote.Address)
}

// summarizeRemotes returns a short remote side that covers the needs of one class.
func (g *generator) summarizeRemotes(class scope, needs []need) remoteSet {
	if class == someTiers {
		var tiers []string
		for _, n := range needs {
			tiers = append(tiers, n.remoteTier)
		}
		slices.Sort(tiers)
		return remoteSet{scope: someTiers, tiers: slices.Compact(tiers)}
	}

	addresses := listNetworks(needs, 32, 128)
	isMerged := slices.ContainsFunc(needs, func(n need) bool { return n.remote.Merged })
	switch {
	case len(addresses) <= maxListed && !isMerged:
		return remoteSet{scope: class, cidrs: addresses}
	case class == publicAddresses:
		return remoteSet{scope: anywhere, cidrs: listNetworks(needs, 0, 0)}
	}

	// Widen the prefixes until the list is short enough.
	networks := listNetworks(needs, 24, 64)
	if len(networks) > maxListed {
		networks = listNetworks(needs, 16, 48)
	}
	if len(networks) > maxListed {
		seen := iputil.SetOf(addresses)
		networks = slices.DeleteFunc(g.listPrivateAndOwn(), func(p netip.Prefix) bool { return !seen.OverlapsPrefix(p) })
	}

	for _, n := range needs {
		if n.remote.Merged {
			networks = append(networks, n.remote.ListMergeable().Prefixes()...)
		}
	}
	return remoteSet{scope: privateNetworks, cidrs: g.excludeTiers(networks, addresses)}
}

// listNetworks returns the sorted networks of the given lengths that contain the remote addresses.
func listNetworks(needs []need, bitsV4, bitsV6 int) (networks []netip.Prefix) {
	for _, n := range needs {
		bits := bitsV6
		if n.remote.Address.Is4() {
			bits = bitsV4
		}
		networks = append(networks, netip.PrefixFrom(n.remote.Address, bits).Masked())
	}
	slices.SortFunc(networks, netipx.ComparePrefix)
	return slices.Compact(networks)
}

// excludeTiers removes the tiers from networks, and also the rest of the VPC, where tiers may be added. It keeps
// the parts of the VPC that have one of the seen addresses, which are behind a route.
func (g *generator) excludeTiers(networks, seen []netip.Prefix) []netip.Prefix {
	all := iputil.SetOf(networks)
	vpc := iputil.SetOf(g.vpc.CIDRs)
	inside := iputil.Intersect(all, vpc)
	for _, tier := range g.tiers {
		inside = iputil.Subtract(inside, iputil.SetOf(tier.Spec.(*model.TierSpec).CIDRs))
	}

	routed := slices.DeleteFunc(inside.Prefixes(), func(p netip.Prefix) bool { return !slices.ContainsFunc(seen, p.Overlaps) })
	return append(iputil.Subtract(all, vpc).Prefixes(), routed...)
}

// listPrivateAndOwn returns the union of the private ranges and the VPC's CIDRs.
func (g *generator) listPrivateAndOwn() []netip.Prefix {
	return iputil.SetOf(slices.Concat(iputil.PrivatePrefixes(), g.vpc.CIDRs)).Prefixes()
}

// listNonPublic returns the prefixes of listPrivateAndOwn, as far as the ACL of a tier can see their traffic.
func (g *generator) listNonPublic(tier *model.Resource) []netip.Prefix {
	var inUse []netip.Prefix
	for _, other := range g.tiers {
		if other != tier {
			inUse = append(inUse, other.Spec.(*model.TierSpec).CIDRs...)
		}
	}
	for _, route := range model.List(g.graph, g.VPC, model.KindRoute) {
		if spec := route.Spec.(*model.RouteSpec); !spec.Blackhole && !spec.IsTierRoute() {
			inUse = append(inUse, spec.Destination)
		}
	}

	return slices.DeleteFunc(g.listPrivateAndOwn(), func(p netip.Prefix) bool {
		isUnused := iputil.CoveredBy(p, g.vpc.CIDRs) && !slices.ContainsFunc(inUse, p.Overlaps)
		return isUnused || !hasFamilyOf(tier.Spec.(*model.TierSpec).CIDRs, p.Addr())
	})
}
