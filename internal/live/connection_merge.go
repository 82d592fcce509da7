package live

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// sighting is a connection as one guest's port has tracked it. A connection between two guests has two:
//
//	port of web-1 (client)    10.0.1.5 -> 10.0.2.7 tcp 8080, via 10.0.2.100:80
//	port of app-1 (server)    10.0.1.5 -> 10.0.2.7 tcp 8080
//
// Only the client's port knows the load balancer, and only the server's port proves that a packet has arrived.
type sighting struct {
	api.AgentConnection
	attachment, tier string
	role             role
}

// role is the part that a guest has in a connection.
type role int

const (
	roleUnknown role = iota // the attachment is deleted, and the addresses do not tell
	roleClient
	roleServer
	roleNextHop
)

// connectionKey is the same for all sightings of a connection.
type connectionKey struct {
	client, server addressKey
	service        api.Service
}

// addressKey identifies one address, or all that an agent merges with it.
type addressKey struct {
	address        netip.Addr // invalid if merged
	is4, isPrivate bool
}

func (s sighting) key() connectionKey {
	newKey := func(address netip.Addr, isMerged bool) addressKey {
		if isMerged {
			return addressKey{is4: address.Is4(), isPrivate: address.IsPrivate()}
		}
		return addressKey{address: address}
	}
	return connectionKey{client: newKey(s.Client, s.MergedClient), server: newKey(s.Server, s.MergedServer), service: s.Service}
}

// connectionMerger turns the sightings of a VPC into connections between named endpoints.
type connectionMerger struct {
	*placement
	table     *model.RoutingTable
	frontends map[netip.Addr]model.Frontend
	// recordedSince is the result of findRecordingStarts.
	recordedSince map[string]time.Time
}

// mergeConnections returns the connections in the agents' answers, in no particular order. It also returns the
// gap that the outdated ones leave, if there is one.
func mergeConnections(
	p *placement, answers map[string]api.AgentConnections, recordedSince map[string]time.Time,
) ([]api.Connection, []api.Gap) {
	table := model.RoutingTableOf(p.graph, p.vpc)
	m := connectionMerger{placement: p, table: table, frontends: table.Frontends(), recordedSince: recordedSince}

	groups := map[connectionKey][]sighting{}
	for _, answer := range answers {
		for _, port := range answer.Ports {
			tier, isCurrent := p.tiers[port.Datapath]
			if !isCurrent {
				continue
			}

			hairpinSources := m.findHairpinSources(port.Items)
			for _, item := range port.Items {
				if m.isInfrastructure(item.Client) || m.isInfrastructure(item.Server) || hairpinSources[item.Client] {
					continue
				}
				s := sighting{AgentConnection: item, attachment: port.Attachment, tier: tier}
				s.role = m.findRole(s)
				groups[s.key()] = append(groups[s.key()], s)
			}
		}
	}

	var connections []api.Connection
	for _, sightings := range groups {
		connections = append(connections, m.mergeSightings(sightings)...)
	}
	return connections, m.listOutdatedGaps(connections)
}

// listOutdatedGaps returns a gap if an outdated connection has not been made again with the present addresses.
//
// Suppose that "app" has called "db" for a monthly backup, and that "db" has another address since. A plan would
// follow the old address, find that the backup does not work anyway, and accept a change that closes its port.
func (m connectionMerger) listOutdatedGaps(connections []api.Connection) []api.Gap {
	// The next connection can have other addresses, but it has these names.
	type identity struct {
		text        string
		is4, hasVia bool
	}
	identify := func(c api.Connection) identity {
		return identity{text: c.String(), is4: c.Server.Address.Is4(), hasVia: c.Via.IsValid()}
	}

	isCurrent := map[identity]bool{}
	for _, c := range connections {
		if !c.Outdated && c.State != api.ConnectionFailed {
			isCurrent[identify(c)] = true
		}
	}

	var names []string
	for _, c := range connections {
		if c.Outdated && c.State != api.ConnectionFailed && !isCurrent[identify(c)] {
			names = append(names, m.listOutdatedEnds(c)...)
		}
	}
	if len(names) == 0 {
		return nil
	}

	slices.Sort(names)
	var noEnd time.Time
	return []api.Gap{api.NewGap(api.GapOutdated, slices.Compact(names), noEnd)}
}

