package reach

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file turns the source or destination of a query, such as "web" or "10.0.1.10", into endpoints. There can
// be several, because all addresses of an endpoint have the same rules. A tier has one endpoint for each set of
// security groups in it (a class), and a virtual IP has one for each class of the guests that may hold it.
// A "member" is an attachment with security groups.

// Role distinguishes the two endpoints of a packet.
type Role int

// The roles of an address in a packet.
const (
	Source Role = iota
	Destination
)

// resolution is the result of resolving the source or destination of a query.
type resolution struct {
	// endpoints has one endpoint for each class that regularly sends or receives the traffic. An
	// expectation of allowed traffic must hold for all of them.
	endpoints []*endpoint
	// irregular has the endpoints for forged and link-local addresses; see forgery.go. Nobody relies on
	// their traffic, but an expectation of denied traffic must hold for them too.
	irregular []*endpoint

	loss      string // why traffic is lost regardless of rules
	replyLoss string // set for a source address if no route leads the replies back to one of its endpoints
	deadEnd   string // set for a source address that no host behind its gateway can have
	problem   string // why the endpoint is invalid
	vacancy   string // set for a security group without enabled members, about which any expectation holds

	disabled *guest // set for the name of a disabled attachment, which has no endpoint
}

func (r resolution) listAll() []*endpoint { return slices.Concat(r.endpoints, r.irregular) }

// resolveEndpoint resolves a name or an address.
func (p *Policy) resolveEndpoint(text string, role Role) resolution {
	addr, err := netip.ParseAddr(text)
	switch {
	case err != nil:
		return p.resolveName(text)
	case role == Destination:
		return p.resolveDestination(addr)
	case p.frontends[addr] != nil:
		return resolution{problem: fmt.Sprintf("%s is a NAT or load balancer address; use a tier or an attachment as the source", addr)}
	}
	return p.resolveSource(addr)
}

// resolveName resolves a security group, a tier, an attachment or "outside".
func (p *Policy) resolveName(text string) resolution {
	if name, isGroup := model.CutGroupEndpoint(text); isGroup {
		return p.resolveGroup(name)
	}

	e, err := api.ParseEndpoint(text)
	if err != nil {
		return resolution{problem: err.Error()}
	}

	// A bare name can mean a tier or an attachment. If both exist, the tier wins.
	tier := findEndpoint(p.tiers, e.Name)
	g := p.guests[e.Name]
	switch {
	case e.Kind == api.EndpointOutside:
		return resolution{endpoints: []*endpoint{p.outside}}
	case tier != nil && e.Kind != api.EndpointAttachment:
		return splitIrregular(tier.classes...)
	case g == nil || e.Kind == api.EndpointTier:
		return resolution{problem: fmt.Sprintf("endpoint %q not found", text)}
	case !g.IsEnabled():
		return resolution{loss: "an attachment is " + g.DescribeDisabled() + " and cannot send or receive traffic", disabled: g}
	}
	return splitIrregular(findEndpoint(p.attachments, e.Name))
}

// resolveGroup returns the classes of all tiers that have an enabled member of a security group.
func (p *Policy) resolveGroup(name string) resolution {
	classes := slices.DeleteFunc(expandTiers(p.tiers), func(class *endpoint) bool {
		hasGroup := slices.Contains(strings.Split(class.class, api.GroupSeparator), name)
		return !hasGroup || iputil.IsEmpty(class.srcAddrs.addrs)
	})

	r := splitIrregular(classes...)
	if len(classes) == 0 {
		r.vacancy = fmt.Sprintf("security group %s has no enabled members yet", name)
	}
	return r
}

// HasMembers reports whether a security group has an enabled member.
func (p *Policy) HasMembers(group string) bool { return p.resolveGroup(group).vacancy == "" }

