package reach

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file adds gateways and destination NAT to a Policy; connection.go and exposure.go query them.
//
// A frontend is an address that clients call, and a target is one attachment that it leads to. A load balancer
// on 203.0.113.5 that forwards port 80 to port 8080 of web-1 and web-2 is one frontend with two targets. Each
// has the headers "tcp 8080" and the offset 8000.

// gateway holds the addresses that can pass a Gateway.
type gateway struct {
	*model.Uplink
	behind   *netipx.IPSet // external addresses that the router sends to the gateway
	remote   *netipx.IPSet // the part of behind that the network does not block
	routed   *netipx.IPSet // private addresses that are reached without NAT
	outbound *netipx.IPSet // private addresses that can send through the gateway
	shared   *netipx.IPSet // private addresses that send from the gateway's own address; set for the public gateway
	public   *netipx.IPSet // the VPC's addresses on the external network, which a guest could forge

	callers [2]*netipx.IPSet // by delivery: the guests' sources whose calls to a floating IP arrive; set for the public gateway
}

// listAccepted returns all source addresses that the gateway lets out.
func (g *gateway) listAccepted() *netipx.IPSet { return iputil.Union(g.outbound, g.public) }

// frontend is a model.Frontend with the attachments that it leads to.
type frontend struct {
	model.Frontend
	targets  []*target
	balanced traffic.Set // the public headers of its services' listeners, even if they have no backends
}

// isAssignedFloatingIP reports whether the frontend is a floating IP that leads to an attachment.
func (f *frontend) isAssignedFloatingIP() bool {
	return slices.ContainsFunc(f.targets, func(t *target) bool { return t.isFloating() && t.nextHopOf == nil })
}

// target is a destination NAT from a frontend to one attachment.
type target struct {
	resource         model.ID   // the FloatingIP, LoadBalancer or PortForward
	address, private netip.Addr // the destination before and after the translation
	attachment, tier string

	// to has the address that the client's egress rules see. It is nil for a disabled attachment.
	to      *endpoint
	headers traffic.Set // after the translation
	offset  int         // target port minus public port

	// Suppose that a tier route sends the packets from the public gateway to web-1 through the firewall fw-1.
	// The target for web-1 then has that route in through. A second target, with the name and the rules of
	// fw-1, has the route in nextHopOf. Without a tier route, both fields are nil.
	through, nextHopOf *tierRoute
}

func (t *target) isFloating() bool { return t.resource.Kind == model.KindFloatingIP }

func (t *target) String() string {
	if t.nextHopOf != nil {
		return fmt.Sprintf("%s %s (%s to %s) and Route %s (to %s)",
			t.resource.Kind, t.resource.Name, t.address, t.private, t.nextHopOf.name, t.attachment)
	}
	return fmt.Sprintf("%s %s (%s to %s)", t.resource.Kind, t.resource.Name, t.address, t.attachment)
}

// shiftPorts adds an offset to all ports. The results must be valid ports.
func shiftPorts(headers traffic.Set, offset int) (shifted traffic.Set) {
	for _, f := range traffic.Families() {
		spans := slices.Clone(headers.Spans(f))
		for i, s := range spans {
			spans[i] = traffic.Span{First: traffic.Point(int(s.First) + offset), Last: traffic.Point(int(s.Last) + offset)}
		}
		shifted = shifted.Union(traffic.FromSpans(f, spans))
	}
	return shifted
}

// addGateways adds the gateways and the frontends. It omits those whose network is unknown or whose
// addresses are not allocated, so that files can be linted offline.
func (b *policyBuilder) addGateways() error {
	p := b.policy
	p.frontends = map[netip.Addr]*frontend{}
	for addr, f := range p.table.Frontends() {
		p.frontends[addr] = &frontend{Frontend: f}
	}

	for _, u := range model.Uplinks(b.view, p.vpc) {
		p.addGateway(u)
	}
	return nil
}

// addNAT adds the targets of the services and floating IPs that have a frontend.
func (b *policyBuilder) addNAT() error {
	p := b.policy
	p.targets = map[api.Endpoint][]*target{}
	for _, s := range model.Services(b.view, p.vpc) {
		if s.Address.IsValid() {
			p.addService(s)
		}
	}

	if p.public == nil {
		return nil
	}
	return b.addFloatingIPs()
}

