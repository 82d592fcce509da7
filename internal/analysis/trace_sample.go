package analysis

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// SampleTrace returns a trace that shows why Reach lists some traffic between two endpoints, or why it lists none.
// Each endpoint is outside, a peer, or the guests of a tier with exactly the endpoint's groups.
func (a *Analyzer) SampleTrace(ctx context.Context, vpc string, from, to api.Endpoint) (*api.TraceSample, error) {
	g, _, err := a.Source.Preview(ctx, nil, vpc)
	if err != nil {
		return nil, err
	}
	if id := model.VPCID(vpc); g.Get(id) == nil {
		return nil, &api.NotFoundError{ID: id}
	}

	for _, e := range []api.Endpoint{from, to} {
		if e.Kind != api.EndpointOutside && e.Kind != api.EndpointPeer && e.Kind != api.EndpointTier {
			return nil, reject.Query(fmt.Sprintf("invalid endpoint %q", e.Reference()), "use tier/NAME, TIER[GROUPS], peer/VPC or outside")
		}
		if e.Kind == api.EndpointPeer && a.CanView != nil && !a.CanView(e.Name) {
			return &api.TraceSample{Reason: fmt.Sprintf("a trace needs the address of a guest in VPC %s, which you may not view", e.Name)}, nil
		}
	}

	o := api.ReachOptions{From: []api.Endpoint{from}, To: []api.Endpoint{to}, OmitProtocols: true}
	result, err := a.computeReach(ctx, g, vpc, o)
	if err != nil {
		return nil, err
	}

	sources := listSampleHosts(g, vpc, from)
	destinations := listSampleHosts(g, vpc, to)
	for _, packets := range listSamplePackets(result, from, to) {
		if q := pickTraceQuery(packets, sources, destinations); q != nil {
			q.VPC = vpc
			return &api.TraceSample{Query: q}, nil
		}
	}
	return &api.TraceSample{Reason: "a trace needs two hosts that have the addresses of this traffic"}, nil
}

// listSamplePackets returns the allowed packets between two endpoints, those with replies first. If there are none, it returns all.
func listSamplePackets(result *api.ReachResult, from, to api.Endpoint) []api.PacketSet {
	var answered, oneWay []api.PacketSet
	for _, part := range result.Find(from, to).Parts {
		if part.Replies == "" {
			answered = append(answered, part.Packets)
		} else {
			oneWay = append(oneWay, part.Packets)
		}
	}

	if len(answered)+len(oneWay) == 0 {
		return []api.PacketSet{{Traffic: traffic.All()}}
	}
	return slices.Concat(answered, oneWay)
}

// sampleHost is a part of an endpoint that a trace can name.
type sampleHost struct {
	kind      sampleKind
	guest     model.ID // unless the kind is sampleOutside
	addresses *netipx.IPSet
}

type sampleKind int

const (
	sampleNamed   sampleKind = iota // the address that a trace takes for the name of an attachment
	sampleAddress                   // further addresses of an attachment, those behind it, or one in a peer
	sampleOutside
)

// listSampleHosts returns the hosts of an endpoint. The own addresses of guests come first.
func listSampleHosts(g *model.Graph, vpc string, e api.Endpoint) []sampleHost {
	switch e.Kind {
	case api.EndpointOutside:
		return []sampleHost{{kind: sampleOutside, addresses: iputil.Complement(&netipx.IPSet{})}}
	case api.EndpointPeer:
		return listPeerHosts(g, vpc, e.Name)
	}

	table := model.RoutingTableOf(g, vpc)
	var own, behind []sampleHost
	for _, r := range model.List(g, vpc, model.KindAttachment) {
		spec := attachmentSpec(r)
		if !spec.IsEnabled() || spec.Tier != e.Name || !slices.Equal(slices.Sorted(slices.Values(spec.SecurityGroups)), e.ListGroups()) {
			continue
		}

		for i, addr := range spec.Addresses {
			host := sampleHost{kind: sampleNamed, guest: r.ID(), addresses: iputil.SetOf([]netip.Prefix{iputil.HostPrefix(addr)})}
			if slices.ContainsFunc(spec.Addresses[:i], func(earlier netip.Addr) bool { return earlier.Is4() == addr.Is4() }) {
				host.kind = sampleAddress
			}
			own = append(own, host)
		}

		if addresses := listAddressesBehind(g, table, r.ID()); !iputil.IsEmpty(addresses) {
			behind = append(behind, sampleHost{kind: sampleAddress, guest: r.ID(), addresses: addresses})
		}
	}
	return slices.Concat(own, behind)
}

