package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file finds out who has an IP address that a query names. The VPC's routing table says where the address
// leads, such as to a tier, a gateway or a next hop, and the functions here turn that answer into hosts.

// resolveAddress returns one host for each possible sender or receiver of an address.
func (t *tracer) resolveAddress(a netip.Addr, role reach.Role) ([]host, error) {
	if role == reach.Destination {
		return t.resolveDestination(a)
	}
	if h, ok := t.frontends[a]; ok {
		return nil, reject.Query(fmt.Sprintf("%s is the address of %s", a, h.frontend.resource), "use an attachment or a tier as the source")
	}
	return t.resolveSource(a)
}

func (t *tracer) resolveDestination(a netip.Addr) ([]host, error) {
	if h, ok := t.frontends[a]; ok {
		return t.splitByHolder(h), nil
	}

	entry, routed := t.table.Lookup(a)
	if !routed {
		return []host{newExternalHost(a)}, nil
	}
	hosts, err := t.resolveEntry(entry, a)
	if err != nil {
		return nil, err
	}

	// No attachment owns the address, but some may answer for it through their allowedAddresses.
	if holders := t.table.Holders(a); len(holders) > 0 && hosts[0].kind == hostUnassigned {
		return listAllowedHosts(holders, a), nil
	}
	return hosts, nil
}

// resolveSource returns the regular senders of an address, followed by the guests that can forge it.
func (t *tracer) resolveSource(a netip.Addr) ([]host, error) {
	senders := t.table.Senders(a)
	var hosts []host
	for i, entry := range senders.Entries {
		found, err := t.resolveEntry(entry, a)
		if err != nil {
			return nil, err
		}
		// An entry after the first is always a peer, which may send from the address although it is routed elsewhere.
		found[0].peer.optional = i > 0
		hosts = append(hosts, found...)
	}

	// senders.Guests have the address in their allowedAddresses. They are its regular senders if nobody else
	// has the address, and otherwise they forge it.
	forgers := senders.Forgers
	hasUser := len(hosts) > 0 && hosts[0].kind != hostUnassigned
	switch {
	case hasUser:
		forgers = slices.Concat(senders.Guests, forgers)
	case len(senders.Guests) > 0:
		hosts = listAllowedHosts(senders.Guests, a)
	case len(hosts) == 0:
		hosts = []host{newExternalHost(a)}
	}

	return append(hosts, t.listForgers(forgers, hosts, a)...), nil
}

// resolveEntry returns the hosts that an entry of the routing table leads to. There is at least one.
func (t *tracer) resolveEntry(entry model.RouteEntry, a netip.Addr) ([]host, error) {
	switch entry.Type {
	case model.RouteTier:
		for _, vip := range model.List(t.graph, t.vpc, model.KindVirtualIP) {
			if slices.Contains(vip.Spec.(*model.VirtualIPSpec).Addresses, a) {
				return t.listHolders(vip, a), nil
			}
		}
		return []host{t.findOwner(a)}, nil
	case model.RouteResolver:
		return []host{{kind: hostResolverLink, addr: a}}, nil
	case model.RouteExternalNetwork, model.RouteGateway, model.RouteBlocked:
		return []host{{kind: hostExternal, addr: a, gateway: t.findGateway(entry.Owner.Metadata.Name)}}, nil
	case model.RoutePeer:
		return []host{newPeerHost(model.PeerOf(entry.Owner), a)}, nil
	case model.RouteNextHop:
		return t.resolveNextHops(entry.Owner, a)
	case model.RouteBlackhole, model.RouteUnused, model.RouteLinkLocal:
		// These lead to nobody. The walk over the rows shows the drop.
	}
	return []host{newExternalHost(a)}, nil
}

// resolveNextHops returns a host with the address a for each guest to which a Route can send its packets.
func (t *tracer) resolveNextHops(route *model.Resource, a netip.Addr) ([]host, error) {
	if id, missing := route.MissingRef(t.graph); missing {
		return nil, reject.Missing(route.ID(), id)
	}

	var hosts []host
	spec := route.Spec.(*model.RouteSpec)
	for _, hop := range spec.NextHops {
		hosts = append(hosts, t.listRoutedHosts(spec, t.graph.Get(hop.ID(t.vpc)), a)...)
	}
	return hosts, nil
}

// listTierRouteHops returns the attachments that are, or may hold, the next hop of a tier route.
func (t *tracer) listTierRouteHops() (attachments []string) {
	for _, r := range model.ListTierRoutes(t.graph, t.vpc) {
		spec := r.Spec.(*model.RouteSpec)
		hosts, _ := t.resolveNextHops(r, spec.Destination.Addr()) // a missing next hop is no attachment
		for _, h := range hosts {
			if h.kind == hostGuest {
				attachments = append(attachments, h.guest.attachment)
			}
		}
	}
	return attachments
}

// listAllowedHosts returns a host for each of the attachments, which all have a in their allowedAddresses.
func listAllowedHosts(attachments []*model.Resource, a netip.Addr) []host {
	var hosts []host
	for _, r := range attachments {
		h := newGuestHost(r, a)
		h.guest.use = useAllowed
		hosts = append(hosts, h)
	}
	return hosts
}

// listForgers returns hosts for the attachments that are not among the regular senders. One host
// represents all that have the same tier, security groups and port security, except that the next hop of a
// tier route stands for itself, because replies return to it.
func (t *tracer) listForgers(attachments []*model.Resource, regular []host, a netip.Addr) []host {
	type forgerClass struct {
		tier, groups string
		portSecurity bool
	}

	var forgers []host
	classes := map[forgerClass]int{} // index in forgers
	for _, r := range attachments {
		h := newGuestHost(r, a)
		h.guest.use = useForged
		if slices.ContainsFunc(regular, func(other host) bool { return other.guest.port == h.guest.port }) {
			continue
		}
		if slices.Contains(t.tierRouteHops, h.guest.attachment) {
			forgers = append(forgers, h)
			continue
		}

		class := forgerClass{h.tier, strings.Join(h.guest.groups, api.GroupSeparator), attachmentSpec(r).HasPortSecurity()}
		if i, ok := classes[class]; ok {
			forgers[i].others = append(forgers[i].others, h)
			continue
		}
		classes[class] = len(forgers)
		forgers = append(forgers, h)
	}
	return forgers
}

// listRoutedHosts returns the hosts for an address behind an attachment or a virtual IP.
func (t *tracer) listRoutedHosts(route *model.RouteSpec, hop *model.Resource, a netip.Addr) (hosts []host) {
	if hop.Kind == model.KindVirtualIP {
		hosts = t.listHolders(hop, a)
	} else {
		hosts = []host{newGuestHost(hop, a)}
	}
	for i := range hosts {
		hosts[i].nextHop = route.NextHopAddress(hop.Spec)
	}
	return hosts
}

// describeRoute names the static route that a packet took. It returns "" if there is none, or it is a gateway's.
func describeRoute(v simulate.Verdict) string {
	if v.Route == nil {
		return ""
	}

	id, _ := translate.ResourceOf(v.Route)
	switch {
	case id.Kind == model.KindVPC && v.Route.IPPrefix == model.LinkLocalIPv4().String():
		return reach.LinkLocalLoss
	case id.Kind == model.KindVPC:
		return "the address is in the VPC, but in no tier"
	case id.Kind != model.KindRoute:
		return ""
	}

	text := "route " + id.Name + ": " + v.Route.IPPrefix
	if !v.NextHop.IsValid() {
		return text + " is a blackhole"
	}
	return text + " via " + v.NextHop.String()
}
