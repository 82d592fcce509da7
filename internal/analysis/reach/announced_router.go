package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file models the routes that a tier's DHCP announces with a guest as their next hop, such as a firewall:
//
//	client --switch--> firewall --> the VPC's router --> destination
//
// A guest can ignore these routes, so they close nothing. Reach adds a note. An expectation of allowed traffic
// also needs the first step, and assumes that the firewall forwards the packets unchanged.

// announcedRouter is an address of a tier, other than its gateway, that DHCP announces as a next hop.
type announcedRouter struct {
	tier         string
	address      netip.Addr
	prefix       netip.Prefix  // the destination of the route
	destinations *netipx.IPSet // the part of prefix that is neither in the tier nor in a longer route
}

func (r announcedRouter) String() string {
	return fmt.Sprintf("DHCP in tier %s announces %s as the router for %s", r.tier, r.address, r.prefix)
}

// describeAssumption returns the note for a result that ignores what the router does.
func (r announcedRouter) describeAssumption() string {
	return r.String() + ", so those packets go to that guest first; the result assumes that it forwards them unchanged"
}

// ListAnnouncedRouters returns the addresses of the guests that a tier's DHCP announces as next hops.
func ListAnnouncedRouters(tier *model.TierSpec) (addresses []netip.Addr) {
	for _, route := range tier.DHCP.Routes {
		if tier.DHCP.IsEnabled() && route.NextHop.IsValid() && !slices.Contains(tier.GatewayAddresses, route.NextHop) {
			addresses = append(addresses, route.NextHop)
		}
	}
	return addresses
}

// addAnnouncedRouters records the announced routes of a tier that lead to a guest.
func (b *policyBuilder) addAnnouncedRouters(name string, tier *model.TierSpec) {
	guests := ListAnnouncedRouters(tier)
	if len(guests) == 0 {
		return
	}

	routes := tier.WithDNSDefaults(b.view, b.policy.vpc).DHCP.Routes // there may be a route to the resolver
	for _, route := range routes {
		if !slices.Contains(guests, route.NextHop) {
			continue
		}

		preferred := slices.Clone(tier.CIDRs)
		for _, other := range routes {
			if other.Destination.Bits() > route.Destination.Bits() {
				preferred = append(preferred, other.Destination)
			}
		}
		b.policy.announcedRouters[name] = append(b.policy.announcedRouters[name], announcedRouter{
			tier:         name,
			address:      route.NextHop,
			prefix:       route.Destination,
			destinations: iputil.Subtract(iputil.SetOf([]netip.Prefix{route.Destination}), iputil.SetOf(preferred)),
		})
	}
}

// listAnnouncedRouters returns the routers to which the guests of an endpoint send their packets for some addresses.
func (p *Policy) listAnnouncedRouters(from *endpoint, to *netipx.IPSet) (routers []announcedRouter) {
	for _, r := range p.announcedRouters[from.guest.tier] {
		if r.destinations.Overlaps(to) && !p.isRouterItself(from, r) {
			routers = append(routers, r)
		}
	}
	return routers
}

// isRouterItself reports whether an endpoint is only the announced router, which must have routes of its own.
func (p *Policy) isRouterItself(e *endpoint, r announcedRouter) bool {
	g := p.guests[e.guest.attachment]
	return e.address == r.address || g != nil && slices.Contains(g.listAddresses(), r.address)
}