// listAddressesBehind returns the addresses that lead to an attachment or a virtual IP, other than its own.
func listAddressesBehind(g *model.Graph, table *model.RoutingTable, id model.ID) *netipx.IPSet {
	var sets []*netipx.IPSet
	for _, route := range g.Referrers(id, model.IndexOf(model.KindRoute)) {
		sets = append(sets, table.Destinations(route.ID()))
	}
	for _, r := range g.Referrers(id, model.IndexOf(model.KindVirtualIP)) {
		own := iputil.SetOf(iputil.HostPrefixes(r.Spec.(*model.VirtualIPSpec).Addresses))
		sets = append(sets, own, listAddressesBehind(g, table, r.ID()))
	}
	return iputil.Union(sets...)
}

// listPeerHosts returns the addresses of a peer's guests that the peering leads to.
func listPeerHosts(g *model.Graph, vpc, peer string) (hosts []sampleHost) {
	table := model.RoutingTableOf(g, vpc)
	for _, r := range model.List(g, peer, model.KindAttachment) {
		for _, addr := range attachmentSpec(r).Addresses {
			entry, _ := table.Lookup(addr)
			if attachmentSpec(r).IsEnabled() && entry.Type == model.RoutePeer && model.PeerOf(entry.Owner) == peer {
				hosts = append(hosts, sampleHost{kind: sampleAddress, guest: r.ID(), addresses: iputil.SetOf([]netip.Prefix{iputil.HostPrefix(addr)})})
			}
		}
	}
	return hosts
}

// pickTraceQuery returns the query for one of the packets between two different hosts, or nil if there is none.
func pickTraceQuery(packets api.PacketSet, sources, destinations []sampleHost) *api.TraceQuery {
	for _, family := range traffic.Families() {
		header, hasHeader := pickHeader(packets.Traffic.Only(family))
		if !hasHeader {
			continue
		}

		for _, src := range pickEndpoints(sources, packets.From, family) {
			for _, dst := range pickEndpoints(destinations, packets.To, family) {
				if src.guest != dst.guest {
					return &api.TraceQuery{From: src.text, To: dst.text, Traffic: header.Set().String()}
				}
			}
		}
	}
	return nil
}

// pickHeader prefers the first port of a list such as "tcp 80, 443". If all ports are allowed, it prefers a ping.
func pickHeader(allowed traffic.Set) (traffic.Packet, bool) {
	var listed, open traffic.Set
	for _, protocol := range []uint8{traffic.TCP, traffic.UDP, traffic.SCTP} {
		ports := allowed.Intersect(traffic.Ports(protocol, 2, 65535))
		if isList := allowed.Intersect(traffic.Ports(protocol, 0, 1)).Empty(); isList { // nobody lists the ports 0 and 1
			listed = listed.Union(ports)
		}
		open = open.Union(ports)
	}

	for _, candidates := range []traffic.Set{listed, allowed.Intersect(reach.EchoRequests()), open, allowed} {
		if headers, _ := candidates.Headers(1); len(headers) > 0 {
			return headers[0], true
		}
	}
	return traffic.Packet{}, false
}

// traceEndpoint is the source or destination of a trace, with the guest that it leads to.
type traceEndpoint struct {
	text  string
	guest model.ID
}

// pickEndpoints returns the first two guests that have one of some addresses. A nil set stands for all addresses.
// Two are enough to find a pair of different guests.
func pickEndpoints(hosts []sampleHost, wanted *netipx.IPSet, family traffic.Family) (endpoints []traceEndpoint) {
	for _, host := range hosts {
		addresses := host.addresses
		if wanted != nil {
			addresses = iputil.Intersect(addresses, wanted)
		}
		addr, hasAddress := pickAddress(addresses, family)
		isRepeated := len(endpoints) > 0 && endpoints[0].guest == host.guest
		if !hasAddress || isRepeated {
			continue
		}

		text := addr.String()
		switch {
		case host.kind == sampleNamed:
			text = fmt.Sprintf("%s/%s", api.EndpointAttachment, host.guest.Name)
		case host.kind == sampleOutside && wanted == nil:
			text = string(api.EndpointOutside)
		case host.kind == sampleOutside:
			text = api.OutsideAddressPrefix + text
		}

		endpoints = append(endpoints, traceEndpoint{text, host.guest})
		if len(endpoints) == 2 {
			break
		}
	}
	return endpoints
}

// pickAddress returns an address of a family that a host can have. It avoids the first of a range, which may be a network address.
func pickAddress(addresses *netipx.IPSet, family traffic.Family) (netip.Addr, bool) {
	for _, r := range iputil.Subtract(addresses, iputil.SetOf(model.UnroutablePrefixes())).Ranges() {
		if iputil.FamilyOf(r.From()) != family {
			continue
		}
		if r.From() == r.To() {
			return r.From(), true
		}
		return r.From().Next(), true
	}
	return netip.Addr{}, false
}
