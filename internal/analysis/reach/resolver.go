package reach

import (
	"context"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file models the DNS resolver of a VPC. Guests reach it on a link of its own, whatever their rules say.
// If the resolver forwards queries, even a tier that denies all egress can thus get data to an outside server.
// Reach and Verify mention that in a note (describeForwarding), and Diff as a change (listNewForwarding).

// The reasons why a packet from or to the link of a VPC's resolver is lost.
const (
	ResolverSourceLoss  = "the VPC's resolver only answers queries, and the router accepts its addresses from nobody else"
	ResolverTrafficLoss = "the VPC's resolver accepts only TCP and UDP port 53"
	ResolverClientLoss  = "the VPC's resolver accepts only guests that send from an address of their own tier"
	ResolverAddressLoss = "the address is on the link to the VPC's resolver, but is not the resolver's"
)

// DNSTraffic returns the headers of DNS queries.
func DNSTraffic() traffic.Set {
	return traffic.Ports(traffic.TCP, model.DNSPort, model.DNSPort).Union(traffic.Ports(traffic.UDP, model.DNSPort, model.DNSPort))
}

// listResolverPrefixes returns the addresses of the link to the resolver, if the VPC has one.
func (p *Policy) listResolverPrefixes() []netip.Prefix {
	if !p.hasResolver {
		return nil
	}
	return model.ResolverPrefixes()
}

// findResolverConnections returns the wanted packets that reach an address on the resolver's link: DNS queries
// from an address of the guest's own tier. No rule applies to them. If other packets are wanted, loss says why they are lost.
func (p *Policy) findResolverConnections(from, to *endpoint, wanted traffic.Set) (found []connection, loss string) {
	switch {
	case !slices.Contains(model.ResolverAddresses(), to.address):
		return nil, ResolverAddressLoss
	case from.kind != kindGuest:
		return nil, ResolverClientLoss
	}

	f := iputil.FamilyOf(to.address)
	own := iputil.SetOf(findEndpoint(p.tiers, from.guest.tier).dstAddrs.prefixes)
	if !wanted.Minus(DNSTraffic()).Empty() {
		loss = ResolverTrafficLoss
	} else if !iputil.IsEmpty(iputil.Subtract(from.srcAddrs.ofFamily(f), own)) {
		loss = ResolverClientLoss
	}

	c := connection{from: from.withoutRules(), to: to, headers: wanted.Intersect(DNSTraffic()), via: api.ViaResolver}
	return []connection{c.restrictSources(own, f)}, loss
}

// DNSForwarding returns where the VPC's resolver sends the queries for other names. It returns false if it does not.
func (p *Policy) DNSForwarding() (api.DNSForwarding, bool) {
	if p == nil {
		return api.DNSForwarding{}, false
	}
	return api.DNSForwarding{VPC: p.vpc, Servers: p.forwarders}, len(p.forwarders) > 0
}

// describeForwarding returns a note if forwarded queries are a way from a source to a destination, and otherwise "".
func (p *Policy) describeForwarding(from, to []*endpoint, wanted traffic.Set) string {
	forwarding, forwards := p.DNSForwarding()
	isGuest := func(e *endpoint) bool { return e.kind == kindGuest }
	getsQueries := func(e *endpoint) bool {
		return e == p.outside || slices.Contains(p.forwarders, e.address) || slices.Contains(model.ResolverAddresses(), e.address)
	}

	if forwards && slices.ContainsFunc(from, isGuest) && slices.ContainsFunc(to, getsQueries) && !wanted.Intersect(DNSTraffic()).Empty() {
		return forwarding.String()
	}
	return ""
}

// listNewForwarding returns a change for each tier of p whose queries reach a server that they do not reach in
// the other policy. If p is the newer policy, that traffic opens, and otherwise it closes. Either policy may be nil.
func (p *Policy) listNewForwarding(other *Policy) (changes []api.ReachChange) {
	if _, forwards := p.DNSForwarding(); !forwards {
		return nil
	}

	for _, tier := range p.tiers {
		servers := newHostSpace(p.forwarders...).addrs
		if other != nil && findEndpoint(other.tiers, tier.label.Name) != nil {
			servers = iputil.Subtract(servers, newHostSpace(other.forwarders...).addrs)
		}
		if iputil.IsEmpty(servers) {
			continue
		}

		to := &api.Addresses{}
		for _, server := range p.forwarders {
			if servers.Contains(server) {
				to.In = append(to.In, iputil.HostPrefix(server))
			}
		}
		changes = append(changes, api.ReachChange{
			FromEndpoint: tier.label,
			ToEndpoint:   p.outside.label,
			Traffic:      DNSTraffic().String(),
			Protocols:    api.Protocols{Set: DNSTraffic()},
			To:           to,
			Via:          api.ViaResolver,
			Outside:      true,
			Packets:      api.PacketSet{Traffic: DNSTraffic(), To: servers},
			Possible:     traffic.All(),
		})
	}
	return changes
}

// isTakenByResolver reports whether a change closes packets only because a new resolver takes their source or
// destination. Plans omit them, because nobody uses these addresses otherwise. Either policy may be nil.
func isTakenByResolver(packets api.PacketSet, before, after *Policy) bool {
	if before == nil || after == nil || before.hasResolver || !after.hasResolver {
		return false
	}

	isOnLink := func(addrs *netipx.IPSet) bool {
		return addrs != nil && iputil.IsEmpty(iputil.Subtract(addrs, iputil.SetOf(model.ResolverPrefixes())))
	}
	return isOnLink(packets.From) || isOnLink(packets.To)
}

// AllowsQueries reports whether the ACL of an existing tier allows DNS queries over UDP to a server, and their answers.
// The result is invalid if the context has ended.
func (p *Policy) AllowsQueries(ctx context.Context, tier string, server netip.Addr) bool {
	queries := traffic.Ports(traffic.UDP, model.DNSPort, model.DNSPort)
	prod := newEvaluator(false, worklimit.MeterOf(ctx)).buildProduct(findEndpoint(p.tiers, tier), newUnassignedEndpoint(server))
	answered := prod.listFlows(func(o outcome) bool { return o.isAllowed() && o.replies != repliesDropped })
	return slices.ContainsFunc(answered, func(f flow[outcome]) bool { return !f.traffic.Intersect(queries).Empty() })
}
