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
// Reach mentions that in a note (describeForwarding), Verify as a violation (verifyForwarding), and Diff as
// a change (listNewForwarding).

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
// from an address of the guest's own tier. No rule applies to them. All other wanted packets are lost.
func (p *Policy) findResolverConnections(from, to *endpoint, wanted traffic.Set) (found []connection, lost losses) {
	switch {
	case !slices.Contains(model.ResolverAddresses(), to.address):
		return nil, loseAll(wanted, ResolverAddressLoss)
	case from.kind != kindGuest:
		return nil, loseAll(wanted, ResolverClientLoss)
	}

	f := iputil.FamilyOf(to.address)
	own := iputil.SetOf(findEndpoint(p.tiers, from.guest.tier).dstAddrs.prefixes)
	if others := wanted.Minus(DNSTraffic()); !others.Empty() {
		lost = loseAll(others, ResolverTrafficLoss)
	}
	if foreign := iputil.Subtract(from.srcAddrs.ofFamily(f), own); !iputil.IsEmpty(foreign) {
		lost = append(lost, loseFrom(foreign, wanted, ResolverClientLoss)...)
	}

	c := connection{from: from.withoutRules(), to: to, headers: wanted.Intersect(DNSTraffic()), via: api.ViaResolver}
	return []connection{c.restrictSources(own, f)}, lost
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

// verifyForwarding adds the forwarded queries of some sources to the verdict on an expectation of denied traffic.
func (p *Policy) verifyForwarding(v *verdict, from []*endpoint, wanted traffic.Set) {
	var servers []netip.Addr
	var queries traffic.Set
	for _, server := range p.forwarders {
		headers := wanted.Intersect(DNSTraffic()).Only(iputil.FamilyOf(server))
		isDestination := v.To == string(api.EndpointOutside) || v.To == server.String()
		if isDestination && !headers.Empty() {
			servers = append(servers, server)
			queries = queries.Union(headers)
		}
	}
	if len(servers) == 0 {
		return
	}

	to := newHostSpace(servers...)
	for _, src := range from {
		if src.kind != kindGuest {
			continue
		}
		own := iputil.SetOf(findEndpoint(p.tiers, src.guest.tier).dstAddrs.prefixes)
		clients := iputil.Intersect(src.srcAddrs.addrs, own)
		if iputil.IsEmpty(clients) {
			continue
		}

		// A query over IPv6 is also forwarded to an IPv4 server, so this block must not be split by family.
		if v.exact != nil {
			v.exact.blocks = append(v.exact.blocks, api.PacketSet{Traffic: queries, From: clients, To: to.addrs})
			continue
		}
		v.Violations = append(v.Violations, api.Violation{
			Traffic:    queries.Describe(commonFamilies(p.outside, &endpoint{dstAddrs: to})),
			Protocols:  api.Protocols{Set: queries},
			To:         &api.Addresses{In: iputil.HostPrefixes(servers)},
			Via:        api.ViaResolver,
			By:         []api.Decision{},
			Forger:     src.forger.name,
			FromGroups: src.label.Groups,
		})
	}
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