// resolveDestination returns the receivers of an address.
func (p *Policy) resolveDestination(addr netip.Addr) resolution {
	// For an address without a route, and for a frontend such as a floating IP, findConnections decides later
	// where the packets go.
	entry, routed := p.table.Lookup(addr)
	if !routed || p.frontends[addr] != nil {
		return resolution{endpoints: []*endpoint{p.newAddressEndpoint(addr)}}
	}

	r := p.resolveEntry(entry, addr, Destination)
	if entry.Type == model.RouteTier {
		if err := iputil.CheckHostAddr(entry.Prefix, addr); err != nil {
			r.loss = err.Error() + ", so no guest has it"
		}
	}

	// Unless a member or a virtual IP has the address, guests can answer for it through their allowedAddresses.
	if _, hasOwner := p.holders[addr]; !hasOwner {
		for _, holder := range p.table.Holders(addr) {
			r.addCandidate(newUnassignedEndpoint(addr), p.guests[holder.Metadata.Name])
		}
	}

	// The next hop of a tier route gets the packets for an address even if no enabled attachment has it.
	if len(r.endpoints) == 0 && p.isInTransit(addr) {
		vacant := p.newAddressEndpoint(addr)
		vacant.guest.isVacant = true
		r.irregular = append(r.irregular, vacant)
	}
	return r
}

// resolveSource returns everyone who can send from an address.
func (p *Policy) resolveSource(addr netip.Addr) resolution {
	senders := p.table.Senders(addr)
	returnRoute, _ := p.table.Lookup(addr)
	var r resolution
	for i, entry := range senders.Entries {
		found := p.resolveEntry(entry, addr, Source)
		r.endpoints = append(r.endpoints, found.endpoints...)
		r.irregular = append(r.irregular, found.irregular...)

		// If a peer offers 10.9.0.0/16 and a Route leads 10.9.1.0/24 elsewhere, the peer is a second entry for
		// 10.9.1.5. It can send from that address, but nothing is lost if none of its guests does.
		if i == 0 {
			r.loss = found.loss
			r.replyLoss = found.replyLoss
			r.deadEnd = found.deadEnd
		}
		if entry.Owner != returnRoute.Owner && len(found.endpoints) > 0 {
			r.replyLoss = fmt.Sprintf("the replies to %s do not cross the peering, because %s takes them", addr, returnRoute.Owner.ID())
		}
	}
	if len(senders.Entries) == 0 && len(senders.Guests) > 0 {
		r.replyLoss = fmt.Sprintf("no route leads the replies back to %s", addr)
	}

	// senders.Guests have the address in their allowedAddresses. If a member or a virtual IP has it, they forge it.
	forgers := senders.Forgers
	if _, hasOwner := p.holders[addr]; hasOwner {
		forgers = slices.Concat(senders.Guests, forgers)
	} else {
		for _, sender := range senders.Guests {
			r.addCandidate(newUnassignedEndpoint(addr), p.guests[sender.Metadata.Name])
		}
	}
	if len(senders.Entries) == 0 && len(senders.Guests) == 0 {
		r.endpoints = []*endpoint{p.newAddressEndpoint(addr)} // findConnections reports that it has no path
	}

	for _, attachment := range forgers {
		p.addForger(&r, addr, p.guests[attachment.Metadata.Name])
	}
	return r
}

// LinkLocalLoss explains why a packet to model.LinkLocalIPv4 is dropped.
const LinkLocalLoss = "a VPC with a gateway does not route link-local addresses"

// resolveEntry returns the endpoints that an entry of the routing table leads to.
func (p *Policy) resolveEntry(entry model.RouteEntry, addr netip.Addr, role Role) resolution {
	e := p.newAddressEndpoint(addr)
	switch entry.Type {
	case model.RouteTier:
		if holders, ok := p.holders[addr]; ok {
			return p.resolveHolders(e, holders)
		}
		// No member or virtual IP has the address, so only the tier's ACL applies, which e already has.
	case model.RouteResolver:
		if role == Source {
			return resolution{loss: ResolverSourceLoss}
		}
		e.kind = kindResolver
	case model.RoutePeer:
		link := p.findPeeringWith(model.PeerOf(entry.Owner))
		return link.load().peer.resolveAddress(addr, role)
	case model.RouteNextHop:
		return p.resolveNextHops(e, entry.Owner)
	case model.RouteBlackhole:
		return resolution{loss: fmt.Sprintf("blackhole route %s drops all traffic to %s", entry.Owner.Metadata.Name, addr)}
	case model.RouteLinkLocal:
		return resolution{loss: LinkLocalLoss}
	case model.RouteExternalNetwork, model.RouteGateway, model.RouteBlocked, model.RouteUnused:
		// findConnections decides whether a gateway carries the traffic.
		if reason := p.table.ExplainDeadEnd(addr); reason != "" && role == Source {
			return resolution{endpoints: []*endpoint{e}, deadEnd: reason}
		}
	}
	return resolution{endpoints: []*endpoint{e}}
}