// describeAnnouncedRouters returns a note for each announced router between some sources and destinations.
func (p *Policy) describeAnnouncedRouters(from, to []*endpoint) (notes []string) {
	if len(p.announcedRouters) == 0 {
		return nil
	}

	var sets []*netipx.IPSet
	for _, dst := range to {
		sets = append(sets, dst.dstAddrs.addrs)
	}
	destinations := iputil.Union(sets...)

	for _, src := range from {
		for _, r := range p.listAnnouncedRouters(src, destinations) {
			notes = append(notes, r.describeAssumption())
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// verifyAnnouncedRouters checks the announced routers between two endpoints, for an expectation of allowed traffic.
func (p *Policy) verifyAnnouncedRouters(v *verdict, from, to *endpoint, wanted traffic.Set) {
	if len(p.announcedRouters) == 0 {
		return
	}

	for _, r := range p.listAnnouncedRouters(from, to.dstAddrs.addrs) {
		src := *from
		src.srcAddrs = from.srcAddrs.without(newHostSpace(r.address).addrs)
		destinations := to.dstAddrs.narrow(r.destinations)

		// The security groups of the router see the final destination.
		routers := p.requireRouter(v, r, destinations.addrs, api.PacketSet{Traffic: wanted, From: src.srcAddrs.addrs, To: destinations.addrs})
		for _, router := range routers {
			dst := &endpoint{acl: router.acl, dstAddrs: destinations, via: "the announced router " + r.address.String()}
			v.addViolations(v.findViolations(src.withOnlyGroups(), dst.withOnlyGroups(), wanted.Only(traffic.IPv4)))
		}
	}

	// The server sends its replies to the router of its own tier.
	requireForReplies := func(server *endpoint, headers traffic.Set) {
		for _, r := range p.listAnnouncedRouters(server, from.srcAddrs.addrs) {
			clients := iputil.Intersect(from.srcAddrs.addrs, r.destinations)
			p.requireRouter(v, r, clients, api.PacketSet{Traffic: headers.Intersect(listHandshakes()), From: clients, To: to.dstAddrs.addrs})
		}
	}
	front := p.frontends[to.address]
	if front == nil {
		requireForReplies(to, wanted)
		return
	}
	for _, t := range front.targets {
		server := &endpoint{guest: guestEndpoint{tier: t.tier, attachment: t.attachment}}
		requireForReplies(server, wanted.Intersect(shiftPorts(t.headers, -t.offset)))
	}
}

// requireRouter returns the guests that may have the address of an announced router. The verdict fails
// for the packets that need the router, if nobody has that address, or if its guest cannot receive for the forwarded addresses.
func (p *Policy) requireRouter(v *verdict, r announcedRouter, forwarded *netipx.IPSet, packets api.PacketSet) []*endpoint {
	if packets.Traffic.Only(traffic.IPv4).Empty() {
		return nil
	}

	found := p.resolveDestination(r.address)
	reason := cmp.Or(found.loss, p.explainUnheldInTier(p.world, r.address), p.explainPortSecurity(r.address, forwarded))
	if reason != "" {
		v.addProblem(fmt.Sprintf("%s, but %s", r, reason), packets)
		return nil
	}
	v.Note = cmp.Or(v.Note, r.describeAssumption())
	return found.endpoints
}

// explainPortSecurity returns "" unless a guest with the address of a router may not receive packets for some other addresses.
func (p *Policy) explainPortSecurity(router netip.Addr, forwarded *netipx.IPSet) string {
	entry, _ := p.table.Lookup(router)
	if entry.Type != model.RouteTier {
		return ""
	}
	owner := model.FindAddressOwner(p.world, entry.Owner.ID(), router)
	if owner == nil {
		return ""
	}

	guests := []*model.Resource{owner}
	if virtual, isVirtual := owner.Spec.(*model.VirtualIPSpec); isVirtual {
		guests = nil
		for _, name := range virtual.Attachments {
			guests = append(guests, p.world.Get(model.ID{Kind: model.KindAttachment, VPC: p.vpc, Name: name}))
		}
	}

	for _, guest := range guests {
		if guest == nil {
			continue
		}
		spec, isAttachment := guest.Spec.(*model.AttachmentSpec)
		if isAttachment && spec.IsEnabled() && !iputil.IsEmpty(iputil.Subtract(forwarded, iputil.SetOf(spec.ExtraSources()))) {
			return fmt.Sprintf("the port security of attachment %s drops packets for addresses outside its allowedAddresses", guest.Metadata.Name)
		}
	}
	return ""
}