// listOutdatedEnds returns the guests of a connection that no longer have their recorded address, and the address
// of a service that is gone. It omits deleted guests, which make no more connections.
func (m connectionMerger) listOutdatedEnds(c api.Connection) (names []string) {
	for _, end := range []api.ConnectionEndpoint{c.Client, c.Server} {
		guest := m.graph.Get(model.ID{Kind: model.KindAttachment, VPC: m.vpc, Name: end.Attachment})
		if guest != nil && !m.canUse(guest, end.Address) {
			names = append(names, end.Attachment)
		}
	}

	if _, exists := m.frontends[c.Via.Addr()]; c.Via.IsValid() && !exists {
		names = append(names, c.Via.Addr().String())
	}
	return names
}

// canUse reports whether the specs give an address to an attachment, in any way.
func (m connectionMerger) canUse(guest *model.Resource, address netip.Addr) bool {
	name := guest.Metadata.Name
	isAllowed := func(a model.AllowedAddress) bool { return a.Prefix.Contains(address) }
	return m.holders[address] == name ||
		slices.Contains(model.VirtualAddressesOf(m.graph, guest.ID()), address) ||
		slices.Contains(m.listNextHops(address), name) ||
		slices.ContainsFunc(guest.Spec.(*model.AttachmentSpec).AllowedAddresses, isAllowed)
}

// findHairpinSources returns the addresses from which a backend has received its own calls to a service.
// Its port tracks each of those connections twice, and only the entry with Via has the real client.
func (m connectionMerger) findHairpinSources(items []api.AgentConnection) map[netip.Addr]bool {
	sources := map[netip.Addr]bool{netip.MustParseAddr(translate.DummyAddress): true}
	for _, item := range items {
		if item.Via.IsValid() && item.Client == item.Server {
			sources[item.Via.Addr()] = true
		}
	}

	// Other guests call a floating IP from the SNAT address. For a service there, the source is the dummy address.
	for _, gateway := range model.List(m.graph, m.vpc, model.KindGateway) {
		delete(sources, gateway.Spec.(*model.GatewaySpec).Address(model.IPv4))
	}
	return sources
}

// isInfrastructure reports whether an address belongs to the router or the resolver, or has no meaning beyond a link.
func (m connectionMerger) isInfrastructure(address netip.Addr) bool {
	entry, _ := m.table.Lookup(address)
	switch {
	case entry.Type == model.RouteTier:
		return slices.Contains(entry.Owner.Spec.(*model.TierSpec).GatewayAddresses, address)
	case entry.Type == model.RouteResolver:
		return true
	case address.Is4() && address.IsLinkLocalUnicast(): // a Route may lead there
		return false
	}
	return !address.IsGlobalUnicast()
}

// findRole decides whether the guest whose port has tracked a connection is its client or its server. The agent knows
// that for the addresses of the port. Otherwise findRole asks which of the two addresses is the guest's own. The guest may
// have lost that address since, and another may have taken it. So there are several tests, and the strongest comes first.
func (m connectionMerger) findRole(s sighting) role {
	switch s.GuestEnd {
	case api.GuestIsClient:
		return roleClient
	case api.GuestIsServer:
		return roleServer
	}

	id := model.ID{Kind: model.KindAttachment, VPC: m.vpc, Name: s.attachment}
	exists := m.graph.Get(id) != nil
	isAssigned := func(a netip.Addr) bool { return m.holders[a] == s.attachment }
	isVirtual := func(a netip.Addr) bool { return slices.Contains(model.VirtualAddressesOf(m.graph, id), a) }
	isRouted := func(a netip.Addr) bool { return slices.Contains(m.listNextHops(a), s.attachment) }
	isFreeInTier := func(a netip.Addr) bool { return m.findTier(a) == s.tier && m.holders[a] == "" }
	mayBeReassigned := func(a netip.Addr) bool { return m.findTier(a) == s.tier && !exists }

	for _, isOwn := range []func(netip.Addr) bool{isAssigned, isVirtual, isRouted, isFreeInTier, mayBeReassigned} {
		isClient := isOwn(s.Client)
		isServer := isOwn(s.Server)
		switch {
		case isServer && !isClient:
			return roleServer
		case isClient && !isServer:
			return roleClient
		case isClient && exists: // for example, a backend that is balanced to itself
			return roleServer
		}
	}

	// An existing guest that owns neither address has forwarded the packets.
	if exists {
		return roleNextHop
	}
	return roleUnknown
}