// resolveNextHops resolves an address behind a route.
func (p *Policy) resolveNextHops(e *endpoint, route *model.Resource) resolution {
	hops, loss := p.listNextHops(route)
	r := resolution{loss: loss}
	for _, g := range hops {
		via := *e
		via.guest.nextHop = g.name
		via.dstAddrs.routed = true
		r.addCandidate(&via, g)
	}
	return r
}

// resolveHolders resolves the address of a member or a virtual IP.
func (p *Policy) resolveHolders(e *endpoint, holders []string) resolution {
	var r resolution
	if len(holders) == 0 {
		r.loss = fmt.Sprintf("virtual IP %s has no attachments", e.address)
	}

	for _, name := range holders {
		g := p.guests[name]
		if !g.IsEnabled() {
			r.loss = describeDisabled(name, g.AttachmentSpec)
			continue
		}

		held := *e
		if slices.Contains(g.virtual, e.address) {
			held.guest.nextHop = name
		}
		r.addCandidate(&held, g)
	}

	for _, held := range r.endpoints {
		held.guest.floating = p.newFloatingEndpoints(held)
	}
	return r
}

// addCandidate records that the attachment g may have the address of e, and gives e the rules of g.
// Attachments of one class have the same rules, so they share one endpoint.
func (r *resolution) addCandidate(e *endpoint, g *guest) {
	e.assignTo(g)
	if other := findSameClass(r.endpoints, e); other != nil {
		other.guest.attachment = "" // the endpoint now stands for several attachments
		return
	}
	r.endpoints = append(r.endpoints, e)
}

// assignTo gives an address endpoint the rules of an attachment.
func (e *endpoint) assignTo(g *guest) {
	e.kind = kindGuest
	e.guest.tier = g.Tier
	e.class = g.class.class
	e.acl = g.class.acl
	e.guest.attachment = g.name

	// An address that is not the attachment's own, such as a virtual IP, can have endpoints in several classes.
	// Reports tell them apart by their security groups.
	if !slices.Contains(g.Addresses, e.address) {
		e.label.Groups = e.class
	}
}

// findSameClass returns the endpoint that has the same tier and security groups as e, or nil.
func findSameClass(endpoints []*endpoint, e *endpoint) *endpoint {
	for _, other := range endpoints {
		if sharesTier(other, e) && other.class == e.class {
			return other
		}
	}
	return nil
}

// newAddressEndpoint returns an endpoint with a single address, in the tier that contains it or
// outside.
func (p *Policy) newAddressEndpoint(addr netip.Addr) *endpoint {
	e := newUnassignedEndpoint(addr)
	if entry, _ := p.table.Lookup(addr); entry.Type == model.RouteTier {
		parent := findEndpoint(p.tiers, entry.Owner.Metadata.Name)
		e.kind = kindGuest
		e.guest.tier = parent.guest.tier
		e.acl = parent.acl
		e.guest.floating = p.newFloatingEndpoints(e)
	}
	return e
}

// newUnassignedEndpoint returns an endpoint with a single address, which has no rules.
func newUnassignedEndpoint(addr netip.Addr) *endpoint {
	single := newHostSpace(addr)
	return &endpoint{
		kind:     kindOutside,
		label:    api.Endpoint{Kind: api.EndpointAddress, Name: addr.String()},
		address:  addr,
		srcAddrs: single,
		dstAddrs: single,
	}
}