func (p *Policy) addGateway(u *model.Uplink) {
	var public []netip.Addr
	for addr, f := range p.frontends {
		// OVN drops IPv4 packets that come to a router with its own address as the source.
		if f.Gateway == u.Gateway.Metadata.Name && addr != u.Spec.Address(model.IPv4) {
			public = append(public, addr)
		}
	}

	g := &gateway{
		Uplink:   u,
		behind:   iputil.Subtract(u.RemoteAddresses(), iputil.SetOf(model.UnroutablePrefixes())),
		remote:   iputil.Subtract(p.table.Destinations(u.Gateway.ID()), iputil.SetOf(model.UnroutablePrefixes())),
		routed:   iputil.SetOf(u.RoutedPrefixes()),
		outbound: iputil.SetOf(slices.Concat(u.RoutedPrefixes(), u.SNATPrefixes())),
		public:   newHostSpace(public...).addrs,
	}
	p.gateways = append(p.gateways, g)
	if u.Spec.Type == model.GatewayPublic {
		p.public = g
	}
}

// addService adds one target for each backend and each distance between public and target ports.
func (p *Policy) addService(s *model.Service) {
	byOffset := map[int]traffic.Set{}
	for _, l := range s.Listeners {
		offset := l.TargetPort - l.Port
		byOffset[offset] = byOffset[offset].Union(TargetTraffic(l).Only(iputil.FamilyOf(s.Address)))
	}

	front := p.frontends[s.Address]
	for offset, headers := range byOffset {
		front.balanced = front.balanced.Union(shiftPorts(headers, -offset))
	}

	backends := s.EnabledBackends()
	if len(backends) == 0 {
		backends = s.Backends // their targets lead nowhere, but explain why
	}

	for _, backend := range backends {
		to := p.newTargetEndpoint(backend.Name, backend.Address)
		for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
			t := &target{
				resource:   s.Resource.ID(),
				address:    s.Address,
				private:    backend.Address,
				attachment: backend.Name,
				tier:       backend.Attachment.Tier,
				to:         to,
				headers:    byOffset[offset],
				offset:     offset,
			}
			p.addTarget(t)

			// The external clients of a public service pass the gateway, so a tier route can take their packets.
			if s.Gateway != "" && to != nil {
				t.through = p.findTierRoute(t.tier, iputil.FamilyOf(s.Address))
				p.addNextHopTargets(*t, backend.Address)
			}
		}
	}
}

// TargetTraffic returns the headers that a listener sends to its backends, in both families.
func TargetTraffic(l model.Listener) traffic.Set {
	ports := []model.PortRange{{First: uint16(l.TargetPort), Last: uint16(l.TargetPort)}}
	return RuleTraffic(model.Rule{Action: model.Allow, Protocol: l.Protocol, Ports: ports})
}

// newTargetEndpoint returns a destination with one address and the rules of an attachment, or nil if that is disabled.
func (p *Policy) newTargetEndpoint(attachment string, addr netip.Addr) *endpoint {
	g := p.guests[attachment]
	if !g.IsEnabled() {
		return nil
	}
	return &endpoint{acl: g.class.acl, dstAddrs: newHostSpace(addr)}
}

// addTarget adds a target to its frontend. If the attachment is enabled, findTargets can then find the target
// by the attachment or by its class.
func (p *Policy) addTarget(t *target) {
	p.frontends[t.address].targets = append(p.frontends[t.address].targets, t)
	if t.to != nil {
		for _, e := range []api.Endpoint{p.guests[t.attachment].class.label, {Kind: api.EndpointAttachment, Name: t.attachment}} {
			p.targets[e] = append(p.targets[e], t)
		}
	}
}

// findTargets returns the targets that deliver to an endpoint.
func (p *Policy) findTargets(e *endpoint) []*target {
	if !e.address.IsValid() {
		return p.targets[e.label]
	}

	// The endpoint is a single address. Targets are not indexed by address, so search those of its class.
	inTier := p.targets[api.Endpoint{Kind: api.EndpointTier, Name: e.guest.tier, Groups: e.class}]
	return slices.DeleteFunc(slices.Clone(inTier), func(t *target) bool { return t.private != e.address })
}

// findGateway returns the gateway that an external address is behind, or nil.
func (p *Policy) findGateway(addr netip.Addr) *gateway {
	for _, g := range p.gateways {
		if g.remote.Contains(addr) {
			return g
		}
	}
	return nil
}

// isOnPublicNetwork reports whether an address is in the network of the public gateway, and no Route diverts it.
func (p *Policy) isOnPublicNetwork(addr netip.Addr) bool {
	if p.public == nil || !iputil.ContainsAddr(p.public.Network.CIDRs, addr) {
		return false
	}
	entry, routed := p.table.Lookup(addr)
	return routed && entry.Owner.ID() == p.public.Gateway.ID()
}

// serves reports whether clients behind a gateway, which may be nil, can use a frontend.
func (p *Policy) serves(g *gateway, addr netip.Addr) bool {
	// An internal load balancer is reached only through a private gateway that routes its address.
	if p.frontends[addr].Tier != "" {
		return g != nil && g != p.public && g.routed.Contains(addr)
	}
	return g != nil && g == p.public
}