// findTier returns the tier that contains an address, or "".
func (m connectionMerger) findTier(address netip.Addr) string {
	if entry, _ := m.table.Lookup(address); entry.Type == model.RouteTier {
		return entry.Owner.Metadata.Name
	}
	return ""
}

// listNextHops returns the attachments to which a Route may lead an address.
func (m connectionMerger) listNextHops(address netip.Addr) (attachments []string) {
	entry, _ := m.table.Lookup(address)
	if entry.Type != model.RouteNextHop {
		return nil
	}
	for _, hop := range entry.Owner.Spec.(*model.RouteSpec).NextHops {
		if hop.VirtualIP == "" {
			attachments = append(attachments, hop.Attachment)
		} else if r := m.graph.Get(hop.ID(m.vpc)); r != nil {
			attachments = append(attachments, r.Spec.(*model.VirtualIPSpec).Attachments...)
		}
	}
	return attachments
}

// mergeSightings combines sightings that have the same key. It returns one connection for each Via: a client that has
// called a server both directly and through a load balancer has two.
func (m connectionMerger) mergeSightings(sightings []sighting) (connections []api.Connection) {
	// If several guests have had an address, the latest one names it.
	slices.SortFunc(sightings, func(a, b sighting) int {
		return cmp.Or(a.LastSeen.Compare(b.LastSeen), cmp.Compare(a.attachment, b.attachment))
	})
	latest := sightings[len(sightings)-1]
	common := api.Connection{
		Client:  m.describeAddress(latest.Client, latest.MergedClient),
		Server:  m.describeAddress(latest.Server, latest.MergedServer),
		Service: latest.Service,
	}

	endpoints := map[role]*api.ConnectionEndpoint{roleClient: &common.Client, roleServer: &common.Server, roleNextHop: &common.NextHop}
	for _, s := range sightings {
		if e := endpoints[s.role]; e != nil {
			e.Attachment = s.attachment
			e.Tier = s.tier
		}
	}

	hasArrived := slices.ContainsFunc(sightings, func(s sighting) bool { return s.role == roleServer || s.role == roleUnknown })
	isBalanced := slices.ContainsFunc(sightings, func(s sighting) bool { return s.Via.IsValid() })

	for _, s := range sightings {
		if isBalanced && s.role != roleClient && !s.Via.IsValid() { // the client's port tells the ways apart
			continue
		}
		i := slices.IndexFunc(connections, func(c api.Connection) bool { return c.Via == s.Via })
		if i < 0 {
			i = len(connections)
			connections = append(connections, common)
			connections[i].Via = s.Via
			connections[i].Outdated = len(m.listOutdatedEnds(connections[i])) > 0
		}
		addSighting(&connections[i], s)
	}

	// A connection without an answer has failed if the server's port was being recorded, and has not seen it.
	for i, c := range connections {
		if c.State == api.ConnectionUnconfirmed && !hasArrived && m.wouldHaveSeenArrival(c) {
			connections[i].State = api.ConnectionFailed
		}
	}
	return connections
}

func (m connectionMerger) describeAddress(address netip.Addr, isMerged bool) api.ConnectionEndpoint {
	return api.ConnectionEndpoint{Address: address, Merged: isMerged, Attachment: m.holders[address], Tier: m.findTier(address)}
}

// addSighting needs the sightings of a connection in the order of LastSeen.
func addSighting(c *api.Connection, s sighting) {
	if c.FirstSeen.IsZero() || s.FirstSeen.Before(c.FirstSeen) {
		c.FirstSeen = s.FirstSeen
	}
	if s.State.Strength() >= c.State.Strength() {
		c.State = s.State
		c.LastSeen = s.LastSeen
	}
}

// wouldHaveSeenArrival reports whether the server's port would have tracked a connection that reached it.
// If it has not, the server's rules have denied the packets, or no guest has the address.
func (m connectionMerger) wouldHaveSeenArrival(c api.Connection) bool {
	tier := m.graph.Get(model.ID{Kind: model.KindTier, VPC: m.vpc, Name: c.Server.Tier})
	if tier == nil || model.ACLOf(m.graph, tier).Stateless {
		return false
	}

	if c.Server.Attachment == "" {
		return true
	}
	since := m.recordedSince[c.Server.Attachment]
	return !since.IsZero() && !since.After(c.FirstSeen)
}
